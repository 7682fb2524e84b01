//! The actions that change queued calls, scheduled runs and MQTT subscriptions.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
    sync::Arc,
};

use api::{FunctionName, Message, Revision, Timestamp, i18n};
use serde::{Deserialize, Serialize};

use crate::{
    queue::{QueuedCall, runs::RunChanges},
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, message_ids::stored, outcome::Refusal},
};

/// A change to queued calls, scheduled runs and MQTT subscriptions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QueueAction {
    /// Queue calls whose requests are stored on a majority of the controllers.
    QueueCalls {
        /// Name of the file with the requests.
        file: String,
        /// The size of the file.
        bytes: u64,
        /// The calls, in the same order as their requests in the file.
        calls: Vec<QueuedCall>,
        /// The functions that were triggered by a schedule or an MQTT message, each with the time of the run.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        fired: BTreeMap<FunctionName, Timestamp>,
    },
    /// Queue the calls for waiting events, and mark the events as handled.
    QueueEvents {
        /// The range of event numbers handled for each function. Each range must start at that function's first
        /// unhandled event.
        handled: BTreeMap<FunctionName, Range<u64>>,
        /// The name of the file that holds the requests, or an empty string if there are no calls.
        file: String,
        /// The size of the file.
        bytes: u64,
        /// The calls, in the same order as their requests in the file.
        calls: Vec<QueuedCall>,
        /// The time to record as each function's last run.
        fired: BTreeMap<FunctionName, Timestamp>,
    },
    /// Record the results of queued calls.
    SettleCalls {
        /// Calls that are done, or deleted by a user.
        done: BTreeSet<u64>,
        /// The calls that failed permanently, with the reasons.
        #[serde(flatten, with = "i18n::failed::or_empty")]
        failed: BTreeMap<u64, Message>,
    },
    /// Retry dead letters.
    RetryCalls {
        /// The numbers of the calls.
        calls: BTreeSet<u64>,
    },
    /// Record the starts and results of scheduled runs, and the runs that were passed over.
    RecordRuns {
        /// The revision that the records are based on. The action is refused if one of the histories is newer.
        seen: Revision,
        /// The changes for each function.
        of: BTreeMap<FunctionName, RunChanges>,
    },
    /// Store the state of the MQTT broker session, so that the next leader can resume it.
    RecordMqtt {
        /// The complete session state, which replaces the stored one.
        record: Arc<super::topics::Record>,
    },
}

impl QueueAction {
    /// Creates a [`Self::SettleCalls`].
    pub fn settle(done: BTreeSet<u64>, reasons: BTreeMap<u64, Message>) -> Self {
        let failed = reasons
            .into_iter()
            .map(|(number, reason)| (number, stored(reason)))
            .collect();
        Self::SettleCalls { done, failed }
    }
}

impl FeatureAction for QueueAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::QueueCalls {
                file,
                bytes,
                calls,
                fired,
            } => change.queue_calls(file, bytes, calls, fired),
            Self::QueueEvents {
                handled,
                file,
                bytes,
                calls,
                fired,
            } => {
                change.advance_cursors(handled)?;
                change.queue_calls(file, bytes, calls, fired);
            }
            Self::SettleCalls { done, failed } => change.settle_calls(&done, failed),
            Self::RetryCalls { calls } => change.retry_calls(&calls),
            Self::RecordRuns { seen, of } => change.record_runs(seen, of)?,
            Self::RecordMqtt { record } => change.state.mqtt = Some(record),
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        let namespace_of = |number: &u64| Some(state.queue().call(*number)?.0.function.namespace());
        match self {
            Self::QueueCalls { calls, .. } => {
                Requirement::functions_in(calls.iter().map(|call| call.function.namespace()))
            }
            Self::SettleCalls { done, failed, .. } => {
                Requirement::functions_in(done.iter().chain(failed.keys()).filter_map(namespace_of))
            }
            Self::RetryCalls { calls } => Requirement::functions_in(calls.iter().filter_map(namespace_of)),
            Self::QueueEvents { .. } | Self::RecordRuns { .. } | Self::RecordMqtt { .. } => {
                Requirement::global(Permission::ChangeNodes)
            }
        }
    }

    fn takes_space(&self) -> bool {
        matches!(
            self,
            Self::QueueCalls { .. } | Self::QueueEvents { .. } | Self::RecordRuns { .. }
        )
    }
}

impl fmt::Display for QueueAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QueueCalls { calls, .. } => write!(f, "queue {} calls", calls.len()),
            Self::QueueEvents { calls, .. } => write!(f, "queue {} calls for events", calls.len()),
            Self::SettleCalls { done, failed, .. } => {
                write!(
                    f,
                    "settle queued calls: {} done, {} failed",
                    done.len(),
                    failed.len()
                )
            }
            Self::RetryCalls { calls } => write!(f, "retry {} queued calls", calls.len()),
            Self::RecordRuns { of, .. } => write!(f, "record the scheduled runs of {} functions", of.len()),
            Self::RecordMqtt { .. } => f.write_str("record the MQTT subscriptions"),
        }
    }
}
