//! Measures a steady rate of calls to more sleeping functions than fit in memory at once.

use std::{fs, thread, time::Duration};

use tests::{demo::DemoBuilder, preload};

use crate::{bramble::Bramble, costs::Meter, function::Function, load, options, table};

const CALLS_PER_SECOND: u32 = 20;

pub(crate) fn run() {
    for namespaces in options::layouts() {
        Run::prepare(options::measured(), 300, namespaces).measure(30, "");
    }
}

pub(crate) fn thousand() {
    for namespaces in options::layouts() {
        Run::prepare(options::measured(), 1000, namespaces).measure(300, "");
    }
}

/// Runs the benchmark with the nodes' disk syncs slowed down. Docker's syncs are unaffected.
pub(crate) fn slow() {
    let library = preload::library("slow_syncs");
    for namespaces in options::layouts() {
        let folder = tempfile::tempdir().expect("a folder can be created");
        let switch = folder.path().join("slow");
        let builder = options::measured()
            .env("LD_PRELOAD", &library)
            .env("SLOW_SYNCS_SWITCH", &switch);
        let run = Run::prepare(builder, 300, namespaces);
        fs::write(switch, "").expect("the folder exists");
        run.measure(30, ", with syncs of 100 ms");
    }
}

struct Run {
    bramble: Bramble,
    functions: Vec<Function>,
    namespaces: usize,
}

impl Run {
    fn prepare(builder: DemoBuilder, count: usize, namespaces: usize) -> Self {
        let bramble = Bramble::start(builder, namespaces);
        let functions = Function::many("f", count, namespaces);
        bramble.deploy_asleep(&functions);
        Self {
            bramble,
            functions,
            namespaces,
        }
    }

    fn measure(self, default_seconds: u32, remark: &str) {
        let Self {
            bramble,
            functions,
            namespaces,
        } = self;
        let seconds = options::seconds(default_seconds);
        table::heading(&format!(
            "{} Python functions at zero {}, called {CALLS_PER_SECOND} times a second for {seconds} s{remark}",
            functions.len(),
            table::layout(namespaces),
        ));
        let meter = Meter::start(&bramble);
        let docker_run = bramble.docker_run_at_rest();
        bramble.watch(|| {
            let start = meter.read();
            let (calls, thirds) = thread::scope(|scope| {
                let calls = scope.spawn(|| {
                    load::run(
                        &bramble.gateways,
                        load::at_random(&functions),
                        CALLS_PER_SECOND,
                        seconds,
                    )
                });
                let thirds = [(); 2].map(|()| {
                    thread::sleep(Duration::from_secs(seconds.into()) / 3);
                    meter.read()
                });
                (calls.join().expect("the load does not panic"), thirds)
            });
            table::ratio("Median", load::percentile(&calls, 50), docker_run, 0.25);
            table::ratio("99th percentile", load::percentile(&calls, 99), docker_run, 2.0);
            load::print_failures("Calls that failed", &calls);
            // The first third of the calls are mostly cold starts. The last third show the effect of any backlog.
            let third = calls.len() / 3;
            for (name, calls, before, after) in [
                ("First third", &calls[..third], &start, &thirds[0]),
                ("Last third", &calls[2 * third..], &thirds[1], &meter.read()),
            ] {
                table::row(name, load::latency(calls));
                table::row("  Per call", after.per_call(before, calls.len()));
            }
        });
    }
}
