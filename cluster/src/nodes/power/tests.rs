use super::*;
use crate::{
    leader::{candidates::candidates, sync::receive},
    nodes::autopilot::{Membership, Patience},
    testing::{World, bramble, moment, pi, report},
};

/// The nodes whose turn it is after so many seconds, in which nothing was heard of any.
fn turn(world: &World, departures: &mut Departures, seconds: u64) -> Vec<NodeId> {
    let (heard, now) = (Liveness::new(moment(0)), moment(seconds * 1000));
    let due = departures.decide(&world.state, &world.plan(), &heard, pi(1), now);
    let node = |action| match action {
        Action::MarkNode {
            id,
            phase: NodePhase::Down,
        } => id,
        other => panic!("{other}"),
    };
    due.into_iter().map(node).collect()
}

#[test]
fn a_node_goes_off_when_others_have_taken_over_its_replicas() {
    let mut departures = Departures::default();
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let world = world.ordered_off(&[2]);
    assert_eq!(turn(&world, &mut departures, 0), [], "another one is to start");
    let world = world.planned();
    assert_eq!(turn(&world, &mut departures, 1), [], "it starts");
    let world = world.reported(Phase::Ready).planned();
    assert_eq!(turn(&world, &mut departures, 2), [], "the old one ends its calls");
    let world = world.reported(Phase::Ready);
    assert_eq!(turn(&world, &mut departures, 3), [pi(2)]);
    assert_eq!(world.spread("env"), [(1, 2)]);
}

#[test]
fn a_replica_that_fits_nowhere_keeps_no_node_on() {
    let large = r#"env,"requests":{"memory":"64Mi"}"#;
    let world = bramble().node(1, 10).node(2, 500).deployed(large).settled();
    let world = world.ordered_off(&[2]);
    assert_eq!(turn(&world, &mut Departures::default(), 0), [pi(2)]);
}

#[test]
fn if_all_go_off_nothing_moves_and_the_controller_comes_last() {
    let mut departures = Departures::default();
    let world = bramble().nodes(3).deployed("env").scaled("env", 3).settled();
    let world = world.ordered_off(&[1, 2, 3]);
    assert_eq!(world.plan().actions, []);
    assert_eq!(turn(&world, &mut departures, 0), [pi(2), pi(3)]);
    let world = world.down(2).down(3);
    assert_eq!(world.plan().actions, []);
    assert_eq!(turn(&world, &mut departures, 4), [], "they may still be there");
    assert_eq!(turn(&world, &mut departures, 5), [pi(1)]);
}

#[test]
fn a_leader_that_the_others_left_alone_goes_off_all_the_same() {
    let world = bramble().nodes(3).ordered_off(&[1, 2, 3]);
    let left_over = |world: &World, start| left_over(&world.state, pi(1), Some(start));
    assert_eq!(left_over(&world, 1), Some(PowerAction::Shutdown));
    assert_eq!(left_over(&world, 2), None, "it was switched on again");
    let world = bramble().nodes(3).ordered_off(&[1, 2]);
    assert_eq!(left_over(&world, 1), None, "the third one is to take over");
}

#[test]
fn a_controller_goes_off_when_it_is_none_any_more_and_after_five_minutes_in_any_case() {
    let mut departures = Departures::default();
    let world = bramble().nodes(2).ordered_off(&[1]);
    assert_eq!(turn(&world, &mut departures, 0), []);
    assert_eq!(turn(&world, &mut departures, 299), []);
    assert_eq!(turn(&world, &mut departures, 300), [pi(1)]);
    let world = world.does(Action::SetController {
        id: pi(1),
        controller: false,
    });
    assert_eq!(turn(&world, &mut Departures::default(), 0), [pi(1)]);
}

#[test]
fn a_node_that_is_to_go_off_gives_up_its_controller_if_another_one_stays() {
    let wishes = |world: &World| -> Vec<ControllerPreference> {
        let memory = LeaderMemory::new(&world.state, moment(0));
        let membership = Membership {
            voters: [pi(1)].into(),
            voters_before: None,
            learners: [].into(),
            caught_up: [].into(),
            leader: pi(1),
        };
        let mut patience = Patience::default();
        let all = candidates(&world.state, &memory, &membership, &mut patience, moment(0));
        all.into_iter().map(|candidate| candidate.wish).collect()
    };
    let (none, excluded) = (ControllerPreference::None, ControllerPreference::Excluded);
    let world = bramble().nodes(2).ordered_off(&[1]);
    assert_eq!(wishes(&world), [excluded, none]);
    assert_eq!(wishes(&world.ordered_off(&[2])), [none, none]);
}

#[test]
fn only_nodes_that_report_and_understand_it_are_told_to_go_off() {
    let world = bramble().current_node(1).current_node(2).node(3, 724).down(3);
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let hears = |memory: &mut LeaderMemory, number| {
        receive(
            &world.state,
            memory,
            pi(number),
            &report(&world.state, number),
            moment(0),
        )
        .unwrap()
    };
    let reboot = |memory: &LeaderMemory, node| order(&world.state, memory, node, PowerAction::Reboot);
    let told = |nodes: &[u128]| {
        Ok(Action::Power {
            action: PowerAction::Reboot,
            nodes: nodes.iter().map(|number| (pi(*number), 1)).collect(),
        })
    };
    hears(&mut memory, 1);
    assert_eq!(reboot(&memory, Some(pi(1))), told(&[1]));
    let silent = CannotOrder::Silent("pi-3b-plus-0002".to_owned());
    assert_eq!(reboot(&memory, None), Err(silent));
    hears(&mut memory, 2);
    assert_eq!(reboot(&memory, None), told(&[1, 2]), "all that are up");
    let outdated = CannotOrder::Outdated("pi-3b-plus-0003".to_owned());
    assert_eq!(reboot(&memory, Some(pi(3))), Err(outdated));
}

#[test]
fn an_order_is_taken_back_by_uncordoning_the_node() {
    let uncordon = Action::Cordon {
        id: pi(2),
        cordoned: false,
    };
    let world = bramble().nodes(2).drained(2).ordered_off(&[2]).does(uncordon);
    let node = world.state.node(pi(2)).unwrap();
    assert!(!node.cordoned && !node.is_emptied());
}
