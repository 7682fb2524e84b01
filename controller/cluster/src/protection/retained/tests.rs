use api::{SessionId, Timestamp};
use serde_json::{Value, json};

use super::*;
use crate::{
    LessonAction,
    access::{namespaces::Namespace, permissions::Role},
    protection::tests::token,
    testing::{World, bramble, name, spec},
};

const DOOR: &str = "door.home";

fn protect(function: &str) -> FunctionAction {
    let mut spec = spec(&format!(
        r#"{function},"annotations":{{"bramble.allow":"user:anna, token:ben/ci"}}"#
    ));
    Arc::make_mut(&mut spec).pinned.insert("bramble.allow".to_owned());
    FunctionAction::PutFunction {
        spec,
        expect: Expect::Any,
    }
}

fn home() -> World {
    bramble()
        .namespace("home", Namespace::default())
        .user("anna", Role::Invoker, None)
        .user("ben", Role::Invoker, None)
        .does(token("ben"))
        .does(protect(DOOR))
}

fn remove(function: &str) -> Action {
    FunctionAction::RemoveFunction { name: name(function) }.into()
}

fn request(world: World, action: Action) -> World {
    let action = world.state.retaining_rules(action, || true);
    world.does(action)
}

fn put(function: &str, annotations: &Value) -> FunctionAction {
    FunctionAction::PutFunction {
        spec: spec(&format!(r#"{function},"annotations":{annotations}"#)),
        expect: Expect::Any,
    }
}

fn annotations(world: &World, function: &str) -> Value {
    json!(world.state.function(&name(function)).unwrap().spec.annotations)
}

/// Deploys and removes a protected function.
fn leave_rules(world: World, function: &str) -> World {
    let world = world.does(put(function, &json!({"bramble.auth": "required"})));
    request(world, remove(function))
}

fn is_remembered(world: &World, function: &str) -> bool {
    world.state.retained.functions.contains_key(&name(function))
}

/// Returns the door's grants, or `None` if it is open.
fn grants(world: &World) -> Option<String> {
    let spec = &world.state.function(&name(DOOR)).unwrap().spec;
    spec.is_protected()
        .then(|| spec.grants().collect::<Vec<_>>().join(" "))
}

#[test]
fn pinned_rules_survive_every_replacement_whatever_the_clock_says() {
    let mut world = home();
    for year in 60..63 {
        world = request(world, remove(DOOR));
        world.set_clock(Timestamp::from_millis(year * 365 * 86_400_000));
        world = world.deployed(DOOR);
        assert_eq!(grants(&world).unwrap(), "user:anna token:ben/ci");
        assert!(world.state.retained.is_empty());
    }
}

#[test]
fn removed_function_passes_on_its_limits_but_not_what_widens_access() {
    for (function, before, after) in [
        (
            "gate",
            json!({"bramble.allow": "user:anna"}),
            json!({"bramble.auth": "required"}),
        ),
        (
            "gate",
            json!({"bramble.allow-from": "10.0.0.0/8"}),
            json!({"bramble.allow-from": "10.0.0.0/8"}),
        ),
        (
            "gate",
            json!({"bramble.egress": "lan"}),
            json!({"bramble.egress": "lan"}),
        ),
        ("gate", json!({"bramble.egress": "internet,lan"}), json!({})),
        (
            "gate.home",
            json!({"bramble.egress": "internet,10.0.0.1"}),
            json!({}),
        ),
        (
            "gate.home",
            json!({"bramble.egress": "lan,192.0.2.1"}),
            json!({"bramble.egress": "192.0.2.1"}),
        ),
        (
            "gate.home",
            json!({"bramble.egress": "lan"}),
            json!({"bramble.egress": "none"}),
        ),
    ] {
        let namespace = Namespace {
            egress_allowed: api::Egress::ALL,
            ..Namespace::default()
        };
        let world = home().namespace("home", namespace).does(put(function, &before));
        let world = request(world, remove(function)).deployed(function);
        assert_eq!(annotations(&world, function), after, "{before}");
    }
}

#[test]
fn retained_rules_outlive_neither_their_namespace_nor_their_callers() {
    let world = request(home(), remove(DOOR)).does(AccessAction::RemoveNamespace {
        name: "home".to_owned(),
    });
    assert!(world.state.retained.is_empty());

    let world = request(home(), remove(DOOR))
        .does(AccessAction::RemoveUser {
            name: "anna".to_owned(),
        })
        .does(AccessAction::RemoveTokens {
            ids: [SessionId::from_token("ben")].into(),
        })
        .user("anna", Role::Invoker, None);
    assert_eq!(grants(&world.deployed(DOOR)).unwrap(), "");
}

#[test]
fn explicit_value_opens_the_name_of_a_removed_function() {
    let world = request(home(), remove(DOOR));
    let world = request(world, put(DOOR, &json!({"bramble.auth": "optional"})).into());
    assert_eq!(annotations(&world, DOOR), json!({}));
    let event = world.state.activity().next_back().unwrap();
    assert!(event.text.contains("no longer protected"));
    assert!(!world.state.has_new_data());
}

#[test]
fn only_a_network_limit_makes_a_removal_wait_for_outdated_controllers() {
    let world = home().does(put("gate", &json!({"bramble.egress": "none"})));
    let lift = put(DOOR, &json!({"bramble.auth": "optional"})).into();
    let needs_update = |action| world.state.retaining_rules(action, || false).is_new();
    assert_eq!(
        [remove(DOOR), lift, remove("gate")].map(needs_update),
        [false, false, true]
    );
}

#[test]
fn full_namespace_forgets_only_its_own_oldest_rules() {
    let mut world = request(home().lesson(&["ada"]), remove(DOOR));
    for number in 0..40 {
        world = leave_rules(world, &format!("game-{number}.ada"));
    }
    let remembered =
        ["game-7.ada", "game-8.ada", "game-39.ada", DOOR].map(|function| is_remembered(&world, function));
    assert_eq!(remembered, [false, true, true, true]);
    assert!(
        world
            .state
            .activity()
            .next_back()
            .unwrap()
            .text
            .contains("game-7.ada were forgotten")
    );
}

#[test]
fn namespace_that_uses_the_most_makes_room_in_a_full_bramble() {
    let mut world = request(home(), remove(DOOR));
    let large =
        json!({"bramble.auth": "required", "bramble.allow": " ".repeat(usize::try_from(MAX_BYTES).unwrap())});
    world = request(world.does(put("gate", &large)), remove("gate"));
    assert!(is_remembered(&world, DOOR));
    world = leave_rules(world, "lamp.home");
    assert_eq!(
        [DOOR, "lamp.home", "gate"].map(|function| is_remembered(&world, function)),
        [true, true, false]
    );
}

#[test]
fn rules_keep_no_name_of_a_deleted_pupil() {
    let rules = json!({"bramble.allow": "user:zoe, token:zoe/later, function:later.zoe, user:anna"});
    let mut world = home()
        .lesson(&["zoe"])
        .does(put("gate", &rules))
        .does(put("lamp", &rules));
    world = request(leave_rules(world, "game.zoe"), remove("gate"));
    assert_eq!(world.state.revoking_unclaimed_grants(), None);
    world = world.does(LessonAction::DeleteClass {
        code: "class".to_owned(),
    });
    let revoke = world.state.revoking_unclaimed_grants().unwrap();
    world = world.does(revoke);
    assert_eq!(world.state.revoking_unclaimed_grants(), None);
    assert_eq!(annotations(&world, "lamp"), json!({"bramble.allow": "user:anna"}));
    assert!(!serde_json::to_string(&world.state).unwrap().contains("zoe"));
}

#[test]
fn grant_never_waits_for_a_name_that_somebody_else_could_take() {
    let world = home()
        .user("root", Role::Admin, None)
        .user("dora", Role::Deployer, Some("home"))
        .deployed("button");
    for (user, grant, is_accepted) in [
        ("dora", "function:later", true),
        ("dora", "function:button.openfaas-fn", true),
        ("dora", "function:later.openfaas-fn", false),
        ("root", "function:later.openfaas-fn", true),
        ("root", "function:later.nowhere", false),
        ("root", "user:anna", true),
        ("root", "token:anna/later", true),
        ("root", "user:nobody", false),
        ("root", "token:nobody/ci", false),
    ] {
        let spec = spec(&format!(
            r#"gate.home,"annotations":{{"bramble.allow":"{grant}"}}"#
        ));
        assert_eq!(
            world.state.check_grants(user, &spec).is_ok(),
            is_accepted,
            "{user} {grant}"
        );
    }
}

#[test]
fn token_grant_survives_password_changes_but_not_its_user_or_its_next_token() {
    let changed = || {
        ["second", "third"].into_iter().fold(home(), |world, hash| {
            let user = User {
                password_hash: hash.to_owned(),
                role: Role::Invoker,
                namespaces: None,
            };
            request(
                world,
                AccessAction::SaveUser {
                    name: "ben".to_owned(),
                    user,
                    expect: Expect::Present,
                }
                .into(),
            )
        })
    };
    assert!(changed().state.tokens().is_empty());
    assert_eq!(grants(&changed()).unwrap(), "user:anna token:ben/ci");
    for world in [
        changed().does(AccessAction::RemoveUser {
            name: "ben".to_owned(),
        }),
        changed().does(token("ben")).does(AccessAction::RemoveTokens {
            ids: [SessionId::from_token("ben")].into(),
        }),
    ] {
        assert_eq!(grants(&world).unwrap(), "user:anna");
        assert!(world.state.retained.is_empty());
    }
}
