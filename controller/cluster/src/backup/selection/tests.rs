use std::sync::Arc;

use api::SessionId;

use super::*;
use crate::{
    BackupAction, LessonAction,
    access::{namespaces::Namespace, permissions::Role},
    backup::{
        items,
        tests::{admin, full},
    },
    lessons::{Lesson, Pupil},
    testing::{World, bramble, name},
};

fn join(world: World, code: &str, namespace: &str, name: &str) -> World {
    world.does(LessonAction::JoinLesson {
        code: code.to_owned(),
        namespace: namespace.to_owned(),
        pupil: Pupil {
            name: name.to_owned(),
            ..Pupil::default()
        },
        session: None,
        client: None,
    })
}

fn start(world: World, code: &str, title: &str) -> World {
    world.does(LessonAction::StartLesson {
        code: code.to_owned(),
        lesson: Lesson {
            title: title.to_owned(),
            ..Lesson::default()
        },
    })
}

/// The items of [`full`], a second class, and a function that other users may call.
fn backup() -> Vec<Item> {
    let world = start(full(), "red-fox", "7b");
    let world = join(join(world, "red-fox", "emil", "Emil"), "red-fox", "zoe-2", "Zoë");
    let mut state = world
        .deployed("game.emil")
        .deployed("quiz.emil")
        .user("bob", Role::Invoker, None)
        .deployed(r#"door,"annotations":{"bramble.allow":"user:bob, user:admin"}"#)
        .state;
    let emil = Arc::make_mut(state.namespaces.get_mut("emil").unwrap());
    emil.pupil
        .as_mut()
        .unwrap()
        .devices
        .push(SessionId::from_token("tablet"));
    items(&state)
}

fn in_use() -> World {
    bramble().pi(1).does(admin("new hash")).deployed("env")
}

fn contents(state: &State, items: &[Item]) -> (Contents, DisplacedPupils) {
    let displaced = DisplacedPupils::plan(state, &Vec::from_iter(items), |a, b| a == b);
    (
        Contents::new(state, items, &[("wiki".to_owned(), true)], &displaced),
        displaced,
    )
}

/// Restores `selection`, and returns the new world, the names in the question, and the warnings.
fn restore(world: World, selection: &str) -> (World, String, String) {
    let (contents, displaced) = contents(&world.state, &backup());
    let selected = contents.select(&[selection.to_owned()], |a, b| a == b).unwrap();
    let (items, warnings) = selected.prepare(&world.state, backup(), displaced, false);
    let revision = world.state.revision();
    let world = world.does(BackupAction::Restore { revision, items });
    (world, selected.names().join(", "), warnings.join(" "))
}

#[test]
fn a_selection_brings_back_what_it_needs_and_nothing_else() {
    for (selection, named, count) in [
        ("function:dice", "function dice.openfaas-fn", 1),
        (
            "function:till.shop",
            "function till.shop, secret shop/api-key, namespace shop",
            3,
        ),
        ("secret:shop/api-key", "secret shop/api-key, namespace shop", 2),
        (
            "namespace:shop",
            "function till.shop, secret shop/api-key, namespace shop",
            3,
        ),
        ("user:vera", "user vera, namespace shop", 2),
        ("pupil:Emil", "class 7b, pupil Emil (7b)", 5),
        (
            "function:game.emil",
            "class 7b, pupil Emil (7b), function game.emil",
            4,
        ),
        ("class:7b", "class 7b, pupil Emil (7b), pupil Zoë (7b)", 7),
        ("setting:sleep", "the sleep setting", 1),
        ("setting:all", "the sleep setting, the USB backup setting", 2),
        ("app:wiki", "app wiki", 0),
    ] {
        let (world, names, _) = restore(in_use(), selection);
        let added = items(&world.state).len() - items(&in_use().state).len();
        assert_eq!((names.as_str(), added), (named, count), "{selection}");
    }
    let (world, ..) = restore(in_use(), "function:dice");
    assert!(world.state.keys(&name("dice")).is_some());
}

#[test]
fn passwords_devices_and_rights_for_missing_names_are_not_restored() {
    let (world, _, warnings) = restore(in_use(), "user:vera");
    let vera = &world.state.users()["vera"];
    assert!(vera.password_hash == "!" && !vera.is_pupil());
    assert!(
        warnings.contains("`bramble user change vera --password`"),
        "{warnings}"
    );

    let (world, ..) = restore(world, "pupil:emil");
    assert!(world.state.pupil("emil").unwrap().devices.is_empty());
    assert!(world.state.signs_in_with_code("emil"));

    let (world, _, warnings) = restore(world, "function:door");
    let grants = Vec::from_iter(world.state.function(&name("door")).unwrap().spec.grants());
    assert_eq!(grants, ["user:admin"]);
    assert!(warnings.ends_with("user:bob."), "{warnings}");
}

#[test]
fn a_pupil_who_has_taken_a_namespace_does_not_receive_its_contents() {
    let world = join(start(in_use(), "blue-owl", "8a"), "blue-owl", "shop", "Shop");
    let (world, _, warnings) = restore(world, ALL);
    assert!(
        warnings.contains("Nothing was restored to namespace shop"),
        "{warnings}"
    );
    assert!(world.state.secrets.is_empty() && world.state.function(&name("till.shop")).is_none());
    assert_eq!(world.state.users()["vera"].namespaces, Some(BTreeSet::new()));
}

#[test]
fn only_the_selected_pupils_are_reported_as_moved() {
    let world = || in_use().namespace("emil", Namespace::default());
    assert_eq!(restore(world(), "function:dice").2, "");
    let (world, _, warnings) = restore(world(), "pupil:Emil");
    assert!(warnings.contains("emil-backup") && world.state.function(&name("game.emil-backup")).is_some());
}

#[test]
fn choices_list_what_is_missing_and_errors_say_what_to_choose() {
    let (world, ..) = restore(in_use(), "namespace:shop");
    let (contents, _) = contents(&world.state, &backup());
    let choices = contents.choices();
    assert_eq!(
        suggest(choices.iter().map(|choice| choice.select.as_str())),
        "class:red-fox, class:silver-otter, pupil:emil, pupil:zoe, pupil:zoe-2, app:wiki, function:dice.openfaas-fn, \
         function:door.openfaas-fn, user:bob, user:vera, setting:sleep, setting:usb-backups"
    );
    assert_eq!(choices[2].text, "pupil Emil (7b), with class 7b");
    for (selection, expected) in [
        (
            "pupil:Zoë",
            "pupil:zoe = pupil Zoë (Class 4b), pupil:zoe-2 = pupil Zoë (7b)",
        ),
        (
            "pupil:Ida",
            "choose one of these: pupil:emil, pupil:zoe, pupil:zoe-2",
        ),
        ("wheel:a.whl", "nothing else of that kind"),
        ("Emil", "use KIND:NAME"),
        ("lock:1", "use KIND:NAME"),
    ] {
        let error = contents
            .select(&[selection.to_owned()], |a, b| a == b)
            .unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
