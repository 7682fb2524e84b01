use std::sync::Arc;

use api::{
    leader::sync::SyncRequest,
    memory::{EngineHealth, MemoryAccount},
    v1::{self, MemoryPart},
};

use super::*;
use crate::{
    roles::Role,
    testing::{self, World, bramble, moment, name, pi},
    views,
};

const MAY_SLEEP: &str = r#""labels": {"com.openfaas.scale.zero": "true"}"#;

/// One Pi with `echo`, which has a reservation, and `env`, which may sleep.
fn world() -> World {
    bramble()
        .pi(1)
        .deployed("echo")
        .deployed(&format!("env,{MAY_SLEEP}"))
        .settled()
}

fn after(world: &World, report: Option<MemoryReport>) -> LeaderMemory {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let request = SyncRequest {
        memory: report,
        ..testing::report(&world.state, 1)
    };
    memory.record_report(&world.state, pi(1), &request, moment(0));
    memory
}

fn report_of(world: &World, function: &str, residence: Residence) -> MemoryReport {
    let function = name(function);
    let ids = world.state.replicas_of(&function).map(|(id, _)| (id, residence));
    MemoryReport {
        account: MemoryAccount {
            capacity: Memory::from_mib(724),
            reserved: Memory::from_mib(64),
            ..MemoryAccount::default()
        },
        residences: ids.filter(|(_, state)| *state != Residence::Unloaded).collect(),
        ..MemoryReport::default()
    }
}

fn env(world: &World, report: Option<MemoryReport>) -> v1::Function {
    views::function(&world.state, &after(world, report), &name("env")).unwrap()
}

#[test]
fn diagnosis_says_whether_a_ready_replica_is_loaded() {
    let world = world();
    for (residence, expected) in [
        (Residence::Unloaded, "is not loaded"),
        (Residence::Waiting, "starting other functions"),
        (Residence::Loading, "is loading"),
        (Residence::Busy, "is busy"),
        (Residence::Idle, "is loaded"),
        (Residence::Frozen, "frozen"),
    ] {
        let shown = env(&world, Some(report_of(&world, "env", residence)));
        assert_eq!(shown.placements[0].residence, Some(residence));
        assert_eq!(shown.why[0], "1 of 1 replica is ready.");
        assert!(shown.why[1].contains(expected), "{:?}", shown.why);
    }
}

#[test]
fn diagnosis_says_what_holds_the_memory_that_a_replica_waits_for() {
    let world = world();
    let mut report = report_of(&world, "env", Residence::Waiting);
    report.account.busy = Memory::from_mib(640);
    let shown = env(&world, Some(report));
    assert_eq!(shown.placements[0].obstacle, Some(Obstacle::Memory));
    for expected in ["waiting for 64 MiB", "reserve 64", "hold 640"] {
        assert!(shown.why[1].contains(expected), "{:?}", shown.why);
    }
}

#[test]
fn function_waits_for_docker_unless_it_is_loaded() {
    let world = world();
    for (residence, status) in [
        (Residence::Unloaded, v1::FunctionPhase::Waiting),
        (Residence::Idle, v1::FunctionPhase::Ready),
    ] {
        let mut report = report_of(&world, "env", residence);
        report.engine = EngineHealth::Down;
        let summary = views::function_summaries(&world.state, &after(&world, Some(report))).remove(1);
        assert_eq!((summary.status, summary.ready), (status, 1));
        assert!(summary.sentence.starts_with("Docker is not responding"));
    }
}

#[test]
fn nothing_is_claimed_about_a_node_without_a_report() {
    let world = world();
    let shown = env(&world, None);
    assert_eq!((shown.placements[0].residence, shown.why.len()), (None, 1));
    assert_eq!(
        views::nodes(&world.state, &after(&world, None))[0].memory_use,
        None
    );

    let memory = after(&world, Some(report_of(&world, "env", Residence::Idle)));
    assert_eq!(views::nodes(&world.down(1).state, &memory)[0].memory_use, None);
}

#[test]
fn uses_add_up_to_the_memory_of_the_node() {
    let world = world();
    let mut report = report_of(&world, "env", Residence::Idle);
    report.account.idle = Memory::from_mib(64);
    report.account.sandboxes = Memory::from_mib(12);
    let node = views::nodes(&world.state, &after(&world, Some(report))).remove(0);
    let uses = node.memory_use.unwrap();
    assert_eq!([uses.reserved_bytes, uses.idle_bytes], [64 << 20; 2]);
    assert_eq!(node.memory_requested_bytes, 128 << 20);
    assert_eq!(
        uses.system_bytes + node.memory_requested_bytes + uses.sandboxes_bytes + uses.free_bytes,
        node.memory_bytes
    );
}

#[test]
fn memory_holders_omit_private_and_unloaded_functions() {
    let mut world = world()
        .lesson(&["ada", "ben"])
        .user("teacher", Role::Admin, None)
        .deployed(&format!("env.ada,{MAY_SLEEP}"))
        .settled();
    Arc::make_mut(world.state.lessons.get_mut("class").unwrap()).is_private = true;
    let memory = after(&world, Some(report_of(&world, "env.ada", Residence::Busy)));
    let all = [
        ("echo.openfaas-fn", MemoryPart::Reserved),
        ("env.ada", MemoryPart::Busy),
    ];
    for (user, first) in [("teacher", 0), ("ada", 1), ("ben", 2)] {
        let holders = views::memory_holders(&world.state, &memory, pi(1), user);
        let shown: Vec<_> = holders
            .iter()
            .map(|holder| (holder.name.as_str(), holder.part))
            .collect();
        assert_eq!(shown, all[first..], "{user}");
    }
}

#[test]
fn diagnosis_repeats_the_planner_s_reason() {
    let world = world();
    for (wait, expected) in [
        (Wait::Turn, "starting other functions"),
        (Wait::Lender, "takes over its container"),
        (Wait::Container, "still creating others"),
        (Wait::Share, "a larger function gets its turn"),
    ] {
        let mut report = report_of(&world, "env", Residence::Waiting);
        report.waits = report.residences.keys().map(|id| (*id, wait)).collect();
        let why = env(&world, Some(report)).why;
        assert!(why.iter().any(|sentence| sentence.contains(expected)), "{why:?}");
    }
}
