use api::{Quota, Timestamp};

use super::*;
use crate::{
    LessonAction,
    lessons::{Lesson, Pupil},
    testing::bramble,
};

/// Two lessons, each with a pupil named Zoë.
fn school() -> State {
    let mut world = bramble().pi(1);
    for (code, pupils) in [
        ("red-fox", &[("zoe", "Zoë")][..]),
        (
            "silver-otter",
            &[("ada-b", "Ada B."), ("ben", "Ben"), ("zoe-2", "Zoë")],
        ),
    ] {
        let lesson = Lesson {
            title: code.to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Quota::default(),
            ..Lesson::default()
        };
        world = world.does(LessonAction::StartLesson {
            code: code.to_owned(),
            lesson,
        });
        for (namespace, name) in pupils {
            world = world.does(LessonAction::JoinLesson {
                code: code.to_owned(),
                namespace: (*namespace).to_owned(),
                pupil: Pupil {
                    lesson: String::new(),
                    name: (*name).to_owned(),
                    colour: 3,
                    ..Pupil::default()
                },
                session: None,
                client: None,
            });
        }
    }
    let functions =
        "dice figlet dice.ben dice.ada-b dice.zoe dice.zoe-2 joke.ada-b quiz.ada-b quiz.zoe-2 far.zoe";
    functions
        .split(' ')
        .fold(world, |world, name| world.deployed(name))
        .build()
}

#[test]
fn callee_is_resolved_from_every_supported_name_format() {
    let state = school();
    for (input, expected) in [
        ("dice", "dice.ben"),
        (" Dice\n", "dice.ben"),
        ("figlet", "figlet.openfaas-fn"),
        ("joke", "joke.ada-b"),
        ("dice.openfaas-fn", "dice.openfaas-fn"),
        ("dice.ada-b", "dice.ada-b"),
        ("dice.Ada B.", "dice.ada-b"),
        ("ada-b/dice", "dice.ada-b"),
        ("Ada B./dice", "dice.ada-b"),
        ("ada b/dice/roll?n=2", "dice.ada-b/roll?n=2"),
        ("dice by Ada B.", "dice.ada-b"),
        ("dice von Zoë", "dice.zoe-2"),
        ("dice in zoe", "dice.zoe"),
        ("Zoë/dice", "dice.zoe-2"),
        ("dice.zoe", "dice.zoe"),
        ("dice/roll", "dice.ben/roll"),
        (
            "dice?to=Jörg #1&via=/function/x",
            "dice.ben?to=J%C3%B6rg%20%231&via=/function/x",
        ),
        ("/function/dice", "dice.openfaas-fn"),
        (
            "http://bramble.local/function/dice.ada-b/a?b=1",
            "dice.ada-b/a?b=1",
        ),
    ] {
        let found = find(&state, input, "ben").map(|callee| callee.path());
        assert_eq!(found, Ok(format!("/function/{expected}")), "{input}");
    }
    let by_teacher = find(&state, "Ben/dice", DEFAULT_NAMESPACE).unwrap();
    assert_eq!(by_teacher.path(), "/function/dice.ben");
}

#[test]
fn an_unknown_or_ambiguous_name_is_refused() {
    let state = school();
    for input in [
        "",
        "/",
        ".",
        "nothing",
        "far",
        "Zoë/far",
        "joke.ben",
        "Ben/joke",
        "/function/joke",
        "../system/info",
    ] {
        let error = find(&state, input, "ben").unwrap_err();
        assert!(error.contains("does not exist"), "{input}: {error}");
    }
    assert!(find(&state, "joke", DEFAULT_NAMESPACE).is_err());
    let error = find(&state, "quiz", "ben").unwrap_err();
    assert!(error.ends_with("quiz.ada-b, quiz.zoe-2"), "{error}");
}
