use std::collections::BTreeMap;

use api::ReplicaId;

use super::*;
use crate::{
    Action, Command, FunctionAction, Outcome, Refusal,
    leader::sync::desired,
    state::command::Expect,
    testing::{World, bramble, name, pi, spec},
    views,
};

fn source(files: &[(&str, &str)]) -> Source {
    let file = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
    Source {
        runtime: Runtime::Python,
        files: files.iter().map(file).collect(),
    }
}

fn code(text: &str) -> Arc<Source> {
    Arc::new(source(&[("handler.py", text)]))
}

/// Deploys `hello` in Python. `rest` holds additional JSON fields.
fn deploy(rest: &str, text: &str) -> Action {
    Action::Function(FunctionAction::DeploySource {
        spec: spec(&format!(r#"hello,"image":"bramble/python"{rest}"#)),
        source: code(text),
        expect: Expect::Any,
    })
}

fn change(text: &str, based_on: Option<u64>) -> Action {
    Action::Function(FunctionAction::ChangeSource {
        name: name("hello"),
        source: code(text),
        based_on,
    })
}

/// Two nodes, with a replica of `hello` on each.
fn running() -> World {
    bramble()
        .pi(1)
        .pi(2)
        .does(deploy("", "one"))
        .scaled("hello", 2)
        .settled()
}

fn function(world: &World) -> &Function {
    world.state.function(&name("hello")).unwrap()
}

fn current(world: &World) -> &SourceVersion {
    function(world).source.as_ref().unwrap()
}

fn replicas(world: &World) -> Vec<ReplicaId> {
    world.state.replicas().keys().copied().collect()
}

/// Returns the code that a node receives for `hello`.
fn delivered_code(state: &State) -> Option<String> {
    let granted = |node| grants::granted(state, pi(node), &name("hello"), None);
    granted(1)
        .or_else(|| granted(2))?
        .source
        .files
        .remove("handler.py")
}

#[test]
fn a_code_change_notifies_nodes_without_replacing_replicas() {
    let mut world = running();
    let (before, version, first) = (
        replicas(&world),
        function(&world).version,
        current(&world).version,
    );
    for action in [deploy("", "two"), change("three", None)] {
        let generation = world.state.generation(pi(1));
        world = world.does(action);
        assert!(world.state.generation(pi(1)) > generation);
        let sources = desired(&world.state, pi(1));
        let newest = current(&world).version;
        assert!(sources.values().all(|replica| replica.source == Some(newest)));
        assert!(newest > first);
    }
    world = world.settled();
    assert_eq!((replicas(&world), function(&world).version), (before, version));
    assert_eq!(delivered_code(&world.state).as_deref(), Some("three"));

    let generation = world.state.generation(pi(1));
    world = world.does(deploy("", "three")).does(change("three", None));
    assert_eq!(world.state.generation(pi(1)), generation, "the code is unchanged");
    assert_eq!(function(&world).sources().count(), 3);
}

#[test]
fn old_replicas_keep_the_old_code_after_a_spec_change() {
    let mut world = running();
    let before = replicas(&world);
    world = world.does(deploy(r#","envVars":{"A":"1"}"#, "two"));
    assert_eq!(delivered_code(&world.state).as_deref(), Some("one"));
    world = world.settled();
    assert_eq!(delivered_code(&world.state).as_deref(), Some("two"));
    assert!(replicas(&world).iter().all(|replica| !before.contains(replica)));
    assert!(function(&world).older_sources.is_empty());
    // Changing the environment does not require sending the code again.
    world = world.deployed(r#"hello,"image":"bramble/python""#).settled();
    assert_eq!(delivered_code(&world.state).as_deref(), Some("two"));
}

#[test]
fn switching_to_an_image_and_back_keeps_the_source_history() {
    let mut world = running();
    world = world.deployed("hello");
    assert_eq!(
        delivered_code(&world.state).as_deref(),
        Some("one"),
        "until the image runs"
    );
    world = world.settled();
    assert_eq!(
        (delivered_code(&world.state).as_deref(), &function(&world).source),
        (None, &None)
    );
    assert_eq!(views::source(&world.state, &name("hello")), None);
    let refused = world.apply(change("two", None));
    assert_eq!(refused, Outcome::Refused(Refusal::NoSource(name("hello"))));
    world = world.does(deploy("", "two")).settled();
    assert_eq!(delivered_code(&world.state).as_deref(), Some("two"));
    assert_eq!(function(&world).sources().count(), 2);
    world = world.does(FunctionAction::RemoveFunction { name: name("hello") });
    assert_eq!(delivered_code(&world.state).as_deref(), None);
}

#[test]
fn edit_based_on_an_outdated_version_is_refused() {
    let mut world = running();
    let seen = Some(current(&world).version);
    let mut save = |user: &str, text: &str, based_on| {
        let at = Timestamp::from_rfc3339("2026-11-21T10:20:30Z").unwrap();
        world
            .state
            .apply(Command::by_user(user, at, change(text, based_on)))
    };
    let revision = save("ada", "ada's", seen).into_result().unwrap().0;
    let refusal = save("bob", "bob's", seen).into_result().unwrap_err();
    assert_eq!(
        refusal.to_string(),
        "ada changed this function at 2026-11-21T10:20:30Z"
    );
    assert!(matches!(refusal, Refusal::SourceChanged { version, .. } if version == revision));
    // The response was lost, so the same request is sent again.
    assert!(save("ada", "ada's", seen).into_result().is_ok());
    assert!(save("bob", "both's", Some(revision)).into_result().is_ok());
    let events = views::events(&world.state);
    let actors = events
        .iter()
        .filter(|event| event.text.contains("The code of hello"));
    let actors: Vec<_> = actors.map(|event| event.actor.as_str()).collect();
    assert_eq!(actors, ["bob", "ada"]);
}

#[test]
fn source_history_is_limited_by_count_and_size() {
    let mut world = running();
    for number in 0..30 {
        world = world.does(change(&number.to_string(), None));
    }
    assert_eq!(function(&world).sources().count(), MAX_VERSIONS);
    assert_eq!(delivered_code(&world.state).as_deref(), Some("29"));
    let long = "x".repeat(200_000);
    for number in 0..9 {
        world = world.does(change(&format!("{number}{long}"), None));
    }
    assert_eq!(function(&world).sources().count(), 5);
    assert!(function(&world).source_bytes() <= MAX_VERSIONS_BYTES);
}

#[test]
fn full_source_storage_blocks_new_functions_but_not_edits() {
    let mut world = bramble();
    let long = "x".repeat(200_000);
    let write = |function: usize, number: usize| {
        Action::Function(FunctionAction::DeploySource {
            spec: spec(&format!(r#"f{function},"image":"bramble/python""#)),
            source: code(&format!("{number}{long}")),
            expect: Expect::Any,
        })
    };
    let all = (0..20).flat_map(|function| (0..5).map(move |number| (function, number)));
    let refused = all
        .map(|(function, number)| world.apply(write(function, number)))
        .find(|outcome| matches!(outcome, Outcome::Refused(_)));
    let refusal = refused.unwrap().into_result().unwrap_err();
    assert_eq!(refusal, Refusal::NoRoomForSource);
    assert!(
        refusal.to_string().contains("limited to 16 MB: remove functions"),
        "{refusal}"
    );
    let last = world.state.functions().len() - 1;
    assert_eq!(last, 16, "the refused function is a new one");
    for function in [0, last] {
        assert!(world.apply(write(function, 5)).into_result().is_ok());
    }
    let functions = world.state.functions().values();
    assert!(functions.map(|function| function.source_bytes()).sum::<usize>() <= MAX_BYTES);
}

#[test]
fn missing_source_code_is_detected_for_runtime_images() {
    let world = running();
    let is_missing = |text: &str| is_missing(&world.state, &spec(text));
    assert!(
        !is_missing(r#"hello,"image":"bramble/python""#),
        "it keeps its code"
    );
    assert!(is_missing(r#"hello,"image":"bramble/javascript""#));
    assert!(is_missing(r#"other,"image":"bramble/python""#));
    assert!(!is_missing("other"));
}

#[test]
fn source_versions_can_be_listed_and_compared() {
    let mut world = running();
    world = world
        .does(change("two\n", None))
        .does(change("two\nthree\n", None));
    let (state, hello) = (&world.state, name("hello"));
    let shown = views::source(state, &hello).unwrap();
    let versions: Vec<u64> = shown.versions.iter().map(|version| version.version).collect();
    let [third, second, first] = versions[..] else {
        panic!("{versions:?}")
    };
    assert_eq!(
        (shown.version, shown.files["handler.py"].as_str()),
        (third, "two\nthree\n")
    );
    let saved = views::source_version(state, &hello, first).unwrap();
    assert_eq!(
        saved.files,
        BTreeMap::from([("handler.py".to_owned(), "one".to_owned())])
    );
    let changes = |version, since| views::source_changes(state, &hello, version, since);
    let header = "--- a/handler.py\n+++ b/handler.py\n";
    assert_eq!(
        changes(third, None),
        Some(format!("{header}@@ -1 +1,2 @@\n two\n+three\n"))
    );
    assert_eq!(
        changes(second, Some(third)),
        Some(format!("{header}@@ -1,2 +1 @@\n two\n-three\n"))
    );
    assert!(
        changes(first, None)
            .unwrap()
            .starts_with("--- /dev/null\n+++ b/handler.py\n")
    );
    assert_eq!((changes(third + 1, None), changes(third, Some(0))), (None, None));
}

#[test]
fn diff_has_one_section_per_changed_file() {
    let before = source(&[
        ("gone.txt", "bye\n"),
        ("handler.py", "a\nb\n"),
        ("same.py", "x\n"),
    ]);
    let after = source(&[
        ("handler.py", "a\nc\n"),
        ("lib/new.py", "y\n"),
        ("same.py", "x\n"),
    ]);
    let expected = "\
--- a/gone.txt
+++ /dev/null
@@ -1 +0,0 @@
-bye
--- a/handler.py
+++ b/handler.py
@@ -1,2 +1,2 @@
 a
-b
+c
--- /dev/null
+++ b/lib/new.py
@@ -0,0 +1 @@
+y
";
    assert_eq!(changes(Some(&before), &after), expected);
    assert_eq!(changes(Some(&after), &after), "");
}
