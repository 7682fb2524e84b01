//! Counts recent writes to the cards, so that their rate can be limited.

use std::{collections::BTreeMap, time::Duration};

use crate::time::Moment;

/// The bytes that each key has written and not yet paid off, at `BYTES_PER_SECOND`.
#[derive(Debug)]
pub(crate) struct Debts<K, const BYTES_PER_SECOND: u64> {
    /// When each key will be free of debt. Keys that already are may be omitted.
    paid_off: BTreeMap<K, Moment>,
}

impl<K, const BYTES_PER_SECOND: u64> Default for Debts<K, BYTES_PER_SECOND> {
    fn default() -> Self {
        let paid_off = BTreeMap::new();
        Self { paid_off }
    }
}

impl<K: Ord, const BYTES_PER_SECOND: u64> Debts<K, BYTES_PER_SECOND> {
    fn time_for(bytes: u64) -> Duration {
        Duration::from_micros(bytes.saturating_mul(1_000_000) / BYTES_PER_SECOND)
    }

    /// Returns how long it takes until `key` owes at most `bytes`, or `None` if that is already so.
    pub(crate) fn wait(&self, key: &K, bytes: u64, now: Moment) -> Option<Duration> {
        let debt = self.paid_off.get(key)?.since(now);
        debt.checked_sub(Self::time_for(bytes))
            .filter(|wait| !wait.is_zero())
    }

    /// Records that `key` has written `bytes` at `now`.
    pub(crate) fn charge(&mut self, key: K, bytes: u64, now: Moment) {
        self.paid_off.retain(|_, paid_off| *paid_off > now);
        let paid_off = self.paid_off.entry(key).or_insert(now);
        *paid_off = paid_off.after(Self::time_for(bytes));
    }
}
