//! Golden files for users, tokens, namespaces and lessons.

use std::collections::{BTreeMap, BTreeSet};

use api::{Cpu, Memory, Quota, SessionId, Timestamp};
use cluster::{
    AccessAction, Action, Command, LessonAction, Outcome, State,
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    lessons::{Lesson, Pupil},
    state::command::Expect,
};

use super::matches_golden;

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

/// Returns the actions that add data to the state.
fn additions() -> Vec<(&'static str, Action)> {
    let code = || "silver-otter".to_owned();
    let shop = Namespace {
        labels: BTreeMap::from([("team".to_owned(), "shop".to_owned())]),
        annotations: BTreeMap::from([("openfaas".to_owned(), "1".to_owned())]),
        quota: Quota {
            functions: Some(5),
            replicas: Some(10),
            memory: Some(Memory::from_mib(1024)),
            cpu: Some(Cpu::from_cores(2)),
        },
        egress: "internet,192.168.1.20".parse().unwrap(),
        egress_allowed: "internet,lan".parse().unwrap(),
        ..Namespace::default()
    };
    let vera = User {
        password_hash: "$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA".to_owned(),
        role: Role::Deployer,
        namespaces: Some(BTreeSet::from(["shop".to_owned()])),
    };
    let token = Token {
        user: "vera".to_owned(),
        name: "CI".to_owned(),
        created: AT,
        expires: Some(Timestamp::from_millis(1_797_820_830_000)),
        functions: [].into(),
    };
    let lesson = Lesson {
        title: "Class 4b".to_owned(),
        began: AT,
        by: "admin".to_owned(),
        quota: Quota {
            memory: Some(Memory::from_mib(256)),
            ..Quota::default()
        },
        ..Lesson::default()
    };
    let pupil = Pupil {
        lesson: code(),
        name: "Zoë".to_owned(),
        colour: 3,
        ..Pupil::default()
    };
    vec![
        (
            "put-namespace",
            Action::Access(AccessAction::PutNamespace {
                name: "shop".to_owned(),
                namespace: shop,
                expect: Expect::Absent,
            }),
        ),
        (
            "save-user",
            Action::Access(AccessAction::SaveUser {
                name: "vera".to_owned(),
                user: vera,
                expect: Expect::Absent,
            }),
        ),
        (
            "put-token",
            Action::Access(AccessAction::PutToken {
                id: SessionId::from_token("token"),
                token,
            }),
        ),
        (
            "open-session-client",
            Action::Access(AccessAction::OpenSession {
                id: SessionId::from_token("another token"),
                user: "vera".to_owned(),
                client: Some("Firefox on Android".to_owned()),
            }),
        ),
        (
            "start-lesson",
            Action::Lesson(LessonAction::StartLesson { code: code(), lesson }),
        ),
        (
            "join-lesson",
            Action::Lesson(LessonAction::JoinLesson {
                code: code(),
                namespace: "zoe".to_owned(),
                pupil,
                session: None,
                client: None,
            }),
        ),
        (
            "pause-lesson",
            Action::Lesson(LessonAction::PauseLesson {
                code: code(),
                paused: true,
            }),
        ),
    ]
}

fn removals() -> Vec<(&'static str, Action)> {
    let zoe = Pupil {
        lesson: "silver-otter".to_owned(),
        name: "Zoë".to_owned(),
        colour: 3,
        ..Pupil::default()
    };
    vec![
        // Joining through the portal uses the same action, but also opens a session.
        (
            "join-lesson-session",
            Action::Lesson(LessonAction::JoinLesson {
                code: "silver-otter".to_owned(),
                namespace: "zoe".to_owned(),
                pupil: zoe,
                session: Some(SessionId::from_token("token")),
                client: Some("Safari on iPad".to_owned()),
            }),
        ),
        (
            "remove-tokens",
            Action::Access(AccessAction::RemoveTokens {
                ids: [SessionId::from_token("token")].into(),
            }),
        ),
        (
            "remove-user",
            Action::Access(AccessAction::RemoveUser {
                name: "vera".to_owned(),
            }),
        ),
        (
            "change-namespace",
            Action::Access(AccessAction::ChangeNamespace {
                name: "shop".to_owned(),
                namespace: Namespace::default(),
            }),
        ),
        (
            "remove-namespace",
            Action::Access(AccessAction::RemoveNamespace {
                name: "shop".to_owned(),
            }),
        ),
        (
            "end-lesson",
            Action::Lesson(LessonAction::EndLesson {
                code: "silver-otter".to_owned(),
                keep: true,
            }),
        ),
    ]
}

#[test]
fn users_namespaces_and_lessons_match_their_golden_files() {
    for (kind, action) in additions().into_iter().chain(removals()) {
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-{kind}"), &command);
    }
    let mut state = State::default();
    for (_, action) in additions() {
        let outcome = state.apply(Command::by_bramble(AT, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-people", &state);
}

#[test]
fn function_stays_exempt_from_a_lesson_pause_until_the_lesson_ends() {
    let mut state = State::default();
    for (_, action) in additions() {
        state.apply(Command::by_bramble(AT, action));
    }
    let function = "primes.zoe".parse().unwrap();
    let command = Command::by_bramble(AT, LessonAction::ExemptFromPause { function });
    matches_golden("command-exempt-from-pause", &command);
    state.apply(command);
    matches_golden("state-exempt-from-pause", &state);
    let code = "silver-otter".to_owned();
    state.apply(Command::by_bramble(
        AT,
        LessonAction::EndLesson { code, keep: true },
    ));
    assert!(serde_json::json!(state).get("exempt_from_pause").is_none());
}
