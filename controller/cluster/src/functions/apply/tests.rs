use api::leader::{sync::Phase, totals::FunctionTotals};

use crate::{
    AccessAction, Action, FunctionAction, LeaderAction, Outcome, PlacementAction,
    access::permissions::Role,
    placement::FunctionPrecondition,
    state::{
        command::Expect,
        outcome::{Refusal, Stale},
    },
    testing::{World, bramble, name, put},
};

fn wanted(world: &World) -> u32 {
    world.state.function(&name("env")).unwrap().wanted
}

fn min_max(min: u32, max: u32) -> String {
    format!(r#"env,"labels":{{"com.openfaas.scale.min":"{min}","com.openfaas.scale.max":"{max}"}}"#)
}

#[test]
fn creating_an_existing_function_or_updating_a_missing_one_fails() {
    let mut world = bramble();
    let missing = Outcome::Refused(Refusal::NoSuchFunction(name("env")));
    assert_eq!(world.apply(put("env", Expect::Present)), missing);
    world = world
        .does(put("env", Expect::Absent))
        .does(put("env", Expect::Present));
    let exists = Outcome::Refused(Refusal::AlreadyExists(name("env")));
    assert_eq!(world.apply(put("env", Expect::Absent)), exists);
    assert_eq!(
        world.apply(PlacementAction::scale(name("sleep"), 1, "")),
        Outcome::Refused(Refusal::NoSuchFunction(name("sleep")))
    );
}

#[test]
fn an_update_replaces_all_labels_and_environment_variables() {
    let world = bramble()
        .deployed(r#"env,"envVars":{"A":"1"},"labels":{"x":"y"}"#)
        .deployed("env");
    let function = world.state.function(&name("env")).unwrap();
    assert!(function.spec.env.is_empty() && function.spec.labels.is_empty());
}

#[test]
fn update_keeps_replica_count_unless_a_label_sets_it() {
    let world = bramble().deployed("env").scaled("env", 4).deployed("env");
    assert_eq!(wanted(&world), 4);
    let world = world.deployed(&min_max(2, 9));
    assert_eq!(wanted(&world), 2);
}

#[test]
fn non_zero_replica_count_is_clamped_to_the_min_and_max_labels() {
    let world = bramble().deployed(&min_max(2, 5)).scaled("env", 9);
    assert_eq!(wanted(&world), 5);
    let world = world.scaled("env", 1);
    assert_eq!(wanted(&world), 2);
    let world = world.scaled("env", 0);
    assert_eq!(wanted(&world), 0);
}

#[test]
fn stale_autoscaling_decision_does_not_override_manual_scaling() {
    let decided = |world: &World, replicas| {
        let function = world.state.function(&name("env")).unwrap();
        Action::Placement(PlacementAction::Rescale {
            name: name("env"),
            relies_on: FunctionPrecondition::of(function),
            scaled_by_load: function.scaled_by_load,
            replicas,
            reason: "9 requests in flight, 3 for each replica".into(),
        })
    };
    let mut world = bramble().deployed("env").scaled("env", 3);
    let late = decided(&world, 1);
    assert!(matches!(world.apply(decided(&world, 5)), Outcome::Applied(_)));
    assert_eq!(wanted(&world), 5);
    let stale = Outcome::Refused(Refusal::Stale(Stale::Function(name("env"))));
    assert_eq!(world.apply(late), stale);
    // A user sets the same replica count manually, which also makes the autoscaler's decision stale.
    let late = decided(&world, 1);
    world = world.scaled("env", 5);
    assert_eq!(world.apply(late), stale);
    assert_eq!(wanted(&world), 5);
}

#[test]
fn a_removed_and_redeployed_function_has_a_new_version() {
    let world = bramble().deployed("env");
    let first = world.state.function(&name("env")).unwrap().version;
    let world = world
        .does(FunctionAction::RemoveFunction { name: name("env") })
        .deployed("env");
    assert!(world.state.function(&name("env")).unwrap().version > first);
}

#[test]
fn removing_a_function_drains_its_replicas() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .does(FunctionAction::RemoveFunction { name: name("env") });
    assert!(
        world
            .state
            .replicas()
            .values()
            .all(|replica| replica.is_draining())
    );
    assert_eq!(world.state.replicas().len(), 1);
    assert_eq!(world.reported(Phase::Ready).state.replicas().len(), 0);
}

#[test]
fn call_totals_are_kept_only_for_existing_functions() {
    let world = bramble().deployed("env").does(AccessAction::PutUser {
        name: "admin".to_owned(),
        password_hash: "$argon2id$…".to_owned(),
        role: Role::Admin,
    });
    assert_eq!(world.state.users()["admin"].role, Role::Admin);
    let totals = FunctionTotals {
        base: 7,
        ..FunctionTotals::default()
    };
    let world = world.does(LeaderAction::CheckpointTotals {
        totals: [(name("env"), totals.clone()), (name("gone"), totals)].into(),
    });
    assert_eq!(world.state.totals().len(), 1);
    assert!(
        world
            .does(FunctionAction::RemoveFunction { name: name("env") })
            .state
            .totals()
            .is_empty()
    );
}
