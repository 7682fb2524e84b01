//! Divides the concurrency limits for queued calls, callbacks and scheduled runs among namespaces.

use std::collections::BTreeMap;

use api::ids::DEFAULT_NAMESPACE;

use crate::{access::shares::Tier, state::State};

/// The maximum number of concurrent calls in each pool: one for `openfaas-fn`, and one for all other namespaces (see
/// [`crate::access::shares`]). The leader holds each running call's request in memory.
pub(super) const MAX_RUNNING: u64 = 64;

/// Returns the number of calls that may run at once in `namespace`.
pub(super) fn running_share(state: &State, namespace: &str) -> u64 {
    match Tier::of(state, namespace) {
        Tier::Default => MAX_RUNNING,
        Tier::Ordinary => MAX_RUNNING / 2,
        Tier::Pupil => MAX_RUNNING / 8,
    }
}

/// Counts each namespace's use of one concurrency limit.
#[derive(Debug)]
pub(super) struct Slots<'a> {
    state: &'a State,
    pool: u64,
    by_namespace: BTreeMap<&'a str, u64>,
    /// The sum over all namespaces but `openfaas-fn`, which has its own pool.
    others: u64,
}

impl<'a> Slots<'a> {
    pub(super) fn new(state: &'a State, pool: u64) -> Self {
        Self {
            state,
            pool,
            by_namespace: BTreeMap::new(),
            others: 0,
        }
    }

    pub(super) fn take(&mut self, namespace: &str, slots: u64) {
        *self
            .by_namespace
            .entry(self.state.account(namespace))
            .or_default() += slots;
        if namespace != DEFAULT_NAMESPACE {
            self.others += slots;
        }
    }

    /// Whether a function in `namespace` may start a call. The namespace's limit and the pool's limit are doubled if
    /// the function has nothing in progress (`is_first`). The pool's limit is doubled again if the whole namespace has
    /// nothing in progress. This leaves room for an idle function while others are busy.
    pub(super) fn has_room(&self, namespace: &str, share: u64, is_first: bool) -> bool {
        let used = self.by_namespace.get(self.state.account(namespace));
        let used = used.copied().unwrap_or_default();
        let factor = if is_first { 2 } else { 1 };
        let pool = self.pool * if used == 0 { 4 } else { factor };
        used < share * factor && (namespace == DEFAULT_NAMESPACE || self.others < pool)
    }
}
