//! Decides which pupils get a copy of a function. Pure.

use std::sync::Arc;

use api::{FunctionName, FunctionSpec};
use cluster::{
    State,
    functions::source::SourceVersion,
    state::command::{Actor, Expect},
};

/// The outcome for one pupil.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Share {
    /// The function, in the pupil's namespace.
    Deploy { spec: Arc<FunctionSpec>, expect: Expect },
    /// Nothing, because the pupil has written a function of this name, or changed an earlier copy.
    Keep,
}

/// Returns a copy of the function in `spec` and `source` for each pupil in the lesson `code`, with the pupil's name.
pub(super) fn copies(
    state: &State,
    code: &str,
    spec: &FunctionSpec,
    source: &SourceVersion,
) -> Vec<(String, Share)> {
    let copy = |namespace: &str| {
        let name = FunctionName::new(spec.name.name(), namespace).expect("both are in use");
        let there = state.function(&name);
        let is_own = |saved: &Arc<SourceVersion>| {
            saved.by == Actor::User(namespace.to_owned()) && saved.source != source.source
        };
        match there {
            Some(there) if there.source.as_ref().is_none_or(is_own) => Share::Keep,
            _ => Share::Deploy {
                expect: match there {
                    Some(_) => Expect::Present,
                    None => Expect::Absent,
                },
                spec: Arc::new(FunctionSpec { name, ..spec.clone() }),
            },
        }
    };
    let pupils = state.pupils(code);
    pupils
        .map(|(namespace, pupil)| (pupil.name.clone(), copy(namespace)))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use api::{
        Timestamp,
        openfaas::FunctionDeployment,
        source::{Runtime, Source},
    };
    use cluster::{
        Action, Command, FunctionAction, LessonAction, Outcome,
        lessons::{Lesson, Pupil},
    };

    use super::*;

    const CODE: &str = "silver-otter";

    fn spec(namespace: &str) -> Arc<FunctionSpec> {
        let deployment: FunctionDeployment =
            serde_json::from_str(r#"{"service":"dice","image":"bramble/python"}"#).unwrap();
        Arc::new(FunctionSpec::check(&deployment, namespace).unwrap())
    }

    fn source(text: &str) -> Arc<Source> {
        Arc::new(Source {
            runtime: Runtime::Python,
            files: BTreeMap::from([("handler.py".to_owned(), text.to_owned())]),
        })
    }

    fn does(state: &mut State, user: &str, action: Action) {
        let outcome = state.apply(Command::by_user(user, Timestamp::default(), action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }

    fn saves(state: &mut State, user: &str, namespace: &str, text: &str) {
        let action = Action::Function(FunctionAction::DeploySource {
            spec: spec(namespace),
            source: source(text),
            expect: Expect::Any,
        });
        does(state, user, action);
    }

    #[test]
    fn every_pupil_gets_a_copy_unless_it_would_overwrite_their_work() {
        let mut state = State::default();
        let lesson = Lesson {
            title: "7b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Default::default(),
            ..Lesson::default()
        };
        let code = CODE.to_owned();
        does(
            &mut state,
            "admin",
            Action::Lesson(LessonAction::StartLesson { code, lesson }),
        );
        for name in ["ada", "ben", "cleo", "dora"] {
            let join = Action::Lesson(LessonAction::JoinLesson {
                code: CODE.to_owned(),
                namespace: name.to_owned(),
                pupil: Pupil {
                    lesson: CODE.to_owned(),
                    name: name.to_owned(),
                    colour: 0,
                    ..Pupil::default()
                },
                session: None,
                client: None,
            });
            does(&mut state, name, join);
        }
        saves(&mut state, "admin", "ada", "an earlier copy");
        saves(&mut state, "ben", "ben", "of his own");
        saves(&mut state, "cleo", "cleo", "the same");
        let current = SourceVersion::new(
            1,
            source("the same"),
            Timestamp::default(),
            Actor::User("admin".to_owned()),
        );
        let copies = copies(&state, CODE, &spec(""), &current);
        let expected = copies.iter().map(|(name, copy)| match copy {
            Share::Deploy { spec, expect } => {
                assert_eq!(spec.name.to_string(), format!("dice.{name}"));
                Some(*expect)
            }
            Share::Keep => None,
        });
        assert_eq!(
            expected.collect::<Vec<_>>(),
            [
                Some(Expect::Present),
                None,
                Some(Expect::Present),
                Some(Expect::Absent)
            ]
        );
    }
}
