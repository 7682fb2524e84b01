use std::sync::Arc;

use api::{
    Cpu, Memory, Quota, Timestamp,
    functions::source::{Runtime, Source},
};

use super::*;
use crate::{
    Action, Command, FunctionAction, KvAction, LessonAction, Refusal,
    access::{namespaces::Namespace, permissions::Role},
    kv::KeyChanges,
    lessons::drafts::{Draft, DraftAction},
    state::command::Expect,
    testing::{World, bramble, name, refused, spec},
};

const QUOTA: Quota = Quota {
    functions: Some(2),
    replicas: Some(10),
    memory: Some(Memory::from_mib(256)),
    cpu: Some(Cpu::from_cores(1)),
};

fn class() -> World {
    bramble()
        .pi(1)
        .user("admin", Role::Admin, None)
        .lesson(&["zoe", "zo"])
}

fn source(text: &str) -> Arc<Source> {
    let files = [("handler.py".to_owned(), text.to_owned())].into();
    Arc::new(Source {
        runtime: Runtime::Python,
        files,
    })
}

fn saved(mut world: World, user: &str, function: &str, text: &str) -> World {
    let spec = spec(&format!(r#"{function},"image":"bramble/python""#));
    let save = FunctionAction::DeploySource {
        spec,
        source: source(text),
        expect: Expect::Any,
    };
    let outcome = world
        .state
        .apply(Command::by_user(user, Timestamp::default(), save));
    outcome.into_result().unwrap();
    world
}

fn plan(world: &World) -> Merge {
    Merge::plan(&world.state, "zo", "zoe", |_, new| {
        Ok::<_, ()>(Sealed(format!("for {new}")))
    })
    .unwrap()
}

fn action(merge: Merge) -> Action {
    MergeAction::MergePupil {
        code: "class".to_owned(),
        merge,
    }
    .into()
}

fn merged(world: World) -> World {
    let merge = plan(&world);
    world.does(action(merge))
}

/// Returns each function with the texts of its versions.
fn work(world: &World) -> Vec<String> {
    let describe = |(name, function): (&FunctionName, &Arc<Function>)| {
        let texts: Vec<_> = function
            .sources()
            .map(|version| version.source.files["handler.py"].clone())
            .collect();
        format!("{name}: {}", texts.join(", "))
    };
    world.state.functions().iter().map(describe).collect()
}

#[test]
fn merge_moves_all_work_even_beyond_the_quota() {
    let put_secret = |namespace| FunctionAction::PutSecret {
        name: SecretName::new(namespace, "key"),
        value: Sealed(String::new()),
        expect: Expect::Any,
    };
    let world = class().namespace(
        "zoe",
        Namespace {
            quota: QUOTA,
            ..Namespace::default()
        },
    );
    let world = world.does(put_secret("zoe")).does(put_secret("zo"));
    let world = saved(
        saved(world, "zoe", "dice.zoe", "hers"),
        "zoe",
        "dice-2.zoe",
        "hers too",
    );
    let dice = r#"dice.zo,"secrets":["key"]"#;
    let world = saved(saved(world, "zo", dice, "one"), "zo", dice, "two");
    let values = [("score".to_owned(), Some(b"42".as_slice().into()))].into();
    let functions = [(name("dice.zo"), KeyChanges { relies_on: 0, values })].into();
    let draft = Draft {
        function: "dice".to_owned(),
        editor: "tablet".to_owned(),
        based_on: None,
        source: source("three"),
        at: Timestamp::default(),
    };
    let pupils = [(
        "zo".to_owned(),
        [("tablet".to_owned(), Some(Arc::new(draft)))].into(),
    )]
    .into();
    let mut world = world
        .does(KvAction::WriteKeys { functions })
        .does(DraftAction::WriteDrafts { pupils });
    let pupil = Arc::make_mut(world.state.namespaces.get_mut("zo").unwrap())
        .pupil
        .as_mut()
        .unwrap();
    pupil.progress.insert("dice".to_owned(), Arc::default());

    let renamed = serde_json::to_string(&plan(&world).renamed()).unwrap();
    assert_eq!(
        renamed,
        r#"{"renamed":{"dice":"dice-3"},"renamed_secrets":{"key":"key-2"}}"#
    );
    let world = merged(world.settled());
    assert_eq!(
        work(&world),
        ["dice.zoe: hers", "dice-2.zoe: hers too", "dice-3.zoe: one, two"]
    );
    let (state, moved) = (&world.state, name("dice-3.zoe"));
    assert_eq!(state.keys(&moved).unwrap().values()["score"].text(), Some("42"));
    assert!(state.function(&moved).unwrap().spec.secrets.iter().eq(["key-2"]));
    assert_eq!(
        state.secret(&SecretName::new("zoe", "key-2")).unwrap().value.0,
        "for zoe/key-2"
    );
    let pupil = state.pupil("zoe").unwrap();
    assert_eq!(pupil.drafts[0].function, "dice-3");
    assert!(pupil.progress.keys().eq(["dice-3"]));
    let json = serde_json::to_string(state).unwrap().replace("zoe", "");
    assert!(!json.contains("zo"), "{json}");
}

#[test]
fn the_edited_copy_of_a_task_keeps_its_name() {
    let handed_out = || {
        saved(
            saved(class(), "admin", "quiz.zoe", "start"),
            "admin",
            "quiz.zo",
            "start",
        )
    };
    assert_eq!(work(&merged(handed_out())), ["quiz.zoe: start"]);
    for (user, function) in [("zo", "quiz.zo"), ("zoe", "quiz.zoe"), ("admin", "quiz.zo")] {
        let world = merged(saved(handed_out(), user, function, "solved"));
        assert_eq!(work(&world), ["quiz.zoe: start, solved"], "{user}");
    }
    let world = saved(
        saved(handed_out(), "admin", "quiz.zoe", "hint"),
        "zo",
        "quiz.zo",
        "solved",
    );
    assert_eq!(
        work(&merged(world)),
        ["quiz.zoe: start, solved", "quiz-2.zoe: start, hint"]
    );
}

#[test]
fn merge_keeps_a_task_copy_with_different_environment_variables() {
    let world = saved(class(), "admin", "quiz.zoe", "start");
    let world = saved(world, "admin", r#"quiz.zo,"envVars":{"LEVEL":"2"}"#, "start");
    assert_eq!(work(&merged(world)), ["quiz.zoe: start", "quiz-2.zoe: start"]);
}

#[test]
fn a_merge_is_refused_if_it_would_lose_newer_work() {
    for (user, function) in [
        ("zo", "quiz.zo"),
        ("admin", "quiz.zo"),
        ("zo", "new.zo"),
        ("zoe", "dice.zoe"),
    ] {
        let world = saved(
            saved(class(), "admin", "quiz.zoe", "start"),
            "admin",
            "quiz.zo",
            "start",
        );
        let world = saved(world, "zo", "dice.zo", "roll");
        let merge = plan(&world);
        let mut world = saved(world, user, function, "just now");
        assert_eq!(
            refused(&mut world, action(merge)),
            Refusal::MergeOutdated,
            "{function}"
        );
    }
}

#[test]
fn only_namespaces_of_former_pupils_are_listed_as_leftovers() {
    let limited = || Namespace {
        quota: QUOTA,
        ..Namespace::default()
    };
    let mut world = bramble().pi(1).user("admin", Role::Admin, None);
    world = world
        .lesson(&["ada", "granted", "shared"])
        .user("vera", Role::Deployer, None);
    for namespace in ["ada", "granted", "shared", "garden"] {
        world = saved(
            world.namespace(namespace, limited()),
            namespace,
            &format!("f.{namespace}"),
            "code",
        );
    }
    world = saved(world.namespace("tools", limited()), "admin", "f.tools", "code");
    world = saved(world, "vera", "f.shared", "hers");
    let listed = |world: &World| {
        Vec::from_iter(
            leftovers::all(&world.state)
                .into_iter()
                .map(|leftover| leftover.namespace),
        )
    };
    assert_eq!(listed(&world), [""; 0]);

    let end = LessonAction::EndLesson {
        code: "class".to_owned(),
        keep: true,
    };
    world = world.does(end).user("max", Role::Deployer, Some("granted"));
    assert_eq!(listed(&world), ["ada"]);
    world = world.user("garden", Role::Deployer, Some("garden"));
    world.state.activity.clear();
    assert_eq!(listed(&world), ["ada"]);
}
