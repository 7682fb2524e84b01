use api::nodes::join::BrambleId;

use crate::{
    Action, Command, NodeAction, Outcome,
    state::{command::Expect, outcome::Refusal},
    testing::{World, bramble, pi, put},
};

fn dissolve(give_up: bool) -> Action {
    Action::Node(NodeAction::Dissolve {
        into: BrambleId::from_number(2),
        give_up,
    })
}

fn by_ada(world: &mut World, action: Action) -> Outcome {
    let at = api::Timestamp::from_millis(9_000_000);
    world.state.apply(Command::by_user("ada", at, action))
}

#[test]
fn automatic_dissolving_is_refused_once_a_user_has_changed_anything() {
    let mut world = bramble().nodes(2);
    assert!(!world.state.is_modified_by_user());
    by_ada(
        &mut world,
        Action::Node(NodeAction::WantControllers { count: Some(1) }),
    );
    by_ada(
        &mut world,
        Action::Node(NodeAction::WantControllers { count: None }),
    );
    assert!(world.state.is_modified_by_user(), "the flag is never reset");
    assert_eq!(
        world.apply(dissolve(false)),
        Outcome::Refused(Refusal::ModifiedByUser)
    );
    assert_eq!(world.state.dissolved(), None);
}

#[test]
fn a_refused_change_does_not_mark_the_bramble_as_modified() {
    let mut world = bramble().nodes(1);
    let refused = by_ada(&mut world, put("env", Expect::Present));
    assert!(matches!(refused, Outcome::Refused(_)));
    assert!(!world.state.is_modified_by_user());
}

#[test]
fn dissolving_tells_every_node_to_stop_its_replicas() {
    let mut world = bramble().nodes(2).deployed("env");
    let before = world.state.generation(pi(1)).unwrap();
    assert!(matches!(by_ada(&mut world, dissolve(true)), Outcome::Applied(_)));
    assert_eq!(world.state.dissolved(), Some(BrambleId::from_number(2)));
    assert!(world.state.functions().is_empty());
    for number in [1, 2] {
        assert!(crate::leader::sync::desired(&world.state, pi(number)).is_empty());
    }
    assert!(world.state.generation(pi(1)).unwrap() > before);
}

#[test]
fn a_dissolved_bramble_refuses_changes_by_users() {
    let mut world = bramble().nodes(1).does(dissolve(false));
    let ended = Outcome::Refused(Refusal::Dissolved(BrambleId::from_number(2)));
    assert_eq!(by_ada(&mut world, put("env", Expect::Any)), ended);
    assert_eq!(world.apply(dissolve(false)), ended);
}
