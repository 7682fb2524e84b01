//! Python packages: the wheels that the bramble stores, and the package locks. Like a lock file, a package lock lists
//! the exact wheels for a set of requirements.
//!
//! Locks are looked up by a key derived from `requirements.txt`, so functions with the same requirements share a lock,
//! and stored source code needs no reference to it. A function whose requirements have no lock runs without packages.
//!
//! The controller runs pip and stores the files (docs/internals/architecture.md#runtimes).

mod action;
pub mod limits;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use action::PackageAction;
use api::{
    FunctionName,
    functions::source::Source,
    packages::{Requirements, WheelsByTarget, wheel_name},
    v1,
};
use serde::{Deserialize, Serialize};

use crate::{sealed::Sealed, state::State};

/// The replicated data about packages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Packages {
    /// The package indexes that an admin has set, or `None` for the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<Index>,
    /// The stored wheels, by SHA-256.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub wheels: BTreeMap<String, Arc<Wheel>>,
    /// The package locks, by [`Requirements::key`]. Unused locks stay until their storage space is needed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub locks: BTreeMap<String, Arc<Lock>>,
}

/// The indexes that wheels are downloaded from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// The index URLs without credentials.
    pub shown: Vec<String>,
    /// The index URLs including credentials, one per line, encrypted.
    pub urls: Sealed,
}

/// A stored wheel. Its file is on the controllers' cards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wheel {
    /// The file name.
    pub file: String,
    /// The size of the file.
    pub bytes: u64,
    /// The size of the unpacked contents.
    pub unpacked_bytes: u64,
    /// The namespace that the wheel was downloaded for, or `None` if a user uploaded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downloaded_for: Option<String>,
}

impl Wheel {
    /// Returns the wheel's normalised package name.
    fn package(&self) -> Option<String> {
        wheel_name(&self.file).ok().map(|(name, _)| name)
    }
}

/// The wheels that satisfy a set of requirements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The namespace that the lock was created for.
    pub namespace: String,
    /// The wheels for each target (Python version and platform). A target's wheels never change once they are set.
    pub targets: WheelsByTarget,
}

impl Lock {
    /// Returns the SHA-256 hash of every wheel in the lock, across all Python targets.
    pub fn wheels(&self) -> impl Iterator<Item = &String> {
        self.targets.values().flatten()
    }
}

impl Packages {
    pub(crate) fn is_unused(&self) -> bool {
        self.index.is_none() && self.wheels.is_empty() && self.locks.is_empty()
    }

    /// Returns the key and the package lock for the requirements of `source`.
    pub fn lock_of(&self, source: &Source) -> Option<(&String, &Arc<Lock>)> {
        let text = source.requirements().filter(|_| !self.locks.is_empty())?;
        self.locks.get_key_value(&Requirements::parse(text).ok()?.key()?)
    }
}

impl State {
    /// The Python packages.
    pub fn packages(&self) -> &Packages {
        &self.packages
    }

    /// Returns each function with the package locks that its replicas need. Old replicas that are being replaced count
    /// too.
    pub(crate) fn locks_in_use(&self) -> impl Iterator<Item = (&FunctionName, &String, &Arc<Lock>)> {
        self.functions.iter().flat_map(move |(name, function)| {
            let sources = function.source.iter().chain(function.older_sources.values());
            let locks = sources.filter_map(move |version| self.packages.lock_of(&version.source));
            locks.map(move |(key, lock)| (name, key, lock))
        })
    }

    /// Returns the keys of the package locks that no function needs.
    pub(crate) fn unused_locks(&self) -> BTreeSet<String> {
        let used: BTreeSet<&String> = self.locks_in_use().map(|(_, key, _)| key).collect();
        let keys = self.packages.locks.keys();
        keys.filter(|key| !used.contains(key)).cloned().collect()
    }

    /// Maps each wheel's SHA-256 hash to the functions that use the wheel.
    pub(crate) fn wheel_users(&self) -> BTreeMap<&String, BTreeSet<&FunctionName>> {
        let mut users = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, _, lock) in self.locks_in_use() {
            for sha256 in lock.wheels() {
                users.entry(sha256).or_default().insert(name);
            }
        }
        users
    }
}

/// Lists the stored wheels by file name.
pub fn list(state: &State) -> Vec<v1::Wheel> {
    let users = state.wheel_users();
    let view = |(sha256, wheel): (&String, &Arc<Wheel>)| {
        let used_by = users.get(sha256).into_iter().flatten();
        v1::Wheel {
            file: wheel.file.clone(),
            sha256: sha256.clone(),
            size_bytes: wheel.bytes,
            uploaded: wheel.downloaded_for.is_none(),
            used_by: used_by.map(ToString::to_string).collect(),
        }
    };
    let mut wheels: Vec<_> = state.packages.wheels.iter().map(view).collect();
    wheels.sort_by_key(|wheel| wheel.file.to_lowercase());
    wheels
}
