use api::{Egress, SessionId, Timestamp};
use proptest::prelude::*;

use crate::{
    AccessAction, Action, BackupAction, FunctionAction,
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    backup,
    leader::sync::desired,
    placement::routes::{route_changes, routes},
    state::command::Expect,
    testing::{bramble, name, pi, put},
};

const DOOR: &str = r#"door,"annotations":{"bramble.auth":"required"}"#;

fn namespace(auth_required: bool) -> Namespace {
    Namespace {
        auth_required,
        ..Namespace::default()
    }
}

pub(super) fn token(user: &str) -> Action {
    let token = Token {
        user: user.to_owned(),
        name: "ci".to_owned(),
        created: Timestamp::default(),
        expires: None,
        functions: [].into(),
    };
    AccessAction::PutToken {
        id: SessionId::from_token(user),
        token,
    }
    .into()
}

#[test]
fn replica_of_a_protected_function_gets_an_isolated_network() {
    let world = bramble().nodes(1).deployed(DOOR).settled();
    let (_, replica) = desired(&world.state, pi(1)).pop_first().unwrap();
    assert_eq!(replica.egress, Some(Egress::isolated()));
}

#[test]
fn function_stays_protected_when_restored_to_an_unprotected_namespace() {
    let before = bramble()
        .namespace("home", namespace(true))
        .deployed("door.home")
        .build();
    let restore = BackupAction::Restore {
        revision: before.revision(),
        items: backup::items(&before),
    };
    for world in [bramble(), bramble().namespace("home", namespace(false))] {
        let policy = world.does(restore.clone()).state.policy(&name("door.home"));
        assert!(!policy.unwrap().allows_anonymous);
    }
}

#[test]
fn function_copied_from_a_protected_namespace_is_protected() {
    let state = bramble()
        .namespace("home", namespace(true))
        .deployed("door.home")
        .build();
    let original = &state.function(&name("door.home")).unwrap().spec;
    assert!(state.spec_for_copy(original, name("door.ada")).is_protected());
}

#[test]
fn removing_a_caller_revokes_its_access_grants() {
    let world = bramble()
        .namespace("garden", namespace(false))
        .user("anna", Role::Invoker, None)
        .user("ben", Role::Invoker, None)
        .does(token("ben"))
        .deployed("pump.garden")
        .deployed("button")
        .deployed(r#"door,"annotations":{"bramble.allow":"user:anna,token:ben/ci,function:pump.garden"}"#)
        .deployed(r#"lamp,"annotations":{"bramble.allow":"user:anna,user:ben,function:button"}"#)
        .does(AccessAction::RemoveUser {
            name: "anna".to_owned(),
        })
        .does(AccessAction::RemoveTokens {
            ids: [SessionId::from_token("ben")].into(),
        })
        .does(FunctionAction::RemoveFunction {
            name: name("pump.garden"),
        })
        .does(FunctionAction::RemoveFunction { name: name("button") });
    let [door, lamp] = ["door", "lamp"].map(|function| &world.state.function(&name(function)).unwrap().spec);
    assert!(door.is_protected() && door.grants().next().is_none());
    assert_eq!(lamp.annotations["bramble.allow"], "user:ben, function:button");
}

#[test]
fn protecting_a_function_drains_its_unprotected_replicas_at_once() {
    let world = bramble()
        .pi(1)
        .deployed("door")
        .settled()
        .deployed(DOOR)
        .planned();
    assert!(world.serving_versions("door").is_empty());
}

fn changes() -> Vec<Action> {
    let user = |role, hash: &str| AccessAction::SaveUser {
        name: "anna".to_owned(),
        user: User {
            password_hash: hash.to_owned(),
            role,
            namespaces: None,
        },
        expect: Expect::Any,
    };
    let home = |is_protected| AccessAction::PutNamespace {
        name: "home".to_owned(),
        namespace: namespace(is_protected),
        expect: Expect::Any,
    };
    vec![
        put("door", Expect::Any),
        put(DOOR, Expect::Any),
        put("lamp.home", Expect::Any),
        FunctionAction::RemoveFunction { name: name("door") }.into(),
        super::ProtectionAction::RemoveProtectedFunction { name: name("door") }.into(),
        home(true).into(),
        home(false).into(),
        AccessAction::RemoveNamespace {
            name: "home".to_owned(),
        }
        .into(),
        user(Role::Deployer, "old").into(),
        user(Role::Viewer, "old").into(),
        user(Role::Viewer, "new").into(),
        AccessAction::RemoveUser {
            name: "anna".to_owned(),
        }
        .into(),
        token("anna"),
        AccessAction::RemoveTokens {
            ids: [SessionId::from_token("anna")].into(),
        }
        .into(),
    ]
}

proptest! {
    #[test]
    fn every_change_of_rules_or_tokens_reaches_the_gateways(
        history in prop::collection::vec(prop::sample::select(changes()), 40)
    ) {
        let mut world = bramble().pi(1);
        let mut known = routes(&world.state);
        for action in history {
            world.apply(action);
            if known.revision < world.state.routes_revision() {
                match route_changes(&world.state, known.revision) {
                    Some(changes) => known.apply(changes),
                    None => known = routes(&world.state),
                }
            }
            prop_assert_eq!(&known, &routes(&world.state));
        }
    }
}
