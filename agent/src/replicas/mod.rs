//! Tracks this node's replicas: the orders, the engine's listing, and each replica's history.
//!
//! [`Replicas`] is pure and synchronous, with time passed in. The simulation drives it directly, and the reconciler
//! drives it with a real engine.
//!
//! ```text
//! orders ──► order        ┐            ┌──► steps ──► engine ──► finish_step
//! engine ──► observe      ├─► Replicas ├──► report ──► sync
//! probes ──► record_probe ┘            └──► addresses ──► gateway
//! ```
//!
//! In each pass, `entries` describes the replicas to [`crate::memory`], `steps` follows its plan, and `transitions`
//! records the new states. `trial` decides when a replica tries its source code.
//!
//! Nothing is written to disk. A restarted agent lists the engine's replicas and gets its orders from the leader.

mod adoption;
pub(crate) mod callers;
mod entries;
pub(crate) mod handles;
mod health_check;
mod history;
mod monitor;
mod peaks;
pub mod plan;
pub mod probe;
mod prober;
mod reasons;
pub(crate) mod reconciler;
pub(crate) mod renewal;
pub(crate) mod runs;
mod stall;
mod state;
mod steps;
#[cfg(test)]
mod tests;
mod tracked;
mod transitions;
mod trial;
mod trial_requests;
pub(crate) mod usage;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    Generation, Memory, Message, ReplicaId,
    functions::spec::Probe,
    leader::sync::{DesiredReplica, Phase, ReplicaReport},
    memory::{EngineHealth, Residence, Wait},
    message,
    nodes::facts::memory_for_replicas,
};

use crate::{
    bounded,
    engine::{ObservedReplica, SandboxStock, egress},
    files::sources::CodeByVersion,
    folders::FunctionVersion,
    memory::{Claim, Plan, kills::Recovery},
    replicas::plan::{DesiredSet, Now, Step},
};
pub use entries::Advice;
use entries::Profile;
use history::History;
use stall::Calls;
use tracked::TrackedReplica;

/// The highest possible generation. A node that leaves its bramble uses it to stop all replicas and reject any later
/// orders.
const LAST_GENERATION: Generation = Generation {
    epoch: u64::MAX,
    number: u64::MAX,
};

/// The error for orders from the leader that are older than those the agent already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the orders have generation {given}, but this node already has generation {known}")]
pub struct OlderGeneration {
    /// The generation of the rejected orders.
    pub given: Generation,
    /// The newest generation that this agent knows.
    pub known: Generation,
}

/// The kind of probe sent to a running replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeKind {
    /// Checks whether the replica accepts invocations.
    Readiness,
    /// Checks whether the replica is healthy or has to be restarted.
    Liveness,
    /// Checks readiness and liveness with one request, because the two probes are identical.
    Both,
    /// Runs the image's `HEALTHCHECK`.
    HealthCheck {
        /// The number of consecutive failures that cause a restart.
        retries: u32,
        /// The time after a start during which failures are ignored, unless a check has already passed.
        grace: Duration,
    },
}

/// The desired and actual state of this node's replicas.
#[derive(Clone, Debug, Default)]
pub struct Replicas {
    /// The total memory that replicas may request.
    capacity: Memory,
    wanted: Option<DesiredSet>,
    /// The generation of the newest orders that created a local replica. Earlier orders are outdated, even after the
    /// agent restarts.
    min_generation: Generation,
    tracked: BTreeMap<ReplicaId, TrackedReplica>,
    has_listing: bool,
    code: CodeByVersion,
    /// The leader's latest scheduling hints, as received.
    advice: Advice,
    /// The peaks that this node has measured for each program that it should run.
    peaks: BTreeMap<peaks::Program, peaks::Peaks>,
    /// The machine's available memory.
    available: Option<Memory>,
    recovery: Option<Recovery>,
    is_short_of_memory: bool,
    /// The number of shortages since the orders last changed.
    shortages: u32,
    /// During a listing, the replicas whose steps have finished since it began.
    changed_during_listing: Option<BTreeSet<ReplicaId>>,
    sandboxes: SandboxStock,
    /// When the oldest unanswered ping was sent.
    unanswered_since: Option<Now>,
    starts_hang: bool,
    engine: EngineHealth,
    /// The planner's latest decisions.
    plan: Plan,
    /// Whether running work exceeded the capacity in the latest plan.
    is_overdrawn: bool,
    /// When a replica was last unloaded to make room.
    unloaded_at: Option<Now>,
    /// Whether new routes or orders have arrived since the last plan.
    has_new_commit: bool,
    /// When a plan last found that they had.
    committed_at: Option<Now>,
}

impl Replicas {
    /// Creates an empty state for a node whose total memory is `memory`.
    pub fn new(memory: Memory) -> Self {
        Self {
            capacity: memory_for_replicas(memory),
            ..Self::default()
        }
    }

    /// Accepts new orders from the leader.
    ///
    /// # Errors
    /// Fails if the new orders are older than the current ones, or than the orders that created an existing local
    /// replica.
    pub fn order(
        &mut self,
        generation: Generation,
        replicas: BTreeMap<ReplicaId, DesiredReplica>,
        now: Now,
    ) -> Result<(), OlderGeneration> {
        let known = self
            .wanted
            .as_ref()
            .map_or(self.min_generation, |w| w.generation.max(self.min_generation));
        if generation < known {
            return Err(OlderGeneration {
                given: generation,
                known,
            });
        }
        let mut versions = BTreeMap::new();
        for DesiredReplica { spec, version, .. } in replicas.values() {
            let (oldest, newest) = versions.entry(&spec.name).or_insert((*version, *version));
            (*oldest, *newest) = (*version.min(oldest), *version.max(newest));
        }
        for (replica, desired) in &replicas {
            self.tracked.entry(*replica).or_default().profile =
                Profile::new(desired, versions[&desired.spec.name]);
        }
        if self.generation() != Some(generation) {
            self.shortages = 0;
        }
        self.wanted = Some(DesiredSet { generation, replicas });
        self.share_peaks();
        self.share_code();
        self.mark_unwanted(now);
        self.tracked.values_mut().for_each(|tracked| tracked.advance(now));
        Ok(())
    }

    /// Returns the generation of the current orders.
    pub fn generation(&self) -> Option<Generation> {
        self.wanted.as_ref().map(|w| w.generation)
    }

    /// Returns the desired state of `replica`, if the leader's orders include it.
    pub fn desired(&self, replica: ReplicaId) -> Option<&DesiredReplica> {
        self.wanted.as_ref()?.replicas.get(&replica)
    }

    /// Returns the orders, provided that there is also a valid listing to compare them with.
    fn informed_orders(&self) -> Option<&DesiredSet> {
        if self.has_listing {
            self.wanted.as_ref()
        } else {
            None
        }
    }

    fn select(&self, is_selected: fn(&TrackedReplica) -> bool) -> BTreeSet<ReplicaId> {
        let selected = self.tracked.iter().filter(|(_, tracked)| is_selected(tracked));
        selected.map(|(replica, _)| *replica).collect()
    }

    /// Records that a listing has been requested. [`Self::observe`] ignores its entries for the replicas whose steps
    /// finish in the meantime.
    pub fn begin_listing(&mut self) {
        self.changed_during_listing = Some(BTreeSet::new());
    }

    /// Whether the step of `replica` that has just finished calls for another listing.
    fn needs_listing(&self, replica: ReplicaId) -> bool {
        self.changed_during_listing.is_some()
            || self
                .tracked
                .get(&replica)
                .is_some_and(|tracked| tracked.state().has_step())
    }

    /// Records the engine's complete list of replicas.
    pub fn observe(&mut self, mut seen: BTreeMap<ReplicaId, ObservedReplica>, now: Now) {
        let adopting = !self.has_listing;
        self.notice_kills(&seen, now);
        self.has_listing = true;
        let changed = self.changed_during_listing.take().unwrap_or_default();
        for (replica, seen) in &seen {
            self.min_generation = self.min_generation.max(seen.generation);
            self.tracked.entry(*replica).or_default();
        }
        for (replica, tracked) in &mut self.tracked {
            if !changed.contains(replica) {
                tracked.observe(seen.remove(replica), adopting, now);
            }
        }
        if self.wanted.is_none() {
            self.share_code();
        }
        self.mark_unwanted(now);
        self.tracked.values_mut().for_each(|tracked| tracked.advance(now));
    }

    /// Records that the engine is unreachable. Its last replica list becomes invalid, and recent failures are not
    /// counted against the replicas.
    pub fn mark_engine_lost(&mut self) {
        self.engine = EngineHealth::Down;
        if std::mem::take(&mut self.has_listing) {
            for TrackedReplica { actual, history, .. } in self.tracked.values_mut() {
                history.engine_lost(actual);
            }
        }
    }

    /// Returns whether there is a valid replica list from the engine.
    pub fn has_listing(&self) -> bool {
        self.has_listing
    }

    fn mark_unwanted(&mut self, now: Now) {
        let Some(wanted) = &self.wanted else { return };
        for (replica, tracked) in &mut self.tracked {
            let desired = wanted.replicas.get(replica);
            let seen = tracked.actual.seen.as_ref();
            let is_outdated = desired.is_some_and(|desired| seen.is_some_and(|seen| !seen.matches(desired)));
            match (desired.is_none(), tracked.actual.unwanted_since) {
                (true, None) => {
                    tracked.actual.unwanted_since = Some(now);
                    tracked.actual.retry_at = Now::ZERO;
                }
                (false, Some(_)) => tracked.actual.unwanted_since = None,
                _ => {}
            }
            if is_outdated {
                tracked.actual.retry_at = Now::ZERO;
                tracked.actual.must_restart = false;
                tracked.history = History::default();
            }
            tracked.claim = if desired.is_none() || is_outdated {
                Claim::Leaving
            } else {
                tracked.profile.claim
            };
        }
        // Forget replicas that no longer exist, have no step in progress, and are not in the leader's orders.
        self.tracked.retain(|replica, tracked| {
            tracked.actual.seen.is_some()
                || tracked.state().has_step()
                || wanted.replicas.contains_key(replica)
        });
    }

    /// Returns the replicas that are frozen or about to be, even if this agent did not freeze them.
    pub fn frozen(&self) -> BTreeSet<ReplicaId> {
        self.select(|tracked| tracked.actual.is_frozen() || tracked.residence() == Residence::Frozen)
    }

    /// Records a probe result. Ignores results from an earlier `run`, and failures while the engine is unreachable.
    pub fn record_probe(
        &mut self,
        replica: ReplicaId,
        run: &str,
        kind: ProbeKind,
        result: Result<(), Message>,
        now: Now,
    ) {
        if result.is_err() && !self.has_listing {
            return;
        }
        let probes = self.probes(replica);
        let spares_calls = self
            .desired(replica)
            .is_none_or(|desired| !desired.spec.configures_liveness());
        let Some(tracked) = self.tracked.get_mut(&replica) else {
            return;
        };
        if tracked.is_probed() && tracked.actual.seen.as_ref().is_some_and(|seen| seen.run == run) {
            let calls = spares_calls.then(|| Calls {
                activity: tracked.demand.activity,
                time_limit: tracked.time_limit(),
            });
            tracked
                .history
                .record_probe(&mut tracked.actual, kind, result, &probes, calls, now);
            tracked.advance(now);
        }
    }

    /// Returns the replica's readiness and liveness probes.
    pub fn probes(&self, replica: ReplicaId) -> (Probe, Probe) {
        self.desired(replica).map_or_else(Default::default, |desired| {
            (desired.spec.readiness(), desired.spec.liveness())
        })
    }

    /// Records the progress of a start, such as `fetching image: 45 %`.
    pub fn progress(&mut self, replica: ReplicaId, text: Message) {
        if let Some(tracked) = self.tracked.get_mut(&replica) {
            tracked.actual.state.set_progress(text);
        }
    }

    /// Returns the progress of the starts that have reported any.
    pub fn slow_steps(&self) -> BTreeMap<ReplicaId, Message> {
        self.tracked
            .iter()
            .filter_map(|(replica, tracked)| Some((*replica, tracked.state().progress()?.clone())))
            .filter(|(_, text)| !text.is_empty())
            .collect()
    }

    /// Records the result of a step.
    pub fn finish_step(&mut self, step: &Step, result: Result<(), Message>, now: Now) {
        if let Some(changed) = &mut self.changed_during_listing {
            changed.insert(step.replica());
        }
        if let Some(tracked) = self.tracked.get_mut(&step.replica()) {
            tracked.finish(step, result, now);
        }
    }

    /// Lengthens the delay after a start that has just failed with [`crate::engine::EngineError::PullRefused`].
    pub fn postpone_pull(&mut self, replica: ReplicaId, now: Now) {
        if let Some(tracked) = self.tracked.get_mut(&replica) {
            tracked.actual.retry_at = now + tracked.history.pull_delay();
            tracked.advance(now);
        }
    }

    /// Returns whether any desired replica has network restrictions.
    pub fn wants_closed_networks(&self) -> bool {
        let mut ordered = self.wanted.iter().flat_map(|wanted| wanted.replicas.values());
        ordered.any(|desired| !egress(desired).is_all())
    }

    /// Returns the versions that have a local replica which the leader no longer wants. Returns `None` until both the
    /// engine's replica list and the leader's orders have arrived.
    fn leaving(&self) -> Option<BTreeSet<FunctionVersion>> {
        let wanted = self.informed_orders()?;
        let leaving = self.tracked.iter();
        let leaving = leaving.filter(|(replica, _)| !wanted.replicas.contains_key(replica));
        Some(leaving.filter_map(|(_, tracked)| tracked.owner()).collect())
    }

    /// Returns the run id of every replica that has a process, including frozen replicas.
    pub fn runs(&self) -> BTreeMap<ReplicaId, String> {
        let present = self
            .tracked
            .iter()
            .filter(|(_, tracked)| tracked.actual.address().is_some() && !tracked.state().is_retired());
        present
            .filter_map(|(replica, tracked)| Some((*replica, tracked.actual.seen.as_ref()?.run.clone())))
            .collect()
    }

    /// Returns a report for every existing or desired replica, with the usage left empty.
    /// Returns `None` until the engine has listed its replicas.
    pub fn report(&self, now: Now) -> Option<BTreeMap<ReplicaId, ReplicaReport>> {
        if !self.has_listing {
            return None;
        }
        let mut report = BTreeMap::new();
        for (replica, tracked) in &self.tracked {
            let desired = self.desired(*replica);
            let function = match (&tracked.actual.seen, desired) {
                (Some(seen), _) => seen.function.clone(),
                (None, Some(desired)) => desired.spec.name.clone(),
                // The start was cancelled and left nothing to report.
                (None, None) => continue,
            };
            let wanted = desired.is_some() || self.wanted.is_none();
            let (phase, mut reason) = if wanted {
                tracked.trial.phase(tracked.history.phase(&tracked.actual, now))
            } else {
                (Phase::Draining, Message::default())
            };
            let lacks_memory = matches!(
                self.plan.waits.get(replica),
                Some(Wait::Memory | Wait::Share | Wait::Reservation | Wait::Predecessor | Wait::Unloads)
            );
            if phase == Phase::Starting && lacks_memory {
                reason = message!(
                    "replicas.waiting-for-memory",
                    "waiting for other replicas to free their memory"
                );
            }
            report.insert(
                *replica,
                ReplicaReport {
                    function,
                    phase,
                    reason: bounded::message(reason),
                    restarts: tracked.history.restarts(),
                    address: tracked.address(),
                    usage: None,
                    // The arrival of the code is no news while the replica is starting.
                    source: tracked.trial.serving().filter(|_| phase != Phase::Starting),
                    tried: tracked.trial.result().cloned(),
                    limit_s: tracked.limit_to_report(phase),
                },
            );
        }
        Some(report)
    }

    /// Returns each replica's HTTP address for the gateway, omitting replicas that are stopping. A replica that was
    /// unloaded has the address `None` until it has loaded and responds.
    pub fn addresses(&self) -> BTreeMap<ReplicaId, Option<SocketAddr>> {
        self.tracked
            .iter()
            .filter(|(_, tracked)| tracked.takes_calls())
            .map(|(replica, tracked)| (*replica, tracked.address()))
            .collect()
    }

    /// Returns the address and run id of each replica that should be probed.
    pub fn running(&self) -> BTreeMap<ReplicaId, (SocketAddr, String)> {
        let probed = self.tracked.iter().filter(|(_, tracked)| tracked.is_probed());
        probed
            .filter_map(|(replica, TrackedReplica { actual, .. })| {
                Some((*replica, (actual.address()?, actual.seen.as_ref()?.run.clone())))
            })
            .collect()
    }
}
