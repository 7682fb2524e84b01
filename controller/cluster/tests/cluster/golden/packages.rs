//! Golden files for Python wheels, locked package versions and the package index.

use std::sync::Arc;

use api::{FunctionName, Revision, Timestamp, packages::PythonFacts};
use cluster::{
    Action, BackupAction, Command, NodeAction, PackageAction, State,
    backup::{Item, items},
    packages::{Index, Wheel},
};

use super::{facts, id, matches_golden, sealed};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn wheel(package: &str, downloaded_for: Option<&str>) -> Arc<Wheel> {
    Arc::new(Wheel {
        file: format!("{package}-1.0-py3-none-any.whl"),
        bytes: 1200,
        unpacked_bytes: 16_384,
        downloaded_for: downloaded_for.map(str::to_owned),
    })
}

#[test]
fn packages_match_their_golden_files() {
    let python = PythonFacts {
        version: "3.13".to_owned(),
        patch: None,
        machine: "aarch64".to_owned(),
        glibc: 41,
        kit: [("numpy".to_owned(), "2.2.4".to_owned())].into(),
    };
    let function = FunctionName::new("game", "").unwrap();
    let lock = PackageAction::PutLock {
        function: function.clone(),
        key: "12".repeat(16),
        targets: [(python.target(), ["ab".repeat(32)].into())].into(),
        wheels: [("ab".repeat(32), wheel("dice", Some("openfaas-fn")))].into(),
        retire: ["3.11-aarch64-00000000".to_owned()].into(),
        evict: ["34".repeat(16)].into(),
    };
    let mut facts = facts();
    facts.python = Some(python);
    let admit = NodeAction::AdmitNode {
        id: id(),
        facts,
        controller: true,
        awaited: false,
    };
    let upload = PackageAction::PutWheel {
        sha256: "cd".repeat(32),
        wheel: wheel("cards", None),
        evict: Default::default(),
    };
    let index = Some(Index {
        shown: vec!["https://***@example.org/simple/".to_owned()],
        urls: sealed("b25l"),
    });
    let file = wheel("coins", None).file.clone();
    let actions: [(&str, Action); 6] = [
        ("admit-node-python", admit.into()),
        ("put-lock", lock.into()),
        ("put-wheel", upload.into()),
        ("remove-wheel", PackageAction::RemoveWheel { file }.into()),
        (
            "set-package-index",
            PackageAction::SetPackageIndex { index }.into(),
        ),
        (
            "note-packages",
            PackageAction::unavailable(function, "no wheel".into()).into(),
        ),
    ];
    let mut state = State::default();
    for (kind, action) in actions {
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-packages", &state);

    let mut items = items(&state);
    items.extend(
        state
            .packages()
            .locks
            .clone()
            .into_iter()
            .map(|(key, lock)| Item::Lock { key, lock }),
    );
    let revision = Revision(42);
    let restore = Command::by_user("ada", AT, BackupAction::Restore { revision, items });
    matches_golden("command-restore-packages", &restore);
}

#[test]
fn patch_level_matches_its_golden_file() {
    let mut facts = facts();
    facts.python = Some(PythonFacts {
        version: "3.11".to_owned(),
        patch: Some(2),
        machine: "aarch64".to_owned(),
        glibc: 36,
        kit: [].into(),
    });
    let target = facts.python.as_ref().unwrap().exact_target();
    assert_eq!(target, "3.11-aarch64-76a50887.2");
    let command = Command::by_bramble(AT, NodeAction::UpdateFacts { id: id(), facts });
    matches_golden("command-update-facts-python-patch", &command);
}
