//! Measures sixty sleeping functions that are called within one second, as schedules do on the hour.

use std::{iter, thread, time::Duration};

use crate::{
    bramble::Bramble,
    load,
    mixture::Mixture,
    options,
    sorts::{NUMPY, REQUESTS, STANDARD},
    steady::print_slowest,
    table,
};

const FUNCTIONS: u32 = 60;

/// Long enough for the replicas of the first burst to be frozen.
const PAUSE: Duration = Duration::from_secs(45);

pub(crate) fn run() {
    let mixture = Mixture {
        count: FUNCTIONS as usize,
        sorts: &[REQUESTS, REQUESTS, NUMPY, STANDARD, STANDARD, STANDARD],
        memory_limits: &[None],
        has_files: false,
    };
    let functions = mixture.functions();
    table::heading(&format!(
        "Bursts: {FUNCTIONS} Python functions at zero in {} namespaces, called within one second (seed {})",
        options::namespaces(),
        options::seed(),
    ));
    let bramble = Bramble::start(options::measured(), options::namespaces());
    let docker_run = ("docker run", bramble.docker_run_at_rest());
    bramble.deploy_asleep(&functions);
    bramble.wait_for_rest();
    for (work, pause) in [("First burst", Duration::ZERO), ("Second burst", PAUSE)] {
        thread::sleep(pause);
        bramble.watch(work, || {
            let before = bramble.meter.read();
            let calls = load::run(&bramble.gateways, functions.iter(), FUNCTIONS, 1);
            for ((name, percent), aim) in iter::zip([("median", 50), ("99th percentile", 99)], [3.0, 6.0]) {
                let time = load::percentile(&calls, percent);
                table::duration(&format!("{work}: {name}"), time, docker_run, aim);
            }
            load::record_failures(work, &calls);
            bramble.meter.read().print_since(&before, calls.len());
            print_slowest(&calls, functions.iter(), FUNCTIONS);
        });
    }
}
