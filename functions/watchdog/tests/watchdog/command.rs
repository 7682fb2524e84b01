//! Tests that a watchdog whose command cannot start never becomes healthy.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::Watchdog;

fn write(folder: &TempDir, name: &str, text: &str, mode: u32) {
    let path = folder.path().join(name);
    fs::write(&path, text).unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[test]
fn watchdog_exits_with_the_reason_if_its_command_cannot_start() {
    let folder = TempDir::new().unwrap();
    write(&folder, "plain", "#!/bin/sh\n", 0o644);
    write(&folder, "absolute", "#!/no/such/ruby -w\n", 0o755);
    write(&folder, "searched", "#!/usr/bin/env no-such-ruby\n", 0o755);
    write(&folder, "windows", "#!/bin/sh\r\necho\r\n", 0o755);
    for (fprocess, expected) in [
        ("trr a-z A-Z", "the command `trr` does not exist"),
        ("./trr", "the command `./trr` does not exist"),
        ("env A=1 trr", "the command `trr` does not exist"),
        ("sh -c trr", "the command `trr` does not exist"),
        (
            "sh -c 'tr a-z A-Z'",
            "the process `sh -c 'tr a-z A-Z'` is invalid",
        ),
        ("sh no-such.sh", "the script `no-such.sh` does not exist"),
        ("./plain", "the command `./plain` is not executable"),
        ("./absolute", "needs the interpreter `/no/such/ruby`"),
        ("./searched", "needs the interpreter `no-such-ruby`"),
        ("./windows", "has Windows line endings"),
    ] {
        for mode in ["streaming", "serializing"] {
            let output = Command::new(env!("CARGO_BIN_EXE_fwatchdog"))
                .envs([("mode", mode), ("fprocess", fprocess), ("port", "0")])
                .envs([("bramble_metrics_port", "0"), ("bramble_exit_with_stdin", "true")])
                .env("TMPDIR", folder.path())
                .current_dir(folder.path())
                .stdin(Stdio::null())
                .output()
                .unwrap();
            let log = String::from_utf8(output.stderr).unwrap();
            assert_eq!(output.status.code(), Some(1), "{log}");
            assert!(log.lines().last().unwrap().contains(expected), "{log}");
            assert!(!log.contains("Listening"), "{log}");
        }
    }
}

#[test]
fn command_is_not_run_in_order_to_check_it() {
    let mut watchdog = Watchdog::for_script("touch $TMPDIR/ran\nexit 127", &[]);
    assert!(!watchdog.has_exited() && !watchdog.folder.path().join("ran").exists());
    for fprocess in [
        "sh -c cd",
        "sh -c $Http_Query",
        "env -i cat",
        "env PATH=/other trr",
    ] {
        assert_eq!(
            Watchdog::start(&[("fprocess", fprocess)]).get("/_/health").status,
            200
        );
    }
}

#[test]
fn program_that_disappears_causes_a_500_error_that_names_it() {
    for mode in ["streaming", "serializing"] {
        let folder = TempDir::new().unwrap();
        write(&folder, "fleeting", "#!/bin/sh\n", 0o755);
        let program = folder.path().join("fleeting");
        let watchdog = Watchdog::start(&[("fprocess", program.to_str().unwrap()), ("mode", mode)]);
        fs::remove_file(program).unwrap();

        let response = watchdog.post(b"x");

        assert_eq!(response.status, 500);
        assert!(response.text().contains("fleeting"), "{}", response.text());
    }
}
