//! Runs the other programs that tests and benchmarks need.

use std::process::{Child, Command};

/// A process that is killed on drop.
#[derive(Debug)]
pub struct Background(Child);

impl Background {
    /// Starts `command`, which must exist.
    pub fn start(command: &mut Command) -> Self {
        Self(
            command
                .spawn()
                .unwrap_or_else(|error| panic!("{command:?}: {error}")),
        )
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Runs a command that must succeed, and returns its output.
pub fn output(command: &mut Command) -> String {
    match command.output() {
        Ok(output) if output.status.success() => String::from_utf8_lossy(&output.stdout).trim().to_owned(),
        failure => panic!("{command:?}: {failure:?}"),
    }
}
