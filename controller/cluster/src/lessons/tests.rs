mod classes;

use std::collections::{BTreeMap, BTreeSet};

use api::{Egress, Memory, Quota, Timestamp};

use crate::{
    AccessAction, Action, LessonAction, QueueAction,
    access::{namespaces::Namespace, permissions::Role},
    leader::memory::LeaderMemory,
    lessons::{Lesson, Pupil},
    queue::{Dispatcher, QueuedCall, triggers},
    state::outcome::Refusal,
    testing::{World, bramble, moment, name, refused},
    views,
};

const CODE: &str = "silver-otter";

fn join(namespace: &str, name: &str) -> Action {
    Action::Lesson(LessonAction::JoinLesson {
        code: CODE.to_owned(),
        namespace: namespace.to_owned(),
        pupil: Pupil {
            lesson: String::new(),
            name: name.to_owned(),
            colour: 3,
            ..Pupil::default()
        },
        session: None,
        client: None,
    })
}

/// A lesson that Zoë has joined.
fn lesson() -> World {
    let quota = Quota {
        memory: Some(Memory::from_mib(256)),
        ..Quota::default()
    };
    let lesson = Lesson {
        title: "Class 4b".to_owned(),
        began: Timestamp::default(),
        by: "admin".to_owned(),
        quota,
        ..Lesson::default()
    };
    let code = CODE.to_owned();
    let world = bramble().pi(1).does(LessonAction::StartLesson { code, lesson });
    world.does(join("zoe", "Zoë"))
}

fn pause(paused: bool) -> Action {
    let code = CODE.to_owned();
    Action::Lesson(LessonAction::PauseLesson { code, paused })
}

#[test]
fn joining_gives_a_pupil_their_own_namespace_with_the_lesson_quota() {
    let world = lesson();
    let namespace = world.state.namespace("zoe").unwrap();
    assert_eq!(namespace.quota.memory, Some(Memory::from_mib(256)));
    assert_eq!(namespace.egress, Egress::INTERNET);
    let pupils: Vec<_> = world.state.pupils(CODE).collect();
    let zoe = Pupil {
        lesson: CODE.to_owned(),
        name: "Zoë".to_owned(),
        colour: 3,
        ..Pupil::default()
    };
    assert_eq!(pupils, [("zoe", &zoe)]);
    let user = &world.state.users()["zoe"];
    assert_eq!(
        (user.role, &user.namespaces),
        (Role::Deployer, &Some(BTreeSet::from(["zoe".to_owned()])))
    );
    let event = world.state.activity().next_back().unwrap();
    assert_eq!(event.text, "Zoë joined the lesson Class 4b.");
}

#[test]
fn a_pupil_cannot_join_under_a_name_that_is_taken() {
    let mut world = lesson()
        .user("mia", Role::Viewer, None)
        .namespace("shop", Namespace::default());
    for (namespace, name, refusal) in [
        ("zoe", "Zoë", Refusal::AlreadyJoined("Zoë".to_owned())),
        ("zoe-2", "Zoë", Refusal::AlreadyJoined("Zoë".to_owned())),
        ("zoe", "Zoe", Refusal::UserExists("zoe".to_owned())),
        ("mia", "Mia", Refusal::UserExists("mia".to_owned())),
        ("shop", "Shop", Refusal::NamespaceExists("shop".to_owned())),
    ] {
        assert_eq!(refused(&mut world, join(namespace, name)), refusal);
    }
    let remove = AccessAction::RemoveUser {
        name: "zoe".to_owned(),
    };
    let world = world.deployed("dice.zoe").does(remove).does(join("zoe", "Zoë"));
    let found = world.state.function(&name("dice.zoe"));
    assert!(found.is_some(), "a pupil who rejoins still has their work");
}

#[test]
fn functions_of_a_paused_lesson_have_no_replicas_and_do_not_wake() {
    let world = lesson().deployed("dice.zoe").deployed("env").settled();
    assert_eq!(world.spread("dice.zoe"), [(1, 1)]);
    let world = world.does(pause(true)).settled().waiting("dice.zoe");
    assert_eq!(
        (world.spread("dice.zoe"), world.spread("env")),
        (vec![], vec![(1, 1)])
    );
    assert_eq!(world.plan().actions, []);
    let (memory, time) = (LeaderMemory::new(&world.state, moment(0)), Timestamp::default());
    let problem = views::problem(&world.state, &memory, &name("dice.zoe"), time);
    assert_eq!(
        problem.unwrap(),
        "It has no replicas: the lesson Class 4b is paused."
    );
    let world = world.does(pause(false)).settled();
    assert_eq!(world.spread("dice.zoe"), [(1, 1)]);
}

#[test]
fn pausing_a_lesson_holds_back_queued_and_scheduled_calls() {
    let call = QueuedCall::new("ding".to_owned(), name("bell.zoe"));
    let queue = QueueAction::QueueCalls {
        file: "1f".to_owned(),
        bytes: 1,
        calls: vec![call],
        fired: BTreeMap::new(),
    };
    let bell = r#"bell.zoe,"annotations":{"topic":"cron-function","schedule":"@every 10s"}"#;
    let world = lesson().deployed(bell).does(queue).does(pause(true));
    let mut dispatcher = Dispatcher::default();
    let mut due = |world: &World| {
        let minute = Timestamp::from_millis(60_000);
        let calls = dispatcher.next(&world.state, moment(0));
        let runs = triggers::due(&world.state, &triggers::Memory::default(), minute, "UTC").runs;
        (runs.into_iter().map(|(name, _)| name).collect(), calls)
    };
    assert_eq!(due(&world), (vec![], vec![]));
    let world = world.does(pause(false));
    assert_eq!(due(&world), (vec![name("bell.zoe")], vec![0]));
}

#[test]
fn ending_a_lesson_keeps_pupils_work_only_if_requested() {
    for keep in [true, false] {
        let code = CODE.to_owned();
        let world = lesson()
            .deployed("dice.zoe")
            .does(pause(true))
            .does(LessonAction::EndLesson { code, keep });
        let state = &world.state;
        assert!(state.lessons().is_empty() && state.users().is_empty());
        assert_eq!(state.namespace("zoe").is_some(), keep);
        assert_eq!(state.function(&name("dice.zoe")).is_some(), keep);
        assert_eq!(state.pupils(CODE).count(), 0);
        assert_eq!(world.settled().spread("dice.zoe").len(), usize::from(keep));
    }
}

#[test]
fn a_pupil_with_a_password_remains_a_user_after_the_lesson_ends() {
    for keep in [true, false] {
        let code = CODE.to_owned();
        let world = lesson().user("zoe", Role::Deployer, Some("zoe"));
        let world = world.does(LessonAction::EndLesson { code, keep });
        let left = keep.then(|| "zoe".to_owned()).into_iter().collect();
        assert_eq!(world.state.users()["zoe"].namespaces, Some(left));
    }
}

#[test]
fn changing_a_namespace_keeps_its_creation_time_and_owner() {
    let world = lesson();
    let before = world.state.namespace("zoe").unwrap();
    let world = world.namespace("zoe", Namespace::default());
    let after = world.state.namespace("zoe").unwrap();
    assert_eq!((after.created, &after.pupil), (before.created, &before.pupil));
    assert_eq!(after.quota, Quota::default());
}

#[test]
fn autoscaling_leaves_enough_quota_to_wake_a_pupils_other_functions() {
    let world = lesson()
        .deployed("dice.zoe")
        .deployed("quiz.zoe")
        .scaled("quiz.zoe", 0);
    let dice = world.state.function(&name("dice.zoe")).unwrap();
    assert_eq!(world.state.max_replicas(&dice.spec, 1), 3);
}
