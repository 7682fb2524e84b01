//! The settings and events of a run in the console (docs/functions/console.md).

use std::env;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::net::UnixStream;

use serde_json::{Map, json};

/// Error explanations are truncated to this many characters, to keep the console event within its size limit.
const MAX_BODY_CHARS: usize = 8000;

/// The console that this process runs in.
#[derive(Clone)]
pub(super) struct Console {
    socket: OsString,
    pub(super) arguments: Vec<String>,
    /// Whether this run is an automatic check of a pupil's solution to a task.
    pub(super) is_check: bool,
}

impl Console {
    /// Reads the console's settings from the environment. Returns `None` if this is not a console run.
    pub(super) fn from_environment() -> Option<Self> {
        let arguments = env::var("BRAMBLE_CONSOLE_ARGS").unwrap_or_default();
        Some(Self {
            socket: env::var_os("BRAMBLE_CONSOLE")?,
            arguments: serde_json::from_str(&arguments).unwrap_or_default(),
            is_check: env::var_os("BRAMBLE_CONSOLE_CHECK").is_some(),
        })
    }

    /// Reports an error to the console, in the form of the error response that an HTTP call would have received. `head`
    /// has one header per line.
    pub(super) fn report_failure(&self, head: &str, body: &[u8]) {
        let headers: Map<_, _> = head
            .lines()
            .filter_map(|line| line.split_once(": "))
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect();
        let body: String = String::from_utf8_lossy(body)
            .chars()
            .take(MAX_BODY_CHARS)
            .collect();
        let event = json!({"type": "failure", "headers": headers, "body": body});
        self.send(&event.to_string());
    }

    /// Sends an event. A failure is ignored, because events only add detail to what has been printed.
    pub(super) fn send(&self, event: &str) {
        if let Ok(mut socket) = UnixStream::connect(&self.socket) {
            _ = socket.write_all(format!("{event}\n").as_bytes());
        }
    }
}
