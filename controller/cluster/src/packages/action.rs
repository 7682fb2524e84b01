//! The actions that change packages, and their state transitions. The leader checks the [`super::limits`].

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use api::{FunctionName, Message, i18n, message, packages::WheelsByTarget};
use serde::{Deserialize, Serialize};

use crate::{
    packages::{Index, Lock, Wheel},
    roles::{Permission, Requirement},
    state::{
        State,
        action::FeatureAction,
        activity::{About, Kind},
        apply::Change,
        message_ids::stored,
        outcome::Refusal,
    },
};

/// A change to Python packages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PackageAction {
    /// Create a package lock, or add wheels for more Python targets to an existing lock.
    PutLock {
        /// The function that needs the lock.
        function: FunctionName,
        /// The key of the function's requirements.
        key: String,
        /// The wheels for each target (Python version and platform).
        targets: WheelsByTarget,
        /// The details of each wheel in `targets`, by SHA-256.
        wheels: BTreeMap<String, Arc<Wheel>>,
        /// The Python targets to remove from the lock, because no node uses them any more.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        retire: BTreeSet<String>,
        /// The package locks to remove if they are still unused. Downloaded wheels that no other lock needs are removed
        /// too.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        evict: BTreeSet<String>,
    },
    /// Register an uploaded wheel.
    PutWheel {
        /// The SHA-256 of the file.
        sha256: String,
        /// The wheel.
        wheel: Arc<Wheel>,
        /// The locks to remove if they are still unused, as in [`Self::PutLock`].
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        evict: BTreeSet<String>,
    },
    /// Remove a wheel that no function uses.
    RemoveWheel {
        /// The wheel's file name.
        file: String,
    },
    /// Set the package indexes that wheels are downloaded from.
    SetPackageIndex {
        /// The indexes, or `None` for the default ones.
        index: Option<Index>,
    },
    /// Record that a function's packages are not available for some nodes.
    NotePackages {
        /// The function.
        function: FunctionName,
        /// The text of the event.
        #[serde(flatten, with = "i18n::text")]
        text: Message,
    },
}

impl PackageAction {
    /// Creates a [`Self::NotePackages`].
    pub fn unavailable(function: FunctionName, reason: Message) -> Self {
        let text = stored(message!(
            "packages.unavailable",
            "The packages of {name} are not available on every Pi: {reason}",
            name = function,
            reason
        ));
        Self::NotePackages { function, text }
    }
}

impl FeatureAction for PackageAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::PutLock {
                function,
                key,
                targets,
                wheels,
                retire,
                evict,
            } => change.put_lock(function, key, targets, wheels, &retire, &evict),
            Self::PutWheel { sha256, wheel, evict } => change.put_wheel(sha256, wheel, &evict),
            Self::RemoveWheel { file } => return change.remove_wheel(&file),
            Self::SetPackageIndex { index } => change.set_package_index(index),
            Self::NotePackages { function, text } => {
                change.record(Kind::Function, About::function(function), text);
            }
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        match self {
            Self::PutLock { function, .. } => Requirement::functions_in([function.namespace()]),
            // All namespaces share the wheels.
            Self::PutWheel { .. } | Self::RemoveWheel { .. } => {
                Requirement::global(Permission::ChangeFunctions)
            }
            Self::SetPackageIndex { .. } | Self::NotePackages { .. } => {
                Requirement::global(Permission::ChangeNodes)
            }
        }
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::PutLock { .. } | Self::PutWheel { .. })
    }
}

impl fmt::Display for PackageAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PutLock { function, .. } => write!(f, "lock the packages of {function}"),
            Self::PutWheel { wheel, .. } => write!(f, "put wheel {}", wheel.file),
            Self::RemoveWheel { file } => write!(f, "remove wheel {file}"),
            Self::SetPackageIndex { .. } => f.write_str("set the package index"),
            Self::NotePackages { function, .. } => write!(f, "record that {function} lacks packages"),
        }
    }
}

impl State {
    /// Checks that no function uses the wheel named `file`.
    ///
    /// # Errors
    /// A message that names one of the functions.
    pub fn check_wheel_unused(&self, file: &str) -> Result<(), Message> {
        let users = self.wheel_users();
        let named = self
            .packages
            .wheels
            .iter()
            .filter(|(_, wheel)| wheel.file == file);
        match named.filter_map(|(sha256, _)| users.get(sha256)).flatten().next() {
            None => Ok(()),
            Some(name) => Err(message!(
                "packages.wheel-in-use",
                "{file} is used by {name}; remove the package from that function first",
                file,
                name = name.to_string()
            )),
        }
    }
}

impl Change<'_> {
    fn put_lock(
        &mut self,
        function: FunctionName,
        key: String,
        targets: WheelsByTarget,
        wheels: BTreeMap<String, Arc<Wheel>>,
        retire: &BTreeSet<String>,
        evict: &BTreeSet<String>,
    ) {
        let lock = self.state.packages.locks.entry(key.clone()).or_insert_with(|| {
            Arc::new(Lock {
                namespace: function.namespace().to_owned(),
                targets: BTreeMap::new(),
            })
        });
        let lock = Arc::make_mut(lock);
        lock.targets.retain(|target, _| !retire.contains(target));
        for (target, wheels) in targets {
            lock.targets.entry(target).or_insert(wheels);
        }
        let count = lock.wheels().collect::<BTreeSet<_>>().len();
        for (sha256, wheel) in wheels {
            self.state.packages.wheels.entry(sha256).or_insert(wheel);
        }
        self.drop_unused_locks(|other, _| other != key && evict.contains(other));
        if count > 0 {
            let text = message!(
                "packages.locked",
                [
                    "The packages of {name} were locked to 1 wheel.",
                    "The packages of {name} were locked to {count} wheels."
                ],
                name = function,
                count
            );
            self.record(Kind::Function, About::function(function), text);
        }
    }

    /// Registers a wheel. Unused locks that pin another version of the same package are removed, so that the next
    /// function to be deployed can use the new wheel.
    fn put_wheel(&mut self, sha256: String, wheel: Arc<Wheel>, evict: &BTreeSet<String>) {
        let text = message!(
            "packages.uploaded",
            "The wheel {file} was uploaded.",
            file = wheel.file
        );
        let package = wheel.package();
        let others = self.wheels_where(|other| other.package() == package && other.file != wheel.file);
        self.state.packages.wheels.insert(sha256, wheel);
        self.drop_unused_locks(|key, lock| {
            evict.contains(key) || lock.wheels().any(|hash| others.contains(hash))
        });
        self.record(Kind::Package, About::bramble(), text);
    }

    fn remove_wheel(&mut self, file: &str) -> Result<(), Refusal> {
        self.state.check_wheel_unused(file).map_err(Refusal::Quota)?;
        let named = self.wheels_where(|wheel| wheel.file == file);
        self.state
            .packages
            .wheels
            .retain(|sha256, _| !named.contains(sha256));
        self.drop_unused_locks(|_, lock| lock.wheels().any(|hash| named.contains(hash)));
        let text = message!("packages.removed", "The wheel {file} was removed.", file);
        self.record(Kind::PackageRemoved, About::bramble(), text);
        Ok(())
    }

    pub(crate) fn set_package_index(&mut self, index: Option<Index>) {
        self.state.packages.index = index;
        let text = message!("packages.index-changed", "The package index was changed.");
        self.record(Kind::Package, About::bramble(), text);
    }

    fn wheels_where(&self, matches: impl Fn(&Wheel) -> bool) -> BTreeSet<String> {
        let wheels = self.state.packages.wheels.iter();
        let found = wheels.filter(|(_, wheel)| matches(wheel));
        found.map(|(sha256, _)| sha256.clone()).collect()
    }

    /// Removes the package locks that were created for `namespace`, and their wheels. A lock or wheel that is still in
    /// use is transferred to a namespace that uses it.
    pub(crate) fn release_packages(&mut self, namespace: &str) {
        self.drop_unused_locks(|_, lock| lock.namespace == namespace);
        let users = self.state.locks_in_use();
        let users: BTreeMap<_, _> = users.map(|(name, key, _)| (key.clone(), name.clone())).collect();
        let packages = &mut self.state.packages;
        for (key, lock) in &mut packages.locks {
            if let Some(user) = users.get(key).filter(|_| lock.namespace == namespace) {
                user.namespace().clone_into(&mut Arc::make_mut(lock).namespace);
            }
        }
        for (sha256, wheel) in &mut packages.wheels {
            if wheel.downloaded_for.as_deref() == Some(namespace) {
                let mut locks = packages.locks.values();
                let lock = locks.find(|lock| lock.wheels().any(|listed| listed == sha256));
                Arc::make_mut(wheel).downloaded_for = lock.map(|lock| lock.namespace.clone());
            }
        }
    }

    /// Removes the unused locks that match `predicate`, and the downloaded wheels that no remaining lock lists.
    fn drop_unused_locks(&mut self, predicate: impl Fn(&str, &Lock) -> bool) {
        let unused = self.state.unused_locks();
        let packages = &mut self.state.packages;
        packages
            .locks
            .retain(|key, lock| !(unused.contains(key) && predicate(key, lock)));
        let listed: BTreeSet<&String> = packages.locks.values().flat_map(|lock| lock.wheels()).collect();
        packages
            .wheels
            .retain(|sha256, wheel| wheel.downloaded_for.is_none() || listed.contains(sha256));
    }
}
