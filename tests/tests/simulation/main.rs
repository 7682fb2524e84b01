//! Simulated brambles: many seeds, planted bugs and large clusters. These tests need nothing but cargo.
//!
//! `BRAMBLE_SIM_SEEDS=1000 cargo test -p tests --test simulation` runs more seeds, as `make test-all` does.
//! `BRAMBLE_SIM_SEED=17` repeats a single one.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod founding;

use tests::sim::{Bug, Scenario, Summary, Violation, run};

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap())
}

fn seeds(usual: u64) -> std::ops::Range<u64> {
    match number("BRAMBLE_SIM_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("BRAMBLE_SIM_SEEDS").unwrap_or(usual),
    }
}

/// Runs up to `seeds` seeds with `bug` planted, and returns the first violation.
fn found(bug: Bug, seeds: u64) -> Option<Violation> {
    (0..seeds).find_map(|seed| run(&Scenario::new(seed).with(bug)).err())
}

#[test]
fn the_bramble_keeps_its_invariants_under_faults_and_settles() {
    let mut all = Summary::default();
    for seed in seeds(40) {
        let summary = run(&Scenario::new(seed)).unwrap_or_else(|violation| panic!("{violation}"));
        all.controller_crashes += summary.controller_crashes;
        all.node_crashes += summary.node_crashes;
        all.lost_messages += summary.lost_messages;
        all.invocations += summary.invocations;
        all.commands += summary.commands;
        all.stale += summary.stale;
        all.sandboxes += summary.sandboxes;
        all.scaled += summary.scaled;
        all.queued += summary.queued;
        all.repeated += summary.repeated;
        all.given_up += summary.given_up;
        all.settled_after_ms = all.settled_after_ms.max(summary.settled_after_ms);
    }
    println!("{all:?}");
    if number("BRAMBLE_SIM_SEED").is_none() {
        assert!(all.controller_crashes > 0 && all.node_crashes > 0 && all.lost_messages > 0);
        assert!(
            all.invocations > 0 && all.stale > 0 && all.scaled > 0 && all.sandboxes > 0,
            "the interesting things did happen"
        );
        assert!(
            all.queued > 0 && all.repeated > 0 && all.given_up > 0,
            "to queued calls as well"
        );
    }
}

#[test]
fn the_same_seed_gives_the_same_result() {
    assert_eq!(run(&Scenario::new(7)), run(&Scenario::new(7)));
}

#[test]
fn a_skipped_sync_is_detected() {
    let violation = found(Bug::SkippedSync, 10).expect("a crash shows what was never written");
    println!("{violation}");
    assert!(
        violation.what.contains("after a crash") || violation.what.contains("in a crash"),
        "{violation}"
    );
}

#[test]
fn applying_a_stale_plan_is_detected() {
    let violation = found(Bug::StaleAssign, 30).expect("some plan comes too late");
    println!("{violation}");
    assert!(
        violation.what.contains("was placed") || violation.what.contains("for replicas"),
        "{violation}"
    );
}

#[test]
fn marking_a_queued_call_done_too_early_is_detected() {
    let violation = found(Bug::NotedEarly, 10).expect("some leader is lost while a call runs");
    println!("{violation}");
    assert!(violation.what.contains("but never ran"), "{violation}");
}

#[test]
fn a_cluster_of_96_nodes_converges() {
    let scenario = Scenario {
        nodes: 96,
        functions: 20,
        busy_ms: 30_000,
        ..Scenario::new(1)
    };
    let summary = run(&scenario).unwrap_or_else(|violation| panic!("{violation}"));
    assert!(summary.node_crashes > 50, "{summary:?}");
}
