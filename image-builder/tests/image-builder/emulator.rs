//! `scripts/dist-emulate` never registers an emulator for programs that the computer runs natively.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

#[test]
fn no_emulator_is_registered_on_an_arm_host() {
    let folder = tempfile::tempdir().unwrap();
    let programs = [("uname", "echo aarch64"), ("setarch", ""), ("id", "echo 0")];
    // Replace these programs with empty stubs, because the real ones would change this computer.
    let disabled = ["apt-get", "mount", "mkdir", "ln"].map(|name| (name, ""));
    for (name, script) in programs.into_iter().chain(disabled) {
        let path = folder.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let register = folder.path().join("register");
    fs::write(&register, "").unwrap();
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/dist-emulate"))
        .args(["echo", "started"])
        .env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()))
        .env("BINFMT_MISC", folder.path())
        .output()
        .unwrap();
    assert_eq!(output.stdout, b"started\n", "{output:?}");
    assert_eq!(fs::read_to_string(register).unwrap(), "");
}
