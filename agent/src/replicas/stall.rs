//! Tells a server that is busy from one that hangs. Many servers handle one request at a time, so a call keeps them from
//! responding to probes.
//!
//! Such a replica soon gets no new calls. Once its calls have ended or run out of time,
//! failed probes count again.

use std::time::Duration;

use gateway::Activity;

use super::plan::{Now, ROUTES_SETTLE, SCHEDULED_RUN};

/// The time allowed for a response that is being streamed, if the function has no time limit. It is the gateway's
/// default limit for the start of a response.
const STREAM_LIMIT: Duration = Duration::from_secs(60);

/// The time allowed for a response to begin, if the function has no time limit. It is the limit for queued calls.
/// Gateways give up other calls much sooner.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3600);

/// A replica's calls, and their time limit if it is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct Calls {
    pub(super) activity: Activity,
    pub(super) time_limit: Option<Duration>,
}

/// A period in which a replica has had calls, but has answered neither those nor its probes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    since: Now,
    answered: u64,
}

impl Calls {
    /// Returns whether these calls explain a failed probe, and updates `stall`.
    pub(super) fn excuse(self, stall: &mut Option<Stall>, now: Now) -> bool {
        let Activity {
            in_flight,
            unanswered,
            answered,
            has_scheduled_run,
            ..
        } = self.activity;
        if in_flight == 0 {
            return false;
        }
        stall.take_if(|stall| stall.answered != answered);
        let since = stall.get_or_insert(Stall { since: now, answered }).since;
        let default = if unanswered > 0 {
            RESPONSE_LIMIT
        } else {
            STREAM_LIMIT
        };
        let least = if has_scheduled_run {
            SCHEDULED_RUN
        } else {
            Duration::ZERO
        };
        now < since + ROUTES_SETTLE + self.time_limit.unwrap_or(default).max(least)
    }
}
