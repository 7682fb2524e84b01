//! Bounds the history of versions by forgetting the oldest, so that it never stands in the way of a deployment.
//!
//! `apply` depends on these limits, so changing any of them requires a new action. Unlike other pools, these include closed
//! classes, whose versions are the first to go.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionName, ids::DEFAULT_NAMESPACE, v1::TrialResult};

use super::{Entry, Record};
use crate::{
    access::shares::{Tier, settings_bytes},
    functions::{Function, source::SourceVersion},
    state::apply::Change,
};

/// The maximum number of replaced versions per function.
const MAX_REPLACED: usize = 10;

/// Returns how much of a pool a function's history uses.
type Charge = fn(&Function) -> u64;

/// The pools for the replicated state and for the cards, in bytes. `openfaas-fn` has one of each, and all other namespaces
/// share another.
const POOLS: [(u64, Charge); 2] = [(4 << 20, state_bytes), (128 << 20, file_bytes)];

/// The approximate size of a record, and of one platform of an image.
const RECORD_BYTES: usize = 256;

/// The approximate size of one path in a list, apart from its name.
const PATH_BYTES: usize = 96;

/// The least space that a file takes on a card.
const BLOCK_BYTES: u64 = 4 << 10;

fn state_bytes(function: &Function) -> u64 {
    let bytes = |entry: &Entry| {
        let platforms = entry
            .record
            .image
            .as_ref()
            .map_or(0, |facts| facts.variants.len());
        let lists = entry.files.iter();
        let paths = lists.flat_map(|files| files.deployed.keys().chain(&files.sent).chain(&files.written));
        let paths: usize = paths.map(|path| path.len() + PATH_BYTES).sum();
        entry.spec.as_deref().map_or(0, settings_bytes) + (RECORD_BYTES * (1 + platforms) + paths) as u64
    };
    function.history.replaced.iter().map(bytes).sum()
}

/// Returns the size of the data files that only replaced versions have.
fn file_bytes(function: &Function) -> u64 {
    let files = function.history.data_files();
    let mut sizes: BTreeMap<_, _> = files.map(|file| (&file.sha256, file.bytes)).collect();
    for stored in function.source.iter().flat_map(|source| source.data.values()) {
        sizes.remove(&stored.file.sha256);
    }
    sizes.into_values().map(|bytes| bytes.max(BLOCK_BYTES)).sum()
}

impl Function {
    /// Returns the newest replaced version that worked.
    fn last_passed(&self) -> Option<&Record> {
        let mut records = self.history.replaced.iter().map(|entry| &entry.record);
        records.rfind(|record| record.result == TrialResult::Passed)
    }

    /// Whether `source` is the code of the last version that worked, and broken saves could push it out. Other earlier code
    /// is dropped first.
    pub(crate) fn spares(&self, source: &SourceVersion) -> bool {
        let newest = self.history.replaced.last().map(|entry| entry.record.number);
        self.last_passed().is_some_and(|passed| {
            passed.code == Some(source.first_version())
                && (self.fallback.is_some() || Some(passed.number) != newest)
        })
    }

    /// Returns the position of the first code to drop from `sources`, which lists earlier code from old to new.
    pub(crate) fn next_code_to_drop(&self, sources: &[Arc<SourceVersion>]) -> usize {
        let index = sources.iter().position(|source| !self.spares(source));
        index.unwrap_or(0)
    }

    /// Returns whether the next version to forget is a fallback or the last that worked, and its number.
    fn next_to_forget(&self) -> Option<(bool, u64)> {
        let passed = self.last_passed().map(|record| record.number);
        let is_spared = |number: u64| {
            Some(number) == passed || self.fallbacks().any(|kept| kept.shown_number() == number)
        };
        let numbers = self.history.replaced.iter().map(|entry| entry.record.number);
        numbers.map(|number| (is_spared(number), number)).min()
    }

    fn forget_next(&mut self) {
        let next = self.next_to_forget().map(|(_, number)| number);
        let mut versions = self.history.unpack(&self.spec);
        versions.retain(|version| Some(version.record.number) != next);
        self.history.pack(versions, &self.spec);
    }
}

impl Change<'_> {
    /// Forgets versions until the history fits all limits again, after that of the function `name` has grown.
    pub(crate) fn limit_history(&mut self, name: &FunctionName) {
        let function = self.state.functions.get_mut(name);
        let Some(function) = function.filter(|function| !function.history.replaced.is_empty()) else {
            return;
        };
        while function.history.replaced.len() > MAX_REPLACED {
            Arc::make_mut(function).forget_next();
        }
        let namespace = name.namespace();
        for (pool, charge) in POOLS {
            let share = match Tier::of(self.state, namespace) {
                Tier::Default => pool,
                Tier::Ordinary => pool / 4,
                Tier::Pupil => pool / 16,
            };
            self.shrink_history(share, charge, |other| other == namespace);
            if namespace != DEFAULT_NAMESPACE {
                self.shrink_history(pool, charge, |other| other != DEFAULT_NAMESPACE);
            }
        }
    }

    /// Forgets versions in the namespaces that `count`, until their `charge` is at most `limit`.
    fn shrink_history(&mut self, limit: u64, charge: Charge, count: impl Fn(&str) -> bool) {
        let functions = self.state.functions.iter_mut();
        let mut functions: Vec<_> = functions
            .filter(|(name, function)| count(name.namespace()) && !function.history.replaced.is_empty())
            .map(|(_, function)| (charge(function), function))
            .collect();
        while functions.iter().map(|(used, _)| *used).sum::<u64>() > limit {
            let users = functions.iter_mut().filter(|(used, _)| *used > 0);
            let Some((used, function)) = users.min_by_key(|(_, function)| function.next_to_forget()) else {
                return;
            };
            Arc::make_mut(function).forget_next();
            *used = charge(function);
        }
    }
}
