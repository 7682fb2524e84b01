//! Golden file tests for the messages that run commands and access files in apps.

use api::{
    apps::{
        exec::Exec,
        files::{FileAction, FileRequest},
    },
    streams::{Kind, MAX_PAYLOAD, TerminalSize},
};

use crate::golden::matches_golden;

#[test]
fn exec_and_file_requests_match_their_golden_files() {
    let exec = Exec {
        command: ["psql", "-q"].map(str::to_owned).into(),
        service: Some("db".to_owned()),
        user: Some("70".to_owned()),
        workdir: Some("/tmp".to_owned()),
        env: [("A".to_owned(), "1".to_owned())].into(),
        stdin: true,
        terminal: Some(TerminalSize {
            rows: 24,
            columns: 80,
        }),
    };
    matches_golden("app-exec", &exec);
    let request = FileRequest {
        service: Some("db".to_owned()),
        path: "/data".to_owned(),
        action: FileAction::Unpack {
            as_copy: true,
            keep_owners: false,
        },
    };
    matches_golden("app-file-request", &request);
}

#[test]
fn frame_parser_accepts_unknown_kinds_but_not_oversized_payloads() {
    assert_eq!(Kind::Errors.header(258), [2, 0, 0, 1, 2]);
    assert_eq!(Kind::parse([99, 0, 0, 1, 2]).unwrap(), (Kind::Heartbeat, 258));
    assert!(Kind::parse(Kind::Input.header(MAX_PAYLOAD + 1)).is_err());
}
