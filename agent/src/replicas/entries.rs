//! Describes the tracked replicas to the planner in [`crate::memory`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    FunctionName, Memory, ReplicaId,
    functions::sandboxes::{Pool, SandboxKind},
    leader::sync::DesiredReplica,
    memory::{MemoryReport, Residence, Wait, tuning::SETTLE},
};
use gateway::Activity;

use super::{Replicas, plan::Now, tracked::TrackedReplica};
use crate::{
    engine::{SandboxStock, sandbox_kind},
    memory::{
        Claim, Entry, Need, Snapshot,
        popularity::{self, Called, Rating},
    },
};

/// The `exec_timeout` that the runtimes' images set for source code.
const SOURCE_TIME_LIMIT: Duration = Duration::from_secs(10);

/// Scheduling hints that the leader sends with a node's orders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// The replicas that calls are waiting for.
    pub urgent: BTreeSet<ReplicaId>,
    /// The sandboxes to keep ready if memory allows.
    pub pools: Vec<Pool>,
    /// The memory that apps have reserved on this node.
    pub app_memory: Memory,
    /// The peaks that any node has measured for the replicas' versions.
    pub peaks: BTreeMap<ReplicaId, Memory>,
    /// The functions that are waiting for jobs.
    pub jobs: Vec<FunctionName>,
}

/// The facts that follow from a replica's latest order. They are too slow to derive in every pass.
#[derive(Clone, Debug, Default)]
pub(super) struct Profile {
    pub(super) claim: Claim,
    /// The time limit of a call, if it is known.
    pub(super) time_limit: Option<Duration>,
    /// Whether the function has a schedule whose runs get the default time limit.
    pub(super) has_long_runs: bool,
    namespace: String,
    function: String,
    version: u64,
    request: Memory,
    kind: Option<SandboxKind>,
    is_image: bool,
    /// Whether an older version of the function, here or elsewhere, may go once this replica is ready.
    has_predecessor: bool,
    /// Whether a newer version of the function is desired here.
    has_successor: bool,
}

impl Profile {
    /// `oldest` and `newest` are versions of the same function in the orders.
    pub(super) fn new(desired: &DesiredReplica, (oldest, newest): (u64, u64)) -> Self {
        Self {
            claim: match desired.spec.idle_limit(None) {
                Some(_) => Claim::Cached,
                None => Claim::Reserved,
            },
            time_limit: desired
                .spec
                .exec_timeout()
                .or(desired.source.and(Some(SOURCE_TIME_LIMIT))),
            has_long_runs: desired.spec.schedule_annotation().is_some()
                && desired.spec.own_time_limit().is_none(),
            namespace: desired.spec.name.namespace().to_owned(),
            function: desired.spec.name.name().to_owned(),
            version: desired.version,
            request: desired.spec.memory_request(),
            kind: sandbox_kind(desired),
            is_image: desired.source.is_none(),
            has_predecessor: desired.is_update || oldest < desired.version,
            has_successor: newest > desired.version,
        }
    }
}

/// The past, current and expected calls of one replica.
#[derive(Clone, Debug, Default)]
pub(super) struct Demand {
    pub(super) activity: Activity,
    /// Whether the replica is in [`Advice::urgent`], which may be out of date.
    pub(super) is_urgent: bool,
    /// Whether the call that this replica was started for is still on its way.
    pub(super) expects_call: bool,
    /// The number of calls that ended before the replica was loaded.
    earlier_calls: u64,
    rating: Rating,
    used_at: Option<Now>,
}

impl TrackedReplica {
    pub(super) fn update_demand(&mut self, now: Now) {
        let is_loaded = self.residence().holds_memory();
        let demand = &mut self.demand;
        if !is_loaded {
            demand.earlier_calls = demand.activity.ended();
        }
        demand.expects_call = match self.history.ready_since() {
            // The leader withdraws its hint before the call arrives.
            Some(since) => {
                let is_uncalled = demand.activity.started <= demand.earlier_calls;
                (demand.is_urgent || demand.expects_call) && is_uncalled && now < since + SETTLE
            }
            None if self.history.is_presumed_ready() => false,
            None => demand.is_urgent && (self.actual.address().is_none() || self.history.is_starting(now)),
        };
    }

    pub(super) fn need(&self) -> Need {
        if self.actual.in_flight > 0 || self.runs.claims > 0 || self.demand.expects_call {
            Need::Call
        } else if self.must_prove_itself()
            || self.must_try_code()
            || self.profile.is_image && self.history.is_unproven()
        {
            Need::Trial
        } else {
            Need::Nothing
        }
    }

    /// Whether reporting the replica as ready without running it could hide a failure, or end a version that works.
    fn must_prove_itself(&self) -> bool {
        self.history.is_unproven() && (self.history.has_failed() || self.profile.has_predecessor)
    }

    /// Returns the peak that this node has measured, if it exceeds the request.
    pub(super) fn overuse(&self) -> Option<Memory> {
        self.resting_peak()
            .or(self.peak)
            .filter(|peak| *peak > self.profile.request)
    }

    /// Returns the peak of a reservation between calls. An idle cached replica needs none, because it gives way.
    fn resting_peak(&self) -> Option<Memory> {
        self.recent_peak.filter(|_| self.claim == Claim::Reserved)
    }

    fn entry(&self, replica: ReplicaId, parent: Memory, known_peak: Option<Memory>, now: Now) -> Entry<'_> {
        let profile = &self.profile;
        let is_presumed_ready = self.history.is_presumed_ready();
        let request = match &self.actual.seen {
            Some(seen) if self.claim == Claim::Leaving || profile.request == Memory::ZERO => seen.memory,
            _ => profile.request,
        };
        let is_busy = self.residence() == Residence::Busy;
        let resting_peak = self
            .resting_peak()
            .filter(|_| !is_busy && self.need() != Need::Call);
        let peak = resting_peak.or(self.peak.max(known_peak));
        Entry {
            replica,
            namespace: &profile.namespace,
            function: &profile.function,
            version: profile.version,
            claim: self.claim,
            residence: self.residence(),
            since: self.since,
            need: self.need(),
            is_new: !is_presumed_ready && (self.claim == Claim::Reserved || !self.must_prove_itself()),
            charge: request.saturating_add(parent),
            overuse: Memory::ZERO,
            peak: peak.map(|peak| peak.saturating_add(parent)),
            measured: self.measured,
            kind: profile.kind.as_ref(),
            loaded_at: self.loaded_at,
            used_at: is_busy.then_some(now).or(self.demand.used_at),
            is_popular: self.demand.rating.is_popular,
            depth: self.demand.activity.depth,
            is_calling: self.demand.activity.is_calling,
            is_superseded: profile.has_successor || self.claim == Claim::Leaving,
            has_failed: self.history.has_failed() || self.trial.failure().is_some(),
            is_fetching: self.state().progress().is_some_and(|text| !text.is_empty()),
            can_freeze: self.history.is_ready() && !self.cannot_freeze,
            is_outdated: self.awaits_renewal() && self.can_step(now),
        }
    }
}

impl Replicas {
    /// Records the leader's scheduling hints, and returns whether they have changed.
    pub fn advise(&mut self, advice: Advice) -> bool {
        std::mem::replace(&mut self.advice, advice) != self.advice
    }

    /// Records whether the node is short of memory, and returns whether that has changed.
    pub fn set_short_of_memory(&mut self, is_short: bool) -> bool {
        self.shortages += u32::from(is_short && !self.is_short_of_memory);
        std::mem::replace(&mut self.is_short_of_memory, is_short) != is_short
    }

    /// Records the gateway's view of each replica's calls. Replicas that are not listed have none.
    pub fn set_activity(&mut self, activities: &BTreeMap<ReplicaId, Activity>, now: Now) {
        for (replica, tracked) in &mut self.tracked {
            let activity = activities.get(replica).copied().unwrap_or_default();
            tracked.demand.activity = activity;
            tracked.actual.in_flight = activity.in_flight;
            tracked.actual.has_scheduled_run = activity.has_scheduled_run;
            if let Some(idle_for) = activity.idle_for {
                tracked.demand.used_at = Some(now.saturating_sub(idle_for));
            }
            tracked.advance(now);
        }
    }

    pub(super) fn rate_popularity(&mut self, cache: Memory, now: Now) {
        let cached = self
            .tracked
            .iter()
            .filter(|(_, tracked)| tracked.claim == Claim::Cached);
        let called = cached
            .filter(|(_, tracked)| tracked.demand.activity.started > 0)
            .map(|(replica, tracked)| Called {
                replica: *replica,
                charge: tracked.profile.request.max(tracked.peak.unwrap_or_default()),
                is_busy: tracked.residence() == Residence::Busy,
                used_at: tracked.demand.used_at,
                activity: tracked.demand.activity,
                rating: tracked.demand.rating,
            });
        for (replica, rating) in popularity::rate(called.collect(), cache, now) {
            self.tracked
                .entry(replica)
                .and_modify(|tracked| tracked.demand.rating = rating);
        }
    }

    /// Records the engine's sandboxes.
    pub fn set_sandboxes(&mut self, sandboxes: SandboxStock) {
        self.sandboxes = sandboxes;
    }

    /// Records the memory that each replica's current run uses. Zero means that the kernel does not account for it.
    pub fn set_measured(&mut self, measured: &BTreeMap<ReplicaId, Memory>) {
        for (replica, tracked) in &mut self.tracked {
            // A program that is still starting has not reached its size.
            let is_valid = |memory: &Memory| *memory > Memory::ZERO && tracked.history.is_ready();
            tracked.measured = measured.get(replica).copied().filter(is_valid);
        }
    }

    /// Returns the leader's report on this node's memory and engine.
    pub fn memory_report(&self, now: Now) -> MemoryReport {
        let residences = self
            .tracked
            .iter()
            .map(|(id, tracked)| (*id, tracked.residence()));
        let waits = self.plan.waits.iter().map(|(id, wait)| (*id, *wait));
        MemoryReport {
            account: self.snapshot(now).account(),
            peaks: self.overuse().collect(),
            kills: self.recovery.map(|recovery| recovery.report(now)),
            engine: self.engine,
            starts_hang: self.starts_hang,
            residences: residences
                .filter(|(_, residence)| *residence != Residence::Unloaded)
                .collect(),
            blocked: self.plan.blocked.clone(),
            waits: waits.filter(|(_, wait)| *wait != Wait::Start).collect(),
        }
    }

    /// Returns the peaks that exceed their replicas' requests.
    pub(super) fn overuse(&self) -> impl Iterator<Item = (ReplicaId, Memory)> {
        self.tracked
            .iter()
            .filter_map(|(id, tracked)| Some((*id, tracked.overuse()?)))
    }

    pub(super) fn snapshot(&self, now: Now) -> Snapshot<'_> {
        self.requests(now).with_charges()
    }

    /// Returns a snapshot in which each replica is charged its request.
    pub(super) fn requests(&self, now: Now) -> Snapshot<'_> {
        let entries = self.tracked.iter().map(|(replica, tracked)| {
            let parent = self.sandboxes.parents.get(replica).copied().unwrap_or_default();
            tracked.entry(*replica, parent, self.advice.peaks.get(replica).copied(), now)
        });
        Snapshot {
            now,
            capacity: self.capacity,
            apps: self.advice.app_memory,
            withheld: self
                .recovery
                .map(|recovery| recovery.report(now).withheld)
                .unwrap_or_default(),
            is_short: self.is_short_of_memory,
            shortages: self.shortages,
            jobs: &self.advice.jobs,
            is_checking: self.tracked.values().any(|tracked| tracked.runs.checks > 0),
            unloaded_at: self.unloaded_at,
            committed_at: self.committed_at,
            engine: self.engine,
            pools: &self.advice.pools,
            sandboxes: &self.sandboxes,
            entries: entries.collect(),
        }
    }
}
