//! Tests of the call loops that a school class uses to watch autoscaling. They run on Docker, with a function that has
//! no labels.
//!
//! `make test-all` runs them one at a time. `in_process` runs the same loops on a simulated clock, and `e2e::main_job`
//! runs a short loop on Docker.

use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    demo::Demo,
    loops::{Loop, function, ready},
};

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Asserts that a call loop scales the function up to `expected` replicas within 15 s, spread over the nodes, and back
/// to one within a minute of stopping. No call may fail, including another client's calls during the scale-down.
fn assert_autoscaling(pattern: Loop, call_duration: Duration, expected: RangeInclusive<usize>) {
    let demo = Demo::start();
    demo.deploy(function(&json!({})));
    let (calls, started) = (pattern.run(&demo, call_duration), Instant::now());
    let nodes = demo.wait(&format!("{} replicas", expected.start()), || {
        let nodes = ready(&demo);
        (nodes.len() >= *expected.start()).then_some(nodes)
    });
    let elapsed = started.elapsed();
    println!("{pattern:?}, each {call_duration:?}: {nodes:?} after {elapsed:?}");
    assert!(elapsed <= ms(15_000), "{elapsed:?}");

    // Allow time for any further replicas to start.
    sleep(ms(10_000));
    let nodes = ready(&demo);
    let distinct: BTreeSet<&String> = nodes.iter().collect();
    assert!(distinct.len() >= nodes.len().min(3), "{nodes:?}");
    let replicas = nodes.len();
    assert!(expected.contains(&replicas), "{replicas}");

    let mut failed = calls.end().failed;
    let (visitor, ended) = (Loop::Sequential(ms(300)).run(&demo, ms(0)), Instant::now());
    demo.wait("a single replica", || (ready(&demo).len() == 1).then_some(()));
    let elapsed = ended.elapsed();
    println!("{replicas} replicas became one after {elapsed:?}");
    assert!(elapsed <= ms(60_000), "{elapsed:?}");
    failed.extend(visitor.end().failed);
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn fast_sequential_calls_scale_up() {
    assert_autoscaling(Loop::Sequential(ms(10)), ms(0), 4..=20);
}

#[test]
fn one_second_calls_every_100_ms_scale_up() {
    assert_autoscaling(Loop::Every(ms(100)), ms(1000), 4..=20);
}

#[test]
fn three_hundred_concurrent_calls_scale_up() {
    assert_autoscaling(Loop::AtOnce(300), ms(1000), 4..=20);
}

// Slower loops need max(requests in flight ÷ 3, requests per second ÷ 5) replicas, rounded up. If the load is exactly
// on a threshold, the lower and the higher replica count are both valid.

#[test]
fn short_calls_every_100_ms_need_two_or_three_replicas() {
    // Ten calls per second is exactly the limit for two replicas.
    assert_autoscaling(Loop::Every(ms(100)), ms(200), 2..=3);
}

#[test]
fn one_second_calls_every_300_ms_need_one_or_two_replicas() {
    // Three calls are usually in flight, and sometimes four.
    assert_autoscaling(Loop::Every(ms(300)), ms(1000), 1..=2);
}

#[test]
fn short_calls_every_300_ms_need_one_replica() {
    assert_autoscaling(Loop::Every(ms(300)), ms(200), 1..=1);
}
