use std::{collections::BTreeMap, sync::Arc};

use api::{SessionId, Timestamp, functions::images::ImageFacts};

use super::*;
use crate::{
    AccessAction, FunctionAction, LessonAction, NodeAction, QueueAction, SettingsAction,
    access::{namespaces::Namespace, tokens::Token},
    functions::secrets::SecretName,
    lessons::{Lesson, Pupil},
    queue::QueuedCall,
    sealed::Sealed,
    state::command::Expect,
    testing::{World, bramble, name, pi, spec},
};

/// A bramble with a user of each kind; vera deploys only in the namespace `shop`.
fn world() -> World {
    bramble()
        .nodes(1)
        .namespace("shop", Namespace::default())
        .user("ada", Role::Admin, None)
        .user("dora", Role::Deployer, None)
        .user("vera", Role::Deployer, Some("shop"))
        .user("ines", Role::Invoker, None)
        .user("vic", Role::Viewer, None)
}

/// Lists the users who may perform `action`.
fn allowed(world: &World, action: &Action) -> String {
    let users = world.state.users().keys();
    let allowed = users.filter(|user| check(&world.state, user, action).is_ok());
    let allowed: Vec<_> = allowed.map(String::as_str).collect();
    allowed.join(" ")
}

fn deploy(function: &str) -> Action {
    Action::Function(FunctionAction::PutFunction {
        spec: spec(function),
        expect: Expect::Any,
    })
}

fn save(user: &str, role: Role) -> Action {
    Action::Access(AccessAction::SaveUser {
        name: user.to_owned(),
        user: User {
            password_hash: "another hash".to_owned(),
            role,
            namespaces: None,
        },
        expect: Expect::Present,
    })
}

fn id(token: &str) -> SessionId {
    SessionId::from_token(token)
}

#[test]
fn each_action_is_allowed_only_for_the_right_users() {
    let call = |function: &str| QueuedCall::new(function.to_owned(), name(function));
    let world = world().does(QueueAction::QueueCalls {
        file: "1f".to_owned(),
        bytes: 1,
        calls: vec![call("env"), call("env.shop")],
        fired: BTreeMap::new(),
    });
    let secret = |namespace: &str| {
        Action::Function(FunctionAction::PutSecret {
            name: SecretName::new(namespace, "key"),
            value: Sealed::default(),
            expect: Expect::Any,
        })
    };
    let retry = |calls: &[u64]| {
        Action::Queue(QueueAction::RetryCalls {
            calls: calls.iter().copied().collect(),
        })
    };
    let put_image = Action::Function(FunctionAction::PutImage {
        name: "team/hello:1".to_owned(),
        facts: Arc::new(ImageFacts::not_found(String::new(), Timestamp::default())),
    });
    let code = "silver-otter".to_owned();
    for (action, expected) in [
        (deploy("env"), "ada dora"),
        (deploy("env.shop"), "ada dora vera"),
        (secret("openfaas-fn"), "ada dora"),
        (secret("shop"), "ada dora vera"),
        (retry(&[1]), "ada dora vera"),
        (retry(&[0, 1]), "ada dora"),
        (retry(&[7]), "ada dora vera"),
        (put_image, "ada dora"),
        (
            Action::Settings(SettingsAction::SetSleep { after_s: None }),
            "ada dora",
        ),
        (Action::Node(NodeAction::RemoveNode { id: pi(1) }), "ada"),
        (
            Action::Access(AccessAction::RemoveNamespace {
                name: "shop".to_owned(),
            }),
            "ada",
        ),
        (
            Action::Lesson(LessonAction::EndLesson { code, keep: true }),
            "ada",
        ),
        (save("vic", Role::Admin), "ada"),
        (save("vic", Role::Viewer), "ada vic"),
        (
            Action::Access(AccessAction::RemoveUser {
                name: "vic".to_owned(),
            }),
            "ada",
        ),
    ] {
        assert_eq!(allowed(&world, &action), expected, "{action}");
    }
}

#[test]
fn a_deployer_limited_to_one_namespace_cannot_use_global_secrets() {
    let secret = |name: &str| {
        Action::Function(FunctionAction::PutSecret {
            name: SecretName::new("openfaas-fn", name),
            value: Sealed::default(),
            expect: Expect::Any,
        })
    };
    let world = world().user("omar", Role::Deployer, Some("openfaas-fn"));
    assert_eq!(allowed(&world, &secret("key")), "ada dora omar");
    for name in ["payload-secret", "mqtt-broker", "mqtt-broker-ca"] {
        assert_eq!(allowed(&world, &secret(name)), "ada dora", "{name}");
        // Deploying a function that uses the secret is refused too, because the function could reveal the secret's
        // value.
        let reads = |namespace: &str| deploy(&format!(r#"env.{namespace},"secrets":["{name}"]"#));
        assert_eq!(allowed(&world, &reads("openfaas-fn")), "ada dora", "{name}");
        assert_eq!(
            allowed(&world, &reads("shop")),
            "ada dora vera",
            "this is a different secret"
        );
    }
}

#[test]
fn only_the_owner_or_an_admin_can_revoke_sessions_and_tokens() {
    let token = |user: &str, text: &str| {
        Action::Access(AccessAction::PutToken {
            id: id(text),
            token: Token {
                user: user.to_owned(),
                name: "CI".to_owned(),
                created: Timestamp::default(),
                expires: None,
                functions: [].into(),
            },
        })
    };
    let session = |user: &str, text: &str| {
        Action::Access(AccessAction::OpenSession {
            id: id(text),
            user: user.to_owned(),
            client: None,
        })
    };
    let world = world()
        .does(token("ines", "a"))
        .does(token("vic", "b"))
        .does(session("ines", "a"))
        .does(session("vic", "b"));
    assert_eq!(allowed(&world, &token("ines", "c")), "ada ines");
    let close = |ids: &[SessionId]| {
        Action::Access(AccessAction::CloseSessions {
            ids: ids.iter().copied().collect(),
        })
    };
    let remove = |ids: &[SessionId]| {
        Action::Access(AccessAction::RemoveTokens {
            ids: ids.iter().copied().collect(),
        })
    };
    let revocations: [fn(&[SessionId]) -> Action; 2] = [close, remove];
    for revoke in revocations {
        assert_eq!(allowed(&world, &revoke(&[id("a")])), "ada ines");
        assert_eq!(allowed(&world, &revoke(&[id("a"), id("b")])), "ada");
    }
}

const CODE: &str = "silver-otter";

/// Like [`world`], with a lesson that zoe has joined.
fn lesson() -> World {
    let lesson = Lesson {
        title: "Class 4b".to_owned(),
        began: Timestamp::default(),
        by: "ada".to_owned(),
        quota: api::Quota::default(),
        ..Lesson::default()
    };
    let pupil = Pupil {
        lesson: CODE.to_owned(),
        name: "Zoë".to_owned(),
        colour: 0,
        ..Pupil::default()
    };
    let code = || CODE.to_owned();
    let start = LessonAction::StartLesson { code: code(), lesson };
    world().does(start).does(LessonAction::JoinLesson {
        code: code(),
        namespace: "zoe".to_owned(),
        pupil,
        session: None,
        client: None,
    })
}

#[test]
fn pausing_a_lesson_blocks_changes_by_pupils_only() {
    let world = lesson();
    assert_eq!(allowed(&world, &deploy("dice.zoe")), "ada dora zoe");
    let world = world.does(LessonAction::PauseLesson {
        code: CODE.to_owned(),
        paused: true,
    });
    assert_eq!(allowed(&world, &deploy("dice.zoe")), "ada dora");
    let sign_out = Action::Access(AccessAction::CloseSessions { ids: [].into() });
    assert!(check(&world.state, "zoe", &sign_out).is_ok());
}

#[test]
fn pupils_cannot_enable_public_access_or_devices_or_mqtt_topics() {
    for (function, expected) in [
        (
            r#"lamp.zoe,"labels":{"bramble.public":"true"}"#,
            "only your teacher can make a function public: ask for a copy",
        ),
        (
            r#"lamp.zoe,"annotations":{"bramble.devices":"gpio"}"#,
            "use devices",
        ),
        (r#"lamp.zoe,"annotations":{"topic":"garden/#"}"#, "MQTT"),
    ] {
        let world = lesson();
        assert_eq!(allowed(&world, &deploy(function)), "ada dora", "{function}");
        let denial = check(&world.state, "zoe", &deploy(function)).unwrap_err();
        assert!(denial.to_string().contains(expected), "{denial}");
        let world = world.deployed(function);
        assert_eq!(
            allowed(&world, &deploy(function)),
            "ada dora zoe",
            "the teacher already set this: {function}"
        );
    }
    let bell = r#"bell.zoe,"annotations":{"topic":"cron-function","schedule":"@every 10s"}"#;
    assert_eq!(allowed(&lesson(), &deploy(bell)), "ada dora zoe");
}

#[test]
fn denial_message_names_the_missing_permission_and_whom_to_ask() {
    let world = world();
    let denial = |user: &str, action: Action| check(&world.state, user, &action).unwrap_err().to_string();
    for (user, action, expected) in [
        (
            "vic",
            deploy("env"),
            "this requires the role admin or deployer, but your role is viewer: ask an admin",
        ),
        (
            "vera",
            deploy("env"),
            "you cannot make changes in namespace openfaas-fn, only in shop: ask an admin",
        ),
        (
            "vera",
            Action::Settings(SettingsAction::SetSleep { after_s: None }),
            "this affects the whole bramble, but you can only make changes in shop: ask an admin",
        ),
        ("ben", deploy("env"), "user ben no longer exists: ask an admin"),
    ] {
        assert_eq!(denial(user, action), expected);
    }
}
