//! Measures an overload in which one namespace causes far more cold starts than the nodes can handle, while other
//! functions are called at a normal rate.

use std::{iter, thread};

use tests::timing::{median, percentile};

use crate::{
    bramble::Bramble,
    function::Function,
    load::{self, Call},
    options, table,
};

const FUNCTIONS: usize = 1000;
const CALLS_PER_SECOND: u32 = 250;

pub(crate) fn run() {
    let seconds = options::seconds(20);
    table::heading(&format!(
        "Overload: {FUNCTIONS} functions at zero in one namespace, called {CALLS_PER_SECOND} times a second for {seconds} s"
    ));
    let bramble = Bramble::start(options::measured(), 2);
    let flooded = Function::many("f", FUNCTIONS, 1);
    let others: Vec<_> = (0..seconds)
        .map(|number| Function::new(&format!("other-{number}"), 1))
        .collect();
    bramble.deploy_asleep(&flooded);
    bramble.deploy_asleep(&others);
    table::row("docker run", format!("{:.0} ms", bramble.docker_run_at_rest()));
    let call_warm = |seconds| load::run(&bramble.gateways, iter::repeat(&bramble.warm), 10, seconds);
    table::row("A warm function, beforehand", load::latency(&call_warm(2)));
    bramble.watch(|| {
        let [warm, cold, flood] = thread::scope(|scope| {
            [
                scope.spawn(|| call_warm(seconds)),
                scope.spawn(|| load::run(&bramble.gateways, others.iter(), 1, seconds)),
                scope.spawn(|| {
                    load::run(
                        &bramble.gateways,
                        load::at_random(&flooded),
                        CALLS_PER_SECOND,
                        seconds,
                    )
                }),
            ]
            .map(|thread| thread.join().expect("the load does not panic"))
        });
        for (name, calls) in [
            ("The warm function, in the same namespace", warm),
            ("Starts from zero in another namespace", cold),
        ] {
            table::row(name, load::latency(&calls));
            load::print_failures("  Calls that failed", &calls);
        }
        let (refused, accepted): (Vec<_>, Vec<_>) = flood.into_iter().partition(Call::is_refused);
        print_times(
            "The flood: served",
            accepted.iter().filter(|call| call.is_correct),
        );
        print_times("  Refused with 429 or 503, and Retry-After", refused.iter());
        load::print_failures("  Other calls that failed", &accepted);
    });
}

fn print_times<'a>(name: &str, calls: impl Iterator<Item = &'a Call>) {
    let times: Vec<_> = calls.map(|call| call.milliseconds).collect();
    if times.is_empty() {
        return table::row(name, 0);
    }
    let (count, median, slow) = (times.len(), median(times.clone()), percentile(times, 99));
    table::row(
        name,
        format!("{count}; median {median:.0} ms, 99th percentile {slow:.0} ms"),
    );
}
