//! Limits a call's duration by closing its connection.
//!
//! While the watchdog is waiting for the function, the code for each mode detects a timeout itself and reports it in
//! the response. Once the headers are sent, the only option is to abort the response. The connection's task must abort
//! it, because the response body is not polled while the caller is not reading.

use std::cell::Cell;
use std::time::{Duration, Instant};

use hyper::StatusCode;

use crate::duration::GoDuration;

/// The time at which a call times out, and the reason to report.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    at: Instant,
    reason: Reason,
}

/// Identifies which timeout expired.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum Reason {
    #[error("the response was not completed within write_timeout")]
    Response,
    #[error("the function took longer than exec_timeout ({0}) and was killed")]
    Process(GoDuration),
    #[error("the function took longer than {0}")]
    Server(GoDuration),
}

impl Reason {
    /// Returns the HTTP status for logs and metrics, which replaces the status already sent to the caller.
    fn status(self) -> StatusCode {
        match self {
            Self::Response | Self::Process(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Server(_) => StatusCode::GATEWAY_TIMEOUT,
        }
    }
}

impl Limit {
    /// Creates a limit that expires `timeout` after `started`, or returns `None` if that time overflows.
    pub(crate) fn new(started: Instant, timeout: Duration, reason: Reason) -> Option<Self> {
        let at = started.checked_add(timeout)?;
        Some(Self { at, reason })
    }
}

/// The time limit of the connection's current call.
#[derive(Debug, Default)]
pub(crate) struct Deadline {
    limit: Cell<Option<Limit>>,
    expired: Cell<Option<Reason>>,
}

impl Deadline {
    /// Adds a limit to the current call. The earliest limit applies.
    pub(crate) fn add(&self, limit: Option<Limit>) {
        let earliest = match (self.limit.get(), limit) {
            (Some(current), Some(added)) => Some(if added.at < current.at { added } else { current }),
            (current, added) => current.or(added),
        };
        self.limit.set(earliest);
    }

    /// Removes the current call's limit.
    pub(crate) fn clear(&self) {
        self.limit.set(None);
    }

    /// Returns the time at which the current call times out.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.limit.get().map(|limit| limit.at)
    }

    /// If the limit has passed, marks the call as timed out and returns the reason.
    pub(crate) fn check_expiry(&self, now: Instant) -> Option<Reason> {
        let limit = self.limit.get().filter(|limit| limit.at <= now)?;
        self.expired.set(Some(limit.reason));
        Some(limit.reason)
    }

    /// Returns the status to record if the call timed out.
    pub(crate) fn status_if_expired(&self) -> Option<StatusCode> {
        self.expired.get().map(Reason::status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earliest_deadline_applies_until_the_call_ends() {
        let (deadline, now) = (Deadline::default(), Instant::now());
        let after = |seconds| now + Duration::from_secs(seconds);
        deadline.add(Limit::new(now, Duration::from_secs(9), Reason::Response));
        deadline.add(Limit::new(
            now,
            Duration::from_secs(2),
            Reason::Server(GoDuration(Duration::from_secs(2))),
        ));
        deadline.add(Limit::new(now, Duration::from_secs(3), Reason::Response));
        deadline.add(None);

        assert_eq!(deadline.next(), Some(after(2)));
        assert!(deadline.check_expiry(after(1)).is_none());
        assert!(deadline.status_if_expired().is_none());
        assert!(matches!(deadline.check_expiry(after(2)), Some(Reason::Server(_))));
        assert_eq!(deadline.status_if_expired(), Some(StatusCode::GATEWAY_TIMEOUT));

        deadline.clear();

        assert!(deadline.next().is_none());
    }
}
