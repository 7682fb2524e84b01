//! Runs the script of `bramble-clock.service`. Its `PATH` contains only a fake `date`, so it cannot set the real clock.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/files/usr/lib/bramble/set-clock");

fn uptime_ms() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap();
    let hundredths = text.split(' ').next().unwrap().replace('.', "");
    hundredths.parse::<u64>().unwrap() * 10
}

/// Returns the time in milliseconds that the script sets for `request`, or `None` if it rejects the request.
fn run(request: &str) -> Option<u64> {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir(folder.join("asked")).unwrap();
    fs::write(folder.join("asked").join(request), "").unwrap();
    fs::write(folder.join("date"), "#!/bin/sh\necho \"$3\" >./time\n").unwrap();
    fs::set_permissions(folder.join("date"), fs::Permissions::from_mode(0o700)).unwrap();
    let mut script = Command::new("/bin/sh");
    script.arg(SCRIPT).current_dir(folder).env("PATH", folder);
    let succeeded = script.output().unwrap().status.success();
    for file in ["time", "set", "outcome"] {
        assert_eq!(folder.join(file).exists(), succeeded, "{request}: {file}");
    }
    let time = fs::read_to_string(folder.join("time")).ok()?;
    Some(time.trim().replace(['@', '.'], "").parse().unwrap())
}

#[test]
fn clock_is_set_to_the_requested_boot_time_plus_uptime() {
    let booted = 1_800_000_000_007;
    let before = uptime_ms();
    let time = run(&booted.to_string()).unwrap();
    assert!((booted + before..=booted + uptime_ms()).contains(&time), "{time}");
    for request in [
        "1000",
        "2524608000000",
        "18000000000000000000000",
        "01800000000000",
        "-5",
        "1+1",
        "now",
    ] {
        assert_eq!(run(request), None, "{request}");
    }
}
