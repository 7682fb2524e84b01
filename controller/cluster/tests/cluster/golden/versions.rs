//! Golden files for the history of versions, a rollback, and a backup of both.

use api::{Timestamp, functions::source::DataFile};
use cluster::{
    BackupAction, Command, FunctionAction, State, VersionAction, backup,
    functions::{
        data::FileChanges,
        versions::{DeployedFiles, Extras, Origin},
    },
    state::command::Expect,
};

use super::{found_image, matches_golden, name, source, spec};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn version(action: FunctionAction, extras: Extras) -> Command {
    let version = VersionAction::PutVersion {
        name: name(),
        action: Box::new(action.into()),
        extras: Box::new(extras),
        replaced: None,
    };
    Command::by_user("ada", AT, version)
}

fn folder(word: &str, based_on: Option<u64>) -> Command {
    let action = FunctionAction::DeploySource {
        spec: spec("b"),
        source: source(word),
        expect: Expect::Any,
    };
    let files = DeployedFiles {
        based_on,
        changes: FileChanges {
            data: [("logo.png".to_owned(), Some(DataFile::of(word.as_bytes())))].into(),
            ..FileChanges::default()
        },
        sent: ["logo.png".to_owned()].into(),
    };
    let extras = Extras {
        origin: Origin::Folder,
        files: Some(files),
        ..Extras::default()
    };
    version(action, extras)
}

fn image(origin: Origin) -> Command {
    let action = FunctionAction::PutFunction {
        spec: spec("a"),
        expect: Expect::Any,
    };
    let extras = Extras {
        origin,
        image: Some(found_image()),
        ..Extras::default()
    };
    version(action, extras)
}

#[test]
fn history_matches_its_golden_files() {
    let mut state = State::default();
    let rollback = image(Origin::Rollback(1));
    matches_golden("command-history-rollback", &rollback);
    for command in [
        image(Origin::Edit),
        folder("one", None),
        folder("two", Some(2)),
        rollback,
    ] {
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-history", &state);

    let restore = BackupAction::Restore {
        revision: state.revision(),
        items: backup::items(&state),
    };
    let restore = Command::by_user("ada", AT, restore);
    assert!(restore.action.is_new());
    matches_golden("command-history-restore", &restore);
}
