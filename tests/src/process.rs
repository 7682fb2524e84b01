//! Runs the other programs that tests and benchmarks need.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command},
};

/// Runs `scripts/NAME`, and returns the folder that it prints.
pub(crate) fn folder_from_script(name: &str) -> PathBuf {
    let script = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../scripts")
        .join(name);
    let output = Command::new(script)
        .output()
        .expect("the script is in the repository");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).trim().into()
}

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
