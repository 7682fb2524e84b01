use api::{
    Message, SessionId, Timestamp,
    encoding::versioned,
    functions::source::{Runtime, Source},
    nodes::sensors::Severity,
};
use serde_json::Value;

use super::*;
use crate::{
    AccessAction, BackupAction, FunctionAction, LessonAction, MergeAction, NodeAction, ProblemAction, State,
    TaskAction,
    access::{namespaces::Namespace, tokens::Token, users::User},
    functions::secrets::SecretName,
    merges::Merge,
    problems::{Mute, Problem},
    sealed::Sealed,
    state::{activity::Event, command::Expect},
    tasks::Delivery,
    testing::{World, bramble, name, pi, spec},
};

/// Records every kind of event that can name `pupil`.
fn busy(world: World, pupil: &str) -> World {
    let (game, secret) = (format!("game.{pupil}"), SecretName::new(pupil, "key"));
    let put_secret = || FunctionAction::PutSecret {
        name: secret.clone(),
        value: Sealed("c2VhbGVk".to_owned()),
        expect: Expect::Any,
    };
    let token = Token {
        user: pupil.to_owned(),
        name: "CI".to_owned(),
        created: Timestamp::default(),
        expires: None,
        functions: BTreeSet::new(),
    };
    let mut namespace = Namespace::clone(&world.state.namespace(pupil).unwrap());
    namespace.publish_prefixes = ["lab".to_owned()].into_iter().collect();
    let error = Message::from(format!("POST /function/{game} failed"));
    world
        .deployed(&game)
        .settled()
        .scaled(&game, 2)
        .does(put_secret())
        .does(put_secret())
        .does(FunctionAction::RemoveSecret { name: secret.clone() })
        .does(AccessAction::PutToken {
            id: SessionId::from_token(pupil),
            token,
        })
        .namespace(pupil, namespace)
        .does(NodeAction::note_about(&name("env"), error))
        .does(BackupAction::note(format!("{game} is damaged."), None, false))
        .does(BackupAction::note(
            format!("Namensraum {pupil} fehlt."),
            None,
            false,
        ))
        .does(ProblemAction::RecordProblems {
            began: vec![problem(pupil, &format!("kein Eintrag: {pupil}"))],
            ended: Vec::new(),
        })
        .does(resolve(pupil))
        .does(FunctionAction::RemoveFunction { name: name(&game) })
        .user(pupil, Role::Deployer, Some(pupil))
        .does(AccessAction::SaveUser {
            name: pupil.to_owned(),
            user: User {
                password_hash: "hash".to_owned(),
                role: Role::Viewer,
                namespaces: None,
            },
            expect: Expect::Present,
        })
        .does(AccessAction::TakeCardPassword {
            node: pi(1),
            name: pupil.to_owned(),
            password_hash: format!("card of {pupil}"),
        })
        .does(AccessAction::RemoveUser {
            name: pupil.to_owned(),
        })
}

fn problem(key: &str, title: &str) -> Problem {
    let texts = [title.into(), Message::default(), Message::default()];
    Problem::new(key, Severity::Warning, "/ui", texts)
}

fn resolve(key: &str) -> ProblemAction {
    ProblemAction::RecordProblems {
        began: Vec::new(),
        ended: vec![key.to_owned()],
    }
}

/// Whether any field of any event contains `text`.
fn is_in_activity(world: &World, text: &str) -> bool {
    let mut events = world.state.activity();
    events.any(|event| serde_json::to_string(event).unwrap().contains(text))
}

fn class(pupils: &[&str]) -> World {
    let world = bramble().nodes(1).user("teacher", Role::Admin, None);
    let world = world.deployed("env").lesson(pupils);
    pupils.iter().fold(world, |world, pupil| busy(world, pupil))
}

/// Replaces each event's text with its position in the list, and returns the texts.
fn scramble(state: &mut State) -> Vec<String> {
    let events = state.activity.iter_mut().enumerate();
    let replace = |(index, event): (usize, &mut Arc<Event>)| {
        String::from(std::mem::replace(
            &mut Arc::make_mut(event).text,
            index.to_string().into(),
        ))
    };
    events.map(replace).collect()
}

/// Returns the texts of the events that `action` erases, although it cannot read them.
fn erased(mut world: World, action: LessonAction) -> Vec<String> {
    let texts = scramble(&mut world.state).into_iter().enumerate();
    let state = world.does(action).state;
    let is_gone = |index: &usize| {
        state
            .activity()
            .all(|event| event.text.as_str() != index.to_string())
    };
    texts
        .filter(|(index, _)| is_gone(index))
        .map(|(_, text)| text)
        .collect()
}

fn remove(pupil: &str) -> LessonAction {
    LessonAction::RemovePupil {
        code: "class".to_owned(),
        namespace: pupil.to_owned(),
    }
}

#[test]
fn deleting_a_class_erases_every_event_that_names_a_pupil_whatever_its_wording() {
    let world = class(&["zoe", "ben"]);
    let names_pupil = |text: &String| text.contains("zoe") || text.contains("ben");
    let texts = world.state.activity().map(|event| event.text.as_str().to_owned());
    let expected: Vec<_> = texts.filter(names_pupil).collect();
    assert!(expected.len() >= 2 * 16, "{expected:#?}");

    let code = "class".to_owned();
    let mut erased = erased(world, LessonAction::DeleteClass { code });
    erased.retain(names_pupil);
    assert_eq!(erased, expected);
}

#[test]
fn a_pupil_whose_name_is_an_english_word_erases_only_their_own_events() {
    let count = |pupil| erased(class(&[pupil, "ben"]), remove(pupil)).len();
    for word in ["was", "the", "removed", "created"] {
        assert_eq!(count(word), count("zoe"), "{word}");
    }
    let erased = erased(class(&["was", "ben"]), remove("was"));
    assert!(erased.iter().all(|text| !text.contains("ben")), "{erased:#?}");
}

#[test]
fn renaming_a_pupil_erases_their_old_name_whatever_its_wording() {
    let rename = LessonAction::RenamePupil {
        code: "class".to_owned(),
        namespace: "zoe".to_owned(),
        name: "Zoë".to_owned(),
    };
    let erased = erased(class(&["zoe", "ben"]), rename);
    assert_eq!(erased, ["zoe joined the lesson class."]);
}

#[test]
fn merging_a_pupil_erases_their_events() {
    let world = class(&["zoe", "ben"]).deployed("dice.zoe");
    let merge = Merge::plan(&world.state, "zoe", "ben", |_, _| {
        Ok::<_, ()>(Sealed(String::new()))
    })
    .unwrap();
    let code = "class".to_owned();
    let world = world.does(MergeAction::MergePupil { code, merge });
    assert!(!is_in_activity(&world, "zoe"));
    assert!(is_in_activity(&world, "game.ben"));
}

#[test]
fn removing_a_pupil_erases_the_events_about_their_tasks() {
    let deploy = |function: &str, code: &str| FunctionAction::DeploySource {
        spec: spec(&format!(r#"{function},"image":"bramble/python""#)),
        source: Arc::new(Source {
            runtime: Runtime::Python,
            files: [("handler.py".to_owned(), code.to_owned())].into(),
        }),
        expect: Expect::Any,
    };
    let delivery = Delivery {
        task: name("greet"),
        pupils: vec!["zoe".to_owned()],
    };
    let world = (bramble().nodes(1).lesson(&["zoe"]))
        .does(deploy(
            r#"greet,"annotations":{"bramble.task":"true"}"#,
            "starter",
        ))
        .does(deploy("greet.zoe", "hers"))
        .does(TaskAction::HandOutTask {
            code: "class".to_owned(),
            delivery: delivery.clone(),
            quota: None,
        })
        .does(TaskAction::RenameAndDeliver {
            renames: vec![(name("greet.zoe"), name("greet-2.zoe"))],
            deliveries: vec![delivery],
        });
    assert!(is_in_activity(&world, "tasks.program-renamed"));

    let world = world.does(remove("zoe"));
    assert!(!is_in_activity(&world, "zoe"));
    assert!(is_in_activity(&world, "tasks.handed-out"));
}

#[test]
fn a_problem_that_ends_after_its_pupil_was_erased_is_not_recorded() {
    let began = vec![Problem {
        function: Some(name("dice.zoe")),
        ..problem("failing", "dice.zoe is failing")
    }];
    let ended = Vec::new();
    let world = class(&["zoe"]).does(ProblemAction::RecordProblems { began, ended });
    let world = world.does(remove("zoe")).does(resolve("failing"));
    assert!(!is_in_activity(&world, "zoe"));
}

#[test]
fn a_problem_that_is_always_muted_does_not_outlast_its_pupil() {
    let mute = |pupil: &str| {
        let problem = Problem {
            function: Some(name(&format!("dice.{pupil}"))),
            ..problem(&format!("failing:dice.{pupil}"), "a function is failing")
        };
        let mute = Box::new(Mute {
            problem,
            always: true,
        });
        ProblemAction::MuteProblem { mute }
    };
    let world = class(&["zoe", "ben"]).does(mute("zoe")).does(mute("ben"));
    let before = world.state.before_erasing(&remove("zoe").into());
    let world = before.into_iter().fold(world, World::does).does(remove("zoe"));
    assert_eq!(
        Vec::from_iter(world.state.problems().muted.keys()),
        ["failing:dice.ben"]
    );
    assert!(!is_in_activity(&world, "zoe"));
}

#[test]
fn events_regain_their_kind_and_names_if_a_controller_drops_them() {
    let state = class(&["zoe", "ben"]).state;
    let mut stored: Value = serde_json::from_slice(&versioned::encode(&state)).unwrap();
    for event in stored["body"]["activity"].as_array_mut().unwrap() {
        // The notes of this test have made-up texts.
        if event.get("text_i18n").is_some() {
            let fields = event.as_object_mut().unwrap();
            fields.retain(|field, _| field != "kind" && field != "names");
        }
    }
    let decoded: State = versioned::decode(stored.to_string().as_bytes()).unwrap();
    assert_eq!(decoded.activity, state.activity);
}
