//! Limits each function's write rate, because writes wear out SD cards.

use std::{collections::BTreeMap, time::Duration};

use api::FunctionName;

use super::KeyChanges;
use crate::{debts::Debts, time::Moment};

/// The sustained write rate allowed for one function, about 350 MB a day. Each controller writes three to five times as
/// much to its card, because values are stored as text, log files are first filled with zeros, and snapshots write
/// large values again.
const BYTES_PER_SECOND: u64 = 4 << 10;

/// How much a function may write in one burst.
const BURST_BYTES: u64 = 4 << 20;

/// A write rate limit for each function. Writes above the rate become a debt that is paid off over time.
#[derive(Debug, Default)]
pub struct Allowances(Debts<FunctionName, BYTES_PER_SECOND>);

impl Allowances {
    /// Returns how long `function` must wait before writing, or `None` if it can write now.
    pub fn wait(&self, function: &FunctionName, now: Moment) -> Option<Duration> {
        self.0.wait(function, BURST_BYTES, now)
    }

    /// Records the writes made at `now`.
    pub fn charge(&mut self, functions: &BTreeMap<FunctionName, KeyChanges>, now: Moment) {
        for (function, changes) in functions {
            let bytes = u64::try_from(changes.bytes()).unwrap_or(u64::MAX);
            self.0.charge(function.clone(), bytes, now);
        }
    }
}
