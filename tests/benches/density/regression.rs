//! Compares this build with an earlier release under light load.
//!
//! The two brambles run one after the other, because their built-in images have the same names.

use std::{iter, thread::sleep, time::Duration};

use tests::{
    demo::DemoBuilder,
    process_usage::{resident, ticks},
};

use crate::{bramble::Bramble, costs::Meter, function::Function, load, options, table};

/// The number of cold starts to measure. They are a second apart, so that the sandbox pool can refill.
const STARTS: u16 = 9;

pub(crate) fn run() {
    let Some(released) = options::released() else {
        return table::heading("No comparison with a release, because BRAMBLE_RELEASED is not set");
    };
    table::heading("A lightly used bramble, compared with the release");
    table::row("", format!("{:>9} {:>9} {:>6}", "release", "now", "ratio"));
    for ((name, before), (_, now)) in iter::zip(measure(released), measure(options::measured())) {
        let ratio = if before == now { 1.0 } else { now / before };
        table::row(name, format!("{before:>9.2} {now:>9.2} {ratio:>6.2}"));
    }
}

fn measure(builder: DemoBuilder) -> Vec<(&'static str, f64)> {
    let bramble = Bramble::start(builder, 1);
    let functions = Function::many("f", STARTS.into(), 1);
    bramble.deploy_asleep(&functions);
    let docker_run = bramble.docker_run_at_rest();
    let starts = load::run(&bramble.gateways, functions.iter(), 1, STARTS.into());
    let warm = load::run(&bramble.gateways, iter::repeat(&bramble.warm), 200, 3);
    let failures = starts.iter().chain(&warm).filter(|call| !call.is_correct).count();
    let mut figures = vec![
        ("docker run, ms", docker_run),
        ("A single start: median, ms", load::percentile(&starts, 50)),
        ("Warm calls: median, ms", load::percentile(&warm, 50)),
        ("Warm calls: 99th percentile, ms", load::percentile(&warm, 99)),
        ("Calls that failed", failures as f64),
    ];
    figures.extend(idle(&bramble));
    figures
}

fn idle(bramble: &Bramble) -> [(&'static str, f64); 5] {
    let (meter, pids, seconds) = (Meter::start(bramble), bramble.pids(), options::seconds(20));
    bramble.demo().wait_for_stable_containers();
    let read = || (meter.read(), pids.iter().copied().map(ticks).sum::<u64>());
    let (before, ticks_before) = read();
    sleep(Duration::from_secs(seconds.into()));
    let (after, ticks_after) = read();
    let containers: u64 = bramble
        .capped
        .groups
        .iter()
        .map(|group| group.used_by_containers().bytes())
        .sum();
    let kib = |bytes: u64| bytes as f64 / 1024.0;
    [
        (
            "Idle: CPU of all nodes, % of a core",
            (ticks_after - ticks_before) as f64 / f64::from(seconds),
        ),
        (
            "Idle: memory of all nodes, MiB",
            pids.iter().map(|pid| resident(*pid, "RssAnon")).sum(),
        ),
        ("Idle: memory of all containers, MiB", kib(containers) / 1024.0),
        (
            "Idle: written by nodes, KiB",
            kib(after.node_bytes - before.node_bytes),
        ),
        (
            "Idle: written by Docker, KiB",
            kib(after.docker_bytes - before.docker_bytes),
        ),
    ]
}
