//! Compares this build with an earlier one under light load.
//!
//! The two brambles run one after the other, because their built-in images have the same names.

use std::{iter, thread::sleep, time::Duration};

use tests::{demo::DemoBuilder, process_usage::resident};

use crate::{
    bramble::Bramble,
    function::Function,
    load, options,
    table::{self, Aim},
};

/// The number of cold starts to measure. They are a second apart, so that the sandbox pool can refill.
const STARTS: u16 = 9;

/// No worse, with an allowance for the variation between runs.
const NO_WORSE: Option<Aim> = Some(Aim::AtMost(1.1));

pub(crate) fn run() {
    table::heading("A lightly used bramble, compared with an earlier build");
    let Some(released) = options::released() else {
        return table::not_measured("Regressions", "set BRAMBLE_RELEASED, as `make bench` does");
    };
    let earlier = measure("Light use, earlier build", released);
    for ((name, before, aim), (_, now, _)) in iter::zip(earlier, measure("Light use", options::measured())) {
        let figure = format!("{now:.2} (earlier build: {before:.2})");
        match aim {
            Some(aim) => table::ratio(name, &figure, if before == now { 1.0 } else { now / before }, aim),
            None => table::detail(name, figure),
        }
    }
}

fn measure(work: &str, builder: DemoBuilder) -> Vec<(&'static str, f64, Option<Aim>)> {
    let bramble = Bramble::without_functions(builder);
    bramble.wait_for_rest();
    let bare_memory = memory_mib(&bramble);
    bramble.populate(1);
    let functions = Function::many(STARTS.into(), 1);
    bramble.deploy_asleep(&functions);
    bramble.wait_for_rest();
    let starts = load::run(&bramble.gateways, functions.iter(), 1, STARTS.into());
    bramble.wait_for_rest();
    let warm = load::run(
        &bramble.gateways,
        iter::repeat(&bramble.warm),
        200,
        options::seconds(20),
    );
    bramble.wait_for_rest();

    let (before, seconds) = (bramble.meter.read(), options::seconds(20));
    sleep(Duration::from_secs(seconds.into()));
    let after = bramble.meter.read();
    let kib = |after: u64, before| after.saturating_sub(before) as f64 / 1024.0;
    let cpu_ms = after.node_cpu_ms.saturating_sub(before.node_cpu_ms);
    let figures = vec![
        (
            "A single start: median, ms",
            load::percentile(&starts, 50),
            NO_WORSE,
        ),
        ("Warm calls: median, ms", load::percentile(&warm, 50), NO_WORSE),
        (
            "Warm calls: 99th percentile, ms",
            load::percentile(&warm, 99),
            None,
        ),
        (
            "Idle writes of the nodes, KiB",
            kib(after.node_bytes, before.node_bytes),
            NO_WORSE,
        ),
        // Docker writes a few blocks at irregular times under either build, so a ratio would mean nothing.
        (
            "Idle writes of Docker, KiB",
            kib(after.docker_bytes, before.docker_bytes),
            None,
        ),
        (
            "Idle CPU time of four nodes, ms per second",
            cpu_ms as f64 / f64::from(seconds),
            None,
        ),
        (
            "Memory of four nodes without functions, MiB",
            bare_memory,
            NO_WORSE,
        ),
        (
            "Memory of four nodes with idle functions, MiB",
            memory_mib(&bramble),
            None,
        ),
    ];
    load::record_failures(work, &Vec::from_iter(starts.into_iter().chain(warm)));
    figures
}

/// Returns the anonymous memory of the nodes and their containers.
fn memory_mib(bramble: &Bramble) -> f64 {
    let capped = &bramble.capped;
    let nodes: f64 = capped.pids().iter().map(|pid| resident(*pid, "RssAnon")).sum();
    let containers: u64 = capped
        .groups
        .iter()
        .map(|group| group.used_by_containers().bytes())
        .sum();
    nodes + containers as f64 / f64::from(1 << 20)
}
