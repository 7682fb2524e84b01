//! Marks a call as a scheduled run, for the next gateway and for the watchdog.

use std::time::Duration;

use http1::Headers;

use crate::headers::JOB_LIMIT;

/// The mark is another value of [`JOB_LIMIT`], which the gateways of all releases remove from clients' requests. The key,
/// the time limit in milliseconds and whether there is a watchdog follow this prefix.
const PREFIX: &str = "run ";

/// One attempt at a scheduled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledCall {
    /// Identifies the attempt.
    pub key: u32,
    /// The time limit, which replaces the watchdog's `exec_timeout`.
    pub limit: Duration,
    /// Whether the function has Bramble's watchdog, which can be asked whether the run has ended.
    pub has_watchdog: bool,
}

impl ScheduledCall {
    /// Reads the mark from another node's request.
    pub(crate) fn read(headers: &Headers) -> Option<Self> {
        let text = headers
            .get_all(JOB_LIMIT)
            .find_map(|value| value.strip_prefix(PREFIX.as_bytes()))?;
        let mut fields = str::from_utf8(text).ok()?.split(' ');
        Some(Self {
            key: fields.next()?.parse().ok()?,
            limit: Duration::from_millis(fields.next()?.parse().ok()?),
            has_watchdog: fields.next()?.parse().ok()?,
        })
    }

    /// Adds the mark to a request.
    pub(crate) fn write(self, headers: &mut Headers) {
        let (key, limit, has_watchdog) = (self.key, self.limit.as_millis(), self.has_watchdog);
        headers.append(JOB_LIMIT, format!("{PREFIX}{key} {limit} {has_watchdog}"));
    }
}
