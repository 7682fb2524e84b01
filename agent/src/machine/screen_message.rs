//! Writes the message for the Pi's screen to a file, which another program displays.

use std::{
    fs, io,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use tracing::warn;

/// The message on the Pi's screen. Nothing is shown if no file is configured.
#[derive(Clone, Debug, Default)]
pub struct ScreenMessage(Option<PathBuf>);

impl ScreenMessage {
    /// Creates a screen message that is written to `file`.
    pub fn new(file: Option<PathBuf>) -> Self {
        Self(file)
    }

    /// Displays a message. `None` clears it and removes the file.
    pub fn show(&self, text: Option<&str>) {
        let Some(file) = &self.0 else { return };
        let result = match text {
            Some(text) => write(file, text),
            None => fs::remove_file(file),
        };
        if let Err(error) = result
            && error.kind() != io::ErrorKind::NotFound
        {
            warn!(file = %file.display(), %error, "failed to update the message on the screen");
        }
    }
}

/// Writes a file that only its owner can read, because it may contain the first-visit code.
fn write(file: &Path, text: &str) -> io::Result<()> {
    let mut options = fs::OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(file)?;
    io::Write::write_all(&mut file, format!("{text}\n").as_bytes())
}
