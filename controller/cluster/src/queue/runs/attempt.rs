//! Describes one attempt at a run, and turns its outcome into a record.

use std::time::Duration;

use api::{
    FunctionName, FunctionSpec, Message, Timestamp,
    functions::images::built_in,
    queue::runs::{DEFAULT_LIMIT, MAX_OUTPUT_BYTES},
};

use super::{Run, RunResult};
use crate::{
    functions::Function,
    queue::{AttemptResponse, RetryPolicy, Verdict},
    state::{State, message_ids::stored},
};

/// The output that is stored for each minute between a function's runs, and at least for each run. It takes the place
/// of the file that a queued call would need.
pub(super) const BYTES_PER_MINUTE: usize = 200;

const GATEWAY_TIMEOUT: u16 = 504;
const BAD_GATEWAY: u16 = 502;

/// An attempt that has been recorded, and must now be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The function.
    pub function: FunctionName,
    /// When the function was first deployed, which tells it from its namesakes.
    pub created: Timestamp,
    /// Identifies the attempt.
    pub key: u32,
    /// The `X-Call-Id`, which all attempts at a run share.
    pub id: String,
    /// The time limit.
    pub limit: Duration,
    /// Whether all of the function's versions have Bramble's watchdog.
    pub has_watchdog: bool,
    /// Whether the function runs source code.
    pub has_source: bool,
}

impl Call {
    pub(super) fn new(state: &State, name: &FunctionName, function: &Function, run: &Run) -> Self {
        let mut specs = function.older.values().chain([&function.spec]);
        let (id, due) = (run.id, run.due.millis() & 0xffff_ffff_ffff);
        Self {
            function: name.clone(),
            created: function.created,
            key: run.key(),
            // This is a UUID of version 8, whose content is free.
            id: format!("{id:08x}-0000-8000-8000-{due:012x}"),
            limit: time_limit(state, name, function),
            has_watchdog: specs.all(|spec| built_in(&spec.image).is_some()),
            has_source: function.source.is_some(),
        }
    }
}

/// Returns the time limit of a run: the user's, or else the default or the image's, whichever is longer.
fn time_limit(state: &State, name: &FunctionName, function: &Function) -> Duration {
    let limit = |spec: &FunctionSpec, of_image: Option<u32>| {
        let of_image = Duration::from_secs(of_image.unwrap_or(0).into());
        spec.own_time_limit().unwrap_or(DEFAULT_LIMIT.max(of_image))
    };
    let serving = state
        .replicas_of(name)
        .filter(|(_, replica)| state.is_serving(replica));
    let limits =
        serving.filter_map(|(_, replica)| Some(limit(function.spec_of(replica.version)?, replica.limit_s)));
    limits.max().unwrap_or_else(|| limit(&function.spec, None))
}

/// How a call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The call certainly never reached the function.
    NotStarted,
    /// The function or its watchdog sent a whole response with this status.
    Responded(u16),
    /// The response did not arrive, or did not end, in time.
    Overdue,
    /// The connection broke.
    Lost,
}

impl Ending {
    /// Whether the run has succeeded.
    pub fn is_success(self) -> bool {
        matches!(self, Self::Responded(..400))
    }
}

/// The outcome of a call. Its texts must already be masked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// How the call ended.
    pub ending: Ending,
    /// How long the function ran, or else how long the call took.
    pub duration: Duration,
    /// The retry delay that the response requests.
    pub retry_after: Option<Duration>,
    /// The explanation from a runtime or a gateway.
    pub error: Option<Message>,
    /// The end of the run's log.
    pub log: String,
    /// The end of the function's own response, if that is text.
    pub response: String,
}

impl Attempt {
    /// Creates an outcome without any output.
    pub fn new(ending: Ending, duration: Duration) -> Self {
        Self {
            ending,
            duration,
            retry_after: None,
            error: None,
            log: String::new(),
            response: String::new(),
        }
    }
}

impl Run {
    /// Records the outcome of `call`, apart from its output.
    pub(super) fn end(&mut self, call: &Call, attempt: &Attempt) {
        let is_overdue = attempt.duration >= call.limit;
        (self.result, self.may_be_going) = match attempt.ending {
            Ending::NotStarted => (RunResult::NotStarted, false),
            ending if ending.is_success() => (RunResult::Succeeded, false),
            // Runtimes stop a handler before they report its timeout. A web server behind a watchdog carries on.
            Ending::Responded(GATEWAY_TIMEOUT) => (RunResult::TimedOut, !call.has_source),
            Ending::Responded(_) if is_overdue && call.has_watchdog && !call.has_source => {
                (RunResult::TimedOut, false)
            }
            Ending::Responded(_) => (RunResult::Failed, false),
            Ending::Lost if !is_overdue => (RunResult::Unknown, true),
            Ending::Overdue | Ending::Lost => (RunResult::TimedOut, true),
        };
        self.status = match attempt.ending {
            Ending::Responded(status) => Some(status),
            _ => None,
        };
        let has_duration = !matches!(self.result, RunResult::NotStarted | RunResult::Unknown);
        self.ms = has_duration.then(|| u64::try_from(attempt.duration.as_millis()).unwrap_or(u64::MAX));
        self.error = attempt.error.clone().map(stored);
    }

    /// Returns the delay before the next attempt, if there is to be one.
    pub(super) fn retry_delay(&self, spec: &FunctionSpec, retry_after: Option<Duration>) -> Option<Duration> {
        let (policy, was_not_run) = (RetryPolicy::of(Some(spec)), self.result == RunResult::NotStarted);
        if !was_not_run && !policy.is_requested {
            return None;
        }
        let missing = if self.result == RunResult::TimedOut {
            GATEWAY_TIMEOUT
        } else {
            BAD_GATEWAY
        };
        let response = AttemptResponse {
            status: self.status.unwrap_or(missing),
            by_gateway: was_not_run,
            retry_after,
        };
        match policy.evaluate(response, self.attempts()) {
            Verdict::Retry(delay) => Some(delay),
            Verdict::Done | Verdict::Failed(_) => None,
        }
    }

    /// Returns the time between the start of the previous run in `history` and this one's.
    pub(super) fn gap(&self, history: &[&Run]) -> Option<Duration> {
        let earlier = history.iter().take_while(|other| other.id != self.id);
        Some(
            self.started?
                .since(earlier.filter_map(|other| other.started).last()?),
        )
    }

    /// Stores the ends of the output. Frequent runs get less, except for a failure that is the only one in `history`.
    pub(super) fn set_output(&mut self, log: &str, response: &str, history: &[&Run]) {
        let has_failed_before = history
            .iter()
            .any(|other| other.id != self.id && other.result.is_failure());
        let budget = match self
            .gap(history)
            .filter(|_| has_failed_before || !self.result.is_failure())
        {
            Some(gap) => {
                let minutes = usize::try_from(gap.as_secs() / 60).unwrap_or(usize::MAX);
                BYTES_PER_MINUTE
                    .saturating_mul(minutes.max(1))
                    .min(MAX_OUTPUT_BYTES)
            }
            None => MAX_OUTPUT_BYTES,
        };
        let (log, response) = (printable(log), printable(response));
        self.log = tail(&log, budget - response.len().min(budget / 2));
        self.response = tail(&response, budget - self.log.len());
    }
}

/// Replaces the control characters that a terminal would act on.
fn printable(text: &str) -> String {
    let is_unwanted = |letter: char| letter.is_control() && !matches!(letter, '\n' | '\t');
    text.trim_end().replace("\r\n", "\n").replace(is_unwanted, " ")
}

/// Returns the end of `text` in at most `limit` bytes, with an ellipsis if it is cut.
fn tail(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let start = text.len() - limit + '…'.len_utf8();
    format!("…{}", &text[text.ceil_char_boundary(start)..])
}
