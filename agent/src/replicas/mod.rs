//! The agent's knowledge of its replicas: the orders, the engine's listing, and the history of each.
//!
//! Pure and synchronous, with the time passed in; the simulation drives it as it is, the reconciler with a real engine:
//!
//! ```text
//! orders ──► order    ┐            ┌──► steps ──► engine ──► ended
//! engine ──► observe  ├─► Replicas ├──► report ──► sync
//! probes ──► answered ┘            └──► addresses ──► gateway
//! ```
//!
//! Nothing is written to disk: an agent that starts again looks at its engine and asks the leader.

mod admission;
pub(crate) mod callers;
pub(crate) mod handles;
mod history;
pub mod logs;
pub mod plan;
pub mod probe;
mod prober;
mod reasons;
pub(crate) mod reconciler;
pub(crate) mod sleep;
#[cfg(test)]
mod tests;
pub(crate) mod usage;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    FunctionName, Generation, Memory, ReplicaId,
    node::memory_for_replicas,
    spec::Probe,
    sync::{DesiredReplica, Phase, ReplicaReport},
};

use crate::{
    engine::{Seen, State, egress},
    replicas::plan::{Actual, Busy, DesiredSet, Now, Step, drained_at, plan},
};
use history::History;

/// The orders are older than those that this agent already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("orders of generation {given} are older than generation {known}, which this node has")]
pub struct OlderGeneration {
    /// Generation of the orders.
    pub given: Generation,
    /// Generation that this agent has.
    pub known: Generation,
}

/// A probe of a running replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// Whether it takes invocations.
    Ready,
    /// Whether it is healthy, or has to be restarted.
    Alive,
    /// Both at once, where the probes are the same.
    Both,
}

/// Everything the agent knows of its replicas.
#[derive(Clone, Debug, Default)]
pub struct Replicas {
    /// The memory that replicas may request together.
    room: Memory,
    wanted: Option<DesiredSet>,
    /// Newest generation that created a replica here: orders before it are outdated, also after a restart.
    floor: Generation,
    known: BTreeMap<ReplicaId, Known>,
    looked: bool,
}

#[derive(Clone, Debug, Default)]
struct Known {
    actual: Actual,
    history: History,
}

impl Replicas {
    /// Starts without orders and without a listing, on a node that has so much `memory` in all.
    pub fn new(memory: Memory) -> Self {
        Self {
            room: memory_for_replicas(memory),
            ..Self::default()
        }
    }

    /// Takes over new orders.
    ///
    /// # Errors
    /// [`OlderGeneration`] where they are older than those that this agent has, or than what it runs.
    pub fn order(
        &mut self,
        generation: Generation,
        replicas: BTreeMap<ReplicaId, DesiredReplica>,
        now: Now,
    ) -> Result<(), OlderGeneration> {
        let known = self
            .wanted
            .as_ref()
            .map_or(self.floor, |w| w.generation.max(self.floor));
        if generation < known {
            return Err(OlderGeneration {
                given: generation,
                known,
            });
        }
        self.wanted = Some(DesiredSet { generation, replicas });
        self.mark_unwanted(now);
        Ok(())
    }

    /// Generation of the orders that this agent follows.
    pub fn generation(&self) -> Option<Generation> {
        self.wanted.as_ref().map(|w| w.generation)
    }

    /// The order for this replica.
    pub fn desired(&self, replica: ReplicaId) -> Option<&DesiredReplica> {
        self.wanted.as_ref()?.replicas.get(&replica)
    }

    /// Takes over the engine's complete listing.
    pub fn observe(&mut self, mut seen: BTreeMap<ReplicaId, Seen>, now: Now) {
        let adopting = !self.looked;
        self.looked = true;
        for replica in seen.keys() {
            self.known.entry(*replica).or_default();
        }
        for (replica, known) in &mut self.known {
            let shown = seen.remove(replica);
            if let Some(seen) = &shown {
                self.floor = self.floor.max(seen.generation);
                // Replicas that ran before this agent did may be in any gateway's routes.
                known.actual.routable |= adopting && matches!(seen.state, State::Running { .. });
            }
            if known.actual.busy == Some(Busy::Settling) {
                known.actual.busy = None;
            }
            known
                .history
                .observe(&mut known.actual, shown.as_ref(), adopting, now);
            known.actual.seen = shown;
        }
        self.mark_unwanted(now);
    }

    /// The engine cannot be reached: the listing is no longer valid, and no replica is to blame for what happens to it.
    pub fn lost_sight(&mut self) {
        if std::mem::take(&mut self.looked) {
            for Known { actual, history } in self.known.values_mut() {
                history.engine_lost(actual);
            }
        }
    }

    /// Whether the engine's listing is known.
    pub fn has_looked(&self) -> bool {
        self.looked
    }

    fn mark_unwanted(&mut self, now: Now) {
        let Some(wanted) = &self.wanted else { return };
        for (replica, known) in &mut self.known {
            let desired = wanted.replicas.get(replica);
            let seen = known.actual.seen.as_ref();
            let is_another = desired.is_some_and(|desired| seen.is_some_and(|seen| !seen.is(desired)));
            match (desired.is_none(), known.actual.unwanted_since) {
                (true, None) => {
                    known.actual.unwanted_since = Some(now);
                    known.actual.retry_at = Now::ZERO;
                }
                (false, Some(_)) => known.actual.unwanted_since = None,
                _ => {}
            }
            if is_another {
                known.actual.retry_at = Now::ZERO;
                known.actual.must_restart = false;
                known.history = History::default();
            }
        }
        // Replicas that are gone, idle and not ordered are forgotten.
        self.known.retain(|replica, known| {
            known.actual.seen.is_some()
                || known.actual.busy.is_some()
                || wanted.replicas.contains_key(replica)
        });
    }

    /// Takes over the invocations in flight of each replica; a replica that is not named has none.
    pub fn in_flight(&mut self, counts: &BTreeMap<ReplicaId, u32>) {
        for (replica, known) in &mut self.known {
            known.actual.in_flight = counts.get(replica).copied().unwrap_or(0);
        }
    }

    /// Takes over which replicas sleep: those that are frozen while their calls are held back (`is_held`), and those that are
    /// stopped while there are none (`is_called`).
    pub fn asleep(&mut self, is_held: impl Fn(ReplicaId) -> bool, is_called: impl Fn(ReplicaId) -> bool) {
        for (replica, known) in &mut self.known {
            known.actual.is_asleep = match known.is_stopped() {
                true => allows_sleep(&self.wanted, *replica) && !is_called(*replica),
                false => is_held(*replica),
            };
        }
    }

    /// Takes over that a frozen replica was resumed, before the engine's next listing shows it.
    pub fn resumed(&mut self, replica: ReplicaId) {
        let known = self.known.get_mut(&replica);
        if let Some(seen) = known.and_then(|known| known.actual.seen.as_mut())
            && let State::Frozen { address } = seen.state
        {
            seen.state = State::Running { address };
        }
    }

    /// The replicas that may be frozen or stopped while nobody calls them: they serve, and their function allows it.
    pub fn may_sleep(&self) -> BTreeSet<ReplicaId> {
        let known = self.known.iter().filter(|(replica, known)| {
            allows_sleep(&self.wanted, **replica) && known.history.is_ready() && !known.is_stopped()
        });
        known.map(|(replica, _)| *replica).collect()
    }

    /// Takes over the replica's answer to a probe: `Err` describes the failure. An answer of an earlier `run` is
    /// ignored, and so is a failure while the engine is away.
    pub fn answered(
        &mut self,
        replica: ReplicaId,
        run: &str,
        question: Question,
        answer: Result<(), String>,
        now: Now,
    ) {
        if answer.is_err() && !self.looked {
            return;
        }
        let probes = self.probes(replica);
        let Some(known) = self.known.get_mut(&replica) else {
            return;
        };
        if known.actual.seen.as_ref().is_some_and(|seen| seen.run == run) {
            known
                .history
                .answered(&mut known.actual, question, answer, &probes, now);
        }
    }

    /// The readiness probe and the liveness probe of this replica.
    pub fn probes(&self, replica: ReplicaId) -> (Probe, Probe) {
        self.desired(replica).map_or_else(Default::default, |desired| {
            (desired.spec.readiness(), desired.spec.liveness())
        })
    }

    /// The steps that are due, which from now on count as begun: each has to come back in [`Self::ended`]. None before
    /// the engine was listed and the leader heard: a node that is cut off keeps its replicas running.
    pub fn steps(&mut self, now: Now) -> Vec<Step> {
        let Some(wanted) = self.wanted.as_ref().filter(|_| self.looked) else {
            return Vec::new();
        };
        let actual = self
            .known
            .iter()
            .map(|(replica, known)| (*replica, known.actual.clone()))
            .collect();
        let waiting = admission::waiting(wanted, &self.known, self.room);
        let mut steps = plan(wanted, &actual, now);
        steps.retain(|step| !(matches!(step, Step::Start { .. }) && waiting.contains(&step.replica())));
        for step in &steps {
            let known = self.known.entry(step.replica()).or_default();
            known.actual.busy = Some(match step {
                Step::Start { .. } => Busy::Starting(String::new()),
                _ => Busy::Changing,
            });
            if matches!(step, Step::Start { .. }) {
                known.history.starts(&known.actual, now);
            }
        }
        steps
    }

    /// Takes over the progress of a start, in words such as `fetching image: 45 %`.
    pub fn progress(&mut self, replica: ReplicaId, text: String) {
        if let Some(known) = self.known.get_mut(&replica)
            && matches!(known.actual.busy, Some(Busy::Starting(_)))
        {
            known.actual.busy = Some(Busy::Starting(text));
        }
    }

    /// Takes over the end of a step, successful or not.
    pub fn ended(&mut self, step: &Step, result: Result<(), String>, now: Now) {
        let Some(known) = self.known.get_mut(&step.replica()) else {
            return;
        };
        known.actual.busy = Some(Busy::Settling);
        known.history.step_ended(&mut known.actual, step, result, now);
    }

    /// When the next step is due without any event; `None` where none is.
    pub fn due(&self, now: Now) -> Option<Now> {
        let wanted = self.wanted.as_ref()?;
        self.known
            .iter()
            .filter(|(_, known)| known.actual.busy.is_none())
            .filter_map(|(replica, Known { actual, history })| {
                let retry = (actual.retry_at > now).then_some(actual.retry_at);
                let drained = match &actual.seen {
                    Some(seen) if !wanted.replicas.contains_key(replica) => {
                        Some(drained_at(actual, seen.grace, now))
                    }
                    _ => None,
                };
                [retry, drained, history.patience_ends()]
                    .into_iter()
                    .flatten()
                    .filter(|at| *at > now)
                    .min()
            })
            .min()
    }

    /// Whether this replica is here and not ordered any more.
    pub fn is_unwanted(&self, replica: ReplicaId) -> bool {
        let known = self.known.get(&replica);
        known.is_some_and(|known| known.actual.unwanted_since.is_some())
    }

    /// Whether a replica waits for its last invocations.
    pub fn is_draining(&self) -> bool {
        self.known.values().any(|known| {
            known.actual.unwanted_since.is_some()
                && matches!(
                    known.actual.seen,
                    Some(Seen {
                        state: State::Running { .. },
                        ..
                    })
                )
        })
    }

    /// Whether a replica is ordered that may not reach everything.
    pub fn wants_closed_networks(&self) -> bool {
        let mut ordered = self.wanted.iter().flat_map(|wanted| wanted.replicas.values());
        ordered.any(|desired| !egress(desired).is_all())
    }

    /// The functions of replicas that are here and not ordered any more; `None` while it is not known what is here, or what is
    /// ordered.
    pub fn leaving(&self) -> Option<BTreeSet<FunctionName>> {
        let wanted = self.wanted.as_ref().filter(|_| self.looked)?;
        let leaving = self.known.iter();
        let leaving = leaving.filter(|(replica, _)| !wanted.replicas.contains_key(replica));
        let seen = leaving.filter_map(|(_, known)| known.actual.seen.as_ref());
        Some(seen.map(|seen| seen.function.clone()).collect())
    }

    /// The run of every replica whose program is there, asleep or not.
    pub fn runs(&self) -> BTreeMap<ReplicaId, String> {
        let known = self.known.iter();
        let seen = known.filter_map(|(replica, known)| Some((*replica, known.actual.seen.as_ref()?)));
        seen.filter(|(_, seen)| matches!(seen.state, State::Running { .. } | State::Frozen { .. }))
            .map(|(replica, seen)| (replica, seen.run.clone()))
            .collect()
    }

    /// Every replica that is here or should be, without what it uses and its source code; `None` before the first listing.
    pub fn report(&self, now: Now) -> Option<BTreeMap<ReplicaId, ReplicaReport>> {
        if !self.looked {
            return None;
        }
        let mut report = BTreeMap::new();
        for (replica, known) in &self.known {
            let desired = self.desired(*replica);
            let function = match (&known.actual.seen, desired) {
                (Some(seen), _) => seen.function.clone(),
                (None, Some(desired)) => desired.spec.name.clone(),
                // Begun, given up and absent: nothing to report.
                (None, None) => continue,
            };
            let wanted = desired.is_some() || self.wanted.is_none();
            let (phase, reason) = if wanted {
                known.history.phase(&known.actual, now)
            } else {
                (Phase::Draining, String::new())
            };
            report.insert(
                *replica,
                ReplicaReport {
                    function,
                    phase,
                    reason,
                    reason_i18n: None,
                    restarts: known.history.restarts(),
                    address: known.address(),
                    usage: None,
                    source: None,
                },
            );
        }
        // Ordered, and not begun: another step of the same pass comes first.
        for (replica, desired) in self.wanted.iter().flat_map(|w| &w.replicas) {
            report.entry(*replica).or_insert_with(|| ReplicaReport {
                function: desired.spec.name.clone(),
                phase: Phase::Starting,
                reason: String::new(),
                reason_i18n: None,
                restarts: 0,
                address: None,
                usage: None,
                source: None,
            });
        }
        let waiting = |wanted| admission::waiting(wanted, &self.known, self.room);
        for replica in self.wanted.iter().flat_map(waiting) {
            if let Some(its) = report
                .get_mut(&replica)
                .filter(|its| its.phase == Phase::Starting)
            {
                its.reason = admission::WAITS.to_owned();
            }
        }
        Some(report)
    }

    /// The address at which each present replica takes HTTP, for this node's gateway; `None` for one that is stopped until
    /// somebody calls it, and answers again. Without those that are told to end.
    pub fn addresses(&self) -> BTreeMap<ReplicaId, Option<SocketAddr>> {
        let known = self.known.iter().filter(|(_, known)| !known.is_ending());
        known
            .filter(|(_, known)| known.address().is_some() || known.is_away())
            .map(|(replica, known)| (*replica, known.address()))
            .collect()
    }

    /// Whether this replica is stopped because nobody called it, or started again and does not answer yet; also where it is
    /// gone.
    pub fn is_away(&self, replica: ReplicaId) -> bool {
        self.known.get(&replica).is_none_or(Known::is_away)
    }

    /// The running replicas, with their address and run: those to be probed. One that sleeps could not answer.
    pub fn running(&self) -> BTreeMap<ReplicaId, (SocketAddr, String)> {
        self.known
            .iter()
            .filter(|(_, known)| !known.actual.is_asleep)
            .filter_map(|(replica, known)| match &known.actual.seen {
                Some(Seen {
                    state: State::Running { address },
                    run,
                    ..
                }) => Some((*replica, (*address, run.clone()))),
                _ => None,
            })
            .collect()
    }
}

impl Known {
    /// Whether it is told to end, because it is not ordered any more.
    fn is_ending(&self) -> bool {
        self.actual.unwanted_since.is_some() && self.actual.busy.is_some()
    }

    /// Whether it was stopped because nobody called it.
    fn is_stopped(&self) -> bool {
        let seen = self.actual.seen.as_ref();
        seen.is_some_and(|seen| seen.state == State::Unloaded)
    }

    /// Whether it is stopped, or started again for a call and does not answer yet.
    fn is_away(&self) -> bool {
        self.is_stopped() || self.history.wakes()
    }

    /// The address at which it takes HTTP; `None` until it answers there, if it is started again for a call.
    fn address(&self) -> Option<SocketAddr> {
        match self.actual.seen.as_ref()?.state {
            State::Running { address } | State::Frozen { address } => {
                (!self.history.wakes()).then_some(address)
            }
            State::Made | State::Unloaded | State::Ended(_) => None,
        }
    }
}

/// Whether this replica may sleep, as far as its function is concerned.
fn allows_sleep(wanted: &Option<DesiredSet>, replica: ReplicaId) -> bool {
    let desired = wanted.as_ref().and_then(|wanted| wanted.replicas.get(&replica));
    desired.is_some_and(|desired| desired.spec.idle_limit(None).is_some())
}

/// Shortest wait after a death, and the longest: a replica that always dies costs one start a minute.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
