use api::memory::EngineHealth;

use super::*;
use crate::apps::{Outline, place::Needs};

/// Returns two nodes, the first of which has `a` and `b`.
fn lopsided() -> Leader {
    let world = nodes(1).deployed(&cached("a", 400)).deployed(&cached("b", 400));
    Leader::new(world.settled().pi(2))
}

#[test]
fn a_blocked_replica_is_replaced_urgently_on_a_node_with_room() {
    let mut leader = lopsided();
    leader.block("a");
    let request = leader.request(1);
    assert!(leader.memory.has_new_callers(&request));
    let leader = leader.pass().pass();
    assert_eq!(leader.world.spread("a"), [(1, 1), (2, 1)]);
    assert!(leader.memory.has_urgent() && !leader.memory.has_new_callers(&request));
    let leader = leader.run(5);
    assert_eq!((leader.world.spread("a"), leader.writes), (vec![(2, 1)], 2));
}

#[test]
fn nothing_is_written_while_no_node_has_room() {
    let mut leader = lopsided();
    leader.block("a");
    leader.node(2).account.busy = Memory::from_mib(400);
    assert_eq!(leader.run(5).writes, 0);
}

#[test]
fn room_is_promised_to_only_one_blocked_replica() {
    let mut leader = lopsided();
    leader.block("a");
    leader.block("b");
    assert_eq!(leader.pass().pass().world.spread("b"), [(1, 1)]);
}

#[test]
fn a_blocked_replica_stays_if_it_starts_work_after_all() {
    let mut leader = lopsided();
    leader.block("a");
    leader = leader.pass();
    leader.occupy("a");
    assert_eq!(leader.run(1).world.spread("a"), [(1, 1)]);
}

#[test]
fn a_call_wakes_its_function_where_memory_is_available_now() {
    let mut leader = lopsided();
    leader.world = leader.world.deployed(&cached("c", 400)).scaled("c", 0);
    leader.node(2).account.busy = Memory::from_mib(400);
    leader.called.push("c");
    assert_eq!(leader.pass().world.spread("c"), [(1, 1)]);
}

#[test]
fn new_replicas_avoid_an_engine_that_is_not_working() {
    for (engine, last_resort) in [(EngineHealth::Late, vec![(1, 1)]), (EngineHealth::Down, vec![])] {
        let mut leader = Leader::new(nodes(2));
        leader.node(1).engine = engine;
        let leader = leader
            .deploy(&reserved("a", 500))
            .deploy(&reserved("b", 500))
            .pass();
        assert_eq!(leader.world.spread("a"), [(2, 1)]);
        assert_eq!(leader.world.spread("b"), last_resort);
    }
}

#[test]
fn a_node_without_docker_gets_no_new_replicas() {
    let mut leader = Leader::new(nodes(2));
    leader.node(1).engine = EngineHealth::Down;
    assert_eq!(leader.deploy("a").pass().world.spread("a"), [(2, 1)]);
}

#[test]
fn only_replicas_that_cannot_answer_leave_a_failed_engine() {
    let world = nodes(1).deployed("answers").deployed("died");
    let mut leader = Leader::new(world).deploy("starting").pass();
    leader.world = leader.world.pi(2);
    leader.node(1).engine = EngineHealth::Down;
    leader.called.push("died");
    leader = leader.pass();
    leader.called.clear();
    let leader = leader.pass().run(2);
    for (function, node) in [("answers", 1), ("died", 2), ("starting", 2)] {
        assert_eq!(leader.world.spread(function), [(node, 1)], "{function}");
    }
}

#[test]
fn the_first_node_to_start_takes_over_cached_replicas_as_fast_as_it_loads_them() {
    for is_reachable in [false, true] {
        let mut leader = Leader::new(nodes(1));
        for number in 0..20 {
            leader = leader.deploy(&cached(&format!("f{number}"), 24));
        }
        let mut world = leader.world.planned().pi(2);
        let mut observed = crate::Observed {
            leader: pi(1),
            nodes_booting: true,
            ..Default::default()
        };
        if is_reachable {
            let report = MemoryReport {
                engine: EngineHealth::Down,
                ..Default::default()
            };
            observed.memory.insert(pi(1), Arc::new(report));
        } else {
            world = world.down(1);
        }
        for moved in [4, 8, 12, 16, 20] {
            for _ in 0..2 {
                let actions = crate::placement::plan::plan(&world.state, &observed).actions;
                world = actions.into_iter().fold(world, World::does);
            }
            let arrived: Vec<_> = world
                .state
                .replicas_on(pi(2))
                .map(|(id, _)| (id, Residence::Idle))
                .collect();
            assert_eq!(arrived.len(), moved);
            let report = MemoryReport {
                residences: arrived.into_iter().collect(),
                ..Default::default()
            };
            observed.memory.insert(pi(2), Arc::new(report));
        }
    }
}

#[test]
fn calls_on_a_single_node_wait_for_docker_to_restart() {
    let mut leader = Leader::new(nodes(1).deployed("a").scaled("a", 0));
    leader.node(1).engine = EngineHealth::Down;
    leader.called.push("a");
    leader = leader.run(10);
    assert_eq!(leader.problem("a"), None);
    leader = leader.run(15);
    assert!(leader.problem("a").unwrap().contains("Docker"));
    leader.node(1).engine = EngineHealth::Working;
    assert_eq!(leader.pass().placed(), ["a"]);
}

#[test]
fn a_node_without_docker_powers_off_without_waiting_for_its_replicas() {
    let mut leader = Leader::new(nodes(2).deployed("a").scaled("a", 2));
    leader.node(2).engine = EngineHealth::Down;
    leader.world = leader.world.ordered_off(&[2]);
    assert!(!leader.pass().world.state.node(pi(2)).unwrap().is_leaving());
}

#[test]
fn an_overfull_cache_is_shared_with_a_new_node_and_then_settles() {
    for (functions, moves) in [(4, 1), (6, 3), (15, 5)] {
        let world = (0..functions).fold(nodes(1), |world, number| {
            world.deployed(&cached(&format!("f{number}"), 200))
        });
        let leader = Leader::new(world.settled().pi(2)).run(250);
        let moved = leader.world.state.replicas_on(pi(2)).count();
        assert_eq!((moved, leader.writes), (moves, 2 * moves));
    }
}

#[test]
fn an_app_may_take_the_cache_but_needs_an_engine() {
    let outline = Outline {
        memory: Memory::from_mib(600),
        ..Outline::default()
    };
    let needs = Needs {
        outline: &outline,
        images: &BTreeMap::new(),
        bytes: 0,
        reserved: None,
        address: None,
    };
    for (engine, node) in [
        (EngineHealth::Working, 2),
        (EngineHealth::Late, 1),
        (EngineHealth::Down, 1),
    ] {
        let mut leader = lopsided();
        leader.node(2).engine = engine;
        let leader = leader.pass();
        let nodes = leader.memory.nodes(&leader.world.state);
        assert_eq!(nodes.choose(needs, None).unwrap().node, pi(node));
        assert_eq!(
            nodes.choose(needs, Some(pi(1))).is_err(),
            engine == EngineHealth::Down
        );
    }
}
