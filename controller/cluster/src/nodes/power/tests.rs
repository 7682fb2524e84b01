use super::*;
use crate::{
    LeaderMemory,
    leader::{candidates::candidates, sync::receive},
    nodes::autopilot::{EligibilityTimers, Membership},
    testing::{World, bramble, moment, pi, report},
};

#[test]
fn a_leader_that_has_lost_quorum_still_powers_off() {
    let world = bramble().nodes(3).ordered_off(&[1, 2, 3]);
    let overdue_order = |world: &World, start| overdue_order(&world.state, pi(1), Some(start));
    assert_eq!(overdue_order(&world, 1), Some(PowerAction::Shutdown));
    assert_eq!(overdue_order(&world, 2), None, "it was switched on again");
    let world = bramble().nodes(3).ordered_off(&[1, 2]);
    assert_eq!(overdue_order(&world, 1), None, "the third node will take over");
}

#[test]
fn node_hands_over_its_controller_role_before_shutdown() {
    let preferences = |world: &World| -> Vec<ControllerPreference> {
        let memory = LeaderMemory::new(&world.state, moment(0));
        let membership = Membership {
            voters: [pi(1)].into(),
            voters_before: None,
            learners: [].into(),
            caught_up: [].into(),
            leader: pi(1),
        };
        let mut patience = EligibilityTimers::default();
        let all = candidates(&world.state, &memory, &membership, &mut patience, moment(0));
        all.into_iter().map(|candidate| candidate.preference).collect()
    };
    let (none, excluded) = (ControllerPreference::None, ControllerPreference::Excluded);
    let world = bramble().nodes(2).ordered_off(&[1]);
    assert_eq!(preferences(&world), [excluded, none]);
    assert_eq!(preferences(&world.ordered_off(&[2])), [none, none]);
}

#[test]
fn power_orders_go_only_to_nodes_that_are_reporting() {
    let world = bramble().pi(1).pi(2).node(3, 724).down(3);
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let send_report = |memory: &mut LeaderMemory, number| {
        receive(
            &world.state,
            memory,
            pi(number),
            &report(&world.state, number),
            moment(0),
        )
        .unwrap()
    };
    let reboot =
        |memory: &LeaderMemory, node| order(&world.state, &memory.reports, node, PowerAction::Reboot);
    let order_for = |nodes: &[u128]| {
        Ok(Action::Node(NodeAction::Power {
            action: PowerAction::Reboot,
            nodes: nodes.iter().map(|number| (pi(*number), 1)).collect(),
        }))
    };
    send_report(&mut memory, 1);
    assert_eq!(reboot(&memory, Some(pi(1))), order_for(&[1]));
    let silent = PowerOrderError("pi-3b-plus-0002".to_owned());
    assert_eq!(reboot(&memory, None), Err(silent));
    send_report(&mut memory, 2);
    assert_eq!(reboot(&memory, None), order_for(&[1, 2]), "all that are up");
    let down = PowerOrderError("pi-3b-plus-0003".to_owned());
    assert_eq!(reboot(&memory, Some(pi(3))), Err(down));
}

#[test]
fn uncordoning_cancels_a_pending_shutdown() {
    let uncordon = NodeAction::Cordon {
        id: pi(2),
        cordoned: false,
    };
    let world = bramble().nodes(2).drained(2).ordered_off(&[2]).does(uncordon);
    let node = world.state.node(pi(2)).unwrap();
    assert!(!node.cordoned && !node.is_evacuating());
}
