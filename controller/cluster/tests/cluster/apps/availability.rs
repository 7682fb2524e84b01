//! Tests the wait of a returning leader, and the warning about standby copies.

use cluster::{
    NodeAction,
    apps::{
        availability::{ROLL_CALL_TIMEOUT, RollCall},
        view,
    },
    nodes::NodePhase,
};

use super::{Leader, harness::assert_contains, pi};

fn make_controller(leader: &mut Leader, number: u128) {
    leader.does(NodeAction::SetController {
        id: pi(number),
        controller: true,
    });
}

#[test]
fn returning_leader_waits_only_for_standby_nodes() {
    let awaited = |call: &RollCall, leader: &Leader| {
        Vec::from_iter(call.awaited(&leader.state, Some(pi(2)), leader.now()))
    };
    let mut call = RollCall::default();
    assert!(awaited(&call, &Leader::with_shop()).is_empty());

    let mut leader = Leader::with_standby();
    make_controller(&mut leader, 2);
    assert_eq!(awaited(&call, &leader), [pi(3)]);
    assert!(call.awaited(&leader.state, Some(pi(1)), leader.now()).is_empty());
    let mut complete = call.clone();
    complete.confirm([pi(3)]);
    assert!(awaited(&complete, &leader).is_empty());
    // The time without a leader does not count.
    leader.second += 3600;
    call.begin(leader.now());
    leader.second += ROLL_CALL_TIMEOUT.as_secs() - 1;
    call.begin(leader.now());
    assert_eq!(awaited(&call, &leader), [pi(3)]);
    leader.second += 1;
    assert!(awaited(&call, &leader).is_empty());
}

#[test]
fn standby_copy_has_a_warning_until_there_are_three_controllers() {
    let mut leader = Leader::with_shop();
    leader.does(NodeAction::Lead { id: pi(1) });
    let shown = view::app(leader.nodes(), "shop", leader.shop(), leader.wall());
    assert_contains(shown.standby_warning.unwrap().text, "less available");
    assert!(!leader.warnings().contains("less available"));

    let mut leader = Leader::with_standby();
    leader.does(NodeAction::Lead { id: pi(1) });
    assert_contains(leader.warnings(), "If pi-1 fails, the app stops");
    make_controller(&mut leader, 2);
    leader.does(NodeAction::Lead { id: pi(2) });
    assert_contains(leader.warnings(), "If pi-2 fails, you must recover");
    make_controller(&mut leader, 3);
    assert!(!leader.warnings().contains("less available"));
}

#[test]
fn standby_copy_has_no_warning_while_it_may_be_the_only_copy() {
    let mut leader = Leader::with_standby();
    leader.does(NodeAction::Lead { id: pi(1) });
    leader.mark(2, NodePhase::Down);
    assert!(!leader.warnings().contains("less available"));
}
