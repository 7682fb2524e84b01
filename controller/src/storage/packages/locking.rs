//! Resolves requirements to exact wheels (a *package lock*) before source code is saved. Extends existing locks when a
//! node has a new Python version, patch level or platform (a *target*).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, FunctionSpec, Message,
    ids::DEFAULT_NAMESPACE,
    message,
    packages::{PythonFacts, Requirements, WheelsByTarget},
};
use cluster::{
    Action, FunctionAction, PackageAction, State,
    access::permissions,
    functions::data::FileChanges,
    packages::limits::{self, Allowances, Work},
    placement::packages::targets,
};
use http::StatusCode;
use tokio::time::{Instant, timeout};

use super::{
    index::Indexes,
    pip::{Run, too_complex},
};
use crate::{access::Permit, http::ApiError, leader::LeaderTask, mirror::Folder as _, storage::Storage};

/// The time limit for one run of pip.
const RUN_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a package lock is protected from eviction after it was used to save source code.
const RECENT: Duration = Duration::from_secs(30);

/// The delay before the leader tries again to add missing wheels to a package lock.
const RETRY_DELAY: Duration = Duration::from_secs(600);

/// The unreplicated data of this feature.
#[derive(Debug, Default)]
pub(in crate::storage) struct Memory {
    allowances: Allowances,
    /// When each package lock was last used to save source code.
    recent: BTreeMap<String, Instant>,
}

type Targets = BTreeMap<String, PythonFacts>;

/// The packages that new source code lists.
struct Needed {
    spec: Arc<FunctionSpec>,
    requirements: Requirements,
    /// The key of their package lock.
    key: String,
    targets: Targets,
}

/// Returns the packages of the source code in `action`, unless it has none or `requirements.txt` is unchanged.
fn needed_packages(state: &State, user: &str, action: &Action) -> Result<Option<Needed>, ApiError> {
    let (spec, source) = match action {
        Action::Function(FunctionAction::DeploySource { spec, source, .. }) => (Arc::clone(spec), source),
        Action::Function(FunctionAction::ChangeSource { name, source, .. }) => match state.function(name) {
            Some(function) => (Arc::clone(&function.spec), source),
            None => return Ok(None),
        },
        _ => return Ok(None),
    };
    let current = state
        .function(&spec.name)
        .and_then(|function| function.source.as_ref());
    let current = current.and_then(|current| current.source.requirements());
    let Some(text) = source.requirements().filter(|text| Some(*text) != current) else {
        return Ok(None);
    };
    permissions::check(state, user, action)?;
    let requirements = Requirements::parse(text).map_err(ApiError::bad_request)?;
    let Some(key) = requirements.key() else {
        return Ok(None);
    };
    let targets = checked_targets(state, &spec)?;
    Ok(Some(Needed {
        spec,
        requirements,
        key,
        targets,
    }))
}

impl Storage {
    /// Resolves and stores the packages required by the source code in `action`. Does nothing if `requirements.txt` is
    /// unchanged, even if it has no lock.
    pub(crate) async fn prepare(&self, user: &str, action: &Action) -> Result<(), ApiError> {
        let state = self.bramble.state();
        let Some(Needed {
            spec,
            requirements,
            key,
            targets,
        }) = needed_packages(&state, user, action)?
        else {
            return Ok(());
        };
        self.mark_recently_used(&key);
        if self.missing_targets(&state, &key, &targets).is_empty() {
            return Ok(());
        }
        drop(state);
        let permit = self.reserve_slot(spec.name.namespace())?;
        let (storage, user) = (self.clone(), user.to_owned());
        // Use a separate task that continues if the client disconnects, so that the packages are ready when the client
        // retries.
        let locked = tokio::spawn(async move {
            let _permit = permit;
            Box::pin(storage.lock(Some(&user), &spec.name, &requirements, &targets)).await
        });
        locked.await.unwrap_or_else(|_| Err(too_complex()))
    }

    /// Makes the checks of [`Self::prepare`] that need no download, and returns whether it would download anything.
    pub(crate) fn check_packages(&self, user: &str, action: &Action) -> Result<bool, ApiError> {
        let state = self.bramble.state();
        let needed = needed_packages(&state, user, action)?;
        Ok(needed.is_some_and(|needed| {
            !self
                .missing_targets(&state, &needed.key, &needed.targets)
                .is_empty()
        }))
    }

    /// Reserves a queue slot for `namespace`, or fails with 429 if none is free.
    pub(super) fn reserve_slot(&self, namespace: &str) -> Result<Permit, ApiError> {
        let share = if namespace == DEFAULT_NAMESPACE { 16 } else { 1 };
        self.waiting.try_acquire(namespace, 1, share).ok_or_else(|| {
            let reason = message!(
                "packages.busy",
                "other packages are still being installed; try again when they have finished"
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, reason)
        })
    }

    fn mark_recently_used(&self, key: &str) {
        let recent = &mut self.memory().recent;
        recent.retain(|_, since| since.elapsed() < RECENT);
        recent.insert(key.to_owned(), Instant::now());
    }

    /// Returns the Python `targets` that are missing from the package lock `key`, or that need a wheel whose file has
    /// been lost.
    fn missing_targets(&self, state: &State, key: &str, targets: &Targets) -> Targets {
        let (lock, lost) = (
            state.packages().locks.get(key),
            self.bramble.memory().lost_files.clone(),
        );
        let mut lacking = targets.clone();
        lacking.retain(|target, _| {
            let wheels = lock.and_then(|lock| lock.targets.get(target));
            wheels.is_none_or(|wheels| wheels.intersection(&lost).any(|wheel| !self.store.has(wheel)))
        });
        lacking
    }

    /// Runs pip for the Python targets that the package lock lacks. Stores the result on behalf of `user`, or on the
    /// bramble's own behalf if `user` is `None`.
    async fn lock(
        &self,
        user: Option<&str>,
        function: &FunctionName,
        requirements: &Requirements,
        targets: &Targets,
    ) -> Result<(), ApiError> {
        let _turn = self.resolving.lock().await;
        let (key, namespace) = (requirements.key().unwrap_or_default(), function.namespace());
        let state = self.bramble.state();
        // A classmate may have asked for the same packages in the meantime.
        let targets = self.missing_targets(&state, &key, targets);
        if targets.is_empty() {
            self.mark_recently_used(&key);
            return Ok(());
        }
        let remaining = self
            .memory()
            .allowances
            .left(&state, namespace, self.bramble.clock.now());
        let remaining =
            remaining.map_err(|reason| ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, reason))?;
        let over_budget = self.memory().allowances.download_refusal(&state, namespace);
        let (known, indexes) = (state.packages().clone(), Indexes::load(&self.vault, &state)?);
        drop(state);
        for sha256 in known.wheels.keys() {
            self.obtain(sha256).await;
        }
        let earlier = known
            .locks
            .get(&key)
            .map(|lock| lock.targets.clone())
            .unwrap_or_default();
        let locked = earlier.values().flatten().cloned().collect();
        let mut run = Run::new(
            &self.store,
            indexes,
            namespace,
            remaining.bytes,
            over_budget,
            known.wheels,
        );
        let started = Instant::now();
        let resolved = timeout(
            remaining.time.min(RUN_TIMEOUT),
            run.resolve(requirements, &targets, &locked),
        )
        .await;
        let (time, bytes) = (started.elapsed(), run.downloaded);
        self.memory().allowances.spend(namespace, Work { time, bytes });
        let mut resolved = resolved.map_err(|_| too_complex())??;

        // Keep the existing entries of the package lock. For those targets, pip ran only to restore lost wheel files.
        resolved.retain(|target, _| !earlier.contains_key(target));
        let needed: Vec<&String> = targets
            .keys()
            .filter_map(|target| earlier.get(target))
            .flatten()
            .collect();
        let lost = needed.into_iter().find(|sha256| !self.store.has(sha256));
        if let Some(wheel) = lost.and_then(|sha256| run.wheels.get(sha256)) {
            return Err(ApiError::unavailable(message!(
                "packages.wheel-lost",
                "no controller has the wheel {file} any more; ask an admin to upload it again",
                file = wheel.file
            )));
        }
        if resolved.is_empty() {
            return Ok(());
        }
        let is_correction = complete(&mut resolved, &targets, &earlier);
        let chosen: BTreeSet<String> = resolved.values().flatten().cloned().collect();
        run.wheels.retain(|sha256, _| chosen.contains(sha256));
        self.replicate(&chosen).await;
        self.mark_recently_used(&key);
        let action = PackageAction::PutLock {
            function: function.clone(),
            key: key.clone(),
            targets: resolved,
            wheels: run.wheels,
            retire: BTreeSet::new(),
            evict: BTreeSet::new(),
        };
        self.admit(user, action).await?;
        if is_correction {
            self.reload_users(&key).await;
        }
        Ok(())
    }

    /// Makes nodes fetch the code of the functions with the package lock `key` again, and with it the list of wheels. As
    /// after a run's writes, the code gets a new number, but the version stays.
    async fn reload_users(&self, key: &str) {
        let actions: Vec<_> = {
            let state = self.bramble.state();
            let reload = state.functions().iter().filter_map(|(name, function)| {
                let current = function.source.as_ref()?;
                let (used, _) = state.packages().lock_of(&current.source)?;
                (used == key).then(|| FunctionAction::ChangeFiles {
                    name: name.clone(),
                    based_on: current.version,
                    changes: FileChanges::default(),
                })
            });
            reload.collect()
        };
        for action in actions {
            self.bramble.propose_and_log(action.into()).await;
        }
    }

    /// Proposes `action` if it fits the storage limits.
    pub(super) async fn admit(&self, user: Option<&str>, action: PackageAction) -> Result<(), ApiError> {
        let _turn = self.admitting.lock().await;
        let action = self.fit_to_limits(action)?;
        match user {
            Some(user) => self.bramble.change(user, action).await?,
            None => self.bramble.propose(action).await?.into_result()?,
        };
        Ok(())
    }

    /// Checks that `action` fits the storage limits, and extends it with any evictions needed to make room.
    pub(super) fn fit_to_limits(&self, action: PackageAction) -> Result<PackageAction, ApiError> {
        let recent = {
            let memory = self.memory();
            let recent = memory.recent.iter().filter(|(_, since)| since.elapsed() < RECENT);
            recent.map(|(key, _)| key.clone()).collect()
        };
        let admitted = limits::admit(&self.bramble.state(), action, &recent);
        admitted.map_err(|reason| ApiError::with_status(StatusCode::INSUFFICIENT_STORAGE, reason))
    }
}

/// Adds the entries that nodes use until a lock has one for their patch level. Returns whether nodes may have been using
/// such an entry from the `earlier` lock, with other wheels than they need.
fn complete(resolved: &mut WheelsByTarget, targets: &Targets, earlier: &WheelsByTarget) -> bool {
    let mut is_correction = false;
    for (target, python) in targets {
        let Some(wheels) = resolved.get(target).cloned() else {
            continue;
        };
        match python.wheels(earlier) {
            Some(used) => is_correction |= *used != wheels,
            None => _ = resolved.entry(python.target()).or_insert(wheels),
        }
    }
    is_correction
}

/// Returns the Python versions and platforms on which `spec` may run. Fails if there are none.
fn checked_targets(state: &State, spec: &FunctionSpec) -> Result<Targets, ApiError> {
    let targets = targets(state, spec);
    if targets.is_empty() {
        Err(ApiError::unavailable(message!(
            "packages.no-python",
            "no Pi that could run this function has Python; check its constraints, or install python3"
        )))
    } else {
        Ok(targets)
    }
}

/// Adds missing wheels to the package locks that are in use. This is needed after a node joins or is updated, or a
/// wheel's file is lost.
pub(in crate::storage) struct Completer<'a> {
    storage: &'a Storage,
    /// The failed attempts, keyed by package lock and Python target.
    failed: BTreeMap<(String, String), (Instant, Message)>,
    /// The number of uploaded wheels and the index setting at the time of the failed attempts.
    sources: (usize, Option<cluster::packages::Index>),
    /// When `sources` last changed. Earlier failures are retried immediately.
    changed: Instant,
}

impl<'a> Completer<'a> {
    pub(in crate::storage) fn new(storage: &'a Storage) -> Self {
        Self {
            storage,
            failed: BTreeMap::new(),
            sources: (0, None),
            changed: Instant::now(),
        }
    }

    /// Returns a function whose package lock lacks wheels for a Python target. Skips failed attempts that are not yet
    /// due for a retry.
    fn due(&mut self) -> Option<(FunctionName, Requirements, String, PythonFacts)> {
        let state = self.storage.bramble.state();
        let packages = state.packages();
        if packages.locks.is_empty() {
            return None;
        }
        let uploads = packages
            .wheels
            .values()
            .filter(|wheel| wheel.downloaded_for.is_none());
        let sources = (uploads.count(), packages.index.clone());
        if sources != self.sources {
            (self.sources, self.changed) = (sources, Instant::now());
        }
        self.failed.retain(|(key, _), _| packages.locks.contains_key(key));
        // A fallback must be able to start on a new node too.
        let mut versions = state.functions().iter().flat_map(|(name, function)| {
            let fallbacks = function.fallbacks().filter_map(|fallback| {
                Some((&fallback.spec, function.older_sources.get(&fallback.version)?))
            });
            let latest = function.source.iter().map(|code| (&function.spec, code));
            latest
                .chain(fallbacks)
                .map(move |(spec, code)| (name, spec, &code.source))
        });
        versions.find_map(|(name, spec, source)| {
            let (key, _) = packages.lock_of(source)?;
            let missing = self.storage.missing_targets(&state, key, &targets(&state, spec));
            let (target, python) = missing.into_iter().find(|(target, _)| {
                let failed = self.failed.get(&(key.clone(), target.clone()));
                failed.is_none_or(|(at, _)| *at < self.changed || at.elapsed() >= RETRY_DELAY)
            })?;
            let requirements = Requirements::parse(source.requirements()?).ok()?;
            Some((name.clone(), requirements, target, python))
        })
    }
}

impl LeaderTask for Completer<'_> {
    const INTERVAL: Duration = Duration::from_secs(3);

    async fn pass(&mut self) -> Option<Duration> {
        let (function, requirements, target, python) = self.due()?;
        let attempt = (requirements.key()?, target.clone());
        let targets = Targets::from([(target, python)]);
        match self.storage.lock(None, &function, &requirements, &targets).await {
            Ok(()) => _ = self.failed.remove(&attempt),
            Err(error) => {
                let (_, reason) = error.into_parts();
                // Record the failure only if its reason has changed, to reduce writes to the cards.
                let before = self.failed.insert(attempt, (Instant::now(), reason.clone()));
                if before.is_none_or(|(_, before)| before != reason) {
                    let note = PackageAction::unavailable(function, reason);
                    self.storage.bramble.propose_and_log(note.into()).await;
                }
            }
        }
        Some(Duration::from_millis(100))
    }

    fn reset(&mut self) {
        self.failed.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_for_another_patch_level_is_corrected_only_if_its_wheels_differ() {
        let python = PythonFacts {
            patch: Some(2),
            ..PythonFacts::default()
        };
        let lock = |target: String, wheels: &[&str]| {
            WheelsByTarget::from([(target, wheels.iter().map(|name| (*name).to_owned()).collect())])
        };
        let needed = ["redis", "async-timeout"];
        let targets = Targets::from([(python.exact_target(), python.clone())]);
        for (earlier, is_correction, entries) in [
            (WheelsByTarget::new(), false, 2),
            (lock(python.target(), &needed), false, 1),
            (lock(python.target(), &["redis"]), true, 1),
        ] {
            let mut resolved = lock(python.exact_target(), &needed);
            assert_eq!(complete(&mut resolved, &targets, &earlier), is_correction);
            assert_eq!(resolved.len(), entries);
        }
    }
}
