//! The call loops that a class uses to watch autoscaling, on Docker and with a function that has no labels.
//!
//! `make test-all` runs them one at a time. `in_process` runs the same loops on a simulated clock, and `e2e::main_job` runs
//! a short one on Docker.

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

/// The loop brings replicas within 15 s, on several nodes, as many as `expected`. A minute after its end there is one again.
/// No call fails, neither those of the loop nor those of another client while replicas are removed.
fn replicas_follow(how: Loop, takes: Duration, expected: RangeInclusive<usize>) {
    let demo = Demo::start();
    demo.deploy(function(&json!({})));
    let (calls, began) = (how.run(&demo, takes), Instant::now());
    let nodes = demo.wait(&format!("{} replicas", expected.start()), || {
        let nodes = ready(&demo);
        (nodes.len() >= *expected.start()).then_some(nodes)
    });
    let took = began.elapsed();
    println!("{how:?}, each {takes:?}: {nodes:?} after {took:?}");
    assert!(took <= ms(15_000), "{took:?}");

    // If the load needs more, they start meanwhile.
    sleep(ms(10_000));
    let nodes = ready(&demo);
    let different: BTreeSet<&String> = nodes.iter().collect();
    assert!(different.len() >= nodes.len().min(3), "{nodes:?}");
    let replicas = nodes.len();
    assert!(expected.contains(&replicas), "{replicas}");

    let mut failed = calls.end().failed;
    let (visitor, ended) = (Loop::InTurn(ms(300)).run(&demo, ms(0)), Instant::now());
    demo.wait("a single replica", || (ready(&demo).len() == 1).then_some(()));
    let took = ended.elapsed();
    println!("{replicas} replicas became one after {took:?}");
    assert!(took <= ms(60_000), "{took:?}");
    failed.extend(visitor.end().failed);
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn one_quick_call_after_the_other_grows_replicas() {
    replicas_follow(Loop::InTurn(ms(10)), ms(0), 4..=20);
}

#[test]
fn a_call_every_tenth_of_a_second_that_takes_a_second_grows_replicas() {
    replicas_follow(Loop::Every(ms(100)), ms(1000), 4..=20);
}

#[test]
fn three_hundred_calls_at_once_grow_replicas() {
    replicas_follow(Loop::AtOnce(300), ms(1000), 4..=20);
}

// Slower loops bring what the formula gives: requests in flight ÷ 3 or per second ÷ 5, whichever is more, rounded up. Where the
// load is just at such a border, it is now above and now below.

#[test]
fn a_call_every_tenth_of_a_second_that_takes_a_fifth_needs_two_replicas() {
    // 10 per second.
    replicas_follow(Loop::Every(ms(100)), ms(200), 2..=3);
}

#[test]
fn a_call_every_third_of_a_second_that_takes_a_second_needs_one_replica_or_two() {
    // Three in flight, at times four.
    replicas_follow(Loop::Every(ms(300)), ms(1000), 1..=2);
}

#[test]
fn a_call_every_third_of_a_second_that_takes_a_fifth_needs_one_replica() {
    replicas_follow(Loop::Every(ms(300)), ms(200), 1..=1);
}
