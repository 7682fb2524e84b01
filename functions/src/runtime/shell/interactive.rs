//! Runs a script in the console. The shell writes straight to the terminal, so errors are diagnosed after it has exited.

use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;

use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use super::trial::{missing_command, syntax_error};
use super::{BASH_NOTICE, SCRIPT, explain, read_script, shell};
use crate::failure::Failure;
use crate::runtime::console::Console;

/// Shell code that defines the `clear` command. It is prepended to the script without a newline, so that line numbers
/// stay the same.
pub(super) const PRELUDE: &str = r"clear() { printf '\033[H\033[2J'; }; ";

/// Returns the script's exit code.
pub(in crate::runtime) fn run(console: &Console) -> Result<u8, Failure> {
    let script = read_script()?;
    if explain::asks_for_bash(&script) {
        _ = writeln!(io::stderr(), "{BASH_NOTICE}");
    }
    // Keep this process alive on Ctrl+C, because the script may trap the signal and continue.
    let tasks = Builder::new_current_thread().enable_io().build()?;
    let _interrupts = tasks.block_on(async { signal(SignalKind::interrupt()) })?;
    let status = shell()
        .args(["-c", &format!("{PRELUDE}{script}"), SCRIPT])
        .args(&console.arguments)
        .status()?;
    let error = match status.code() {
        Some(2) => syntax_error(&script),
        Some(127) => missing_command(&script),
        _ => None,
    };
    if let Some(error) = error {
        let (head, body) = explain::failed(&script, &status.to_string(), &error);
        console.report_failure(&head, &body);
    }
    let code = status.code().or(status.signal().map(|number| 128 + number));
    Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}
