//! Simulates how functions share the memory of a few Pis (docs/internals/simulation.md).
//!
//! The leader, the agent's [`agent::Replicas`] and [`gateway::policy`] make the decisions. Time, engines, handlers and
//! the tasks that connect them are simulated.

#![expect(clippy::unwrap_used, reason = "a failing test should panic where it fails")]

mod calls;
mod engine;
mod jobs;
mod kernel;
mod leader;
mod oracle;
mod pi;
mod random;
mod scenarios;
mod script;
mod world;

use std::{collections::BTreeMap, fmt::Write};

use world::World;

/// The number of histories in the gate.
const SEEDS: u64 = 32;

/// The events without which the histories would prove little.
const EXPECTED: [&str; 22] = [
    "abandoned handler",
    "app",
    "console",
    "crawling engine",
    "dead engine",
    "freeze",
    "hung engine",
    "intruder",
    "job item",
    "moved call",
    "nested call",
    "overdraft",
    "overuse",
    "recycled sandbox",
    "redeployment",
    "reserved start",
    "slow engine",
    "steady call",
    "stuck engine",
    "thaw",
    "unload",
    "unused sandbox",
];

#[test]
fn invariants_hold_in_random_histories() {
    let seeds = fixtures::seeds(SEEDS);
    let mut failures: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut counts: BTreeMap<_, u32> = BTreeMap::new();
    for seed in seeds.clone() {
        let outcome = World::run(random::script(seed));
        if let Some(violation) = outcome.violation {
            let line = format!("  seed {seed} {}", violation.details);
            failures.entry(violation.kind).or_default().push(line);
        }
        for (event, times) in outcome.counts {
            *counts.entry(event).or_default() += times;
        }
    }
    eprintln!("{counts:?}");

    let mut report = String::new();
    for (kind, lines) in failures {
        writeln!(report, "{kind}:\n{}", lines.join("\n")).unwrap();
    }
    assert!(
        report.is_empty(),
        "{report}To replay a history, set BRAMBLE_SIM_SEED and BRAMBLE_SIM_TRACE=1."
    );
    for event in EXPECTED {
        assert!(
            seeds.end - seeds.start < SEEDS || counts.contains_key(event),
            "no history has this event: {event}"
        );
    }
}
