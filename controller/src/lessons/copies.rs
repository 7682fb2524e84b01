//! Gives every pupil of a class a copy of a function.

use std::sync::Arc;

use api::{FunctionName, FunctionSpec, ToMessage, functions::spec::TASK, message, tasks, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{self, Path},
};
use cluster::{
    FunctionAction, State, TaskAction,
    access::permissions::Permission::Teach,
    functions::{Function, source::SourceVersion},
    state::command::{Actor, Expect},
    tasks::customised::has_own_settings,
};
use futures_util::future::join_all;

use super::{Lessons, http::no_such_lesson, tasks::http::hand_out};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json},
    leader::Bramble,
    runs::Runs,
    storage::Storage,
};

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        post("/api/v1/lessons/{code}/copy", Teach, copy)
            .doc(
                Tag::Lessons,
                "Copy a function's source code to every pupil, or hand out a task",
            )
            .describe(|op| op.json_body::<v1::CopyFunction>()),
    ]
}

async fn copy(
    extract::State(storage): extract::State<Storage>,
    extract::State(runs): extract::State<Runs>,
    extract::State(bramble): extract::State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    body: Bytes,
) -> Result<Json<v1::Copied>, V1Error> {
    let v1::CopyFunction { function: name } = read_json(&body)?;
    // A copy with a draft counts as edited.
    bramble.flush_drafts().await;
    let state = bramble.state();
    if !state.lessons().contains_key(&code) {
        return Err(no_such_lesson().into());
    }
    if state.task(&name).is_some() {
        drop(state);
        let mut report = hand_out(&bramble, &storage, &user, &code, &name).await?;
        report.warnings = runs.hand_out_warnings(&name).await;
        return Ok(Json(report));
    }
    let function = state.function(&name);
    let function = function.ok_or_else(|| cluster::Refusal::NoSuchFunction(name.clone()))?;
    let source = function.source.as_ref().ok_or_else(|| {
        ApiError::bad_request(message!(
            "lessons.copy-needs-source",
            "{name} runs an image; only functions with source code can be copied",
            name
        ))
    })?;
    if let Some(secret) = function.spec.secrets.first() {
        return Err(ApiError::bad_request(message!(
            "lessons.copy-has-secret",
            "{name} uses the secret {secret}, which pupils do not have; copy a function without secrets",
            name,
            secret
        ))
        .into());
    }
    function
        .spec
        .check_stray_rules(None)
        .map_err(|error| ApiError::bad_request(error.message()))?;
    let has_checks = source.source.files.contains_key(tasks::CHECKS_FILE);
    if !tasks::is_task(&function.spec) && (has_checks || tasks::answer(&source.source).is_some()) {
        return Err(ApiError::bad_request(message!(
            "lessons.copy-reveals-answer",
            "copying {name} would give every pupil its checks or model answer; add the annotation {annotation}=true to hand it out as a task",
            name,
            annotation = TASK
        ))
        .into());
    }
    let copies = copies(&state, &code, &function.spec, source);
    let original = Arc::clone(source);
    drop(state);
    let handouts = copies.iter().filter_map(|(_, plan)| match plan {
        CopyPlan::Deploy { spec, .. } => Some(spec.name.clone()),
        CopyPlan::Keep => None,
    });
    let mark = TaskAction::MarkHandouts {
        copies: handouts.collect(),
    };
    bramble.change(&user, mark).await?;
    let (bramble, storage, user, original) = (&bramble, &storage, &user, &original);
    let deployments = copies.into_iter().map(|(pupil, plan)| async move {
        let CopyPlan::Deploy { spec, expect } = plan else {
            return (pupil, None);
        };
        let (name, source) = (spec.name.clone(), Arc::clone(&original.source));
        let action = FunctionAction::DeploySource { spec, source, expect };
        if let Err(error) = bramble.change(user, action).await {
            return (pupil, Some(Err(error)));
        }
        let copied = storage
            .change_files(user, &name, Vec::new(), |planner| planner.copy(original))
            .await;
        (pupil, Some(copied))
    });
    let mut response = v1::Copied::default();
    for (pupil, copied) in join_all(deployments).await {
        match copied {
            None => response.kept.push(pupil),
            Some(Ok(_)) => response.copied += 1,
            Some(Err(error)) => _ = response.refused.insert(pupil, error.into_parts().1),
        }
    }
    Ok(Json(response))
}

/// The planned action for one pupil.
#[derive(Clone, Debug, PartialEq)]
enum CopyPlan {
    /// Deploy the function in the pupil's namespace.
    Deploy { spec: Arc<FunctionSpec>, expect: Expect },
    /// Do nothing, because the pupil has written a function with this name or changed an earlier copy.
    Keep,
}

/// Plans how to copy a function, given by `spec` and `source`, to each pupil in the lesson `code`. Returns each pupil's
/// name and plan.
fn copies(state: &State, code: &str, spec: &FunctionSpec, source: &SourceVersion) -> Vec<(String, CopyPlan)> {
    let copy = |namespace: &str| {
        let name = FunctionName::new(spec.name.name(), namespace).expect("both are in use");
        let existing = state.function(&name);
        let pupil = Actor::User(namespace.to_owned());
        let has_draft = state
            .pupil(namespace)
            .is_some_and(|pupil| pupil.drafts.iter().any(|draft| draft.function == name.name()));
        // Look at every version, because a teacher who helps the pupil becomes the author of the newest.
        let is_own = |copy: &Function| {
            copy.source.as_ref().is_none_or(|saved| {
                saved.source != source.source
                    && (has_draft || copy.sources().any(|version| version.by == pupil))
            }) || state
                .function(&spec.name)
                .is_some_and(|original| has_own_settings(state, copy, original))
        };
        match existing {
            Some(existing) if is_own(existing) => CopyPlan::Keep,
            _ => CopyPlan::Deploy {
                expect: match existing {
                    Some(_) => Expect::Present,
                    None => Expect::Absent,
                },
                spec: Arc::new(state.spec_for_copy(spec, name)),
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
        functions::{
            openfaas::FunctionDeployment,
            source::{Runtime, Source},
        },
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

    fn apply_as(state: &mut State, user: &str, action: Action) {
        let outcome = state.apply(Command::by_user(user, Timestamp::default(), action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }

    fn save(state: &mut State, user: &str, namespace: &str, text: &str) {
        let action = Action::Function(FunctionAction::DeploySource {
            spec: spec(namespace),
            source: source(text),
            expect: Expect::Any,
        });
        apply_as(state, user, action);
    }

    #[test]
    fn copying_a_function_does_not_overwrite_pupils_work() {
        let mut state = State::default();
        let lesson = Lesson {
            title: "7b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Default::default(),
            ..Lesson::default()
        };
        let code = CODE.to_owned();
        apply_as(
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
            apply_as(&mut state, name, join);
        }
        save(&mut state, "admin", "ada", "an earlier copy");
        save(&mut state, "ben", "ben", "of his own");
        save(&mut state, "admin", "ben", "of his own, corrected");
        save(&mut state, "cleo", "cleo", "the same");
        let current = SourceVersion::new(
            1,
            source("the same"),
            Timestamp::default(),
            Actor::User("admin".to_owned()),
        );
        let copies = copies(&state, CODE, &spec(""), &current);
        let actual = copies.iter().map(|(name, copy)| match copy {
            CopyPlan::Deploy { spec, expect } => {
                assert_eq!(spec.name.to_string(), format!("dice.{name}"));
                Some(*expect)
            }
            CopyPlan::Keep => None,
        });
        assert_eq!(
            actual.collect::<Vec<_>>(),
            [
                Some(Expect::Present),
                None,
                Some(Expect::Present),
                Some(Expect::Absent)
            ]
        );
    }
}
