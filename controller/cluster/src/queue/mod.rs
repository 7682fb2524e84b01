//! Queued calls (`POST /async-function/…`): their order, retries and dead letters.
//!
//! ```text
//! accepted ─► waiting ─► running ─┬─► done: removed
//!                ▲                ├─► failed: retried later
//!                └────────────────┤
//!                                 └─► dead letter: stored until a user retries or deletes it
//! ```
//!
//! The state lists the calls. The controllers store the requests in files, so that snapshots do not rewrite every
//! body. Scheduled [`runs`] are not queued.

mod action;
pub(crate) mod apply;
mod dispatcher;
pub mod events;
mod retry;
pub mod runs;
mod settled;
mod slots;
#[cfg(test)]
mod tests;
pub mod topics;
pub mod triggers;

use std::{collections::BTreeMap, sync::Arc};

use api::{
    FunctionName, Message, Revision, Timestamp, i18n, message::Argument, migrate::without_credentials,
    v1::CallOrigin,
};
use serde::{Deserialize, Serialize};

use crate::state::State;

pub use action::QueueAction;
pub use dispatcher::{Attempts, CallbackSlot, Dispatcher, QueueStats};
pub use retry::{AttemptResponse, RetryPolicy, Verdict};
pub use settled::Settled;

/// The queued calls.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Queue {
    /// Number of the next call.
    pub(crate) next: u64,
    /// The number of times that users have retried dead letters.
    #[serde(default)]
    pub(crate) retries: u64,
    /// The calls, grouped into batches that were accepted together. The key is the number of the batch's first call.
    pub(crate) batches: BTreeMap<u64, Arc<CallBatch>>,
    /// When each function was last triggered by its schedule, a message or an event.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) fired: BTreeMap<FunctionName, Timestamp>,
    /// Each function's last scheduled runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) runs: BTreeMap<FunctionName, Arc<runs::RunHistory>>,
    /// Restored functions whose queued calls have not been restored yet, each with the revision of its backup.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) restoring: BTreeMap<FunctionName, Revision>,
    /// The events that are waiting to be turned into calls to their subscribers.
    #[serde(default, skip_serializing_if = "events::Outbox::is_unused")]
    pub(crate) events: events::Outbox,
}

/// Calls that were accepted together. Their requests are in one file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallBatch {
    /// The name of the file that holds the batch's requests on the controllers.
    pub file: String,
    /// The size of the file.
    pub bytes: u64,
    /// When the calls were accepted.
    pub at: Timestamp,
    /// The calls, by number.
    pub calls: BTreeMap<u64, QueuedCall>,
}

/// One queued call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueuedCall {
    /// The call's `X-Call-Id`.
    pub id: String,
    /// The function.
    pub function: FunctionName,
    /// The call's origin, if it was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<CallOrigin>,
    /// The reason for the failure, if this is a dead letter.
    #[serde(flatten, with = "i18n::failed")]
    pub failed: Option<Message>,
}

impl QueuedCall {
    /// Creates a call that has not failed.
    pub fn new(id: String, function: FunctionName) -> Self {
        Self {
            id,
            function,
            origin: None,
            failed: None,
        }
    }

    /// Records what queued the call.
    #[must_use]
    pub fn with_origin(self, origin: CallOrigin) -> Self {
        Self {
            origin: Some(origin),
            ..self
        }
    }

    /// Returns the reason to show if this is a dead letter. It contains no credentials.
    pub fn failure(&self) -> Option<Message> {
        self.failed.clone().map(without_credentials)
    }

    /// Returns the attempt count from a dead letter's failure message.
    fn recorded_attempts(&self) -> Option<u32> {
        match self.failed.as_ref()?.id()?.args.get("count")? {
            Argument::Text(count) => count.parse().ok(),
            _ => None,
        }
    }
}

impl Queue {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the calls in order, each with its number and batch.
    pub fn calls(&self) -> impl Iterator<Item = (u64, &QueuedCall, &CallBatch)> {
        self.batches.values().flat_map(|batch| {
            let calls = batch.calls.iter();
            calls.map(|(number, call)| (*number, call, batch.as_ref()))
        })
    }

    /// Returns the call `number`, with its batch and its index in the batch's file.
    pub fn call(&self, number: u64) -> Option<(&QueuedCall, &CallBatch, usize)> {
        let (first, batch) = self.batches.range(..=number).next_back()?;
        let index = usize::try_from(number - first).ok()?;
        Some((batch.calls.get(&number)?, batch, index))
    }

    /// Returns the names of all files that hold queued requests.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        self.batches.values().map(|batch| batch.file.as_str())
    }

    /// When `function` was last triggered by its schedule, a message or an event.
    pub fn fired(&self, function: &FunctionName) -> Option<Timestamp> {
        self.fired.get(function).copied()
    }
}

impl CallBatch {
    /// Returns each namespace in the batch, with its number of calls and its share of the file size. New batches have only one
    /// namespace, but stored ones may have several.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        let mut counts = BTreeMap::<&str, u64>::new();
        for call in self.calls.values() {
            *counts.entry(call.function.namespace()).or_default() += 1;
        }
        let (bytes, all) = (self.bytes, self.calls.len() as u64);
        counts
            .into_iter()
            .map(move |(namespace, calls)| (namespace, calls, bytes * calls / all))
    }
}

impl State {
    /// The queued calls.
    pub fn queue(&self) -> &Queue {
        &self.queue
    }
}
