//! Records finished calls, and limits the number of dead letters.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::Message;

use crate::{
    QueueAction,
    access::shares::{Resource, share},
    state::{State, action::Action},
};

/// Finished calls that have yet to be recorded in the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settled {
    /// Calls that are done.
    pub done: BTreeSet<u64>,
    /// The calls that failed permanently, with the reasons.
    pub failed: BTreeMap<u64, Message>,
}

impl Settled {
    /// Whether there are no calls to record.
    pub fn is_empty(&self) -> bool {
        self.done.is_empty() && self.failed.is_empty()
    }

    /// Returns the action that records the calls' results. Each new dead letter may cause an older one in the same
    /// namespace to be deleted.
    pub fn action(&self, state: &State) -> Action {
        let mut newly_failed = BTreeMap::<&str, usize>::new();
        for (call, ..) in self
            .failed
            .keys()
            .filter_map(|number| state.queue().call(*number))
        {
            *newly_failed
                .entry(state.account(call.function.namespace()))
                .or_default() += 1;
        }
        let displaced = newly_failed
            .into_iter()
            .flat_map(|(account, count)| displaced(state, account, count));
        let done = self.done.iter().copied().chain(displaced).collect();
        QueueAction::settle(done, self.failed.clone()).into()
    }
}

/// Returns the dead letters to delete to make room for `new` more. Dead letters may use a tenth of a namespace's limit
/// on queued calls, and half of its limit on queued bytes.
fn displaced(state: &State, account: &str, new: usize) -> Vec<u64> {
    let failed = state
        .queue()
        .calls()
        .filter(|(_, call, _)| call.failed.is_some() && state.account(call.function.namespace()) == account);
    let mut failed: Vec<_> = failed.collect();
    let mut counts = BTreeMap::<_, usize>::new();
    for (_, call, _) in &failed {
        *counts.entry(&call.function).or_default() += 1;
    }
    // First delete the dead letters of functions that do not exist. Then delete from the function with the most dead
    // letters, oldest first.
    failed.sort_by_key(|(_, call, _)| {
        (
            state.function(&call.function).is_some(),
            Reverse(counts[&call.function]),
        )
    });
    let failed: Vec<_> = failed
        .into_iter()
        .map(|(number, _, batch)| (number, batch.bytes / batch.calls.len() as u64))
        .collect();
    let mut count = (failed.len() + new) as u64;
    let mut bytes: u64 = failed.iter().map(|(_, bytes)| bytes).sum();
    let max_count = share(state, account, Resource::QueuedCalls).div_ceil(10);
    let max_bytes = share(state, account, Resource::QueuedBytes) / 2;
    let displaced = failed.into_iter().take(new).take_while(|(_, size)| {
        let is_crowded = count > max_count || bytes > max_bytes;
        (count, bytes) = (count - 1, bytes - size);
        is_crowded
    });
    displaced.map(|(number, _)| number).collect()
}
