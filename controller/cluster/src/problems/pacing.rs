//! Decides when the next notification may be sent.

use std::time::Duration;

use api::{backoff::Backoff, nodes::sensors::Severity};

use super::Notice;
use crate::time::Moment;

/// The delay after a failed delivery.
const RETRY: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_mins(1));

/// The longest retry delay that a notification service can request.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

/// After a burst of messages, warnings are collected and sent at this interval.
const SUSTAINED_INTERVAL: Duration = Duration::from_mins(10);
const BURST: u32 = 10;

/// The retry and rate limit state for one notification service.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pacing {
    retry_at: Moment,
    backoff: Duration,
    /// When the rate limit will allow a full burst of messages again.
    refilled_at: Moment,
}

impl Pacing {
    /// Whether to send a message now. The rate limit does not hold back serious problems.
    pub fn allows(&self, waiting: &[Notice], now: Moment) -> bool {
        let is_urgent = waiting
            .iter()
            .any(|notice| notice.problem.details.severity == Severity::Serious);
        now >= self.retry_at && (is_urgent || self.refilled_at.since(now) <= SUSTAINED_INTERVAL * (BURST - 1))
    }

    /// Records that a message was accepted.
    pub fn succeeded(&mut self, now: Moment) {
        self.backoff = Duration::ZERO;
        let debt = self.refilled_at.since(now) + SUSTAINED_INTERVAL;
        self.refilled_at = now.after(debt.min(SUSTAINED_INTERVAL * BURST));
    }

    /// Records a failed delivery, and any retry delay that the notification service requested.
    pub fn failed(&mut self, retry_after: Option<Duration>, now: Moment) {
        self.backoff = RETRY.after(self.backoff);
        self.retry_at = now.after(
            retry_after
                .unwrap_or_default()
                .clamp(self.backoff, MAX_RETRY_AFTER),
        );
    }
}
