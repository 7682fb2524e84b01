//! `fwatchdog -sandbox FOLDER`: waits in a pre-started container until the node assigns it a function.
//!
//! The node opens the pipe `start` in the folder, writes the file `environment`, and closes the pipe. The watchdog then
//! restarts itself with those variables, as if the container had been created with them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// Becomes the watchdog of the assigned function. Returns if the container is stopped first.
///
/// # Errors
/// Fails if the node closed the pipe without completing the assignment.
pub(crate) fn wait(folder: &Path) -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    if !runtime.block_on(is_assigned(folder))? {
        return Ok(());
    }
    let environment = fs::read(folder.join("environment"))?;
    let variables = environment.split(|byte| *byte == 0).filter_map(|entry| {
        let mut parts = entry.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
        parts.next().zip(parts.next())
    });
    Err(Command::new(env::current_exe()?)
        .arg0("fwatchdog")
        .envs(variables)
        .exec())
}

async fn is_assigned(folder: &Path) -> io::Result<bool> {
    // A container's first process ignores signals that it does not handle, which would delay a shutdown.
    let mut terminate = signal(SignalKind::terminate())?;
    // Linux reports the pipe as readable only after a writer has opened it.
    let mut start = pipe::OpenOptions::new().open_receiver(folder.join("start"))?;
    let mut byte = [0];
    tokio::select! {
        closed = start.read(&mut byte) => closed.map(|_| true),
        _ = terminate.recv() => Ok(false),
    }
}
