//! Golden files for private and closed classes, in the state and in backups.

use api::{
    FunctionName, Revision, SessionId, Timestamp,
    v1::{Picture, Pictures},
};
use cluster::{
    BackupAction, Command, LessonAction, State,
    backup::items,
    functions::secrets::SecretName,
    lessons::{ClassChange, Lesson, Pupil, entry::PictureSecret},
    merges::{Merge, MergeAction},
    sealed::Sealed,
};

use super::{matches_golden, restores_like_golden};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn code() -> String {
    "silver-otter".to_owned()
}

fn function(name: &str, namespace: &str) -> FunctionName {
    FunctionName::new(name, namespace).unwrap()
}

fn command(kind: &str, action: impl Into<cluster::Action>) -> Command {
    let command = Command::by_user("admin", AT, action);
    matches_golden(&format!("command-class-{kind}"), &command);
    command
}

#[test]
fn classes_match_their_golden_files() {
    let lesson = Lesson {
        title: "7b".to_owned(),
        began: AT,
        by: "admin".to_owned(),
        is_private: true,
        ..Lesson::default()
    };
    let namespace = || "zoe".to_owned();
    let pupil = Pupil {
        name: "Zoe".to_owned(),
        devices: vec![SessionId::from_token("tablet")],
        ..Pupil::default()
    };
    let devices = vec![(namespace(), SessionId::from_token("laptop"))];
    let change = ClassChange {
        title: Some("8b".to_owned()),
        is_closed: Some(true),
        is_private: Some(true),
        is_shared: false,
        is_joining_closed: Some(true),
        asleep: vec![function("dice", "zoe")],
    };
    let mut state = State::default();
    for (kind, action) in [
        ("start", LessonAction::start(code(), lesson)),
        (
            "join",
            LessonAction::JoinLesson {
                code: code(),
                namespace: namespace(),
                pupil,
                session: None,
                client: None,
            },
        ),
        (
            "approve",
            LessonAction::ApproveDevices {
                code: code(),
                devices,
            },
        ),
        (
            "rename",
            LessonAction::RenamePupil {
                code: code(),
                namespace: namespace(),
                name: "Zoë".to_owned(),
            },
        ),
        ("change", LessonAction::ChangeClass { code: code(), change }),
    ] {
        state.apply(command(kind, action)).into_result().unwrap();
    }
    matches_golden("state-class", &state);
    let restore = BackupAction::Restore {
        revision: Revision(42),
        items: items(&state),
    };
    restores_like_golden("command-class-restore", Command::by_user("admin", AT, restore));

    let secret = (SecretName::new("zoe", "key-2"), Sealed("c2VhbGVk".to_owned()));
    let merge = Merge {
        from: "zo".to_owned(),
        into: namespace(),
        based_on: Revision(42),
        functions: vec![
            (function("quiz", "zo"), None),
            (function("dice", "zo"), Some(function("dice-2", "zoe"))),
        ],
        secrets: [("key".to_owned(), secret)].into(),
    };
    command("merge", MergeAction::MergePupil { code: code(), merge });
    command(
        "remove",
        LessonAction::RemovePupil {
            code: code(),
            namespace: namespace(),
        },
    );
    command(
        "forget-devices",
        LessonAction::ForgetDevices {
            code: code(),
            namespace: namespace(),
        },
    );
    let deployment = serde_json::from_str(r#"{"service":"dice-draft-1","image":"bramble/python"}"#).unwrap();
    let spec = api::FunctionSpec::check(&deployment, "zoe").unwrap();
    let drafts = vec![("tablet".to_owned(), spec.into())];
    command("save-drafts", LessonAction::SaveDrafts { drafts });
    command("delete", LessonAction::DeleteClass { code: code() });
}

#[test]
fn shared_classes_and_pictures_match_their_golden_files() {
    let lesson = Lesson {
        title: "7b".to_owned(),
        is_shared: true,
        ..Lesson::default()
    };
    let (namespace, device) = (|| "zoe".to_owned(), SessionId::from_token("tablet"));
    let chosen = Pictures([Picture::Cat, Picture::Moon, Picture::Crown]);
    let pictures = Some(PictureSecret::new(chosen, SessionId::from_token("salt")));
    let pupil = Pupil {
        name: "Zoe".to_owned(),
        devices: vec![device],
        pictures,
        ..Pupil::default()
    };
    let change = ClassChange {
        is_private: Some(false),
        is_shared: true,
        ..ClassChange::default()
    };
    let mut state = State::default();
    for (kind, action) in [
        ("start-shared", LessonAction::start(code(), lesson)),
        ("share", LessonAction::ChangeClass { code: code(), change }),
        (
            "join-with-pictures",
            LessonAction::JoinLesson {
                code: code(),
                namespace: namespace(),
                pupil,
                session: None,
                client: None,
            },
        ),
        (
            "use-device",
            LessonAction::UseDevice {
                namespace: namespace(),
                device,
                pictures,
            },
        ),
        (
            "lock-devices",
            LessonAction::LockDevices {
                namespace: namespace(),
            },
        ),
        (
            "count-guess",
            LessonAction::CountGuess {
                namespace: namespace(),
            },
        ),
        ("end-first-day", LessonAction::EndFirstDay { code: code() }),
    ] {
        let command = command(kind, action);
        state.apply(command).into_result().unwrap();
    }
    assert!(state.has_new_data());
    matches_golden("state-class-pictures", &state);
    let restores = items(&state).into_iter().map(|item| BackupAction::Restore {
        revision: Revision(42),
        items: vec![item],
    });
    let are_new = restores.map(|restore| cluster::Action::from(restore).is_new());
    assert_eq!(
        Vec::from_iter(are_new),
        [true, true, false],
        "the namespace, the class and the user"
    );
}
