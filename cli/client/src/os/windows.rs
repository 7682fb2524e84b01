//! The operations of `unix.rs` for Windows.

use std::{
    fs::{self, Metadata},
    future::pending,
    io,
    path::Path,
    time::Duration,
};

use terminal_size::{Height, Width, terminal_size};
use tokio::{
    signal::{
        ctrl_c,
        windows::{ctrl_break, ctrl_close},
    },
    time::sleep,
};
use winapi_util::{AsHandleRef, console, file};

const ENABLE_PROCESSED_INPUT: u32 = 0x1;
const ENABLE_LINE_INPUT: u32 = 0x2;
const ENABLE_ECHO_INPUT: u32 = 0x4;
const ENABLE_VIRTUAL_TERMINAL_INPUT: u32 = 0x200;
const ENABLE_VIRTUAL_TERMINAL_PROCESSING: u32 = 0x4;

/// How often the terminal's size is read. Windows has no signal for changes.
const RESIZE_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) const END_OF_INPUT: &str = "Ctrl-Z and then Enter on a new line";

pub(crate) fn mode(_metadata: &Metadata) -> Option<u32> {
    None
}

/// The folder inherits its parent's access list, which is private within the user's profile.
pub(crate) fn create_private_folder(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

pub(crate) fn enable_escapes(stream: impl AsHandleRef) -> bool {
    console::mode(&stream)
        .and_then(|mode| console::set_mode(&stream, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING))
        .is_ok()
}

pub(crate) fn is_input_null() -> bool {
    file::typ(io::stdin()).is_ok_and(|kind| kind.is_char())
}

pub(crate) async fn terminated() {
    let (Ok(mut breaks), Ok(mut closes)) = (ctrl_break(), ctrl_close()) else {
        return pending().await;
    };
    tokio::select! {
        _ = breaks.recv() => {}
        _ = closes.recv() => {}
    }
}

pub(crate) async fn interrupted() {
    tokio::select! {
        Ok(()) = ctrl_c() => {}
        () = terminated() => {}
    }
}

pub(crate) struct Resizes(Option<(Width, Height)>);

impl Resizes {
    pub(crate) fn watch() -> Option<Self> {
        Some(Self(terminal_size()))
    }

    pub(crate) async fn changed(&mut self) {
        while terminal_size() == self.0 {
            sleep(RESIZE_INTERVAL).await;
        }
        self.0 = terminal_size();
    }
}

pub(crate) struct RawMode(u32);

impl RawMode {
    pub(crate) fn enter() -> Option<Self> {
        let before = console::mode(io::stdin()).ok()?;
        let raw = before & !(ENABLE_PROCESSED_INPUT | ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT);
        // Keys such as the arrows must arrive as escape sequences.
        console::set_mode(io::stdin(), raw | ENABLE_VIRTUAL_TERMINAL_INPUT).ok()?;
        Some(Self(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        _ = console::set_mode(io::stdin(), self.0);
    }
}
