//! Tests that a fork of the parent interpreter behaves like a new interpreter. The cases are in `parent.txt`.

use std::process::Command;

use super::{KIT, functions};

const MODULES: &str = "asyncio bramble.map concurrent.futures gzip logging queue secrets sqlite3 subprocess \
                       urllib.request zoneinfo PIL numpy pygal requests";

#[test]
fn forks_behave_like_new_interpreters() {
    let functions = functions();
    let path = functions.get_envs().find(|(name, _)| *name == "PATH").unwrap().1;
    let output = Command::new("/usr/bin/python3")
        .args([
            "-c",
            include_str!("parent.py"),
            MODULES,
            include_str!("parent.txt"),
        ])
        .env_clear()
        // The kit belongs to Debian's Python.
        .env("PATH", format!("/usr/bin:{}", path.unwrap().display()))
        .envs([KIT])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
