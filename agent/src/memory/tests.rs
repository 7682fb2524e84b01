//! One example of each rule of the planner. The simulation in `agent/tests/memory` tests how they combine.

use std::time::Duration;

use api::{
    Memory, ReplicaId,
    functions::sandboxes::{Pool, SandboxKind},
    memory::{
        EngineHealth, Obstacle,
        Residence::{self, Busy, Frozen, Idle, Unloading, Waiting},
    },
};

use super::{Class, Entry, Need, Snapshot, plan};
use crate::engine::SandboxStock;

const NOW: Duration = Duration::from_secs(1000);

static NO_SANDBOXES: SandboxStock = SandboxStock {
    vacant: Vec::new(),
    occupied: std::collections::BTreeMap::new(),
};

fn ago(seconds: u64) -> Duration {
    NOW - Duration::from_secs(seconds)
}

/// Returns a replica that has been in its state for ten seconds. A waiting or busy one has a call.
fn entry(id: u64, residence: Residence, mib: u32) -> Entry<'static> {
    Entry {
        replica: ReplicaId(id),
        namespace: "anna",
        function: "hello",
        version: 1,
        class: Class::Cached,
        residence,
        since: ago(10),
        need: if matches!(residence, Waiting | Busy) {
            Need::Call
        } else {
            Need::Nothing
        },
        is_new: false,
        request: Memory::from_mib(mib),
        measured: None,
        kind: None,
        loaded_at: residence.holds_memory().then(|| ago(100)),
        used_at: residence.holds_memory().then(|| ago(10)),
        calls: 1,
        earlier_calls: 0,
        depth: 0,
        is_calling: false,
    }
}

fn node(entries: Vec<Entry<'_>>) -> Snapshot<'_> {
    Snapshot {
        now: NOW,
        capacity: Memory::from_mib(800),
        apps: Memory::ZERO,
        is_short: false,
        has_jobs: false,
        engine: EngineHealth::Working,
        pools: &[],
        sandboxes: &NO_SANDBOXES,
        entries,
    }
}

#[test]
fn least_recently_used_replica_makes_room_beside_an_app() {
    let mut node = node(vec![
        entry(1, Idle, 200),
        entry(2, Idle, 200),
        entry(3, Waiting, 200),
    ]);
    node.entries[1].used_at = Some(ago(20));
    assert_eq!(plan(&node).unload, []);

    node.apps = Memory::from_mib(300);
    assert_eq!(plan(&node).unload, [ReplicaId(2)]);
    assert_eq!(plan(&node).load, []);

    node.entries[1] = Entry {
        since: NOW,
        ..entry(2, Unloading, 200)
    };
    assert_eq!(plan(&node).unload, []);
    assert_eq!(plan(&node).load, []);

    node.entries.remove(1);
    assert_eq!(plan(&node).load, [ReplicaId(3)]);
}

#[test]
fn nothing_is_unloaded_in_vain() {
    let plan = plan(&node(vec![
        entry(1, Busy, 600),
        entry(2, Idle, 100),
        entry(3, Waiting, 300),
    ]));
    assert_eq!(plan.unload, []);
    assert_eq!(plan.blocked, [(ReplicaId(3), Obstacle::Memory)].into());
}

#[test]
fn only_a_nested_call_exceeds_the_capacity() {
    let mut node = node(vec![
        entry(1, Busy, 800),
        entry(2, Waiting, 24),
        entry(3, Waiting, 24),
    ]);
    node.entries[0].is_calling = true;
    node.entries[2].depth = 1;
    assert_eq!(plan(&node).load, [ReplicaId(3)]);
}

#[test]
fn large_nested_call_runs_only_if_its_callers_have_memory_to_lend() {
    let mut node = node(vec![entry(1, Busy, 700), entry(2, Waiting, 300)]);
    node.entries[0].is_calling = true;
    node.entries[1].depth = 1;
    node.entries[0].measured = Some(Memory::from_mib(50));
    assert_eq!(plan(&node).load, [ReplicaId(2)]);

    node.entries[0].measured = Some(Memory::from_mib(690));
    assert_eq!(plan(&node).obstacles, [(ReplicaId(2), Obstacle::Callers)].into());
}

#[test]
fn stuck_reload_is_reported_although_the_engine_answers() {
    let mut node = node(vec![entry(1, Residence::Loading, 24)]);
    node.entries[0].need = Need::Call;
    assert_eq!(plan(&node).blocked, [(ReplicaId(1), Obstacle::Starts)].into());

    node.entries[0].used_at = None;
    assert!(plan(&node).blocked.is_empty());
}

#[test]
fn namespaces_take_turns() {
    let mut node = node((1..10).map(|id| entry(id, Waiting, 24)).collect());
    node.entries.push(Entry {
        namespace: "ben",
        since: NOW,
        ..entry(10, Waiting, 24)
    });
    assert_eq!(plan(&node).load, [1, 10, 2, 3].map(ReplicaId));
}

#[test]
fn replica_that_could_stay_loaded_borrows_no_sandbox() {
    let kind = SandboxKind::for_lessons();
    let sandboxes = SandboxStock {
        vacant: Vec::new(),
        occupied: [(ReplicaId(1), true)].into(),
    };
    let entries = [entry(1, Idle, 24), entry(2, Waiting, 24)].map(|entry| Entry {
        kind: Some(&kind),
        ..entry
    });
    let mut node = Snapshot {
        sandboxes: &sandboxes,
        ..node(entries.into())
    };
    assert_eq!(plan(&node).unload, [ReplicaId(1)]);

    node.entries[1].used_at = Some(ago(11));
    assert_eq!(plan(&node).unload, []);
    assert_eq!(plan(&node).load, [ReplicaId(2)]);
}

#[test]
fn idle_replica_is_frozen_and_resumes_even_without_the_engine() {
    let mut node = node(vec![entry(1, Idle, 24)]);
    assert_eq!(plan(&node).freeze, []);
    node.now = plan(&node).due.unwrap();
    assert_eq!(plan(&node).freeze, [ReplicaId(1)]);

    node.entries[0].residence = Frozen;
    assert_eq!(plan(&node).due, None);
    node.entries[0].need = Need::Call;
    node.engine = EngineHealth::Down;
    assert_eq!(plan(&node).thaw, [ReplicaId(1)]);
}

#[test]
fn pools_use_only_free_memory_and_go_in_a_shortage() {
    let pools = [Pool {
        kind: SandboxKind::for_lessons(),
        size: 8,
    }];
    let mut node = Snapshot {
        pools: &pools,
        ..node(vec![entry(1, Frozen, 380), entry(2, Frozen, 400)])
    };
    assert_eq!(plan(&node).pools[0].size, 2);

    node.is_short = true;
    assert_eq!(plan(&node).pools[0].size, 0);
    assert_eq!(plan(&node).unload, [ReplicaId(1)]);
}
