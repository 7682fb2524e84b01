//! Enforces namespaces' shares of common resources on the leader. `cluster::access::shares` makes the decisions.

use std::{collections::BTreeMap, sync::Arc};

use cluster::{
    Action, State,
    access::shares::Exhausted,
    leader::admission::{Admission, Claim, admit},
};
use parking_lot::Mutex;

/// The resources claimed by changes that were admitted but are not applied yet. Counting these claims stops concurrent
/// changes from jointly exceeding a namespace's share. Clones use the same claims.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingClaims(Arc<Mutex<BTreeMap<u64, Vec<Claim>>>>);

/// A guard that reserves the resources claimed by one change. Dropping the guard releases them.
#[derive(Debug)]
pub(crate) struct Reservation {
    pending: PendingClaims,
    number: u64,
}

impl PendingClaims {
    /// Checks `action` against the namespaces' resource shares, and returns the action to propose.
    ///
    /// `state` is read while the pending claims are locked, so every earlier change is either in the state or still
    /// pending.
    pub(crate) fn admit(
        &self,
        state: impl FnOnce() -> Arc<State>,
        action: Action,
    ) -> Result<(Action, Reservation), Exhausted> {
        let mut all = self.0.lock();
        let claims: Vec<_> = all.values().flatten().cloned().collect();
        let Admission { action, claims } = admit(&state(), &claims, action)?;
        let number = all.last_key_value().map_or(0, |(last, _)| last + 1);
        all.insert(number, claims);
        let pending = self.clone();
        Ok((action, Reservation { pending, number }))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut all = self.pending.0.lock();
        all.remove(&self.number);
    }
}
