//! Tests closing and deleting classes, renaming pupils, and approving devices.

use api::{
    SessionId, Timestamp, ToMessage,
    v1::{ChangeLesson, JoinReason},
};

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
        ClassChange, Lesson, MAX_DEVICES, defaults,
        requests::{Claim, MAX_NEW_NAMES, Reply, Request, Requests},
    },
    memory::pools::pools,
    migrate::commands::make_private,
    queue::QueuedCall,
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

fn request(device: &str) -> Request {
    Request {
        code: CODE.to_owned(),
        claim: Claim::Pupil("zoe".to_owned()),
        reason: JoinReason::NewDevice,
        device: SessionId::from_token(device),
        address: [10, 0, 0, 1].into(),
        client: device.to_owned(),
        since: Timestamp::default(),
    }
}

#[test]
fn one_computer_cannot_crowd_out_other_new_names() {
    let (state, mut requests) = (lesson().state, Requests::default());
    for number in 0..200 {
        let request = Request {
            claim: Claim::NewName(format!("Pupil {number}")),
            reason: JoinReason::NewName,
            address: [10, 0, 0, u8::from(number == 0)].into(),
            ..request(&number.to_string())
        };
        requests.submit(&state, request, moment(number));
    }
    let rows = requests.list(&state, CODE, moment(200));
    assert_eq!(rows.len(), MAX_NEW_NAMES);
    assert!(rows.iter().any(|row| row.name == "Pupil 0"));
}

#[test]
fn an_approval_is_for_one_device_and_expires() {
    let (state, mut requests) = (lesson().state, Requests::default());
    let forgotten = Request {
        reason: JoinReason::NoPictures,
        ..request("a")
    };
    requests.submit(&state, forgotten, moment(0));
    let ids = [requests.list(&state, CODE, moment(0)).remove(0).id];
    assert_eq!(requests.approve(&state, CODE, &ids, true, moment(0)), []);
    assert_eq!(requests.approve(&state, CODE, &ids, false, moment(0)).len(), 1);
    for (device, ms, expected) in [("b", 1, false), ("a", 200_000, true), ("a", 300_000, false)] {
        let Request { claim, device, .. } = request(device);
        assert_eq!(
            requests.is_approved(&state, CODE, &claim, device, moment(ms)),
            expected
        );
    }
}

#[test]
fn only_a_class_that_the_teacher_shared_stays_public() {
    let old = lesson();
    let action = make_private(&old.state).unwrap();
    let world = old.does(action);
    assert!(world.state.lessons()[CODE].is_private);
    let world = changed(world, r#"{"private":false}"#);
    let world = changed(world, r#"{"title":"8b"}"#);
    assert_eq!(make_private(&world.state), None);
    assert!(world.state.has_new_data());
    assert!(!changed(world, r#"{"private":true}"#).state.lessons()[CODE].is_shared);
}

#[test]
fn a_class_from_an_old_backup_is_restored_as_private() {
    let items = backup::items(&lesson().state);
    let plan = backup::DisplacedPupils::plan(&State::default(), &[], |a, b| a == b);
    let world = bramble().does(BackupAction::Restore {
        revision: api::Revision(1),
        items: items.into_iter().filter_map(|item| plan.relocate(item)).collect(),
    });
    assert!(world.state.lessons()[CODE].is_private);
}

#[test]
fn the_first_day_ends_with_time_a_restart_or_a_clock_that_goes_back() {
    let hour = |hours: u64| Timestamp::from_millis(hours * 3_600_000);
    let class = Lesson {
        began: hour(10),
        ..Lesson::default()
    };
    for (started, now, expected) in [
        (9, 10, true),
        (9, 21, true),
        (9, 22, false),
        (11, 11, false),
        (1, 2, false),
    ] {
        assert_eq!(
            class.is_first_day(hour(started), hour(now)),
            expected,
            "{started} {now}"
        );
    }
    let world = bramble().does(LessonAction::start(CODE.to_owned(), class));
    assert_eq!(defaults::end_first_day(&world.state, hour(99)), None);
    let action = defaults::end_first_day(&world.state, hour(2)).unwrap();
    let state = world.does(action).state;
    assert!(!state.lessons()[CODE].is_first_day(hour(1), hour(11)));
    assert_eq!(defaults::end_first_day(&state, hour(2)), None);
}

#[test]
fn join_requests_are_kept_until_decided_expired_or_evicted() {
    let world = changed(lesson(), r#"{"private":true}"#);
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
        requests.approve(&world.state, "other-class", &id("a"), false, moment(5)),
        []
    );

    requests.refuse(CODE, &id("c"));
    assert_eq!(
        requests.approve(&world.state, CODE, &id("c"), false, moment(5)),
        []
    );
    assert_eq!(
        requests.submit(&world.state, request("c"), moment(6)),
        Reply::Refused
    );
    requests.forget_device(SessionId::from_token("a"));
    assert_eq!(requests.list(&world.state, CODE, moment(7)).len(), 1);
    assert_eq!(requests.list(&world.state, CODE, moment(100_000)), []);
}

#[test]
fn devices_that_claim_one_name_show_different_symbols() {
    let world = changed(lesson(), r#"{"private":true}"#);
    let mut requests = Requests::default();
    for number in 0..100 {
        let request = request(&number.to_string());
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
