//! Runs commands as a user with a separate home folder, and collects their results.

use std::{
    io::Write as _,
    process::{Child, Command, Stdio},
    thread,
};

use tests::demo::{Demo, program};

/// The result of a command.
#[derive(Debug)]
pub(crate) struct CommandResult {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) raw: Vec<u8>,
}

/// A simulated command-line user, with their own home folder and saved logins.
pub(crate) struct Operator {
    pub(crate) home: tempfile::TempDir,
}

impl Operator {
    pub(crate) fn new() -> Self {
        Self {
            home: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        self.prepare(Command::new(program()), args)
    }

    fn prepare(&self, mut command: Command, args: &[&str]) -> Command {
        command
            .args(args)
            .current_dir(self.home.path())
            // Use a relative path, as in CI.
            .env("OPENFAAS_CONFIG", "logins")
            .env_remove("OPENFAAS_URL")
            .env_remove("OPENFAAS_STORE")
            .env_remove("CI");
        command
    }

    pub(crate) fn run_with_input(&self, args: &[&str], input: impl Into<Vec<u8>>) -> CommandResult {
        let mut child = self
            .command(args)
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
        CommandResult {
            code: output.status.code().unwrap(),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
            raw: output.stdout,
        }
    }

    pub(crate) fn run(&self, line: &str) -> CommandResult {
        self.run_with_input(&split(line), "")
    }

    /// Runs a command line that must succeed, and returns its standard output.
    pub(crate) fn succeeds(&self, line: &str) -> String {
        let result = self.run(line);
        assert_eq!(result.code, 0, "bramble {line}: {result:?}");
        result.out
    }

    /// Like [`Self::succeeds`], with `input` as the standard input.
    pub(crate) fn succeeds_with(&self, line: &str, input: impl Into<Vec<u8>>) -> String {
        let result = self.run_with_input(&split(line), input);
        assert_eq!(result.code, 0, "bramble {line}: {}", result.err);
        result.out
    }

    /// Runs a command line on a terminal, and types `answer`. Returns the exit code and all output.
    pub(crate) fn answers(&self, line: &str, answer: &str) -> (i32, String) {
        let line = format!("\"$BRAMBLE\" {line}");
        let mut command = self.prepare(Command::new("script"), &["-qec", &line, "/dev/null"]);
        command.env("BRAMBLE", program());
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut keyboard = child.stdin.take().unwrap();
        // The empty line declines an unexpected question.
        writeln!(keyboard, "{answer}\n").unwrap();
        let output = child.wait_with_output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    }

    /// Spawns a command line with piped standard streams.
    pub(crate) fn spawn(&self, line: &str) -> Child {
        let mut command = self.command(&split(line));
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    pub(crate) fn write_file(&self, name: &str, text: &str) {
        std::fs::write(self.home.path().join(name), text).unwrap();
    }

    pub(crate) fn log_in(&self, demo: &Demo) {
        self.log_in_at(&demo.portal, &demo.password);
    }

    pub(crate) fn log_in_at(&self, portal: &str, password: &str) {
        let result = self.run_with_input(
            &["login", "-g", portal, "--password-stdin"],
            format!("{password}\n"),
        );
        assert_eq!(result.code, 0, "{result:?}");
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
