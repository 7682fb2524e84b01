//! Scheduled runs: their history, and the decisions that make each of them execute once.
//!
//! ```text
//! due ─► recorded as running ─► called ─┬─► result recorded
//!  │                                    └─► lost ─► the nodes are asked until it has ended ─► recorded as unknown
//!  └─► skipped or missed
//! ```
//!
//! Runs bypass the queue and its files. A run is recorded before it is called, and only the controller that recorded it
//! calls it, so no change of leader can repeat it. `triggers` finds the runs that are due, [`Runner`] decides what
//! happens to them, `attempt` interprets a call's outcome, and `search` the nodes' reports on a lost one.

mod apply;
mod attempt;
mod pending;
mod runner;
mod search;
#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeSet;

use api::{Message, NodeId, Timestamp, i18n};
use serde::{Deserialize, Serialize};

use super::triggers::Bookmark;
pub use apply::RunChanges;
pub use attempt::{Attempt, Call, Ending};
pub use runner::{Pass, Proposal, Runner, Turn};
pub use search::{Finding, Reply, Search};
pub(crate) use view::last_failure;

/// The number of records in a function's history.
const KEPT_RUNS: usize = 20;

/// A function's last scheduled runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunHistory {
    /// The revision of the last change.
    revision: u64,
    /// Oldest first.
    runs: Vec<Run>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) bookmark: Option<Bookmark>,
}

/// The record of a run's latest attempt, or of consecutive runs that were passed over for the same reason.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// Identifies the record, and the first attempt.
    id: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    retry: Option<Retry>,
    due: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    more: Option<More>,
    /// `None` if the run was passed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    started: Option<Timestamp>,
    result: RunResult,
    /// Whether the handler may still be going, although the run has a result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    may_be_going: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    will_retry: bool,
    /// The nodes that were down when the attempt started. They are forgotten when it has ended.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    down: BTreeSet<NodeId>,
    /// The duration in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ms: Option<u64>,
    /// The status of the function's response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    /// The explanation from a runtime or a gateway. Like the output, it is only for the function's owners.
    #[serde(flatten, with = "i18n::error")]
    error: Option<Message>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    log: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    response: String,
}

/// An attempt after the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Retry {
    key: u32,
    attempt: u32,
}

/// The further runs that a record stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct More {
    count: u32,
    until: Timestamp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum RunResult {
    #[default]
    Running,
    Succeeded,
    Failed,
    TimedOut,
    /// The function may or may not have run.
    Unknown,
    /// The function certainly did not run.
    NotStarted,
    /// Skipped, because an earlier run was going.
    Overlapped,
    /// Skipped, because an earlier run might have been going.
    Unconfirmed,
    /// Skipped, because an earlier run was waiting for its retry.
    Retrying,
    /// Missed, because the namespace had too many runs.
    Crowded,
    /// Missed, because the function was suspended.
    Paused,
    /// Missed, because no leader noticed it in time.
    Missed,
}

impl RunResult {
    fn is_failure(self) -> bool {
        matches!(
            self,
            Self::Failed | Self::TimedOut | Self::Unknown | Self::NotStarted
        )
    }
}

impl Run {
    /// Identifies the attempt to the nodes.
    fn key(&self) -> u32 {
        self.retry.map_or(self.id, |retry| retry.key)
    }

    fn attempts(&self) -> u32 {
        self.retry
            .map_or(self.started.is_some().into(), |retry| retry.attempt)
    }

    /// Returns the number of runs that the record stands for.
    fn count(&self) -> u32 {
        self.more.map_or(1, |more| more.count.saturating_add(1))
    }

    /// Whether the handler may be going.
    fn is_open(&self) -> bool {
        self.result == RunResult::Running || self.may_be_going
    }

    /// Whether a leader still has to deal with the run.
    fn is_live(&self) -> bool {
        self.is_open() || self.will_retry
    }

    /// Whether this record has news about the same attempt as `stored`. Two leaders may both have some.
    fn updates(&self, stored: &Self) -> bool {
        let rank = |run: &Self| {
            (
                run.result != RunResult::Running,
                run.result != RunResult::Unknown,
                !run.may_be_going,
                !run.will_retry,
                run.count(),
            )
        };
        self.key() == stored.key() && rank(self) > rank(stored)
    }
}

impl RunHistory {
    /// Returns the time at which the last run that started was due.
    pub(crate) fn last_started(&self) -> Option<Timestamp> {
        let run = self.runs.iter().rfind(|run| run.started.is_some())?;
        Some(run.due)
    }
}

/// Replaces the record with the same id, or else appends `run` and drops the oldest record if there are too many.
fn put(runs: &mut Vec<Run>, run: Run) {
    match runs.iter_mut().find(|other| other.id == run.id) {
        Some(other) => *other = run,
        None => runs.push(run),
    }
    if runs.len() > KEPT_RUNS
        && let Some(oldest) = runs.iter().position(|run| !run.is_live())
    {
        runs.remove(oldest);
    }
}
