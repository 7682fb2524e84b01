//! Runs pipelines such as `cat | rev | tr a-z A-Z`.
//!
//! A stage that names a built-in tool runs this executable again, so no links or shell are needed. Other stages are
//! looked up in `PATH`. As in a shell, stages run concurrently in separate processes, and a stage that stops reading
//! ends the earlier ones.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

use super::{Failure, find, shell};
use crate::args::{self, THIS_PROGRAM};

/// Splits `words` into stages at each `|`, runs them and returns the last stage's exit status.
///
/// # Errors
/// If a stage is empty or cannot be started. Stages that are already running are killed.
pub(crate) fn from_arguments(words: Vec<OsString>) -> Result<u8, Failure> {
    run(words
        .split(|word| word == "|")
        .map(<[OsString]>::to_vec)
        .collect())
}

/// Implements `functions needs TOOL ARGUMENT…`, with which the watchdog checks its `fprocess`. Prints the programs that
/// the command always starts, other than tools, and runs nothing.
///
/// # Errors
/// If the command has a syntax error.
pub(crate) fn print_needs(words: Vec<OsString>) -> Result<u8, Failure> {
    let words = args::all_utf8(words)?;
    let names = match words.split_first() {
        Some((name, arguments)) if name == "sh" => shell::commands(arguments.to_vec())?,
        _ => {
            let stages = words.split(|word| word == "|");
            stages
                .map(|stage| stage.first().cloned().unwrap_or_default())
                .collect()
        }
    };
    for name in names.iter().filter(|name| find(name).is_none()) {
        if name.is_empty() {
            return Err(empty_stage());
        }
        writeln!(io::stdout(), "{name}")?;
    }
    Ok(0)
}

fn empty_stage() -> Failure {
    Failure::Usage("a stage of the pipeline is empty".to_owned())
}

/// Runs `stages`, each a program name and its arguments, and returns the last stage's exit status.
///
/// # Errors
/// See [`from_arguments`].
pub(crate) fn run(stages: Vec<Vec<OsString>>) -> Result<u8, Failure> {
    let mut running = Running(Vec::with_capacity(stages.len()));
    let mut previous: Option<ChildStdout> = None;
    let last = stages.len().saturating_sub(1);
    for (index, stage) in stages.into_iter().enumerate() {
        let mut command = command(stage)?;
        let name = command.get_program().to_string_lossy().into_owned();
        command.stdin(previous.take().map_or_else(Stdio::inherit, Stdio::from));
        command.stdout(if index == last {
            Stdio::inherit()
        } else {
            Stdio::piped()
        });
        let mut child = command
            .spawn()
            .map_err(|error| Failure::not_started(name, error))?;
        previous = child.stdout.take();
        running.0.push(child);
    }
    running.wait()
}

fn command(stage: Vec<OsString>) -> Result<Command, Failure> {
    let mut words = stage.into_iter();
    let name = words
        .next()
        .filter(|name| !name.is_empty())
        .ok_or_else(empty_stage)?;
    let mut command = if name.to_str().and_then(find).is_some() {
        let mut command = Command::new(THIS_PROGRAM);
        command.arg("tool").arg(name);
        command
    } else {
        Command::new(name)
    };
    command.args(words);
    Ok(command)
}

/// The running stages, which are killed on drop.
struct Running(Vec<Child>);

impl Running {
    /// Waits for every stage, and returns the last one's exit status.
    fn wait(mut self) -> Result<u8, Failure> {
        let mut status = 0;
        for mut child in self.0.drain(..) {
            status = shell_status(child.wait()?);
        }
        Ok(status)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // The process may already have exited.
            _ = child.kill();
            _ = child.wait();
        }
    }
}

/// Converts an exit status as a shell does, using 128 plus the signal number for a killed process.
fn shell_status(status: ExitStatus) -> u8 {
    let code = status
        .code()
        .unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    u8::try_from(code).unwrap_or(u8::MAX)
}
