//! Golden file tests for console run messages.

use api::{
    ReplicaId,
    runs::{
        Assertions, CheckRun, NewRun, NodeRequest, Operation, Report, RunError, RunKey, RunLimits, Verdict,
        killed, not_found,
    },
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
        answer: false,
    };
    let (replica, limits) = (ReplicaId(7), RunLimits::default());
    let start = |check| Operation::Start {
        replica,
        run: run.clone(),
        limits,
        check,
    };
    let check = CheckRun {
        input: "Ada\n".to_owned(),
        assertions: Some(Assertions {
            python: "assert double(2) == 4".to_owned(),
            proof: "0123".to_owned(),
        }),
        replacement: Some(("handler.py".to_owned(), "print(1)".to_owned())),
        ..CheckRun::default()
    };
    let guests = api::functions::source::DataFile::of(b"Ada");
    let with_files = CheckRun {
        files: [
            ("guests.txt".to_owned(), Some(guests)),
            ("log.txt".to_owned(), None),
        ]
        .into(),
        ..CheckRun::default()
    };
    for (file, operation) in [
        ("run-start", start(None)),
        ("run-start-check", start(Some(Box::new(check)))),
        ("run-start-check-files", start(Some(Box::new(with_files)))),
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
            key: key.clone(),
            replica,
            ended: false,
            outcome: None,
        },
    );
    let error = RunError {
        file: Some("handler.py".to_owned()),
        line: Some(3),
        ..killed().into()
    };
    matches_golden(
        "run-report-outcome",
        &Report {
            key,
            replica,
            ended: true,
            outcome: Some(Some(error).into()),
        },
    );
    matches_golden(
        "run-verdict",
        &Verdict {
            stop: Some(not_found().into()),
        },
    );
}
