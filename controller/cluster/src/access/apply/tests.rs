use api::Timestamp;

use super::*;
use crate::{
    AccessAction, Command, Outcome,
    state::action::Action,
    testing::{World, bramble, pi, refused},
};

fn id(token: &str) -> SessionId {
    SessionId::from_token(token)
}

fn save(name: &str, hash: &str, role: Role) -> Action {
    let user = User {
        password_hash: hash.to_owned(),
        role,
        namespaces: None,
    };
    Action::Access(AccessAction::SaveUser {
        name: name.to_owned(),
        user,
        expect: Expect::Any,
    })
}

fn remove(name: &str) -> Action {
    Action::Access(AccessAction::RemoveUser {
        name: name.to_owned(),
    })
}

fn token(user: &str, text: &str) -> Action {
    let token = Token {
        user: user.to_owned(),
        name: "CI".to_owned(),
        created: Timestamp::default(),
        expires: None,
        functions: [].into(),
    };
    Action::Access(AccessAction::PutToken { id: id(text), token })
}

fn session(user: &str, text: &str) -> Action {
    Action::Access(AccessAction::OpenSession {
        id: id(text),
        user: user.to_owned(),
        client: Some("Firefox on Android".to_owned()),
    })
}

/// Returns a bramble with two users, each with a session and a token.
fn world() -> World {
    let world = bramble()
        .user("ada", Role::Admin, None)
        .user("vera", Role::Viewer, None);
    ["ada", "vera"].into_iter().fold(world, |world, user| {
        world
            .does(session(user, &format!("session of {user}")))
            .does(token(user, &format!("token of {user}")))
    })
}

/// Returns the users who have a session, and those who have a token.
fn signed_in(world: &World) -> (Vec<&str>, Vec<&str>) {
    let sessions = world.state.sessions().values();
    let tokens = world.state.tokens().values();
    let mut users: (Vec<_>, Vec<_>) = (
        sessions.map(|session| session.user.as_str()).collect(),
        tokens.map(|token| token.user.as_str()).collect(),
    );
    users.0.sort_unstable();
    users.1.sort_unstable();
    users
}

#[test]
fn password_change_signs_the_user_out_but_role_change_does_not() {
    let both = || vec!["ada", "vera"];
    let world = world().does(save("vera", "hash", Role::Deployer));
    assert_eq!(signed_in(&world), (both(), both()));
    let world = world.does(save("vera", "another hash", Role::Deployer));
    assert_eq!(signed_in(&world), (vec!["ada"], vec!["ada"]));
    let event = world.state.activity().next_back().unwrap();
    assert_eq!(event.text, "The password for vera was changed.");
}

#[test]
fn a_removed_user_is_signed_out_everywhere() {
    let mut world = world().does(remove("vera"));
    assert_eq!(signed_in(&world), (vec!["ada"], vec!["ada"]));
    let missing = Refusal::NoSuchUser("vera".to_owned());
    for action in [remove("vera"), session("vera", "s"), token("vera", "t")] {
        assert_eq!(refused(&mut world, action), missing);
    }
}

#[test]
fn the_last_admin_cannot_be_removed_or_demoted() {
    let mut world = world();
    let last = Refusal::LastAdmin("ada".to_owned());
    for action in [remove("ada"), save("ada", "hash", Role::Deployer)] {
        assert_eq!(refused(&mut world, action), last);
    }
    let world = world.does(save("ben", "hash", Role::Admin)).does(remove("ada"));
    assert_eq!(world.state.users().len(), 2);
}

#[test]
fn a_user_without_a_password_gets_no_more_rights_than_a_pupil() {
    let mut world = world();
    for role in [Role::Admin, Role::Deployer] {
        let expected = Refusal::NeedsPassword("ben".to_owned());
        assert_eq!(refused(&mut world, save("ben", "", role)), expected);
    }
    let world = world.does(save("ben", "", Role::Viewer));
    world.does(save("ben", "hash", Role::Admin));
}

#[test]
fn changing_your_own_password_keeps_your_current_role() {
    let mut world = world();
    let late = Command::by_user("vera", Timestamp::default(), save("vera", "new", Role::Admin));
    assert!(matches!(world.state.apply(late), Outcome::Applied(_)));
    let vera = &world.state.users()["vera"];
    assert_eq!((vera.role, vera.password_hash.as_str()), (Role::Viewer, "new"));
}

#[test]
fn creating_an_existing_user_or_updating_a_missing_user_fails() {
    let mut world = world();
    let expecting = |name: &str, expect: Expect| match save(name, "hash", Role::Viewer) {
        Action::Access(AccessAction::SaveUser { name, user, .. }) => {
            Action::Access(AccessAction::SaveUser { name, user, expect })
        }
        other => panic!("{other}"),
    };
    assert_eq!(
        refused(&mut world, expecting("vera", Expect::Absent)),
        Refusal::UserExists("vera".to_owned())
    );
    assert_eq!(
        refused(&mut world, expecting("ben", Expect::Present)),
        Refusal::NoSuchUser("ben".to_owned())
    );
}

#[test]
fn only_deployers_can_be_restricted_to_namespaces() {
    let limited = |role: Role, namespace: &str| {
        let user = User {
            password_hash: "hash".to_owned(),
            role,
            namespaces: Some(BTreeSet::from([namespace.to_owned()])),
        };
        Action::Access(AccessAction::SaveUser {
            name: "ben".to_owned(),
            user,
            expect: Expect::Any,
        })
    };
    let mut world = world();
    assert_eq!(
        refused(&mut world, limited(Role::Deployer, "shop")),
        Refusal::NoSuchNamespace("shop".to_owned())
    );
    let world = world.does(limited(Role::Deployer, "openfaas-fn"));
    assert!(world.state.users()["ben"].namespaces.is_some());
    let world = world.does(limited(Role::Admin, "openfaas-fn"));
    assert_eq!(world.state.users()["ben"].namespaces, None);
}

#[test]
fn number_of_users_and_tokens_is_limited() {
    let mut world = world();
    for number in 1..MAX_TOKENS {
        world = world.does(token("vera", &number.to_string()));
    }
    let refusal = refused(&mut world, token("vera", "one more"));
    assert_eq!(
        refusal.to_string(),
        "the limit of 16 tokens per user has been reached: remove tokens that you no longer need"
    );
    let ids = [id("1")].into();
    world = world
        .does(AccessAction::RemoveTokens { ids })
        .does(token("vera", "one more"));
    for number in world.state.users().len()..MAX_USERS {
        world = world.does(save(&format!("user-{number}"), "", Role::Viewer));
    }
    let one_more = save("one-more", "", Role::Viewer);
    assert!(matches!(refused(&mut world, one_more), Refusal::TooMany { .. }));
}

#[test]
fn the_first_visit_code_is_removed_once_a_user_exists() {
    let code = || {
        Action::Access(AccessAction::PutFirstVisitCode {
            code: "k7q2-m9fd".to_owned(),
        })
    };
    let mut world = bramble().does(code());
    assert_eq!(world.state.first_visit_code(), Some("k7q2-m9fd"));
    world = world.does(AccessAction::PutUser {
        name: "admin".to_owned(),
        password_hash: "hash".to_owned(),
        role: Role::Admin,
    });
    assert_eq!(world.state.first_visit_code(), None);
    world = world.does(code());
    assert_eq!(
        world.state.first_visit_code(),
        None,
        "the code is not stored again"
    );
}

#[test]
fn sessions_end_on_eviction_or_password_change() {
    let admin = |hash: &str| {
        Action::Access(AccessAction::PutUser {
            name: "admin".to_owned(),
            password_hash: hash.to_owned(),
            role: Role::Admin,
        })
    };
    let session = |number: usize| SessionId::from_token(&number.to_string());
    let open = |number: usize, user: &str| {
        Action::Access(AccessAction::OpenSession {
            id: session(number),
            user: user.to_owned(),
            client: None,
        })
    };
    let mut world = bramble().does(admin("hash"));
    for number in 0..=MAX_SESSIONS {
        world = world.does(open(number, "admin"));
    }
    assert_eq!(world.state.sessions().len(), MAX_SESSIONS);
    assert!(
        !world.state.sessions().contains_key(&session(0)),
        "the oldest session was evicted"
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
fn password_reset_from_an_sd_card_is_applied_only_once() {
    let hash = |world: &World| world.state.users()["admin"].password_hash.clone();
    let take = |hash: &str| {
        Action::Access(AccessAction::TakeCardPassword {
            node: pi(1),
            name: "admin".to_owned(),
            password_hash: hash.to_owned(),
        })
    };
    let mut world = bramble().nodes(1).does(take("on the card"));
    assert_eq!(hash(&world), "on the card");
    world = world.does(AccessAction::PutUser {
        name: "admin".to_owned(),
        password_hash: "chosen since".to_owned(),
        role: Role::Admin,
    });
    world = world.does(AccessAction::OpenSession {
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
        "earlier passwords are remembered too"
    );
}
