//! Golden files for earlier files, in the state and in backups.

use std::sync::Arc;

use api::{Revision, Timestamp, functions::source::DataFile, v1::EarlierFilesCause};
use cluster::{
    Action, BackupAction, Command, EarlierFilesAction, FunctionAction, State,
    backup::items,
    functions::data::{earlier::FileSet, plan::Planner},
    state::command::Expect,
};

use super::{matches_golden, name, source, spec};

fn apply(state: &mut State, kind: &str, action: impl Into<Action>) {
    let command = Command::by_user("ada", Timestamp::from_millis(1_795_228_830_000), action);
    matches_golden(&format!("command-earlier-files-{kind}"), &command);
    state.apply(command).into_result().unwrap();
}

#[test]
fn earlier_files_match_their_golden_files() {
    let (mut state, mut spec) = (State::default(), spec("a"));
    "bramble/python".clone_into(&mut Arc::make_mut(&mut spec).image);
    let deploy = FunctionAction::DeploySource {
        spec,
        source: source("one"),
        expect: Expect::Any,
    };
    let action = Box::new(deploy.into());
    apply(
        &mut state,
        "keep",
        EarlierFilesAction::KeepReplacedFiles { action },
    );
    let set = FileSet {
        cause: EarlierFilesCause::Conflict,
        files: [("c.db".to_owned(), Some(DataFile::of(b"42")))].into(),
    };
    apply(
        &mut state,
        "set-aside",
        EarlierFilesAction::SetFilesAside { name: name(), set },
    );
    let plan = Planner::new(&state, &name()).unwrap().restore(2, &[].into());
    apply(&mut state, "restore", plan.unwrap().action.unwrap());
    apply(
        &mut state,
        "unsaved",
        EarlierFilesAction::ReportUnsavedRun { name: name() },
    );
    matches_golden("state-earlier-files", &state);
    let restore = BackupAction::Restore {
        revision: Revision(42),
        items: items(&state),
    };
    apply(&mut State::default(), "backup", restore);
    apply(
        &mut state,
        "delete",
        EarlierFilesAction::DeleteEarlierFiles { name: name(), id: 3 },
    );
}
