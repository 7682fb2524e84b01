//! Limits each function's write rate, because writes wear out SD cards.

use std::{collections::BTreeMap, time::Duration};

use api::FunctionName;

use super::KeyChanges;
use crate::time::Moment;

/// The sustained write rate allowed for one function, about 350 MB a day. Each controller writes three to five times as
/// much to its card, because values are stored as text, log files are first filled with zeros, and snapshots write
/// large values again.
const BYTES_PER_SECOND: u64 = 4 << 10;

/// A function may write this many seconds' worth of data in one burst, which is 4 MB.
const BURST_WINDOW: Duration = Duration::from_secs(1024);

/// A write rate limit for each function. Writes above the rate become a debt that is paid off over time.
#[derive(Debug, Default)]
pub struct Allowances {
    /// When each function's past writes will have been paid off at the allowed rate. Functions with nothing to pay off
    /// are omitted.
    paid_off: BTreeMap<FunctionName, Moment>,
}

impl Allowances {
    /// Returns how long `function` must wait before writing, or `None` if it can write now.
    pub fn wait(&self, function: &FunctionName, now: Moment) -> Option<Duration> {
        let debt = self.paid_off.get(function)?.since(now);
        debt.checked_sub(BURST_WINDOW).filter(|wait| !wait.is_zero())
    }

    /// Records the writes made at `now`.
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
