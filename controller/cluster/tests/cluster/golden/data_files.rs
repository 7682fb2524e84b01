//! Golden files for data files, in the state and in backups.

use std::sync::Arc;

use api::{Revision, Timestamp, functions::source::DataFile};
use cluster::{
    BackupAction, Command, FunctionAction, State, backup::items, functions::data::FileChanges,
    state::command::Expect,
};

use super::{matches_golden, name, source, spec};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn data_files_match_their_golden_files() {
    let mut state = State::default();
    let mut spec = spec("a");
    "bramble/python".clone_into(&mut Arc::make_mut(&mut spec).image);
    let deploy = FunctionAction::DeploySource {
        spec,
        source: source("one"),
        expect: Expect::Any,
    };
    state
        .apply(Command::by_user("ada", AT, deploy))
        .into_result()
        .unwrap();
    for (kind, source) in [("keep-files", Some(source("two"))), ("change-files", None)] {
        let data = [
            (format!("{kind}.db"), Some(DataFile::of(b"42"))),
            ("old.db".to_owned(), None),
        ];
        let changes = FileChanges {
            data: data.into(),
            by_run: source.is_some(),
            source,
            ..FileChanges::default()
        };
        let action = FunctionAction::ChangeFiles {
            name: name(),
            based_on: state.revision().0,
            changes,
        };
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-data-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-data-files", &state);
    let restore = BackupAction::Restore {
        revision: Revision(42),
        items: items(&state),
    };
    matches_golden("command-data-restore", &Command::by_user("ada", AT, restore));
}
