//! Writes a command's output. Output to a terminal is coloured and fitted to its width, and piped output is plain.

use std::io::{self, IsTerminal, Write};

use terminal_size::{Width, terminal_size_of};

use super::table::{Table, Tone};
use crate::{failure::Failure, os};

/// The output of a command.
#[derive(Debug)]
pub(crate) struct Out {
    /// The terminal's width in columns, or `None` if the output is piped.
    width: Option<usize>,
    terminal: bool,
    colour: bool,
    /// Whether standard error is a terminal that can show progress.
    shows_progress: bool,
    /// Whether lines and notes are discarded.
    is_muted: bool,
}

impl Out {
    /// Detects the capabilities of this process's standard output and standard error.
    pub(crate) fn detect() -> Self {
        let terminal = io::stdout().is_terminal();
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let width = terminal_size_of(io::stdout()).map(|(Width(columns), _)| usize::from(columns));
        Self {
            width,
            terminal,
            colour: terminal && os::enable_escapes(io::stdout()) && !dumb && !no_colour,
            shows_progress: io::stderr().is_terminal() && os::enable_escapes(io::stderr()) && !dumb,
            is_muted: false,
        }
    }

    /// Returns an output that discards lines and notes.
    pub(crate) fn muted() -> Self {
        Self {
            width: None,
            terminal: false,
            colour: false,
            shows_progress: false,
            is_muted: true,
        }
    }

    /// Whether colour is enabled.
    pub(crate) fn has_colour(&self) -> bool {
        self.colour
    }

    /// Writes a line.
    pub(crate) fn line(&self, text: impl AsRef<str>) -> Result<(), Failure> {
        if !self.is_muted {
            writeln!(io::stdout().lock(), "{}", text.as_ref())?;
        }
        Ok(())
    }

    /// Writes bytes unchanged and flushes them.
    pub(crate) fn raw(&self, bytes: &[u8]) -> Result<(), Failure> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(bytes)?;
        Ok(stdout.flush()?)
    }

    /// On a terminal, adds a newline if the output did not end with one, so that later text starts on its own
    /// line.
    pub(crate) fn end_open_line(&self, last: Option<u8>) -> Result<(), Failure> {
        match last {
            Some(byte) if self.terminal && byte != b'\n' => self.raw(b"\n"),
            _ => Ok(()),
        }
    }

    /// Writes a table, fitted to the terminal's width.
    pub(crate) fn table(&self, table: &Table) -> Result<(), Failure> {
        self.raw(table.render(self.width, self.colour).as_bytes())
    }

    /// Writes a JSON response unchanged, adding a final newline if it has none.
    pub(crate) fn json(&self, body: &[u8]) -> Result<(), Failure> {
        let end: &[u8] = if body.ends_with(b"\n") { b"" } else { b"\n" };
        self.raw(body)?;
        self.raw(end)
    }

    /// Returns `text` in the colour for `tone`, if colour is enabled.
    pub(crate) fn paint(&self, text: &str, tone: Tone) -> String {
        if self.colour {
            tone.paint(text)
        } else {
            text.to_owned()
        }
    }

    /// Writes a note to standard error.
    pub(crate) fn note(&self, text: impl AsRef<str>) {
        if !self.is_muted {
            // A failed write to standard error cannot be reported anywhere.
            _ = writeln!(io::stderr().lock(), "{}", text.as_ref());
        }
    }

    /// Replaces the progress line. Does nothing unless standard error is a terminal.
    pub(crate) fn progress(&self, text: &str) {
        if self.shows_progress {
            // A serial console reports a width of zero, so fall back to 80 columns.
            let columns =
                terminal_size_of(io::stderr()).map_or(80, |(Width(columns), _)| usize::from(columns));
            let text = super::table::shorten(text, columns.saturating_sub(1));
            _ = write!(io::stderr().lock(), "\r\x1b[K{text}");
        }
    }

    /// Clears the line written by [`Out::progress`].
    pub(crate) fn clear_progress(&self) {
        if self.shows_progress {
            _ = write!(io::stderr().lock(), "\r\x1b[K");
        }
    }
}
