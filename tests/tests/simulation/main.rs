//! Simulates brambles with many random seeds, deliberately injected bugs and large clusters. These tests need nothing
//! but cargo.
//!
//! `BRAMBLE_SIM_SEEDS=1000 cargo test -p tests --test simulation` runs more seeds, as `make test-all` does.
//! `BRAMBLE_SIM_SEED=17` repeats a single seed.

mod founding;

use tests::sim::{Bug, Scenario, Summary, Violation, run};

/// Runs up to `seeds` simulations with `bug` injected, and returns the first invariant violation.
fn first_violation(bug: Bug, seeds: u64) -> Option<Violation> {
    (0..seeds).find_map(|seed| run(&Scenario::new(seed).with(bug)).err())
}

#[test]
fn cluster_keeps_its_invariants_and_converges_despite_faults() {
    let mut total = Summary::default();
    let seeds = fixtures::seeds(40);
    for seed in seeds.clone() {
        let summary = run(&Scenario::new(seed)).unwrap_or_else(|violation| panic!("{violation}"));
        total.controller_crashes += summary.controller_crashes;
        total.node_crashes += summary.node_crashes;
        total.lost_messages += summary.lost_messages;
        total.invocations += summary.invocations;
        total.commands += summary.commands;
        total.stale += summary.stale;
        total.sandboxes += summary.sandboxes;
        total.scaled += summary.scaled;
        total.queued += summary.queued;
        total.repeated += summary.repeated;
        total.dead_letters += summary.dead_letters;
        total.settled_after_ms = total.settled_after_ms.max(summary.settled_after_ms);
    }
    println!("{total:?}");
    if seeds.count() > 1 {
        assert!(total.controller_crashes > 0 && total.node_crashes > 0 && total.lost_messages > 0);
        assert!(
            total.invocations > 0 && total.stale > 0 && total.scaled > 0 && total.sandboxes > 0,
            "the seeds cover calls, stale plans, scaling and sandboxes"
        );
        assert!(
            total.queued > 0 && total.repeated > 0 && total.dead_letters > 0,
            "the seeds cover queued calls, retries and dead letters"
        );
    }
}

#[test]
fn the_same_seed_gives_the_same_result() {
    assert_eq!(run(&Scenario::new(7)), run(&Scenario::new(7)));
}

#[test]
fn skipped_disk_sync_is_detected() {
    let violation = first_violation(Bug::SkippedSync, 10).expect("a crash loses unsynced data");
    println!("{violation}");
    assert!(
        violation.message.contains("after a crash") || violation.message.contains("in a crash"),
        "{violation}"
    );
}

#[test]
fn applying_a_stale_placement_plan_is_detected() {
    let violation = first_violation(Bug::StaleAssign, 30).expect("a stale plan is applied");
    println!("{violation}");
    assert!(
        violation.message.contains("was placed") || violation.message.contains("for replicas"),
        "{violation}"
    );
}

#[test]
fn marking_a_queued_call_done_too_early_is_detected() {
    let violation = first_violation(Bug::SettledEarly, 10).expect("some leader is lost while a call runs");
    println!("{violation}");
    assert!(violation.message.contains("but never ran"), "{violation}");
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
