//! The retry policy for queued calls, from the OpenFaaS annotations `com.openfaas.retry.*`
//! (docs/reference/openfaas.md).

use std::{collections::BTreeSet, time::Duration};

use api::{FunctionSpec, Message, backoff::Backoff, message, text::duration};

/// The statuses that are retried by default. They mean that the function or its node was busy or broken.
const DEFAULT_CODES: [u16; 6] = [408, 429, 500, 502, 503, 504];

const DEFAULT_ATTEMPTS: u32 = 10;
const DEFAULT_MIN_WAIT: Duration = Duration::from_secs(10);
const DEFAULT_MAX_WAIT: Duration = Duration::from_secs(120);

/// The longest retry delay that a response can request.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// A function's response to a queued call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptResponse {
    /// The HTTP status.
    pub status: u16,
    /// Whether the gateway responded instead of the function.
    pub by_gateway: bool,
    /// The retry delay that the response requests.
    pub retry_after: Option<Duration>,
}

/// The next step for a call after a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The call is done, and its response is final.
    Done,
    /// The call is retried after this delay.
    Retry(Duration),
    /// The call failed permanently, for this reason.
    Failed(Message),
}

/// How a function's failed calls are retried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Whether the function has any of the annotations. Only then is a scheduled run repeated.
    pub(super) is_requested: bool,
    attempts: u32,
    codes: BTreeSet<u16>,
    min_wait: Duration,
    max_wait: Duration,
}

impl RetryPolicy {
    /// Returns a function's policy, or the default if the function does not exist.
    pub fn of(spec: Option<&FunctionSpec>) -> Self {
        let annotation = |key: &str| {
            let annotations = &spec?.annotations;
            annotations.get(&format!("com.openfaas.retry.{key}"))
        };
        let wait = |key: &str| annotation(key).and_then(|text| duration::parse(text));
        let attempts = annotation("attempts").and_then(|text| text.trim().parse::<u32>().ok());
        let codes = annotation("codes").map(|text| {
            let codes = text.split(',').filter_map(|code| code.trim().parse().ok());
            codes.collect::<BTreeSet<u16>>()
        });
        let max_wait = wait("max_wait").unwrap_or(DEFAULT_MAX_WAIT);
        let min_wait = wait("min_wait").unwrap_or(DEFAULT_MIN_WAIT.min(max_wait));
        Self {
            is_requested: ["attempts", "codes", "min_wait", "max_wait"]
                .into_iter()
                .any(|key| annotation(key).is_some()),
            attempts: attempts.unwrap_or(DEFAULT_ATTEMPTS).max(1),
            codes: codes.unwrap_or_else(|| DEFAULT_CODES.into()),
            min_wait,
            max_wait: max_wait.max(min_wait),
        }
    }

    /// Returns the policy for a scheduled call that may have reached its function.
    pub(super) fn after_scheduled_run(self) -> Self {
        let attempts = if self.is_requested { self.attempts } else { 1 };
        Self { attempts, ..self }
    }

    /// Decides whether a call is done, is retried or has failed, given the response to attempt number `attempts`.
    pub fn evaluate(&self, response: AttemptResponse, attempts: u32) -> Verdict {
        if !response.by_gateway && !self.codes.contains(&response.status) {
            return Verdict::Done;
        }
        if attempts >= self.attempts {
            return Verdict::Failed(message!(
                "queue.attempts-exhausted",
                [
                    "it failed with status {status}",
                    "it failed {count} times, most recently with status {status}"
                ],
                count = attempts,
                status = response.status
            ));
        }
        let wait = Backoff::new(self.min_wait, self.max_wait).nth(attempts - 1);
        let requested = response.retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
        Verdict::Retry(wait.max(requested))
    }
}
