//! Golden files for pupils' results.

use std::sync::Arc;

use api::{Timestamp, encoding::versioned::Versioned as _, functions::source::Runtime, runs::RunError};
use cluster::{
    Action, Command, FunctionAction, LessonAction, State,
    lessons::{
        Lesson, Pupil,
        progress::{Fingerprint, Score, UnsavedProgress},
    },
    state::command::Expect,
};

use super::{matches_golden, source, spec};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn pupil_results_match_their_golden_files() {
    let code = || "silver-otter".to_owned();
    let start = LessonAction::StartLesson {
        code: code(),
        lesson: Lesson::default(),
    };
    let join = LessonAction::JoinLesson {
        code: code(),
        namespace: "ada".to_owned(),
        pupil: Pupil::default(),
        session: None,
        client: None,
    };
    let (mut spec, name) = (spec("1"), "game.ada".parse::<api::FunctionName>().unwrap());
    Arc::make_mut(&mut spec).name = name.clone();
    Runtime::Python
        .image()
        .clone_into(&mut Arc::make_mut(&mut spec).image);
    let deploy = FunctionAction::DeploySource {
        spec,
        source: source("one"),
        expect: Expect::Any,
    };
    let mut state = State::default();
    for action in [Action::from(start), join.into(), deploy.into()] {
        state
            .apply(Command::by_bramble(AT, action))
            .into_result()
            .unwrap();
    }

    let error = RunError {
        file: Some("handler.py".to_owned()),
        line: Some(2),
        ..api::runs::killed().into()
    };
    let score = Score {
        passed: 3,
        total: 4,
        subject: Fingerprint::default(),
        code: Fingerprint::default(),
    };
    let mut unsaved = UnsavedProgress::default();
    unsaved.record_run(&state, "ada", &name, Some(error).into(), AT);
    unsaved.record_score(&state, &name, score, AT);
    let command = Command::by_bramble(AT, unsaved.batch(&state).unwrap());
    matches_golden("command-record-progress", &command);
    state.apply(command).into_result().unwrap();
    assert_eq!(state.version(), 7);
    matches_golden("state-progress", &state);
}
