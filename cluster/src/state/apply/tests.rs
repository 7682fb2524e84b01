mod nodes;
mod when_a_bramble_ends;

use api::{SessionId, sync::Phase, totals::FunctionTotals};

use crate::{
    Action, Actor, Command, Outcome, Refusal, State,
    access::permissions::Role,
    state::{
        MAX_EVENTS, MAX_SESSIONS,
        command::{Expect, FunctionPrecondition, PhaseChange},
        outcome::Stale,
    },
    testing::{World, bramble, ids, name, pi, spec},
};

fn put(text: &str, expect: Expect) -> Action {
    Action::PutFunction {
        spec: spec(text),
        expect,
    }
}

fn wanted(world: &World) -> u32 {
    world.state.function(&name("env")).unwrap().wanted
}

fn min_max(min: u32, max: u32) -> String {
    format!(r#"env,"labels":{{"com.openfaas.scale.min":"{min}","com.openfaas.scale.max":"{max}"}}"#)
}

fn changed(id: u64, node: u128, phase: Phase) -> Action {
    let change = PhaseChange {
        phase,
        reason: String::new(),
        restarts: 0,
    };
    Action::ReplicaPhases {
        node: pi(node),
        changes: [(api::ReplicaId(id), change)].into(),
        gone: ids([]),
    }
}

#[test]
fn a_bramble_is_founded_once() {
    let mut world = bramble();
    assert!(world.state.is_founded());
    let again = world.apply(Action::Found {
        name: "other".to_owned(),
    });
    assert_eq!(again, Outcome::Refused(Refusal::AlreadyFounded));
    assert_eq!(world.state.name(), "bramble");
}

#[test]
fn a_function_is_created_only_where_there_is_none_and_updated_only_where_there_is_one() {
    let mut world = bramble();
    let missing = Outcome::Refused(Refusal::NoSuchFunction(name("env")));
    assert_eq!(world.apply(put("env", Expect::Present)), missing);
    world = world
        .does(put("env", Expect::Absent))
        .does(put("env", Expect::Present));
    let there = Outcome::Refused(Refusal::AlreadyExists(name("env")));
    assert_eq!(world.apply(put("env", Expect::Absent)), there);
    assert_eq!(
        world.apply(Action::ScaleFunction {
            name: name("sleep"),
            replicas: 1,
            reason: String::new(),
        }),
        Outcome::Refused(Refusal::NoSuchFunction(name("sleep")))
    );
}

#[test]
fn an_update_replaces_labels_and_environment_whole() {
    let world = bramble()
        .deployed(r#"env,"envVars":{"A":"1"},"labels":{"x":"y"}"#)
        .deployed("env");
    let function = world.state.function(&name("env")).unwrap();
    assert!(function.spec.env.is_empty() && function.spec.labels.is_empty());
}

#[test]
fn an_update_keeps_the_scale_unless_its_label_says_otherwise() {
    let world = bramble().deployed("env").scaled("env", 4).deployed("env");
    assert_eq!(wanted(&world), 4);
    let world = world.deployed(&min_max(2, 9));
    assert_eq!(wanted(&world), 2);
}

#[test]
fn scaling_stays_within_the_labels_and_zero_is_allowed() {
    let world = bramble().deployed(&min_max(2, 5)).scaled("env", 9);
    assert_eq!(wanted(&world), 5);
    let world = world.scaled("env", 1);
    assert_eq!(wanted(&world), 2);
    let world = world.scaled("env", 0);
    assert_eq!(wanted(&world), 0);
}

#[test]
fn a_late_decision_of_the_bramble_does_not_undo_what_a_user_has_set() {
    let decided = |world: &World, replicas| {
        let function = world.state.function(&name("env")).unwrap();
        Action::Rescale {
            name: name("env"),
            relies_on: FunctionPrecondition::of(function),
            scaled_by_load: function.scaled_by_load,
            replicas,
            reason: "9 requests in flight, 3 for each replica".to_owned(),
        }
    };
    let mut world = bramble().deployed("env").scaled("env", 3);
    let late = decided(&world, 1);
    assert!(matches!(world.apply(decided(&world, 5)), Outcome::Applied(_)));
    assert_eq!(wanted(&world), 5);
    let stale = Outcome::Refused(Refusal::Stale(Stale::Function(name("env"))));
    assert_eq!(world.apply(late), stale);
    // The same number as before, but now a user wants it.
    let late = decided(&world, 1);
    world = world.scaled("env", 5);
    assert_eq!(world.apply(late), stale);
    assert_eq!(wanted(&world), 5);
}

#[test]
fn a_function_that_is_removed_and_deployed_again_has_another_version() {
    let world = bramble().deployed("env");
    let first = world.state.function(&name("env")).unwrap().version;
    let world = world
        .does(Action::RemoveFunction { name: name("env") })
        .deployed("env");
    assert!(world.state.function(&name("env")).unwrap().version > first);
}

#[test]
fn removing_a_function_drains_its_replicas_until_their_nodes_let_go() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .does(Action::RemoveFunction { name: name("env") });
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
fn a_draining_replica_never_comes_back() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .scaled("env", 0)
        .planned();
    let before = world.state.replicas().clone();
    let world = world.does(changed(1, 1, Phase::Ready));
    assert_eq!(*world.state.replicas(), before);
}

#[test]
fn a_crash_loop_does_not_push_everything_else_out_of_the_activity() {
    let mut world = bramble().nodes(1).deployed("env").planned();
    for _ in 0..MAX_EVENTS {
        world = world
            .does(changed(1, 1, Phase::Failing))
            .does(changed(1, 1, Phase::Starting));
    }
    assert!(
        world
            .state
            .activity()
            .any(|event| event.text.contains("was deployed"))
    );
}

#[test]
fn the_activity_says_who_did_what_and_has_an_end() {
    let mut state = State::default();
    for number in 0..MAX_EVENTS + 10 {
        let action = put(&format!("env-{number}"), Expect::Any);
        state.apply(Command::by_user("ada", api::Timestamp::from_millis(1), action));
    }
    assert_eq!(state.activity().count(), MAX_EVENTS);
    let last = state.activity().last().unwrap();
    assert_eq!(last.actor, Actor::User("ada".to_owned()));
    assert_eq!(
        last.text,
        "env-409.openfaas-fn was deployed: bramble/env-409:latest."
    );
}

#[test]
fn users_are_kept_and_totals_only_for_functions_that_exist() {
    let world = bramble().deployed("env").does(Action::PutUser {
        name: "admin".to_owned(),
        password_hash: "$argon2id$…".to_owned(),
        role: Role::Admin,
    });
    assert_eq!(world.state.users()["admin"].role, Role::Admin);
    let totals = FunctionTotals {
        base: 7,
        ..FunctionTotals::default()
    };
    let world = world.does(Action::CheckpointTotals {
        totals: [(name("env"), totals.clone()), (name("gone"), totals)].into(),
    });
    assert_eq!(world.state.totals().len(), 1);
    assert!(
        world
            .does(Action::RemoveFunction { name: name("env") })
            .state
            .totals()
            .is_empty()
    );
}

#[test]
fn the_code_for_the_first_visit_is_gone_once_somebody_can_sign_in() {
    let code = || Action::PutFirstVisitCode {
        code: "k7q2-m9fd".to_owned(),
    };
    let mut world = bramble().does(code());
    assert_eq!(world.state.first_visit_code(), Some("k7q2-m9fd"));
    world = world.does(Action::PutUser {
        name: "admin".to_owned(),
        password_hash: "hash".to_owned(),
        role: Role::Admin,
    });
    assert_eq!(world.state.first_visit_code(), None);
    world = world.does(code());
    assert_eq!(world.state.first_visit_code(), None, "and does not come back");
}

#[test]
fn sessions_do_not_grow_without_bound_and_end_with_their_password() {
    let admin = |hash: &str| Action::PutUser {
        name: "admin".to_owned(),
        password_hash: hash.to_owned(),
        role: Role::Admin,
    };
    let session = |number: usize| SessionId::from_token(&number.to_string());
    let open = |number: usize, user: &str| Action::OpenSession {
        id: session(number),
        user: user.to_owned(),
        client: None,
    };
    let mut world = bramble().does(admin("hash"));
    for number in 0..=MAX_SESSIONS {
        world = world.does(open(number, "admin"));
    }
    assert_eq!(world.state.sessions().len(), MAX_SESSIONS);
    assert!(
        !world.state.sessions().contains_key(&session(0)),
        "the first one made room"
    );
    assert!(world.state.sessions().contains_key(&session(MAX_SESSIONS)));
    assert_eq!(
        world.apply(open(1_000, "nobody")),
        Outcome::Refused(Refusal::NoSuchUser("nobody".to_owned()))
    );
    world = world.does(admin("another hash"));
    assert!(world.state.sessions().is_empty());
}

#[test]
fn a_password_on_a_card_counts_once_also_after_somebody_chose_another_one() {
    let hash = |world: &World| world.state.users()["admin"].password_hash.clone();
    let take = |hash: &str| Action::TakeCardPassword {
        node: pi(1),
        name: "admin".to_owned(),
        password_hash: hash.to_owned(),
    };
    let mut world = bramble().nodes(1).does(take("on the card"));
    assert_eq!(hash(&world), "on the card");
    world = world.does(Action::PutUser {
        name: "admin".to_owned(),
        password_hash: "chosen since".to_owned(),
        role: Role::Admin,
    });
    world = world.does(Action::OpenSession {
        id: SessionId::from_token("token"),
        user: "admin".to_owned(),
        client: None,
    });
    world = world.does(take("on the card"));
    assert_eq!(
        (hash(&world).as_str(), world.state.sessions().len()),
        ("chosen since", 1)
    );
    world = world.does(take("another on the card"));
    assert_eq!(
        (hash(&world).as_str(), world.state.sessions().len()),
        ("another on the card", 0)
    );
    world = world.does(take("on the card"));
    assert_eq!(
        hash(&world),
        "another on the card",
        "not only the last one is remembered"
    );
}
