use api::leader::sync::Phase;

use super::*;
use crate::{
    FunctionAction,
    placement::Preconditions,
    state::outcome::{Outcome, Refusal, Stale},
    testing::{World, bramble, facts, name, pi},
};

/// Returns a new version of `env` that requests `mib` MiB of memory.
fn env(mib: u32) -> String {
    format!(r#"env,"requests":{{"memory":"{mib}Mi"}}"#)
}

/// Reports every starting replica of the newest version as failing.
fn new_version_fails(world: World) -> World {
    let newest = world.state.function(&name("env")).unwrap().version;
    let starting = world.state.replicas().iter().filter(|(_, r)| r.version == newest);
    let all: Vec<_> = starting.map(|(id, replica)| (*id, replica.node)).collect();
    all.into_iter().fold(world, |world, (id, node)| {
        let change =
            crate::placement::PhaseChange::new(Phase::Failing, "exits with code 1 right after its start", 1);
        world.does(PlacementAction::ReplicaPhases {
            node,
            changes: [(id, change)].into(),
            gone: BTreeSet::new(),
        })
    })
}

#[test]
fn a_function_spreads_over_all_nodes() {
    let world = bramble().nodes(3).deployed("env").scaled("env", 6).settled();
    assert_eq!(world.spread("env"), [(1, 2), (2, 2), (3, 2)]);
}

#[test]
fn plan_is_empty_once_the_desired_state_is_reached() {
    let world = bramble().nodes(3).deployed("env").scaled("env", 4).settled();
    assert_eq!(world.plan(), Plan::default());
}

#[test]
fn the_first_plan_of_a_leader_records_its_leadership() {
    let world = bramble().nodes(2);
    assert_eq!(
        world.plan().actions,
        [Action::Node(NodeAction::Lead { id: pi(1) })]
    );
}

#[test]
fn unplaceable_replica_gets_a_refusal_reason_for_every_node() {
    let world = bramble()
        .node(1, 200)
        .node(2, 100)
        .deployed(&env(64))
        .scaled("env", 6)
        .settled();
    assert_eq!(world.spread("env"), [(1, 3), (2, 1)]);
    let refusals = &world.plan().refusals[&name("env")];
    assert_eq!(
        refusals[&pi(2)].to_string(),
        "not enough memory (64 MiB requested, 36 MiB of 100 MiB free)"
    );
    assert_eq!(refusals.len(), 2);
}

#[test]
fn scaling_down_drains_the_fullest_node_first() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 5).settled();
    let world = world.scaled("env", 3).settled();
    assert_eq!(world.spread("env"), [(1, 2), (2, 1)]);
}

#[test]
fn replicas_that_are_not_serving_are_drained_first() {
    let world = bramble()
        .nodes(3)
        .deployed("env")
        .scaled("env", 2)
        .settled()
        .scaled("env", 3)
        .planned();
    let world = world.scaled("env", 2).settled();
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)]);
}

#[test]
fn waiting_call_wakes_a_function_scaled_to_zero() {
    let world = bramble()
        .nodes(2)
        .deployed("env")
        .settled()
        .scaled("env", 0)
        .settled();
    assert_eq!(world.state.replicas().len(), 0);
    let world = world.waiting("env").settled();
    assert_eq!(world.state.function(&name("env")).unwrap().wanted, 1);
    assert_eq!(world.serving_versions("env").len(), 1);
}

#[test]
fn a_woken_function_starts_with_its_minimum_number_of_replicas() {
    let labels = r#"env,"labels":{"com.openfaas.scale.min":"2"}"#;
    let world = bramble()
        .nodes(2)
        .deployed(labels)
        .settled()
        .scaled("env", 0)
        .settled();
    let world = world.waiting("env").settled();
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)]);
}

#[test]
fn replicas_of_a_lost_node_are_rescheduled() {
    let world = bramble()
        .nodes(3)
        .deployed("env")
        .scaled("env", 3)
        .settled()
        .down(3)
        .settled();
    assert_eq!(
        world.spread("env").iter().map(|(_, count)| count).sum::<usize>(),
        3
    );
    assert!(world.state.replicas_on(pi(3)).next().is_none());
    assert_eq!(world.serving_versions("env").len(), 3);
}

#[test]
fn a_returning_node_resumes_replicas_that_fit_nowhere_else() {
    let world = bramble()
        .node(1, 100)
        .node(2, 100)
        .deployed(&env(64))
        .scaled("env", 2)
        .settled();
    let world = world.down(2).settled();
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)], "no other node has room");
    assert_eq!(world.serving_versions("env").len(), 1);
    let world = world.up(2).settled();
    assert_eq!(world.serving_versions("env").len(), 2);
    assert_eq!(world.state.next_replica, 2, "no other replica was ever placed");
}

#[test]
fn rolling_update_keeps_the_desired_number_of_replicas_serving() {
    let mut world = bramble()
        .nodes(3)
        .deployed("env")
        .scaled("env", 3)
        .settled()
        .deployed("env");
    let newest = world.state.function(&name("env")).unwrap().version;
    for _ in 0..20 {
        world = world.planned();
        assert!(world.serving_versions("env").len() >= 3);
        let running = world
            .state
            .replicas()
            .values()
            .filter(|replica| !replica.is_draining())
            .count();
        assert!(running <= 4, "at most one extra replica");
        world = world.reported(Phase::Ready);
    }
    assert_eq!(world.serving_versions("env"), [newest; 3]);
    assert!(world.state.function(&name("env")).unwrap().older.is_empty());
}

#[test]
fn a_new_version_that_fails_leaves_the_old_one_serving() {
    let world = bramble().nodes(3).deployed("env").scaled("env", 3).settled();
    let old = world.serving_versions("env");
    let mut world = world.deployed("env").planned();
    for _ in 0..5 {
        world = new_version_fails(world).planned();
    }
    assert_eq!(world.serving_versions("env"), old);
}

#[test]
fn update_drains_an_old_replica_first_if_nodes_are_full() {
    let world = bramble()
        .node(1, 100)
        .node(2, 100)
        .deployed(&env(64))
        .scaled("env", 2)
        .settled();
    let world = world.deployed(&env(70)).planned();
    assert_eq!(
        world.serving_versions("env").len(),
        1,
        "exactly one old one makes room"
    );
    let world = world.settled();
    let newest = world.state.function(&name("env")).unwrap().version;
    assert_eq!(world.serving_versions("env"), [newest; 2]);
}

#[test]
fn update_overcommits_a_node_if_enough_memory_is_actually_free() {
    // The nodes have too little unreserved memory for an extra replica.
    let mut world = bramble()
        .node(1, 140)
        .node(2, 100)
        .available(1, 200)
        .available(2, 200)
        .deployed("other")
        .deployed(&env(64))
        .scaled("env", 2)
        .settled()
        .deployed(&env(70));
    let newest = world.state.function(&name("env")).unwrap().version;
    for _ in 0..20 {
        world = world.planned();
        assert!(world.serving_versions("env").len() >= 2);
        assert_eq!(
            world.serving_versions("other").len(),
            1,
            "other functions are unaffected"
        );
        world = world.reported(Phase::Ready);
    }
    assert_eq!(world.serving_versions("env"), [newest; 2]);
    assert_eq!(world.state.replicas().len(), 3);
}

#[test]
fn full_node_drains_the_old_version_once_the_new_version_is_ready() {
    let mut world = bramble()
        .node(1, 140)
        .available(1, 200)
        .deployed(&env(64))
        .scaled("env", 5)
        .settled()
        .deployed(&env(65));
    let newest = world.state.function(&name("env")).unwrap().version;
    for _ in 0..20 {
        world = world.planned();
        assert!(world.serving_versions("env").len() >= 2);
        world = world.reported(Phase::Ready);
    }
    assert_eq!(world.serving_versions("env"), [newest; 2]);
}

#[test]
fn failed_update_on_a_full_node_leaves_the_old_version_serving() {
    let world = bramble()
        .node(1, 100)
        .available(1, 200)
        .deployed(&env(64))
        .settled();
    let old = world.serving_versions("env");
    let mut world = world.deployed(&env(70)).planned();
    for _ in 0..5 {
        world = new_version_fails(world).planned();
        assert_eq!(world.serving_versions("env"), old);
    }
    let world = world.deployed(&env(60)).settled();
    let newest = world.state.function(&name("env")).unwrap().version;
    assert_eq!(
        world.serving_versions("env"),
        [newest],
        "the next one takes its place"
    );
}

#[test]
fn low_memory_node_keeps_old_replicas_until_their_replacements_fit() {
    let world = bramble().node(1, 100).deployed(&env(64)).settled();
    let old = world.serving_versions("env");
    let world = world.short_of_memory(1).deployed(&env(70)).settled();
    assert_eq!(world.serving_versions("env"), old, "there is no room for both");
    let world = world.deployed(&env(30)).settled();
    let newest = world.state.function(&name("env")).unwrap().version;
    assert_eq!(world.serving_versions("env"), [newest]);
}

#[test]
fn update_drains_several_old_replicas_to_fit_a_larger_replica() {
    let world = bramble()
        .node(1, 260)
        .deployed(&env(64))
        .scaled("env", 4)
        .settled();
    let world = world.deployed(&env(128)).settled();
    let newest = world.state.function(&name("env")).unwrap().version;
    assert_eq!(world.serving_versions("env"), [newest; 2]);
    assert_eq!(world.plan().refusals[&name("env")].len(), 1);
}

#[test]
fn an_update_that_fits_nowhere_leaves_the_old_version_alone() {
    let world = bramble()
        .node(1, 100)
        .deployed(&env(64))
        .settled()
        .deployed(&env(400))
        .settled();
    assert_eq!(world.serving_versions("env").len(), 1);
    assert_eq!(
        world.plan().refusals[&name("env")][&pi(1)].to_string(),
        "not enough memory (400 MiB requested, 36 MiB of 100 MiB free)"
    );
}

#[test]
fn newest_replicas_are_evicted_when_node_memory_shrinks() {
    let world = bramble()
        .node(1, 300)
        .node(2, 100)
        .deployed(&env(64))
        .scaled("env", 4)
        .settled();
    assert_eq!(world.spread("env"), [(1, 3), (2, 1)]);
    let world = world.does(NodeAction::UpdateFacts {
        id: pi(1),
        facts: Box::new(facts(1, 230)),
    });
    let world = world.settled();
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)]);
}

#[test]
fn failing_replica_on_an_incompatible_node_is_rescheduled() {
    let image = r#"figlet,"image":"figlet:arm64""#;
    let world = bramble().node_with(1, 4000, |facts| {
        facts.platforms = vec!["linux/arm/v7".parse().unwrap()]
    });
    let both = ["linux/arm64", "linux/arm/v7"];
    let world = world
        .node(2, 100)
        .deployed(image)
        .image_found("figlet", &both)
        .planned();
    assert_eq!(world.spread("figlet"), [(1, 1)]);
    // The node's platforms have changed: the card was moved to another board.
    let world = world.reported(Phase::Failing).does(NodeAction::UpdateFacts {
        id: pi(1),
        facts: Box::new(api::NodeFacts {
            platforms: vec!["linux/arm/v6".parse().unwrap()],
            ..facts(1, 4000)
        }),
    });
    assert_eq!(world.settled().spread("figlet"), [(2, 1)]);
}

#[test]
fn node_with_a_failed_card_keeps_ready_replicas_until_they_are_replaced() {
    for (phase, meanwhile) in [(Phase::Ready, &[(1, 1), (2, 1)][..]), (Phase::Failing, &[(2, 1)])] {
        let world = bramble().nodes(2).deployed("env").planned();
        assert_eq!(world.spread("env"), [(1, 1)]);
        let world = world.reported(phase).card_failed(1).planned();
        assert_eq!(world.spread("env"), meanwhile, "{phase:?}");
        assert_eq!(world.settled().spread("env"), [(2, 1)], "{phase:?}");
    }
    let alone = bramble().nodes(1).deployed("env").settled().card_failed(1);
    assert_eq!(alone.plan().actions, []);
    let world = bramble().node(1, 100).deployed(&env(64)).settled().card_failed(1);
    let old = world.serving_versions("env");
    let world = world.deployed(&env(70)).settled();
    assert_eq!(
        world.serving_versions("env"),
        old,
        "no new replica could start there"
    );
    let refusals = &world.plan().refusals[&name("env")];
    assert_eq!(refusals[&pi(1)], Reason::CardFailed);
}

#[test]
fn stale_plan_is_refused() {
    let late = |change: fn(World) -> World| {
        let mut world = bramble().nodes(2).deployed("env").scaled("env", 2);
        let actions = world.plan().actions;
        let assign = actions
            .into_iter()
            .find(|action| matches!(action, Action::Placement(PlacementAction::Assign { .. })))
            .unwrap();
        world = change(world);
        let before = world.state.clone();
        let outcome = world.apply(assign);
        if matches!(outcome, Outcome::Refused(_)) {
            assert_eq!(world.state, before, "a refused command changes nothing");
        }
        outcome
    };
    let env_changed = Outcome::Refused(Refusal::Stale(Stale::Function(name("env"))));
    let node_changed = Outcome::Refused(Refusal::Stale(Stale::Node(pi(2))));
    assert_eq!(late(|world| world.deployed("env")), env_changed);
    assert_eq!(late(|world| world.scaled("env", 1)), env_changed);
    assert_eq!(
        late(|world| world
            .does(FunctionAction::RemoveFunction { name: name("env") })
            .deployed("env")),
        env_changed
    );
    assert_eq!(late(|world| world.down(2)), node_changed);
    assert_eq!(late(|world| world.down(2).up(2)), node_changed);
    assert_eq!(late(|world| world.cordoned(2)), node_changed);
    assert_eq!(late(|world| world.allowed(2, "gpio")), node_changed);
    assert_eq!(
        late(|world| world.does(NodeAction::RemoveNode { id: pi(2) })),
        node_changed
    );
    let full = late(|world| {
        world
            .deployed(r#"a,"requests":{"memory":"700Mi"}"#)
            .scaled("a", 2)
            .planned_only("a")
    });
    assert_eq!(full, Outcome::Refused(Refusal::Stale(Stale::Room(pi(1)))));
    // Changes outside the preconditions do not matter.
    assert!(matches!(
        late(|world| world.deployed("other").node(3, 700)),
        Outcome::Applied(_)
    ));
}

#[test]
fn a_placement_must_list_its_preconditions() {
    let mut world = bramble().nodes(2).deployed("env");
    let assign = world
        .plan()
        .actions
        .into_iter()
        .find(|action| matches!(action, Action::Placement(PlacementAction::Assign { .. })))
        .unwrap();
    let Action::Placement(PlacementAction::Assign { place, drain, .. }) = assign else {
        unreachable!()
    };
    let relies_on = Preconditions::default();
    let outcome = world.apply(PlacementAction::Assign {
        relies_on,
        place,
        drain,
    });
    assert_eq!(outcome, Outcome::Refused(Refusal::Stale(Stale::Unfounded)));
}

#[test]
fn a_function_leaves_a_node_whose_devices_it_may_no_longer_use() {
    let gpio = |facts: &mut api::NodeFacts| facts.devices = "gpio".parse().unwrap();
    let world = bramble()
        .node_with(1, 924, gpio)
        .node_with(2, 924, gpio)
        .allowed(1, "gpio")
        .allowed(2, "gpio,i2c")
        .deployed(r#"blink,"annotations":{"bramble.devices":"gpio"}"#)
        .deployed("env")
        .scaled("blink", 2)
        .scaled("env", 2)
        .settled();
    assert_eq!(world.spread("blink"), [(1, 1), (2, 1)]);
    // Changes to devices that the function does not use have no effect.
    let world = world.allowed(2, "gpio");
    assert!(world.plan().actions.is_empty());
    let world = world.allowed(1, "").settled();
    assert_eq!(world.spread("blink"), [(2, 2)]);
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)], "others stay");
    let world = world.allowed(2, "i2c").settled();
    assert_eq!(world.spread("blink"), []);
    assert_eq!(world.plan().refusals[&name("blink")].len(), 2);
}

#[test]
fn replica_with_an_unplugged_device_is_drained_only_after_failing() {
    let gpio = |facts: &mut api::NodeFacts| facts.devices = "gpio".parse().unwrap();
    let world = bramble()
        .node_with(1, 924, gpio)
        .allowed(1, "gpio")
        .deployed(r#"blink,"annotations":{"bramble.devices":"gpio"}"#)
        .settled();
    let world = world.does(NodeAction::UpdateFacts {
        id: pi(1),
        facts: Box::new(facts(1, 924)),
    });
    assert!(
        world.plan().actions.is_empty(),
        "it keeps running, because the device may come back"
    );
    let id = *world.state.replicas().keys().next().unwrap();
    let change = crate::placement::PhaseChange::new(Phase::Failing, "", 1);
    let world = world.does(PlacementAction::ReplicaPhases {
        node: pi(1),
        changes: [(id, change)].into(),
        gone: BTreeSet::new(),
    });
    assert_eq!(world.settled().spread("blink"), []);
}

#[test]
fn drained_node_keeps_a_replica_until_its_replacement_is_ready() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let world = world.drained(1).planned();
    assert_eq!(world.spread("env"), [(1, 1), (2, 2)]);
    assert_eq!(world.serving_versions("env").len(), 2);
    assert_eq!(world.settled().spread("env"), [(2, 2)]);
}

#[test]
fn a_replica_that_fits_nowhere_else_stays_on_a_drained_node() {
    let world = bramble().node(1, 10).node(2, 500).deployed(&env(64)).settled();
    assert_eq!(world.drained(2).settled().spread("env"), [(2, 1)]);
}

#[test]
fn replicas_stay_on_shut_down_nodes_during_the_boot_grace_period() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let world = world.ordered_off(&[1, 2]).down(1).down(2).up(1);
    let steps = |nodes_booting| {
        let observed = Observed {
            leader: pi(1),
            nodes_booting,
            ..Observed::default()
        };
        plan(&world.state, &observed).actions.len()
    };
    assert_eq!((steps(true), steps(false)), (0, 1));
}
