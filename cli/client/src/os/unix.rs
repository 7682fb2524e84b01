//! Terminals, signals and file modes on Linux and macOS.

use std::{
    fs::{DirBuilder, Metadata},
    future::pending,
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::Path,
};

use rustix::termios::{self, OptionalActions, Termios};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The keys that end the input at a terminal.
pub(crate) const END_OF_INPUT: &str = "Ctrl-D";

/// Returns a file's permission bits, if the system has them.
pub(crate) fn mode(metadata: &Metadata) -> Option<u32> {
    Some(metadata.mode() & 0o777)
}

/// Creates a folder and its parents for this user only.
pub(crate) fn create_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Makes a terminal interpret escape sequences, and returns whether it does.
pub(crate) fn enable_escapes(_stream: impl io::Write) -> bool {
    true
}

/// Whether standard input, which must not be a terminal, is the null device.
pub(crate) fn is_input_null() -> bool {
    let found = rustix::fs::fstat(io::stdin())
        .ok()
        .zip(rustix::fs::stat("/dev/null").ok());
    found.is_some_and(|(input, null)| input.st_rdev == null.st_rdev)
}

/// Returns when the system asks this program to exit.
pub(crate) async fn terminated() {
    wait_for(SignalKind::terminate()).await;
}

/// Returns when the user or the system asks this program to exit, or its terminal closes.
pub(crate) async fn interrupted() {
    tokio::select! {
        () = wait_for(SignalKind::interrupt()) => {}
        () = wait_for(SignalKind::hangup()) => {}
        () = terminated() => {}
    }
}

async fn wait_for(kind: SignalKind) {
    match signal(kind) {
        Ok(mut signals) => _ = signals.recv().await,
        Err(_) => pending().await,
    }
}

/// Reports changes to the terminal's size.
pub(crate) struct Resizes(Signal);

impl Resizes {
    pub(crate) fn watch() -> Option<Self> {
        signal(SignalKind::window_change()).ok().map(Self)
    }

    pub(crate) async fn changed(&mut self) {
        self.0.recv().await;
    }
}

/// A guard that keeps the terminal in raw mode, so that every key press reaches the process.
pub(crate) struct RawMode(Termios);

impl RawMode {
    pub(crate) fn enter() -> Option<Self> {
        let before = termios::tcgetattr(io::stdin()).ok()?;
        let mut raw = before.clone();
        raw.make_raw();
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &raw).ok()?;
        Some(Self(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
