use api::{SessionId, Timestamp};

use super::*;
use crate::{
    access::{namespaces::Namespace, permissions::Role},
    protection::tests::token,
    state::versions::Release,
    testing::{World, bramble, moment, name, spec},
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
    let action = world.state.retaining_rules(action, || true).unwrap();
    world.does(action)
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
fn rules_expire_ten_minutes_after_their_own_removal() {
    let (world, mut expiry) = (request(home(), remove(DOOR)), Expiry::default());
    assert_eq!(expiry.next(&world.state, moment(0)), None);
    let world = request(world.does(protect("gate")), remove("gate"));
    assert_eq!(expiry.next(&world.state, moment(599_999)), None);
    let forget = expiry.next(&world.state, moment(600_000)).unwrap();
    let world = world.does(forget).deployed(DOOR).deployed("gate");
    assert_eq!(grants(&world), None);
    assert!(world.state.policy(&name("gate")).is_some());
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
fn replacement_that_opens_a_function_is_recorded() {
    let world = bramble().deployed(r#"gate,"annotations":{"bramble.auth":"required"}"#);
    let world = request(world, remove("gate")).deployed("gate");
    assert!(
        world
            .state
            .activity()
            .next_back()
            .unwrap()
            .text
            .contains("no longer protected")
    );
}

#[test]
fn only_pinned_rules_make_a_removal_wait_for_older_controllers() {
    let world = home().deployed(r#"gate,"annotations":{"bramble.auth":"required"}"#);
    let release = |function| {
        world
            .state
            .retaining_rules(remove(function), || false)
            .unwrap()
            .release()
    };
    assert_eq!([DOOR, "gate"].map(release), [Release::V0_9, Release::V0_1]);
}

#[test]
fn full_namespace_refuses_removals_instead_of_dropping_rules() {
    let mut world = request(
        home().does(protect("gate.home")).does(protect("gate")),
        remove(DOOR),
    );
    let limit = usize::try_from(share(&world.state, "home", Resource::Settings)).unwrap();
    let rules = world.state.retained.functions.get_mut(&name(DOOR)).unwrap();
    Arc::make_mut(&mut rules.spec)
        .annotations
        .insert("bramble.allow".to_owned(), " ".repeat(limit));
    assert!(world.state.retaining_rules(remove("gate.home"), || true).is_err());
    assert!(world.state.retaining_rules(remove("gate"), || true).is_ok());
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
