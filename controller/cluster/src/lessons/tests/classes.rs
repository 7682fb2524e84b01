//! Tests closing and deleting classes, renaming pupils, and approving devices.

use api::{SessionId, Timestamp, ToMessage, v1::ChangeLesson};

use super::{CODE, join, lesson, pause};
use crate::{
    AccessAction, Action, BackupAction, Command, LessonAction, QueueAction, Refusal, State,
    access::{
        permissions::{self, Denied, Permission, Role},
        tokens::Token,
    },
    backup,
    helpers::callee,
    lessons::{
        ClassChange, MAX_DEVICES,
        requests::{Reply, Request, Requests},
    },
    memory::pools::pools,
    queue::QueuedCall,
    state::versions::Release,
    testing::{World, bramble, moment, name, refused},
};

fn changed(world: World, json: &str) -> World {
    let request: ChangeLesson = serde_json::from_str(json).unwrap();
    let change = ClassChange::plan(&world.state, CODE, request);
    let code = CODE.to_owned();
    world.does(LessonAction::ChangeClass { code, change })
}

fn open_session(user: &str) -> AccessAction {
    let id = SessionId::from_token(user);
    AccessAction::OpenSession {
        id,
        user: user.to_owned(),
        client: None,
    }
}

fn rename(namespace: &str, name: &str) -> LessonAction {
    LessonAction::RenamePupil {
        code: CODE.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}

fn approve(device: &str) -> LessonAction {
    let devices = vec![("zoe".to_owned(), SessionId::from_token(device))];
    LessonAction::ApproveDevices {
        code: CODE.to_owned(),
        devices,
    }
}

fn put_token() -> Action {
    let token = Token {
        user: "zoe".to_owned(),
        name: "laptop".to_owned(),
        created: Timestamp::default(),
        expires: None,
        functions: [].into(),
    };
    AccessAction::PutToken {
        id: SessionId::from_token("token"),
        token,
    }
    .into()
}

fn as_json(state: &State) -> String {
    serde_json::to_string(state).unwrap().to_lowercase()
}

#[test]
fn closed_class_runs_no_functions() {
    let awake = r#"clock.zoe,"labels":{"com.openfaas.scale.zero":"false"}"#;
    let world = lesson()
        .user("admin", Role::Admin, None)
        .deployed("dice.zoe")
        .deployed(awake);
    let exempt = LessonAction::ExemptFromPause {
        function: name("clock.zoe"),
    };
    let world = changed(
        world.settled().does(pause(true)).does(exempt.clone()),
        r#"{"closed":true}"#,
    );
    let world = world.does(exempt).settled().waiting("dice.zoe");
    assert_eq!(
        (world.state.replicas.iter().count(), world.plan().actions),
        (0, vec![])
    );
    assert_eq!(pools(&world.state, &mut Default::default()), []);
    assert_eq!(world.state.exemption_for("admin", &name("dice.zoe")), None);
    let reason = world.state.suspension(&name("dice.zoe")).unwrap().message();
    assert_eq!(reason, "Class 4b is closed");

    let world = changed(world.does(pause(false)), r#"{"closed":false}"#);
    let wanted = |function| world.state.wanted(world.state.function(&name(function)).unwrap());
    assert_eq!((wanted("dice.zoe"), wanted("clock.zoe")), (0, 1));
    assert_eq!(world.settled().spread("dice.zoe"), [(1, 1)], "a call wakes it");
}

#[test]
fn closing_a_class_locks_its_pupils_out() {
    let world = lesson().user("admin", Role::Admin, None).does(put_token());
    let world = world.does(open_session("zoe")).does(open_session("admin"));
    let mut world = changed(world, r#"{"closed":true}"#);
    let users: Vec<_> = world
        .state
        .sessions()
        .values()
        .map(|session| &session.user)
        .collect();
    assert_eq!(users, ["admin"]);
    let closed = Refusal::ClassClosed("Class 4b".to_owned());
    assert_eq!(refused(&mut world, open_session("zoe")), closed);
    assert_eq!(refused(&mut world, join("ben", "Ben")), closed);
    assert!(permissions::allows(&world.state, "zoe", Permission::ChangeFunctions, Some("zoe")).is_err());
    assert!(!permissions::may_use_tokens(&world.state, "zoe"));

    let world = changed(world, r#"{"closed":false}"#);
    assert!(permissions::may_use_tokens(&world.state, "zoe"));
    let world = changed(world, r#"{"private":true}"#);
    assert!(!permissions::may_use_tokens(&world.state, "zoe"));
    assert_eq!(
        permissions::check(&world.state, "zoe", &put_token()),
        Err(Denied::Token)
    );
}

#[test]
fn only_existing_pupils_can_join_after_joining_is_closed() {
    let mut world = changed(lesson(), r#"{"joining_closed":true}"#);
    assert!(matches!(
        refused(&mut world, join("ben", "Ben")),
        Refusal::JoiningClosed(_)
    ));
    let remove = AccessAction::RemoveUser {
        name: "zoe".to_owned(),
    };
    world
        .does(open_session("zoe"))
        .does(remove)
        .does(join("zoe", "Zoë"));
}

#[test]
fn functions_of_a_renamed_pupil_are_found_only_under_the_new_name() {
    let world = lesson()
        .does(join("ben", "Ben"))
        .deployed("dice.ben")
        .does(rename("ben", "Benedict"));
    assert!(!as_json(&world.state).contains("ben joined"));
    let mut world = world.does(join("ben-2", "Ben"));
    let find = |world: &World, input| {
        callee::find(&world.state, input, "zoe")
            .ok()
            .map(|found| found.function)
    };
    assert_eq!(find(&world, "Benedict/dice"), Some(name("dice.ben")));
    assert_eq!(find(&world, "Ben/dice"), None);
    assert!(matches!(
        refused(&mut world, rename("ben", "Ben")),
        Refusal::AlreadyJoined(_)
    ));
    assert!(matches!(
        refused(&mut world, rename("nobody", "Cy")),
        Refusal::NoSuchPupil(_)
    ));
    assert_eq!(
        find(&world.deployed("dice.ben-2"), "Ben/dice"),
        Some(name("dice.ben-2"))
    );
}

#[test]
fn only_the_newest_devices_are_remembered() {
    let world = (0..=MAX_DEVICES).fold(lesson(), |world, number| world.does(approve(&number.to_string())));
    let devices = &world.state.pupil("zoe").unwrap().devices;
    assert_eq!(
        (devices.len(), devices[0]),
        (MAX_DEVICES, SessionId::from_token("1"))
    );
}

#[test]
fn join_requests_are_kept_until_decided_expired_or_evicted() {
    let world = changed(lesson(), r#"{"private":true}"#);
    let request = |device: &str| Request {
        code: CODE.to_owned(),
        namespace: "zoe".to_owned(),
        device: SessionId::from_token(device),
        client: device.to_owned(),
        since: Timestamp::default(),
    };
    let mut requests = Requests::default();
    for (ms, device) in (0..).zip(["a", "b", "c", "a", "d"]) {
        let reply = requests.submit(&world.state, request(device), moment(ms));
        assert!(matches!(reply, Reply::Wait(_)));
    }
    let listed = requests.list(&world.state, CODE, moment(5));
    let id = |device: &str| {
        Vec::from_iter(
            listed
                .iter()
                .find(|entry| entry.device == device)
                .map(|entry| entry.id.clone()),
        )
    };
    assert_eq!((listed.len(), id("b").len()), (3, 0));
    assert_eq!(
        requests.devices(&world.state, "other-class", &id("a"), false, moment(5)),
        []
    );

    requests.refuse(CODE, &id("c"));
    assert_eq!(
        requests.devices(&world.state, CODE, &id("c"), false, moment(5)),
        []
    );
    assert_eq!(
        requests.submit(&world.state, request("c"), moment(6)),
        Reply::Refused
    );
    let world = world.does(approve("a"));
    assert_eq!(requests.list(&world.state, CODE, moment(7)).len(), 1);
    assert_eq!(requests.list(&world.state, CODE, moment(100_000)), []);
}

#[test]
fn devices_that_claim_one_name_show_different_symbols() {
    let world = changed(lesson(), r#"{"private":true}"#);
    let mut requests = Requests::default();
    for number in 0..100 {
        let request = Request {
            code: CODE.to_owned(),
            namespace: "zoe".to_owned(),
            device: SessionId::from_token(&number.to_string()),
            client: String::new(),
            since: Timestamp::default(),
        };
        let reply = requests.submit(&world.state, request.clone(), moment(number));
        assert_eq!(requests.submit(&world.state, request, moment(number)), reply);
        let mut rows = requests.list(&world.state, CODE, moment(number));
        rows.retain(|row| Reply::Wait(row.symbol.clone()) == reply);
        assert_eq!((rows.len(), rows[0].disputed), (1, number > 0));
    }
}

#[test]
fn deleting_a_class_leaves_no_name_in_the_state() {
    let call = QueuedCall::new("ding".to_owned(), name("dice.zoe"));
    let queue = QueueAction::QueueCalls {
        file: "f".to_owned(),
        bytes: 1,
        calls: vec![call],
        fired: [].into(),
    };
    let world = lesson()
        .deployed("dice.zoe")
        .deployed("env")
        .settled()
        .does(queue)
        .does(put_token());
    let world = world
        .does(open_session("zoe"))
        .user("zoe", Role::Deployer, Some("zoe"));
    let namespace = (*world.state.namespace("zoe").unwrap()).clone();
    let mut world = changed(world.namespace("zoe", namespace), r#"{"title":"Class 5b"}"#);
    let scale = crate::PlacementAction::scale(name("env"), 2, api::Message::default());
    world
        .state
        .apply(Command::by_user("zoe", Timestamp::default(), scale));

    let world = world.does(LessonAction::DeleteClass {
        code: CODE.to_owned(),
    });
    let json = as_json(&world.state);
    assert!(!json.contains("zoe") && !json.contains("zoë"), "{json}");
    assert!(json.contains("env.openfaas-fn was deployed"), "{json}");
}

#[test]
fn removing_a_pupil_keeps_unrelated_events() {
    let world = lesson().deployed("dice.zoe");
    let before = world.state.activity().count();
    let remove = LessonAction::RemovePupil {
        code: CODE.to_owned(),
        namespace: "was".to_owned(),
    };
    let world = world.does(join("was", "was")).does(remove);
    assert_eq!(world.state.activity().count(), before + 1);
}

#[test]
fn restoring_private_classes_or_pupil_devices_requires_version_0_8() {
    let restore = |state: &State| {
        Action::from(BackupAction::Restore {
            revision: state.revision(),
            items: backup::items(state),
        })
    };
    assert_eq!(restore(&lesson().state).release(), Release::V0_6);
    for world in [
        changed(lesson(), r#"{"private":true}"#),
        lesson().does(approve("tablet")),
    ] {
        assert_eq!(restore(&world.state).release(), Release::V0_8);
        let restored = bramble().does(restore(&world.state)).state;
        assert_eq!(restored.lessons(), world.state.lessons());
        assert_eq!(restored.pupil("zoe"), world.state.pupil("zoe"));
    }
}
