//! `make plot`: plots load, replicas and latency during a classroom load loop, and writes `docs/pictures/scaling.svg`.

use std::{
    mem::take,
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    demo::Demo,
    loops::{Loop, RunningLoop, function, ready},
    plot::{Curve, draw},
};

const TITLE: &str = "A call every 0.1 s that takes 1 s, on four nodes";
const LOOP: Loop = Loop::Every(Duration::from_millis(100));
const CALL_DURATION: Duration = Duration::from_secs(1);

/// The times in seconds at which the load starts, the load stops, and the plot ends. By the end of the plot, the
/// function has scaled back to one replica.
const LOAD_START: u64 = 5;
const LOAD_END: u64 = 40;
const PLOT_END: u64 = 90;

fn median(mut times: Vec<Duration>) -> Option<f64> {
    times.sort();
    Some(times.get(times.len() / 2)?.as_secs_f64() * 1000.0)
}

fn main() {
    let demo = Demo::builder().nodes(4).engine("auto").start();
    demo.deploy(function(&json!({})));
    let [mut load, mut replicas, mut latency] = [(); 3].map(|()| Vec::new());
    let mut calls: Option<RunningLoop> = None;
    let started = Instant::now();
    for second in 0..=PLOT_END {
        sleep(Duration::from_secs(second).saturating_sub(started.elapsed()));
        match second {
            LOAD_START => calls = Some(LOOP.run(&demo, CALL_DURATION)),
            LOAD_END => calls.iter().for_each(RunningLoop::stop),
            _ => {}
        }
        let now = started.elapsed().as_secs_f64();
        let (in_flight, durations) = calls.as_ref().map_or((0, Vec::new()), |calls| {
            let mut calls = calls.calls();
            (calls.in_flight, take(&mut calls.succeeded))
        });
        load.push((now, Some(f64::from(in_flight))));
        latency.push((now, median(durations)));
        replicas.push((now, Some(ready(&demo).len() as f64)));
    }
    let failed = calls.map(|calls| calls.end().failed).unwrap_or_default();
    assert!(failed.is_empty(), "{failed:?}");

    let curve = |name, points| Curve { name, points };
    let curves = [
        curve("load: requests in flight", load),
        curve("replicas that are ready", replicas),
        curve("latency: median of each second, in milliseconds", latency),
    ];
    let picture = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/pictures/scaling.svg");
    std::fs::write(&picture, draw(TITLE, &curves)).expect("docs/pictures/ can be written");
    println!("{}", picture.display());
}
