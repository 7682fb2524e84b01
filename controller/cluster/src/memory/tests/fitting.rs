use super::*;
use crate::{
    SettingsAction,
    memory::{Footprint, Room},
    placement::capacity,
};

#[test]
fn only_functions_that_may_sleep_share_memory() {
    for (first, second, fits) in [
        (cached("a", 500), cached("b", 500), true),
        (reserved("a", 500), cached("b", 500), false),
        (reserved("a", 500), reserved("b", 500), false),
    ] {
        let world = nodes(1).deployed(&first).settled().deployed(&second).settled();
        assert_eq!(world.plan().refusals.is_empty(), fits);
        let stored = capacity::requested(&world.state)[&pi(1)];
        assert_eq!(
            stored.memory,
            Memory::from_mib(500),
            "it stays within the capacity"
        );
    }
}

#[test]
fn the_replicas_of_one_function_must_fit_together() {
    let world = nodes(1).deployed(&cached("a", 300)).scaled("a", 3).settled();
    assert_eq!(world.spread("a"), [(1, 2)]);
}

#[test]
fn a_cached_replica_moves_when_a_reservation_takes_its_memory() {
    let world = nodes(1).deployed(&cached("a", 500)).deployed(&cached("b", 100));
    let leader = Leader::new(world).deploy(&reserved("awake", 500)).run(2);
    assert_eq!(leader.placed(), ["b", "awake"]);
    assert!(leader.problem("a").unwrap().contains("memory"));
    assert_eq!(leader.world.pi(2).settled().spread("a"), [(2, 1)]);
}

#[test]
fn reservations_and_cached_replicas_prefer_free_memory() {
    let world = nodes(3).deployed(&cached("a", 400)).deployed(&cached("b", 400));
    let world = world.deployed(&reserved("c", 300)).settled();
    assert_eq!(
        ["a", "b", "c"].map(|function| world.spread(function)[0].0),
        [1, 2, 3]
    );
}

#[test]
fn the_sleep_setting_applies_to_existing_replicas() {
    let world = nodes(1)
        .deployed(&reserved("a", 500))
        .deployed(&reserved("b", 500))
        .settled();
    let mut leader = Leader::new(world.does(SettingsAction::SetSleep { after_s: Some(600) })).run(2);
    assert_eq!(leader.placed(), ["a", "b"]);
    leader.world = leader.world.does(SettingsAction::SetSleep { after_s: None });
    let leader = leader.run(2);
    assert_eq!(leader.placed(), ["a"]);
    assert_eq!(leader.replica("a"), ReplicaId(1));
    assert!(leader.problem("b").unwrap().contains("memory"));
}

#[test]
fn one_namespace_cannot_use_up_a_nodes_slots_or_file_budget() {
    let world = nodes(1);
    let specs = ["a.first", "a.second"].map(|function| spec(&cached(function, 500)));
    for (file_bytes, expected) in [(0, [350, 5]), (512 << 10, [79, 1])] {
        let mut room = Room::new(&world.state, pi(1));
        for (spec, expected) in specs.iter().zip(expected) {
            let replica = Footprint {
                file_bytes,
                ..Footprint::of(&world.state, spec)
            };
            for _ in 0..expected {
                assert!(room.has_slot_for(&replica));
                room.add(&replica);
            }
            assert!(!room.has_slot_for(&replica));
        }
    }
}

#[test]
fn data_files_in_a_fifth_of_the_functions_cost_no_slots() {
    let (world, spec) = (nodes(1), spec(&cached("a", 24)));
    let mut room = Room::new(&world.state, pi(1));
    // This is one node's part of 1,000 functions, even after one of four nodes has failed.
    for number in 0..334 {
        let replica = Footprint {
            file_bytes: if number % 5 == 0 { 256 << 10 } else { 32 << 10 },
            ..Footprint::of(&world.state, &spec)
        };
        assert!(room.has_slot_for(&replica), "{number}");
        room.add(&replica);
    }
}

#[test]
fn a_new_version_starts_beside_its_predecessor() {
    let world = nodes(1)
        .deployed(&cached("a", 500))
        .deployed(&cached("b", 500))
        .settled();
    let world = world.pi(2).deployed(&cached("b", 400)).planned();
    assert_eq!(world.spread("b"), [(1, 2)]);
    let version = world.state.function(&name("b")).unwrap().version;
    assert_eq!(world.settled().serving_versions("b"), [version]);
}

#[test]
fn a_reservation_ends_before_a_cached_successor_needs_its_memory() {
    let world = nodes(1).available(1, 800).deployed(&reserved("a", 500)).settled();
    let world = world.deployed(&cached("a", 500)).planned();
    assert_eq!(world.serving_versions("a").len(), 0);
    assert_eq!(world.settled().spread("a"), [(1, 1)]);
}

#[test]
fn a_pupils_function_wakes_as_soon_as_a_node_has_memory_again() {
    let world = nodes(1).lesson(&["zoe"]).short_of_memory(1).available(1, 50);
    let world = world.deployed("a.zoe").planned();
    assert_eq!(world.spread("a.zoe"), []);
    assert_eq!(world.available(1, 300).planned().spread("a.zoe"), [(1, 1)]);
}
