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
//! Nothing is written to disk. A restarted agent lists the engine's replicas and gets its orders from the leader.

mod admission;
pub(crate) mod callers;
pub(crate) mod handles;
mod health_check;
mod history;
pub mod logs;
pub mod plan;
pub mod probe;
mod prober;
mod reasons;
pub(crate) mod reconciler;
pub(crate) mod renewal;
mod rotation;
pub(crate) mod runs;
pub(crate) mod sleep;
mod starts;
#[cfg(test)]
mod tests;
pub(crate) mod usage;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    FunctionName, Generation, Memory, Message, ReplicaId,
    functions::spec::Probe,
    leader::sync::{DesiredReplica, Phase, ReplicaReport},
    nodes::facts::memory_for_replicas,
};

use crate::{
    bounded,
    engine::{ObservedReplica, State, egress},
    replicas::plan::{Actual, Busy, DesiredSet, Now, Step, drained_at, plan},
};
use history::History;
pub use starts::Advice;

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
    /// The desired replicas that take turns using memory and sandboxes (see the `rotation` module).
    rotating: BTreeSet<ReplicaId>,
    /// The generation of the newest orders that created a local replica. Earlier orders are outdated, even after the
    /// agent restarts.
    min_generation: Generation,
    tracked: BTreeMap<ReplicaId, TrackedReplica>,
    has_listing: bool,
    /// The leader's latest scheduling hints, as received.
    advice: Advice,
    is_short_of_memory: bool,
}

#[derive(Clone, Debug, Default)]
struct TrackedReplica {
    actual: Actual,
    history: History,
    runs: runs::RunCounts,
    turn: rotation::Turn,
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
        let rotating = replicas.iter().filter(|(_, desired)| rotation::rotates(desired));
        self.rotating = rotating.map(|(replica, _)| *replica).collect();
        self.wanted = Some(DesiredSet { generation, replicas });
        self.mark_unwanted(now);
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

    /// Records the engine's complete list of replicas.
    pub fn observe(&mut self, mut seen: BTreeMap<ReplicaId, ObservedReplica>, now: Now) {
        let adopting = !self.has_listing;
        self.has_listing = true;
        for replica in seen.keys() {
            self.tracked.entry(*replica).or_default();
        }
        for (replica, tracked) in &mut self.tracked {
            let observed = seen.remove(replica);
            tracked.actual.busy.take_if(|busy| *busy == Busy::Settling);
            if tracked.turn.is_displaced {
                continue;
            }
            if let Some(seen) = &observed {
                self.min_generation = self.min_generation.max(seen.generation);
                // Replicas that were running before this agent started may be in any gateway's routes.
                tracked.actual.routable |= adopting && matches!(seen.state, State::Running { .. });
            }
            tracked
                .history
                .observe(&mut tracked.actual, observed.as_ref(), adopting, now);
            tracked.actual.seen = observed;
        }
        self.mark_unwanted(now);
    }

    /// Records that the engine is unreachable. Its last replica list becomes invalid, and recent failures are not
    /// counted against the replicas.
    pub fn mark_engine_lost(&mut self) {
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
        }
        // Forget replicas that no longer exist, have no step in progress, and are not in the leader's orders.
        self.tracked.retain(|replica, tracked| {
            tracked.actual.seen.is_some()
                || tracked.actual.busy.is_some()
                || wanted.replicas.contains_key(replica)
        });
    }

    /// Records each replica's calls in flight. Replicas that are not listed have none.
    pub fn set_in_flight(&mut self, counts: &BTreeMap<ReplicaId, u32>) {
        for (replica, tracked) in &mut self.tracked {
            tracked.actual.in_flight = counts.get(replica).copied().unwrap_or(0);
        }
    }

    /// Records which replicas are asleep. A frozen replica is asleep while the gateway holds back its calls
    /// (`is_held`). An unloaded replica, whose process was stopped to free memory, is asleep until it gets a call
    /// (`is_called`).
    pub fn update_asleep(
        &mut self,
        is_held: impl Fn(ReplicaId) -> bool,
        is_called: impl Fn(ReplicaId) -> bool,
    ) {
        for (replica, tracked) in &mut self.tracked {
            tracked.actual.is_asleep = if tracked.is_unloaded() {
                (self.rotating.contains(replica) || allows_sleep(&self.wanted, *replica))
                    && !is_called(*replica)
            } else {
                is_held(*replica)
            };
        }
    }

    /// Records that a frozen replica was resumed, without waiting for the engine's next replica list.
    pub fn mark_resumed(&mut self, replica: ReplicaId) {
        let tracked = self.tracked.get_mut(&replica);
        if let Some(seen) = tracked.and_then(|tracked| tracked.actual.seen.as_mut())
            && let State::Frozen { address } = seen.state
        {
            seen.state = State::Running { address };
        }
    }

    /// Returns the replicas that the engine last listed as frozen, even if this agent did not freeze them.
    pub fn frozen(&self) -> BTreeSet<ReplicaId> {
        let tracked = self.tracked.iter();
        let seen = tracked.filter_map(|(replica, tracked)| Some((*replica, tracked.actual.seen.as_ref()?)));
        seen.filter(|(_, seen)| matches!(seen.state, State::Frozen { .. }))
            .map(|(replica, _)| replica)
            .collect()
    }

    /// Returns the ready replicas whose functions allow them to sleep when idle.
    pub fn may_sleep(&self) -> BTreeSet<ReplicaId> {
        let tracked = self.tracked.iter().filter(|(replica, tracked)| {
            allows_sleep(&self.wanted, **replica) && tracked.history.is_ready() && !tracked.is_unloaded()
        });
        tracked.map(|(replica, _)| *replica).collect()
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
        let Some(tracked) = self.tracked.get_mut(&replica) else {
            return;
        };
        if !tracked.turn.is_displaced && tracked.actual.seen.as_ref().is_some_and(|seen| seen.run == run) {
            tracked
                .history
                .record_probe(&mut tracked.actual, kind, result, &probes, now);
        }
    }

    /// Returns the replica's readiness and liveness probes.
    pub fn probes(&self, replica: ReplicaId) -> (Probe, Probe) {
        self.desired(replica).map_or_else(Default::default, |desired| {
            (desired.spec.readiness(), desired.spec.liveness())
        })
    }

    /// Returns the steps that are due and marks them as started. The caller must pass each step's result to
    /// [`Self::finish_step`]. There are no steps until both the engine's replica list and the leader's orders have
    /// arrived, so a disconnected node leaves its replicas running.
    pub fn steps(&mut self, now: Now) -> Vec<Step> {
        self.wait_for_runs(now);
        let Some(wanted) = self.wanted.as_ref().filter(|_| self.has_listing) else {
            return Vec::new();
        };
        let actual = self
            .tracked
            .iter()
            .map(|(replica, tracked)| (*replica, &tracked.actual))
            .collect();
        let waiting = admission::waiting(wanted, &self.tracked, self.capacity);
        let mut steps = plan(wanted, &actual, now);
        let must_wait = |replica| {
            waiting.contains(&replica)
                || self
                    .tracked
                    .get(&replica)
                    .is_some_and(|tracked| tracked.turn.queued_at.is_some())
        };
        steps.retain(|step| !(matches!(step, Step::Start { .. }) && must_wait(step.replica())));
        for step in &steps {
            let tracked = self.tracked.entry(step.replica()).or_default();
            tracked.turn.is_displaced = false;
            tracked.actual.busy = Some(match step {
                Step::Start { .. } => Busy::Starting(Message::default()),
                _ => Busy::Changing,
            });
            if matches!(step, Step::Start { .. }) {
                tracked.history.record_start(&tracked.actual, now);
            }
        }
        steps
    }

    /// Records the progress of a start, such as `fetching image: 45 %`.
    pub fn progress(&mut self, replica: ReplicaId, text: Message) {
        if let Some(tracked) = self.tracked.get_mut(&replica)
            && matches!(tracked.actual.busy, Some(Busy::Starting(_)))
        {
            tracked.actual.busy = Some(Busy::Starting(text));
        }
    }

    /// Records the result of a step.
    pub fn finish_step(&mut self, step: &Step, result: Result<(), Message>, now: Now) {
        let Some(tracked) = self.tracked.get_mut(&step.replica()) else {
            return;
        };
        tracked.actual.busy = Some(Busy::Settling);
        // After a failure, the container may still exist.
        tracked.turn.is_displaced &= result.is_ok();
        tracked
            .history
            .finish_step(&mut tracked.actual, step, result, now);
    }

    /// Returns the time at which the next step is due if no event occurs first.
    pub fn due(&self, now: Now) -> Option<Now> {
        let wanted = self.wanted.as_ref()?;
        self.tracked
            .iter()
            .filter(|(_, tracked)| tracked.actual.busy.is_none())
            .filter_map(|(replica, TrackedReplica { actual, history, .. })| {
                let retry = (actual.retry_at > now).then_some(actual.retry_at);
                let drained = match &actual.seen {
                    Some(seen) if !wanted.replicas.contains_key(replica) => {
                        Some(drained_at(actual, seen.grace, now))
                    }
                    _ => None,
                };
                [retry, drained, history.ready_deadline()]
                    .into_iter()
                    .flatten()
                    .filter(|at| *at > now)
                    .min()
            })
            .min()
    }

    /// Returns whether this replica exists but is no longer in the leader's orders.
    pub fn is_unwanted(&self, replica: ReplicaId) -> bool {
        let tracked = self.tracked.get(&replica);
        tracked.is_some_and(|tracked| tracked.actual.unwanted_since.is_some())
    }

    /// Returns whether any replica is waiting for its last invocations to finish.
    pub fn is_draining(&self) -> bool {
        self.tracked.values().any(|tracked| {
            tracked.actual.unwanted_since.is_some()
                && matches!(
                    tracked.actual.seen,
                    Some(ObservedReplica {
                        state: State::Running { .. },
                        ..
                    })
                )
        })
    }

    /// Returns whether any desired replica has network restrictions.
    pub fn wants_closed_networks(&self) -> bool {
        let mut ordered = self.wanted.iter().flat_map(|wanted| wanted.replicas.values());
        ordered.any(|desired| !egress(desired).is_all())
    }

    /// Returns the functions that have a local replica which the leader no longer wants. Returns `None` until both the
    /// engine's replica list and the leader's orders have arrived.
    pub fn leaving(&self) -> Option<BTreeSet<FunctionName>> {
        let wanted = self.wanted.as_ref().filter(|_| self.has_listing)?;
        let leaving = self.tracked.iter();
        let leaving = leaving.filter(|(replica, _)| !wanted.replicas.contains_key(replica));
        let seen = leaving.filter_map(|(_, tracked)| tracked.actual.seen.as_ref());
        Some(seen.map(|seen| seen.function.clone()).collect())
    }

    /// Returns the run id of every replica that has a process, including frozen replicas.
    pub fn runs(&self) -> BTreeMap<ReplicaId, String> {
        let tracked = self.tracked.iter();
        let seen = tracked.filter_map(|(replica, tracked)| Some((*replica, tracked.actual.seen.as_ref()?)));
        seen.filter(|(_, seen)| matches!(seen.state, State::Running { .. } | State::Frozen { .. }))
            .map(|(replica, seen)| (replica, seen.run.clone()))
            .collect()
    }

    /// Returns a report for every existing or desired replica, with the usage and source code fields left empty.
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
            let (phase, reason) = if wanted && tracked.turn.is_displaced {
                // Omit the reason for a replica that was stopped to make room for another. There may be hundreds of
                // these, and their reasons would double the size of the report.
                (Phase::Ready, Message::default())
            } else if wanted {
                tracked.history.phase(&tracked.actual, now)
            } else {
                (Phase::Draining, Message::default())
            };
            report.insert(
                *replica,
                ReplicaReport {
                    function,
                    phase,
                    reason: bounded::message(reason),
                    restarts: tracked.history.restarts(),
                    address: tracked.address(),
                    usage: None,
                    source: None,
                },
            );
        }
        // Add the desired replicas that have not started yet because they are waiting for another step.
        for (replica, desired) in self.wanted.iter().flat_map(|w| &w.replicas) {
            report.entry(*replica).or_insert_with(|| ReplicaReport {
                function: desired.spec.name.clone(),
                phase: Phase::Starting,
                reason: Message::default(),
                restarts: 0,
                address: None,
                usage: None,
                source: None,
            });
        }
        let waiting = |wanted| admission::waiting(wanted, &self.tracked, self.capacity);
        for replica in self.wanted.iter().flat_map(waiting) {
            if let Some(entry) = report
                .get_mut(&replica)
                .filter(|entry| entry.phase == Phase::Starting)
            {
                entry.reason = admission::reason();
            }
        }
        Some(report)
    }

    /// Returns each replica's HTTP address for the gateway, omitting replicas that are stopping. A replica that was
    /// stopped while idle has the address `None` until it has restarted and responds.
    pub fn addresses(&self) -> BTreeMap<ReplicaId, Option<SocketAddr>> {
        let tracked = self.tracked.iter().filter(|(_, tracked)| !tracked.is_stopping());
        tracked
            .filter(|(_, tracked)| tracked.address().is_some() || tracked.is_away())
            .map(|(replica, tracked)| (*replica, tracked.address()))
            .collect()
    }

    /// Returns whether the replica was stopped while idle, is still waking up, or no longer exists.
    pub fn is_away(&self, replica: ReplicaId) -> bool {
        self.tracked.get(&replica).is_none_or(TrackedReplica::is_away)
    }

    /// Returns the address and run id of each replica that should be probed. Sleeping replicas are omitted, because
    /// they cannot respond.
    pub fn running(&self) -> BTreeMap<ReplicaId, (SocketAddr, String)> {
        self.tracked
            .iter()
            .filter(|(_, tracked)| !tracked.actual.is_asleep)
            .filter_map(|(replica, tracked)| match &tracked.actual.seen {
                Some(ObservedReplica {
                    state: State::Running { address },
                    run,
                    ..
                }) => Some((*replica, (*address, run.clone()))),
                _ => None,
            })
            .collect()
    }
}

impl TrackedReplica {
    /// Returns whether the replica is being stopped because the leader no longer wants it.
    fn is_stopping(&self) -> bool {
        self.actual.unwanted_since.is_some() && self.actual.busy.is_some()
    }

    /// Returns whether the replica is unloaded, which means that it was stopped while idle to free its memory.
    fn is_unloaded(&self) -> bool {
        let seen = self.actual.seen.as_ref();
        seen.is_some_and(|seen| seen.state == State::Unloaded)
    }

    /// Returns whether the replica was stopped while idle and has not finished waking up.
    fn is_away(&self) -> bool {
        self.is_unloaded() || self.history.is_waking()
    }

    /// Returns the HTTP address. A replica that is waking up has none until it responds.
    fn address(&self) -> Option<SocketAddr> {
        match self.actual.seen.as_ref()?.state {
            State::Running { address } | State::Frozen { address } => {
                (!self.history.is_waking()).then_some(address)
            }
            State::Created | State::Unloaded | State::Exited(_) => None,
        }
    }
}

/// Returns whether the replica's function allows it to sleep.
fn allows_sleep(wanted: &Option<DesiredSet>, replica: ReplicaId) -> bool {
    let desired = wanted.as_ref().and_then(|wanted| wanted.replicas.get(&replica));
    desired.is_some_and(|desired| desired.spec.idle_limit(None).is_some())
}

/// The initial and maximum delay after an exit. A replica that always crashes is started once a minute.
const RESTART_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
