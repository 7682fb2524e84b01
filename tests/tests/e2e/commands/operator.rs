//! Runs commands as a user with a separate home folder, and collects their results.

use std::{
    io::Write as _,
    process::{Child, Command, Stdio},
    thread,
};

use tests::demo::{Demo, program};

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) raw: Vec<u8>,
}

/// A command-line user with separate logins.
pub(crate) struct Operator {
    pub(crate) home: tempfile::TempDir,
}

impl Operator {
    pub(crate) fn new() -> Self {
        Self {
            home: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(program());
        command
            .args(words)
            .current_dir(self.home.path())
            // Use a relative path, as in CI.
            .env("OPENFAAS_CONFIG", "logins")
            .env_remove("OPENFAAS_URL")
            .env_remove("OPENFAAS_STORE")
            .env_remove("CI");
        command
    }

    pub(crate) fn type_in(&self, words: &[&str], input: impl Into<Vec<u8>>) -> Done {
        let mut child = self
            .command(words)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let input = input.into();
        // The write fails if the command closes its input without reading it.
        let writer = thread::spawn(move || _ = stdin.write_all(&input));
        let output = child.wait_with_output().unwrap();
        writer.join().unwrap();
        Done {
            code: output.status.code().unwrap(),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
            raw: output.stdout,
        }
    }

    pub(crate) fn does(&self, line: &str) -> Done {
        self.type_in(&split(line), "")
    }

    /// Runs a command line that must succeed, and returns its standard output.
    pub(crate) fn succeeds(&self, line: &str) -> String {
        let done = self.does(line);
        assert_eq!(done.code, 0, "bramble {line}: {done:?}");
        done.out
    }

    /// Like [`Self::succeeds`], with `input` as the standard input.
    pub(crate) fn succeeds_with(&self, line: &str, input: impl Into<Vec<u8>>) -> String {
        let done = self.type_in(&split(line), input);
        assert_eq!(done.code, 0, "bramble {line}: {}", done.err);
        done.out
    }

    /// Spawns a command line with piped standard streams.
    pub(crate) fn starts(&self, line: &str) -> Child {
        let mut command = self.command(&split(line));
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    pub(crate) fn file(&self, name: &str, text: &str) {
        std::fs::write(self.home.path().join(name), text).unwrap();
    }

    pub(crate) fn logs_in(&self, demo: &Demo) {
        self.logs_in_at(&demo.portal, &demo.password);
    }

    pub(crate) fn logs_in_at(&self, portal: &str, password: &str) {
        let done = self.type_in(
            &["login", "-g", portal, "--password-stdin"],
            format!("{password}\n"),
        );
        assert_eq!(done.code, 0, "{done:?}");
    }
}

/// Splits a command line into arguments. Single quotes preserve spaces.
fn split(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for (i, part) in line.split('\'').enumerate() {
        match i % 2 {
            0 => words.extend(part.split_whitespace()),
            _ => words.push(part),
        }
    }
    words
}

pub(crate) fn two_nodes() -> Demo {
    Demo::builder().nodes(2).engine("process").start()
}
