//! Each namespace's share of wheel storage, downloads and pip run time.
//!
//! As with other [shares](crate::access::shares), `openfaas-fn` has its own pool, and all other namespaces share a
//! second pool. Uploaded wheels count towards `openfaas-fn`. A downloaded wheel counts towards the namespace that first
//! needed it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{Message, Timestamp, ids::DEFAULT_NAMESPACE, message};

use crate::{
    access::shares::{Tier, shares_pool},
    packages::PackageAction,
    state::{State, command::Command},
    time::Moment,
};

/// The size of each pool of wheel storage, in bytes.
pub const STORAGE_POOL: u64 = 256 << 20;

/// The bytes that each pool may download per hour.
const DOWNLOAD_POOL: u64 = 4 * STORAGE_POOL;

/// The part of the shared download pool that is reserved for each namespace's first [`FIRST_DOWNLOADS`] bytes.
const RESERVE: u64 = DOWNLOAD_POOL / 4;
const FIRST_DOWNLOADS: u64 = 16 << 20;

/// The minimum storage charged for a wheel, which limits the number of wheels.
const MIN_WHEEL_BYTES: u64 = 256 << 10;

/// The storage charged for each package lock, and for each wheel that the lock lists. This limits the size of the
/// replicated state.
const LOCK_ENTRY: u64 = 32 << 10;

/// Once a package lock covers this many Python targets, the targets that no node uses are dropped. Keeping them until
/// then lets a node roll back an update without internet access.
const MAX_TARGETS: usize = 6;

const HOUR: Duration = Duration::from_secs(3600);

/// Returns the part of `pool` that `namespace` may use.
fn share(state: &State, namespace: &str, pool: u64) -> u64 {
    match Tier::of(state, namespace) {
        Tier::Default => pool,
        Tier::Ordinary => pool / 2,
        // Enough for pandas and Matplotlib. A class usually needs the same wheels, which count only once.
        Tier::Pupil => pool / 4,
    }
}

/// Sums `amounts` twice: for `namespace` alone, and for all namespaces in its pool.
fn totals<'a>(namespace: &str, amounts: impl Iterator<Item = (&'a str, u64)>) -> (u64, u64) {
    let in_pool =
        amounts.filter(|(other, _)| (*other == DEFAULT_NAMESPACE) == (namespace == DEFAULT_NAMESPACE));
    in_pool.fold((0, 0), |(own, all), (other, amount)| {
        (own + if other == namespace { amount } else { 0 }, all + amount)
    })
}

/// Returns the storage that `namespace` uses, and the storage that its pool uses.
fn stored(state: &State, namespace: &str) -> (u64, u64) {
    let wheels = state.packages.wheels.values().map(|wheel| {
        // Nodes store wheels unpacked.
        let bytes = wheel.bytes.max(wheel.unpacked_bytes / 4).max(MIN_WHEEL_BYTES);
        (
            wheel.downloaded_for.as_deref().unwrap_or(DEFAULT_NAMESPACE),
            bytes,
        )
    });
    let locks = state.packages.locks.values();
    let locks = locks.map(|lock| {
        (
            lock.namespace.as_str(),
            LOCK_ENTRY * (1 + lock.wheels().count() as u64),
        )
    });
    totals(
        namespace,
        wheels
            .chain(locks)
            .filter(|(other, _)| shares_pool(state, namespace, other)),
    )
}

/// Returns the keys of the package locks that replaced versions have, outside closed classes.
fn locks_in_history(state: &State) -> BTreeSet<String> {
    let sources = state.functions().values().flat_map(|function| {
        let earlier = function.earlier_sources.uncompressed().iter();
        earlier.filter(|source| function.history.refers_to(source))
    });
    let locks = sources.filter_map(|saved| state.packages.lock_of(&saved.source));
    locks.map(|(key, _)| key.clone()).collect()
}

/// Checks that there is enough storage for `action`. If necessary, the returned action also evicts unused package
/// locks: first in its own namespace, then in all namespaces, and last those that a rollback would need. The `recent`
/// locks stay, because source code that needs them is about to be saved.
///
/// # Errors
/// A message that names the limit. An action that needs no more storage is always admitted.
pub fn admit(
    state: &State,
    action: PackageAction,
    recent: &BTreeSet<String>,
) -> Result<PackageAction, Message> {
    let namespace = match &action {
        PackageAction::PutLock { function, .. } => function.namespace(),
        _ => DEFAULT_NAMESPACE,
    };
    let (share, before) = (share(state, namespace, STORAGE_POOL), stored(state, namespace));
    let unused = &state.unused_locks() - recent;
    let spare = &unused - &locks_in_history(state);
    let own = |keys: &BTreeSet<String>| -> BTreeSet<String> {
        let is_own = |key: &&String| state.packages.locks[*key].namespace == namespace;
        keys.iter().filter(is_own).cloned().collect()
    };
    let (own_spare, own_unused) = (own(&spare), own(&unused));
    let steps = [BTreeSet::new(), own_spare, spare, own_unused].map(|keys| (keys, false));
    let mut is_share_full = false;
    for (keys, is_last) in steps.into_iter().chain([(unused, true)]) {
        let mut action = action.clone();
        if let PackageAction::PutLock { evict, .. } | PackageAction::PutWheel { evict, .. } = &mut action {
            *evict = keys;
        }
        if let PackageAction::PutLock { key, retire, .. } = &mut action
            && let Some(lock) = state.packages.locks.get(key)
            && (is_last || lock.targets.len() >= MAX_TARGETS)
        {
            *retire = lock.targets.keys().cloned().collect();
            for python in state.nodes.values().filter_map(|node| node.facts.python.as_ref()) {
                retire.remove(&python.target());
                retire.remove(&python.exact_target());
            }
        }
        let mut trial = state.clone();
        trial.apply(Command::by_bramble(Timestamp::default(), action.clone()));
        let (own, all) = stored(&trial, namespace);
        is_share_full = own > share.max(before.0);
        if !is_share_full && all <= STORAGE_POOL.max(before.1) {
            return Ok(action);
        }
    }
    Err(
        if is_share_full && before.0 == 0 && namespace != DEFAULT_NAMESPACE {
            message!(
                "packages.larger-than-share",
                "these packages are larger than the {limit} MiB that namespace {namespace} may store; ask an admin to upload their wheels, which then do not count",
                namespace,
                limit = share >> 20
            )
        } else if is_share_full {
            message!(
                "packages.share-full",
                "the packages of namespace {namespace} would exceed its share of {limit} MiB; remove packages that you no longer need, or ask an admin to upload the wheels",
                namespace,
                limit = share >> 20
            )
        } else {
            message!(
                "packages.pool-full",
                "the packages of all namespaces would exceed the limit of {limit} MiB; ask an admin to upload the wheels, or to remove unused functions",
                limit = STORAGE_POOL >> 20
            )
        },
    )
}

/// The time and downloads spent on installing packages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// The time that pip runs, including its downloads.
    pub time: Duration,
    /// The downloaded bytes.
    pub bytes: u64,
}

/// The pip time and downloads that each namespace has used in the current hour. They are tracked only in the leader's
/// memory.
#[derive(Debug, Default)]
pub struct Allowances {
    since: Option<Moment>,
    spent: BTreeMap<String, Work>,
}

impl Allowances {
    /// Returns the pip time and download bytes that `namespace` has left in this hour.
    ///
    /// # Errors
    /// Fails if the pip time is used up. Running out of downloads is not an error, because stored wheels can still be
    /// used.
    pub fn left(&mut self, state: &State, namespace: &str, now: Moment) -> Result<Work, Message> {
        if self.since.is_none_or(|since| now.since(since) >= HOUR) {
            self.since = Some(now);
            self.spent.clear();
        }
        let (own, shared) = self.downloads_left(state, namespace);
        let time = Duration::from_secs(share(state, namespace, HOUR.as_secs() * 2 / 3));
        let time = time.saturating_sub(self.spent.get(namespace).map_or(Duration::ZERO, |work| work.time));
        if time.is_zero() {
            Err(used_up(namespace))
        } else {
            Ok(Work {
                time,
                bytes: own.min(shared),
            })
        }
    }

    /// Returns two download limits for `namespace`: the bytes left in its own share, and the bytes that it may still
    /// take from its pool.
    fn downloads_left(&self, state: &State, namespace: &str) -> (u64, u64) {
        let downloads = self.spent.iter().map(|(name, work)| (name.as_str(), work.bytes));
        let (own, all) = totals(namespace, downloads);
        let pool = DOWNLOAD_POOL.saturating_sub(all);
        let reserve = if namespace == DEFAULT_NAMESPACE {
            0
        } else {
            RESERVE
        };
        let first = FIRST_DOWNLOADS.saturating_sub(own).min(pool);
        (
            share(state, namespace, DOWNLOAD_POOL).saturating_sub(own),
            pool.saturating_sub(reserve).max(first),
        )
    }

    /// Returns the error for a download that exceeds what [`Self::left`] allows.
    pub fn download_refusal(&self, state: &State, namespace: &str) -> Message {
        match self.downloads_left(state, namespace) {
            (own, shared) if own <= shared => used_up(namespace),
            _ => message!(
                "packages.downloads-used",
                "all namespaces together have reached the hourly limit for downloading packages; try again later, or ask an admin to upload the wheels"
            ),
        }
    }

    /// Charges pip time and downloads to `namespace`.
    pub fn spend(&mut self, namespace: &str, work: Work) {
        let spent = self.spent.entry(namespace.to_owned()).or_default();
        spent.time += work.time;
        spent.bytes += work.bytes;
    }
}

/// Returns the error for a namespace that has no time or downloads left.
fn used_up(namespace: &str) -> Message {
    message!(
        "packages.allowance-used",
        "namespace {namespace} has reached the hourly limit for installing packages; try again later",
        namespace
    )
}
