//! Measures a steady rate of calls to more sleeping functions than fit in memory at once.

use std::{
    iter, thread,
    time::{Duration, Instant},
};

use crate::{
    bramble::Bramble,
    function::Function,
    load::{self, Call},
    mixture::{Mixture, Popularity},
    options,
    sorts::{JAVASCRIPT, NUMPY, PLAIN_PYTHON, REQUESTS, SHELL, STANDARD},
    table,
};

const CALLS_PER_SECOND: u32 = 20;
const FOUR_LIMITS: &[Option<&str>] = &[Some("64Mi"), Some("96Mi"), None, Some("256Mi")];

struct Run {
    work: &'static str,
    functions: Vec<Function>,
    has_app: bool,
    popularity: Popularity,
    seconds: u32,
    /// The aims for the median and the 99th percentile, as multiples of `docker run`.
    aims: [f64; 2],
}

pub(crate) fn empty() {
    measure(&Run {
        work: "Empty Python handlers",
        functions: Function::many(300, options::namespaces()),
        has_app: false,
        popularity: Popularity::Equal,
        seconds: options::seconds(30),
        // 54 ms and 190 ms, on a machine where `docker run` takes 440 ms.
        aims: [0.123, 0.432],
    });
}

pub(crate) fn mixed() {
    let mixture = Mixture {
        count: 300,
        sorts: &[PLAIN_PYTHON, JAVASCRIPT, SHELL],
        memory_limits: FOUR_LIMITS,
        has_files: false,
    };
    measure(&Run {
        work: "Three languages, four limits",
        functions: mixture.functions(),
        has_app: false,
        popularity: Popularity::Equal,
        seconds: options::seconds(30),
        aims: [0.25, 2.0],
    });
}

pub(crate) fn imports() {
    let mixture = Mixture {
        count: 300,
        sorts: &[REQUESTS, REQUESTS, NUMPY, STANDARD, STANDARD, STANDARD],
        memory_limits: &[None],
        has_files: true,
    };
    measure(&Run {
        work: "Python with imports",
        functions: mixture.functions(),
        has_app: true,
        popularity: Popularity::Equal,
        seconds: options::seconds(30),
        aims: [0.5, 3.0],
    });
}

pub(crate) fn thousand() {
    let mixture = Mixture {
        count: 1000,
        // Half are as in `mixed`, and half as in `imports`.
        sorts: &[
            PLAIN_PYTHON,
            PLAIN_PYTHON,
            JAVASCRIPT,
            JAVASCRIPT,
            SHELL,
            SHELL,
            REQUESTS,
            REQUESTS,
            NUMPY,
            STANDARD,
            STANDARD,
            STANDARD,
        ],
        memory_limits: FOUR_LIMITS,
        has_files: true,
    };
    measure(&Run {
        work: "1,000 functions of all sorts",
        functions: mixture.functions(),
        has_app: true,
        popularity: Popularity::Zipf,
        seconds: options::seconds(300),
        aims: [0.05, 2.0],
    });
}

fn measure(run: &Run) {
    let Run { work, seconds, .. } = *run;
    table::heading(&format!(
        "{work}: {} at zero in {} namespaces, called {CALLS_PER_SECOND} times a second for {seconds} s (seed {})",
        run.functions.len(),
        options::namespaces(),
        options::seed(),
    ));
    let bramble = Bramble::start(options::measured(), options::namespaces());
    // Measure the baseline first, so that the number of sandboxes cannot affect it.
    let docker_run = ("docker run", bramble.docker_run_at_rest());
    if run.has_app {
        bramble.deploy_app();
    }
    let started = Instant::now();
    bramble.deploy_asleep(&run.functions);
    let deployed = started.elapsed();
    bramble.wait_for_rest();
    let start = bramble.meter.read();
    table::detail(
        "Preparation",
        format!(
            "deployed after {deployed:.0?}, at rest after {:.0?} with {} containers",
            started.elapsed(),
            start.created.saturating_sub(start.removed)
        ),
    );
    let order = || run.popularity.pick(&run.functions);
    bramble.watch(work, || {
        let mut costs = vec![start];
        let calls = thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..2 {
                    thread::sleep(Duration::from_secs(seconds.into()) / 3);
                    costs.push(bramble.meter.read());
                }
            });
            load::run(&bramble.gateways, order(), CALLS_PER_SECOND, seconds)
        });
        costs.push(bramble.meter.read());
        for ((name, percent), aim) in iter::zip([("median", 50), ("99th percentile", 99)], run.aims) {
            table::duration(
                &format!("{work}: {name}"),
                load::percentile(&calls, percent),
                docker_run,
                aim,
            );
        }
        load::record_failures(work, &calls);
        // The first third of the calls are mostly cold starts. The last third show the effect of any backlog.
        let thirds = calls.chunks(calls.len().div_ceil(3)).zip(costs.windows(2));
        for (name, (calls, costs)) in iter::zip(["First third", "Second third", "Last third"], thirds) {
            let loaded = 100 * calls.iter().filter(|call| call.was_loaded).count() / calls.len();
            table::detail(
                name,
                format!("{}; {loaded}% met a loaded function", load::latency(calls)),
            );
            costs[1].print_since(&costs[0], calls.len());
        }
        print_slowest(&calls, order(), CALLS_PER_SECOND);
    });
}

pub(crate) fn print_slowest<'a>(
    calls: &[Call],
    functions: impl Iterator<Item = &'a Function>,
    per_second: u32,
) {
    let mut calls = Vec::from_iter(calls.iter().zip(functions).enumerate());
    calls.sort_by(|(_, (a, _)), (_, (b, _))| b.milliseconds.total_cmp(&a.milliseconds));
    for (number, (call, function)) in calls.into_iter().take(5) {
        table::detail(
            &format!("Slow call at {:.2} s", number as f64 / f64::from(per_second)),
            format!("{}: {}", table::time(call.milliseconds), function.describe()),
        );
    }
}
