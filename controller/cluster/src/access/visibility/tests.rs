use std::sync::Arc;

use api::functions::source::{Runtime, Source};

use super::*;
use crate::{
    FunctionAction, LeaderMemory,
    access::namespaces::Namespace,
    placement::routes::routes,
    roles::Role,
    state::command::Expect,
    testing::*,
    views::restricted::{self, seen_by},
};

const USERS: [&str; 8] = [
    "ada", "ben", "cleo", "teacher", "deployer", "helper", "viewer", "invoker",
];

/// Ada and Ben share a class, and Cleo is in another. Ada has a function, which `helper` may change too.
fn school(is_private: bool) -> World {
    let mut world = bramble()
        .lesson(&["ada", "ben", "cleo"])
        .user("teacher", Role::Admin, None)
        .user("deployer", Role::Deployer, None)
        .user("helper", Role::Deployer, Some("ada"))
        .user("viewer", Role::Viewer, None)
        .user("invoker", Role::Invoker, None)
        .deployed(r#"hello.ada,"envVars":{"colour":"teal"}"#);
    let state = &mut world.state;
    let class = state.lessons.get_mut("class").unwrap();
    Arc::make_mut(class).is_private = is_private;
    let other = Arc::clone(class);
    state.lessons.insert("other".to_owned(), other);
    let cleo = Arc::make_mut(state.namespaces.get_mut("cleo").unwrap());
    "other".clone_into(&mut cleo.pupil.as_mut().unwrap().lesson);
    world
}

fn viewers(world: &World, function: &str) -> Vec<&'static str> {
    let may_view = |user: &&str| may_view_function(&world.state, user, &name(function));
    USERS.into_iter().filter(may_view).collect()
}

fn with_source(world: World, rest: &str, file: &str) -> World {
    let files = ["handler.py", file].map(|file| (file.to_owned(), String::new()));
    world.does(FunctionAction::DeploySource {
        spec: spec(&format!(r#"greet,"image":"bramble/python"{rest}"#)),
        source: Arc::new(Source {
            runtime: Runtime::Python,
            files: files.into(),
        }),
        expect: Expect::Any,
    })
}

#[test]
fn private_function_is_visible_only_to_users_who_manage_it() {
    let not_cleo = Vec::from_iter(USERS.into_iter().filter(|user| *user != "cleo"));
    assert_eq!(viewers(&school(false), "hello.ada"), not_cleo);
    let mut world = school(true);
    for is_paused in [false, true] {
        Arc::make_mut(world.state.lessons.get_mut("class").unwrap()).is_paused = is_paused;
        assert_eq!(
            viewers(&world, "hello.ada"),
            ["ada", "teacher", "deployer", "helper"]
        );
    }
}

#[test]
fn task_is_hidden_while_any_version_contains_the_model_answer() {
    let world = with_source(school(false), "", "README.md");
    assert_eq!(
        viewers(&world, "greet"),
        ["teacher", "deployer", "viewer", "invoker"]
    );
    let task = r#","annotations":{"bramble.task":"true"}"#;
    let world = with_source(world, task, "teacher/answer.py");
    assert_eq!(viewers(&world, "greet"), ["teacher", "deployer"]);
    let world = with_source(world, "", "README.md");
    assert_eq!(viewers(&world, "greet"), ["teacher", "deployer"]);
}

#[test]
fn classmates_see_only_a_summary_of_a_private_function() {
    let state = school(true).state;
    let list = restricted::functions(&state, &LeaderMemory::new(&state, moment(0)), |_| true);
    let json = |user| serde_json::to_string(&seen_by(&list, &state, user)).unwrap();
    assert!(json("ada").contains("teal") && !json("ada").contains("private"));
    assert!(json("ben").contains("hello") && !json("ben").contains("teal"));
    assert_eq!([json("cleo"), json("viewer")], ["[]", "[]"]);
}

#[test]
fn only_staff_and_classmates_see_pupil_names_in_a_private_class() {
    for is_private in [false, true] {
        let state = school(is_private).state;
        let (classes, events) = (restricted::classes(&state), restricted::events(&state));
        let names_ada = |json: serde_json::Value| json.to_string().contains("ada");
        let in_classes = |user| names_ada(serde_json::json!(seen_by(&classes, &state, user)));
        let in_events = |user| names_ada(serde_json::json!(seen_by(&events, &state, user)));
        assert!(in_classes("teacher") && in_classes("ben") && !in_classes("cleo"));
        assert!(in_events("teacher") && in_events("ada"));
        assert_eq!(
            [in_classes("viewer"), in_events("viewer"), in_events("ben")],
            [!is_private; 3]
        );
        assert_eq!(routes(&state).functions[&name("hello.ada")].private, is_private);
    }
}

#[test]
fn limited_users_learn_only_the_names_of_the_teachers_shared_functions() {
    for is_private in [false, true] {
        let state = school(is_private)
            .namespace("staff", Namespace::default())
            .deployed(r#"marks,"envVars":{"password":"plum"}"#)
            .deployed("exam.staff")
            .state;
        let functions = restricted::functions(&state, &LeaderMemory::new(&state, moment(0)), |_| true);
        let events = restricted::events(&state);
        for user in ["ben", "cleo", "helper", "viewer"] {
            let seen = serde_json::json!([seen_by(&functions, &state, user), seen_by(&events, &state, user)]);
            let has = |text| seen.to_string().contains(text);
            assert!(has("marks"), "{user}");
            assert_eq!(
                [has("plum"), has("exam"), has("staff")],
                [user == "viewer"; 3],
                "{user}"
            );
            assert_eq!(may_view_namespace(&state, user, "openfaas-fn"), user == "viewer");
        }
    }
}
