//! The messages for console runs, against golden files.

use api::{
    ReplicaId,
    runs::{NewRun, NodeRequest, Operation, Report, RunKey, RunLimits, Verdict, not_found},
    streams::TerminalSize,
};

use crate::golden::matches_golden;

#[test]
fn messages_for_console_runs_match_their_golden_files() {
    let key = RunKey {
        id: "1-2".to_owned(),
        user: "ada".to_owned(),
        function: "game.ada".parse().unwrap(),
    };
    let run = NewRun {
        terminal: Some(TerminalSize {
            rows: 24,
            columns: 80,
        }),
        args: vec!["easy".to_owned()],
        version: Some(9),
    };
    let (replica, limits) = (ReplicaId(7), RunLimits::default());
    for (file, operation) in [
        ("run-start", Operation::Start { replica, run, limits }),
        ("run-follow", Operation::Follow { from: 3 }),
        ("run-input", Operation::Input { sequence: Some(1) }),
        ("run-stop", Operation::Stop),
    ] {
        matches_golden(
            file,
            &NodeRequest {
                key: key.clone(),
                operation,
            },
        );
    }
    matches_golden(
        "run-report",
        &Report {
            key,
            replica,
            ended: false,
        },
    );
    matches_golden(
        "run-verdict",
        &Verdict {
            stop: Some(not_found().into()),
        },
    );
}
