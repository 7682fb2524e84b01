//! Recognises the calls that are scheduled runs, which have a time limit of their own, and counts their handlers.

use std::cell::Cell;
use std::time::Duration;

use http1::{Headers, Name};

/// The header that marks a run with the value `run KEY MILLISECONDS …`. Nodes remove it from clients' requests.
const MARK: Name = Name::new("x-bramble-job-limit");
const PREFIX: &[u8] = b"run ";

/// The time that a run's response may take beyond the time limit. It includes the start of an interpreter.
const RESPONSE_GRACE: Duration = Duration::from_secs(60);

thread_local! {
    static RUNNING: Cell<usize> = const { Cell::new(0) };
}

/// A scheduled run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scheduled {
    key: u32,
    /// Replaces `exec_timeout`.
    pub(crate) limit: Duration,
}

impl Scheduled {
    /// Reads the mark, and removes it so that the function does not see it.
    pub(crate) fn take(headers: &mut Headers) -> Option<Self> {
        let text = headers
            .get_all(MARK)
            .find_map(|value| value.strip_prefix(PREFIX))?;
        let mut fields = str::from_utf8(text).ok()?.split(' ');
        let run = Self {
            key: fields.next()?.parse().ok()?,
            limit: Duration::from_millis(fields.next()?.parse().ok()?),
        };
        headers.remove_if(MARK, |value| value.starts_with(PREFIX));
        Some(run)
    }

    /// Returns the time that replaces `write_timeout`.
    pub(crate) fn write_timeout(self) -> Duration {
        self.limit + RESPONSE_GRACE
    }

    /// Returns the tag of the run's log lines.
    pub(crate) fn tag(self) -> String {
        format!("[run {:08x}]", self.key)
    }
}

/// A guard for a run's handler that can outlive its connection.
pub(crate) struct Handler(());

impl Handler {
    pub(crate) fn start() -> Self {
        RUNNING.set(RUNNING.get() + 1);
        Self(())
    }

    /// Returns the number of guards.
    pub(crate) fn count() -> usize {
        RUNNING.get()
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        RUNNING.set(RUNNING.get() - 1);
    }
}
