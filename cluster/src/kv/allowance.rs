//! Limits each function's write rate, because writes wear out SD cards.

use std::{collections::BTreeMap, time::Duration};

use api::FunctionName;

use super::KeyChanges;
use crate::time::Moment;

/// Bytes per second that a function may write in the long run: some 350 MB a day. The card of each controller takes three to
/// five times as much: values are text there, the log first writes zeros, and snapshots repeat what is large.
const BYTES_PER_SECOND: u64 = 4 << 10;

/// For how long in advance: 4 MB at once.
const AHEAD: Duration = Duration::from_secs(1024);

/// A write rate limit for each function. Writes above the rate become a debt that is paid off over time.
#[derive(Debug, Default)]
pub struct Allowances {
    /// When each function will have paid off what it wrote; only those that have not yet.
    paid_off: BTreeMap<FunctionName, Moment>,
}

impl Allowances {
    /// How long `function` has to wait until it may write; `None` if it may now.
    pub fn wait(&self, function: &FunctionName, now: Moment) -> Option<Duration> {
        let debt = self.paid_off.get(function)?.since(now);
        debt.checked_sub(AHEAD).filter(|wait| !wait.is_zero())
    }

    /// Notes what is written at `now`.
    pub fn charge(&mut self, functions: &BTreeMap<FunctionName, KeyChanges>, now: Moment) {
        self.paid_off.retain(|_, paid_off| *paid_off > now);
        for (function, changes) in functions {
            let bytes = u64::try_from(changes.bytes()).unwrap_or(u64::MAX);
            let cost = Duration::from_micros(bytes.saturating_mul(1_000_000) / BYTES_PER_SECOND);
            let paid_off = self.paid_off.entry(function.clone()).or_default();
            *paid_off = (*paid_off).max(now).after(cost);
        }
    }
}
