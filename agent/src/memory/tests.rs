//! One example of each rule of the planner. The simulation in `agent/tests/memory` tests how they combine.

use std::{sync::LazyLock, time::Duration};

use api::{
    Memory, ReplicaId,
    functions::{
        imports::Imports,
        sandboxes::{Pool, SandboxKind},
    },
    memory::{
        EngineHealth, Obstacle,
        Residence::{self, Busy, Frozen, Idle, Unloading, Waiting},
        tuning::FREEZE_AFTER,
    },
};

use super::{Claim, Entry, Need, SandboxStock, Snapshot, VacantSandbox, plan};

const NOW: Duration = Duration::from_secs(1000);

static NO_SANDBOXES: LazyLock<SandboxStock> = LazyLock::new(SandboxStock::default);

static PYTHON: LazyLock<SandboxKind> = LazyLock::new(SandboxKind::for_lessons);

pub(crate) fn unused_sandbox(number: usize) -> VacantSandbox {
    VacantSandbox {
        key: number.to_string(),
        kind: PYTHON.clone(),
        namespace: None,
        imports: Imports::NONE,
        parent: Memory::ZERO,
        vacant_for: Duration::ZERO,
    }
}

/// Returns the sandboxes of the `occupants`, and some unused ones.
fn stock(occupants: &[u64], unused: usize) -> SandboxStock {
    SandboxStock {
        vacant: (0..unused).map(unused_sandbox).collect(),
        occupied: occupants.iter().map(|id| (ReplicaId(*id), true)).collect(),
        ..SandboxStock::default()
    }
}

/// Returns a pool with one sandbox per pupil, and a spare.
fn class_pool(pupils: u8) -> Pool {
    Pool {
        kind: PYTHON.clone(),
        size: pupils + 1,
        expected: pupils,
        namespaces: pupils,
        imports: Imports::NONE,
    }
}

fn python(id: u64, namespace: &'static str, residence: Residence) -> Entry<'static> {
    Entry {
        namespace,
        kind: Some(&PYTHON),
        ..entry(id, residence, 24)
    }
}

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
        claim: Claim::Cached,
        residence,
        since: ago(10),
        need: if matches!(residence, Waiting | Busy) {
            Need::Call
        } else {
            Need::Nothing
        },
        is_new: false,
        charge: Memory::from_mib(mib),
        overuse: Memory::ZERO,
        peak: None,
        measured: None,
        kind: None,
        loaded_at: residence.holds_memory().then(|| ago(100)),
        used_at: residence.holds_memory().then(|| ago(10)),
        is_popular: false,
        depth: 0,
        is_calling: false,
        is_superseded: false,
        has_failed: false,
        is_fetching: false,
        can_freeze: true,
        is_outdated: false,
    }
}

fn node(entries: Vec<Entry<'_>>) -> Snapshot<'_> {
    Snapshot {
        now: NOW,
        capacity: Memory::from_mib(800),
        apps: Memory::ZERO,
        withheld: Memory::ZERO,
        is_short: false,
        shortages: 0,
        jobs: &[],
        unloaded_at: None,
        committed_at: None,
        is_checking: false,
        engine: EngineHealth::Working,
        pools: &[],
        sandboxes: &NO_SANDBOXES,
        entries,
    }
}

fn unloads(node: &Snapshot<'_>) -> Vec<ReplicaId> {
    plan(node)
        .unload
        .iter()
        .map(|eviction| eviction.replica)
        .collect()
}

#[test]
fn least_recently_used_replica_makes_room_beside_an_app() {
    let mut node = node(vec![
        entry(1, Idle, 200),
        entry(2, Idle, 200),
        entry(3, Waiting, 200),
    ]);
    node.entries[1].used_at = Some(ago(20));
    assert_eq!(unloads(&node), []);

    node.apps = Memory::from_mib(300);
    assert_eq!(unloads(&node), [ReplicaId(2)]);
    assert_eq!(plan(&node).load, []);

    node.entries[1] = Entry {
        since: NOW,
        ..entry(2, Unloading, 200)
    };
    assert_eq!(unloads(&node), []);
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
    assert!(plan.unload.is_empty());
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
fn popular_replica_lends_its_sandbox_only_in_a_pause_and_to_spare_a_container() {
    let (none_unused, one_unused) = (stock(&[1], 0), stock(&[1], 1));
    let mut node = node(vec![python(1, "anna", Idle), python(2, "anna", Waiting)]);
    node.entries[0].is_popular = true;
    node.sandboxes = &none_unused;
    assert_eq!(unloads(&node), [ReplicaId(1)]);

    let mut others = [node.clone(), node.clone(), node];
    others[0].sandboxes = &one_unused;
    others[1].entries[0].used_at = Some(NOW);
    others[2].entries[1].is_popular = true;
    for node in others {
        assert_eq!(unloads(&node), []);
        assert_eq!(plan(&node).load, [ReplicaId(2)]);
    }
}

#[test]
fn slow_node_creates_one_extra_sandbox_at_a_time() {
    let sandboxes = stock(&[1], 0);
    let mut node = node(vec![python(1, "anna", Busy), python(2, "ben", Waiting)]);
    node.entries.extend((3..9).map(|id| python(id, "anna", Waiting)));
    node.sandboxes = &sandboxes;
    assert_eq!(plan(&node).load, [ReplicaId(2), ReplicaId(3)]);
}

#[test]
fn calls_that_queue_for_docker_take_no_memory_and_let_others_recycle() {
    let sandboxes = stock(&[1], 0);
    let mut node = node(vec![python(1, "anna", Idle), python(2, "ben", Waiting)]);
    node.entries.extend((3..7).map(|id| Entry {
        need: Need::Call,
        since: ago(5),
        ..python(id, "cleo", Residence::Loading)
    }));
    (node.sandboxes, node.capacity) = (&sandboxes, Memory::from_mib(5 * 24));
    assert_eq!(unloads(&node), []);
    assert_eq!(plan(&node).load, []);

    node.entries[1] = Entry {
        is_popular: true,
        ..python(2, "anna", Waiting)
    };
    node.capacity = Memory::from_mib(800);
    assert_eq!(unloads(&node), [ReplicaId(1)]);
}

#[test]
fn calls_behind_a_hung_start_may_move_and_nested_ones_do_not_queue() {
    let sandboxes = stock(&[1], 0);
    let mut node = node(vec![python(1, "anna", Busy)]);
    node.entries.extend((2..5).map(|id| Entry {
        is_popular: true,
        ..python(id, "anna", Waiting)
    }));
    node.entries[1].residence = Residence::Loading;
    node.sandboxes = &sandboxes;
    assert_eq!(plan(&node).load, [ReplicaId(3)]);
    assert_eq!(plan(&node).blocked, [(ReplicaId(4), Obstacle::Starts)].into());

    node.entries[1].since = ago(5);
    node.entries[3].depth = 1;
    assert_eq!(plan(&node).load, [ReplicaId(4)]);
    assert!(plan(&node).blocked.is_empty());
}

#[test]
fn namespace_keeps_its_last_sandbox_while_another_has_two() {
    let sandboxes = stock(&[1, 2, 3], 0);
    let mut node = node(vec![
        python(1, "anna", Idle),
        python(2, "ben", Idle),
        python(3, "ben", Idle),
    ]);
    (node.sandboxes, node.capacity) = (&sandboxes, Memory::from_mib(50));
    node.entries[0].used_at = Some(ago(20));
    assert_eq!(unloads(&node), [ReplicaId(2)]);
}

#[test]
fn last_sandbox_of_a_namespace_outlasts_a_replica_that_is_out_of_use() {
    let mut sandboxes = stock(&[2], 1);
    sandboxes.vacant[0].namespace = Some("anna".to_owned());
    sandboxes.vacant[0].vacant_for = Duration::from_secs(100);
    let mut node = node(vec![
        python(1, "anna", Residence::Unloaded),
        python(2, "ben", Idle),
    ]);
    (node.sandboxes, node.capacity) = (&sandboxes, Memory::from_mib(30));
    assert_eq!(plan(&node).sandboxes.discard.len(), 1);

    node.entries[1].used_at = Some(ago(20));
    assert_eq!(unloads(&node), [ReplicaId(2)]);
    assert!(plan(&node).sandboxes.discard.is_empty());
}

#[test]
fn unused_sandboxes_are_kept_for_pupils_who_have_none() {
    let (sandboxes, pools) = (stock(&[1], 3), [class_pool(3)]);
    let mut node = node(vec![python(1, "anna", Idle)]);
    (node.sandboxes, node.pools) = (&sandboxes, &pools);
    assert_eq!(plan(&node).sandboxes.refill, None, "Anna's is not replaced");

    node.entries
        .extend([python(2, "anna", Waiting), python(3, "ben", Waiting)]);
    assert_eq!(unloads(&node), [ReplicaId(1)]);
    assert_eq!(plan(&node).load, [ReplicaId(3)]);
}

#[test]
fn refilling_and_clearing_up_wait_for_calls() {
    let (sandboxes, pools) = (stock(&[], 2), [class_pool(3)]);
    let mut node = node(Vec::new());
    (node.sandboxes, node.pools) = (&sandboxes, &pools);
    assert_eq!(plan(&node).sandboxes.refill.unwrap().size, 3);

    for claim in [Claim::Cached, Claim::Reserved] {
        for residence in [Waiting, Residence::Loading] {
            node.entries = vec![Entry {
                claim,
                since: ago(1),
                need: Need::Call,
                ..python(1, "anna", residence)
            }];
            assert_eq!(plan(&node).sandboxes.refill, None);
            assert!(!plan(&node).sandboxes.is_calm);
        }
    }
}

#[test]
fn refilling_waits_for_a_running_check() {
    let pools = [class_pool(3)];
    for is_checking in [false, true] {
        let node = Snapshot {
            pools: &pools,
            is_checking,
            ..node(Vec::new())
        };
        assert_eq!(plan(&node).sandboxes.refill.is_none(), is_checking);
    }
}

#[test]
fn refilling_waits_for_a_pause_in_commits() {
    let (sandboxes, pools) = (stock(&[], 2), [class_pool(3)]);
    let mut node = node(Vec::new());
    (node.sandboxes, node.pools) = (&sandboxes, &pools);
    node.committed_at = Some(node.now);
    assert_eq!(plan(&node).sandboxes.refill, None);
    node.now = plan(&node).due.unwrap();
    assert_eq!(plan(&node).sandboxes.refill.unwrap().size, 3);
}

#[test]
fn pool_is_not_refilled_after_repeated_shortages() {
    let pools = [class_pool(3)];
    for (shortages, refills) in [(1, true), (6, false)] {
        let node = Snapshot {
            pools: &pools,
            shortages,
            ..node(Vec::new())
        };
        assert_eq!(plan(&node).sandboxes.refill.is_some(), refills);
    }
}

#[test]
fn parent_interpreter_gives_way_to_running_work() {
    for (busy_mib, forks) in [(100, true), (700, false)] {
        let node = node(vec![entry(1, Busy, busy_mib), python(2, "anna", Waiting)]);
        assert_eq!(plan(&node).sandboxes.forking.contains(&ReplicaId(2)), forks);
    }
}

#[test]
fn idle_replica_is_frozen_and_resumes_even_without_the_engine() {
    let mut node = node(vec![entry(1, Idle, 24)]);
    while let Some(due) = plan(&node).due {
        assert_eq!(plan(&node).freeze, []);
        node.now = due;
    }
    assert_eq!(
        (node.now, plan(&node).freeze),
        (ago(10) + FREEZE_AFTER, vec![ReplicaId(1)])
    );

    node.entries[0].residence = Frozen;
    assert_eq!(plan(&node).due, None);
    node.entries[0].need = Need::Call;
    node.engine = EngineHealth::Down;
    assert_eq!(plan(&node).thaw, [ReplicaId(1)]);
}

#[test]
fn pools_use_only_free_memory_and_go_in_a_shortage() {
    let (sandboxes, pools) = (stock(&[], 3), [class_pool(8)]);
    let mut node = node(vec![entry(1, Frozen, 380), entry(2, Frozen, 400)]);
    (node.sandboxes, node.pools) = (&sandboxes, &pools);
    assert_eq!(plan(&node).sandboxes.discard.len(), 1);
    assert_eq!(plan(&node).sandboxes.refill, None);

    node.is_short = true;
    assert_eq!(plan(&node).sandboxes.discard.len(), 3);
    assert_eq!(unloads(&node), [ReplicaId(1)]);
}
