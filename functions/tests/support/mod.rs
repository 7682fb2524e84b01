//! Helpers shared by the tests of the real binary.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "each test binary uses its own part of this"
)]

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::thread;

use tempfile::TempDir;

/// Returns a command that runs the `functions` binary.
pub fn functions() -> Command {
    Command::new(env!("CARGO_BIN_EXE_functions"))
}

/// Creates a symlink to the binary, like those in an image.
pub fn link(folder: &TempDir, name: &str) -> PathBuf {
    let path = folder.path().join(name);
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_functions"), &path).unwrap();
    path
}

/// Runs a command to completion, writing `input` while reading its output.
pub fn run(command: &mut Command, input: &[u8]) -> Output {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut stdin, input) = (child.stdin.take().unwrap(), input.to_vec());
    // The child may exit before it has read all of its input.
    thread::spawn(move || _ = stdin.write_all(&input));
    child.wait_with_output().unwrap()
}
