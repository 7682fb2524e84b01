//! Checks the invariants against the containers and handlers that exist, without the product's sums.
//!
//! docs/internals/simulation.md gives the reason for each exemption.

mod engines;
mod peaks;

use std::collections::{BTreeMap, BTreeSet};

use agent::engine::Step;
use api::ReplicaId;
use cluster::{Action, PlacementAction, placement::Replica};

use crate::{
    calls::{Call, CallId, Stage, Target},
    engine::Life,
    script::{Condition, Function, Ms, Style, TIME_LIMIT, index_of},
    world::{TICK, World, millis},
};

/// The longest time for which a call may wait although there is room for it, apart from the time of starts.
const PROMPT: Ms = 2000;

/// The longest time for which callers may all wait for each other before one of their calls is given up.
const DEADLOCK_LIMIT: Ms = 6000;

/// The number of loads that one namespace may have while another waits for its turn.
const MAX_OVERTAKES: u32 = 4;

/// The time within which the leader must know of a dead engine.
const DEAD_NOTICED: Ms = 250;

/// The time within which the leader must know of a hung engine, even on an idle Pi.
const HUNG_NOTICED: Ms = 21_000;

#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) kind: &'static str,
    pub(crate) details: String,
}

#[derive(Default)]
pub(crate) struct Oracle {
    /// How long each call has waited without a reason.
    neglected: BTreeMap<CallId, Ms>,
    /// The functions that have been scaled to several replicas.
    multiplied: BTreeSet<usize>,
    /// How long each Pi has kept idle replicas in memory that it does not have.
    overfull: BTreeMap<usize, Ms>,
    /// How long nested calls have waited with nothing in progress.
    deadlocked: Ms,
    /// When and where a call last failed.
    last_failure: Option<(Ms, Option<Target>)>,
    /// How often each namespace has loaded a replica ahead of a waiting call.
    overtakes: BTreeMap<CallId, BTreeMap<&'static str, u32>>,
    /// When each version of a function was first measured at its full size.
    pub(crate) measured_at: BTreeMap<(usize, u64), Ms>,
    /// When each Pi's current series of kills began, and when the last one was.
    kills: BTreeMap<usize, (Ms, Ms)>,
    /// When each Pi's engine was last unable to start containers.
    broken_at: BTreeMap<usize, Ms>,
    /// When a reservation last returned its memory to a cache.
    released_at: Option<Ms>,
}

impl World {
    pub(crate) fn fail(&mut self, kind: &'static str, details: String) {
        let details = format!("at {} ms: {details}", self.now);
        self.outcome.violation.get_or_insert(Violation { kind, details });
    }

    fn function(&self, call: &Call) -> &Function {
        &self.script.functions[call.work.function]
    }

    /// Returns the MiB that apps and the replicas that must stay up leave on `pi`.
    pub(crate) fn cache_mib(&self, pi: usize) -> u32 {
        let pi = &self.pis[pi];
        let placed = self
            .leader
            .state
            .replicas_on(pi.id)
            .filter(|(_, replica)| !replica.is_draining());
        let functions = placed.map(|(_, replica)| &self.script.functions[index_of(&replica.function)]);
        let reserved: u32 = functions
            .filter(|function| function.reserved > 0)
            .map(|function| function.mib)
            .sum();
        pi.capacity_mib.saturating_sub(pi.app_mib + reserved)
    }

    /// Returns the least that the cache of `pi` can be once its reservations have been measured.
    fn sure_cache_mib(&self, pi: usize) -> u32 {
        let placed = self.leader.state.replicas_on(self.pis[pi].id);
        let functions = placed.map(|(_, replica)| &self.script.functions[index_of(&replica.function)]);
        let reserved = functions.filter(|function| function.reserved > 0);
        let overuse: u32 = reserved
            .map(|function| function.charge_mib() - function.mib)
            .sum();
        let kills = self
            .leader
            .memory
            .reports
            .memory(self.pis[pi].id)
            .and_then(|report| report.kills);
        let withheld = u32::try_from(kills.unwrap_or_default().withheld.bytes().div_ceil(1 << 20)).unwrap();
        self.cache_mib(pi).saturating_sub(overuse + withheld)
    }

    /// Returns the containers on `pi` that have no reservation.
    fn cached(&self, pi: usize) -> impl Iterator<Item = (ReplicaId, &Function)> {
        let containers = self.pis[pi].engine.containers.iter();
        let all =
            containers.map(|(replica, container)| (*replica, &self.script.functions[container.function]));
        all.filter(|(replica, function)| {
            function.reserved == 0
                || self
                    .leader
                    .state
                    .replica(*replica)
                    .is_none_or(Replica::is_draining)
        })
    }

    fn loaded_mib(&self, pi: usize) -> u32 {
        let unshared = self
            .cached(pi)
            .filter(|(replica, _)| !self.shares_charge(pi, *replica));
        unshared.map(|(_, function)| function.mib).sum()
    }

    fn busy_mib(&self, pi: usize, size: fn(&Function) -> u32) -> u32 {
        let may_run = |call: &Call| call.left_at.is_none_or(|at| self.now <= at + TIME_LIMIT);
        let busy = self.cached(pi).filter(|(replica, _)| {
            self.pis[pi].engine.life(*replica) == Some(Life::Starting)
                || self
                    .calls
                    .values()
                    .any(|call| call.is_at(*replica) && may_run(call))
        });
        busy.map(|(_, function)| size(function)).sum()
    }

    /// Returns the MiB by which nested calls may always exceed the capacity of `pi`.
    fn allowance_mib(&self, pi: usize) -> u32 {
        self.pis[pi].capacity_mib / 8
    }

    /// Whether `pi` is starting a replica, or stopping one to make room.
    fn is_changing(&self, pi: usize) -> bool {
        let engine = &self.pis[pi].engine;
        engine.works()
            && engine
                .containers
                .values()
                .any(|container| matches!(container.life, Life::Starting | Life::Stopping))
    }

    /// Whether `pi` may still be running a step at a crawl.
    fn has_crawled(&self, pi: usize) -> bool {
        let pi = &self.pis[pi];
        let has_just_recovered =
            self.outcome.counts.contains_key("crawling engine") && self.now < pi.condition_since + 2 * PROMPT;
        pi.engine.condition == Condition::Crawling || has_just_recovered
    }

    fn has_room(&self, pi: usize, call: &Call) -> bool {
        let function = self.function(call);
        let rivals = self
            .calls
            .values()
            .filter(|other| other.is_waiting() && other.is_on(pi));
        let cache = self.sure_cache_mib(pi);
        // Memory may be saved up for a larger replica, if its call is nested or belongs to another namespace.
        let saved = rivals
            .filter(|other| other.parent.is_some() || self.function(other).namespace != function.namespace)
            .map(|other| self.function(other).charge_mib())
            .filter(|mib| (function.mib + 1..=self.cache_mib(pi)).contains(mib))
            .max();
        let is_eligible = self.pis[pi].engine.works() && (call.work.style != Style::Item || call.is_on(pi));
        let is_loaded = call
            .target
            .is_some_and(|target| self.pis[pi].engine.life(target.replica).is_some());
        // Every nested call may use half of the allowance. The rest is kept for deeper calls and other namespaces.
        let needed = if call.parent.is_some() && call.is_on(pi) && function.charge_mib() <= cache {
            (self.busy_mib(pi, Function::charge_mib) + function.charge_mib())
                .saturating_sub(self.allowance_mib(pi) / 2)
        } else {
            self.busy_mib(pi, Function::charge_mib) + saved.unwrap_or(0) + function.charge_mib()
        };
        // On a crawling Pi, the calls that are already there may take seconds to get the memory that looks idle.
        let is_promised = self.has_crawled(pi) && self.is_changing(pi);
        is_eligible && !is_promised && (is_loaded || needed <= cache)
    }

    pub(crate) fn check_tick(&mut self) {
        self.check_waiting_calls();
        self.check_deadlock();
        (0..self.pis.len()).for_each(|pi| self.check_engine(pi));
        if self.now < self.changed_at + 2 * TIME_LIMIT && self.now.is_multiple_of(4 * TICK) {
            (0..self.pis.len()).for_each(|pi| self.check_excess(pi, 4 * TICK));
        }
    }

    fn check_waiting_calls(&mut self) {
        let before = std::mem::take(&mut self.oracle.neglected);
        if self.pis.iter().any(|pi| self.now < pi.condition_since + TICK) {
            return;
        }
        for (id, call) in self.calls.iter().filter(|(_, call)| call.is_waiting()) {
            let name = &self.leader.names[call.work.function];
            if self.leader.state.function(name).is_some()
                && (0..self.pis.len()).any(|pi| self.has_room(pi, call))
            {
                // The calls that leave a failed engine queue behind each other's starts.
                let failed = call
                    .target
                    .map(|target| target.pi)
                    .filter(|pi| !self.pis[*pi].engine.works());
                let fellows = self
                    .calls
                    .values()
                    .filter(|other| other.is_waiting() && failed.is_some_and(|pi| other.is_on(pi)));
                let mut hosts = fellows
                    .chain([call])
                    .flat_map(|other| {
                        self.leader
                            .state
                            .replicas_of(&self.leader.names[other.work.function])
                    })
                    .map(|(_, replica)| self.pi_of(replica.node));
                let delay = if hosts.any(|pi| self.is_changing(pi) || self.is_secretly_stuck(pi)) {
                    0
                } else {
                    TICK
                };
                self.oracle
                    .neglected
                    .insert(*id, before.get(id).unwrap_or(&0) + delay);
            }
        }
        // Each hung engine that a call meets takes its own time to notice.
        let hung = self
            .pis
            .iter()
            .filter(|pi| pi.engine.condition == Condition::Hung)
            .count();
        let limit = PROMPT * hung.max(1) as u64;
        if let Some((id, _)) = self.oracle.neglected.iter().find(|(_, ms)| **ms > limit) {
            self.fail("a call waits although there is room", self.describe(*id));
        }
    }

    fn describe(&self, id: CallId) -> String {
        let call = &self.calls[&id];
        let engines: Vec<_> = self.pis.iter().map(|pi| pi.engine.condition).collect();
        format!(
            "call {id} to f{} at {:?}, engines {engines:?}",
            call.work.function, call.target
        )
    }

    /// Whether every chain of nested calls fits in the allowance, so that none of them may be given up.
    fn are_chains_small(&self) -> bool {
        let longest = self
            .calls
            .values()
            .map(|call| call.work.chain_mib(&self.script.functions))
            .max();
        (0..self.pis.len()).all(|pi| {
            // A replica that was loaded for a nested call also takes outer calls, which then hold its overdraft.
            let outer = self
                .cached(pi)
                .filter(|(replica, _)| self.handlers(*replica).any(|call| call.parent.is_none()));
            let cache = self.sure_cache_mib(pi);
            let held = outer
                .map(|(_, function)| function.charge_mib())
                .sum::<u32>()
                .saturating_sub(cache);
            longest <= Some(self.allowance_mib(pi).saturating_sub(held).min(cache))
        })
    }

    fn is_stalled(&self) -> bool {
        self.calls
            .values()
            .all(|call| matches!(call.stage, Stage::Waiting | Stage::Calling))
            && (0..self.pis.len()).all(|pi| self.pis[pi].engine.works() && !self.is_changing(pi))
    }

    fn check_deadlock(&mut self) {
        let starved = self.calls.iter().find(|(_, call)| {
            call.is_waiting()
                && call.parent.is_some()
                && (0..self.pis.len()).any(|pi| self.function(call).mib <= self.cache_mib(pi))
        });
        match starved {
            Some((id, _)) if self.is_stalled() => {
                self.oracle.deadlocked += TICK;
                let has_moved = self
                    .calls
                    .values()
                    .any(|call| self.now < call.since + DEADLOCK_LIMIT);
                let ms = self.oracle.deadlocked;
                if ms > PROMPT && self.are_chains_small() || ms > DEADLOCK_LIMIT && !has_moved {
                    self.fail("callers starve a nested call", self.describe(*id));
                }
            }
            _ => self.oracle.deadlocked = 0,
        }
    }

    /// Checks a call that is about to fail.
    pub(crate) fn check_failure(&mut self, id: CallId) {
        self.oracle.deadlocked = 0;
        let call = &self.calls[&id];
        let caller = call.parent.and_then(|parent| self.calls.get(&parent));
        let has_time = caller.is_some_and(|caller| self.now < caller.since + TIME_LIMIT * 3 / 4);
        // One decision fails all nested calls to a replica, so it is judged before the first of them frees memory.
        let failure = (self.now, call.target);
        let is_first = self.oracle.last_failure.replace(failure) != Some(failure);
        if is_first
            && has_time
            && call.work.style != Style::Item
            && self.are_chains_small()
            && self
                .pis
                .iter()
                .all(|pi| pi.engine.works() && self.now >= pi.condition_since + TICK)
        {
            self.fail("a nested call is given up although it fits", self.describe(id));
        } else if call.parent.is_none() && self.now < call.deadline {
            self.fail("an outer call is given up early", self.describe(id));
        }
    }

    pub(crate) fn check_delivery(&mut self, id: CallId, target: Target) {
        if self.pis[target.pi].engine.life(target.replica) != Some(Life::Serving) {
            self.fail(
                "a call is sent to a replica that cannot answer",
                self.describe(id),
            );
        }
    }

    /// Checks that `pi` returns an overdraft once its callers have finished.
    fn check_excess(&mut self, pi: usize, elapsed: Ms) {
        let loaded = self.loaded_mib(pi);
        let is_overfull = loaded > self.cache_mib(pi)
            && loaded > self.busy_mib(pi, |function| function.mib)
            && self.pis[pi].engine.works()
            && !self.is_changing(pi)
            && !self
                .calls
                .values()
                .any(|call| call.is_on(pi) && call.stage == Stage::Calling);
        let ms = self.oracle.overfull.entry(pi).or_default();
        *ms = if is_overfull { *ms + elapsed } else { 0 };
        if *ms > PROMPT {
            self.fail(
                "idle replicas keep reserved memory",
                format!("pi{pi} has loaded {loaded} MiB"),
            );
        }
    }

    pub(crate) fn check_action(&mut self, action: &Action) {
        for (name, function) in self.leader.state.functions() {
            if function.wanted > 1 {
                self.oracle.multiplied.insert(index_of(name));
            }
        }
        let Action::Placement(PlacementAction::Assign { place, drain, .. }) = action else {
            return;
        };
        let state = &self.leader.state;
        if drain
            .iter()
            .filter_map(|id| state.replica(*id))
            .any(|replica| !state.is_cached(replica))
        {
            self.oracle.released_at = Some(self.now);
        }
        for placement in place {
            let pi = &self.pis[self.pi_of(placement.node)];
            let limit = if pi.engine.condition == Condition::Dead {
                DEAD_NOTICED
            } else {
                HUNG_NOTICED
            };
            if !pi.engine.responds() && self.now > pi.condition_since + limit {
                let details = format!("{} on {}", placement.function, pi.facts.name);
                self.fail("a Pi without a working engine gets new work", details);
            }
        }
    }

    /// Checks a step that is about to begin.
    pub(crate) fn check_step(&mut self, pi: usize, step: &Step) {
        let replica = step.replica();
        let engine = &self.pis[pi].engine;
        let is_graceful = match step {
            Step::Start { desired, .. } => {
                self.check_charges(pi, replica, desired);
                return self.check_start(pi, replica, index_of(&desired.spec.name));
            }
            Step::Thaw { .. } => return,
            Step::Stop { grace, .. } => millis(*grace) >= TIME_LIMIT && !engine.recycles(replica),
            Step::Freeze { .. } | Step::Unload { .. } => false,
        };
        let Some(container) = engine.containers.get(&replica) else {
            return;
        };
        let is_desired = self.pis[pi].replicas.desired(replica).is_some();
        let details = format!("{} of {replica}", step.name());
        if self.handlers(replica).next().is_some() && (is_desired || !is_graceful) {
            self.fail("running work is interrupted", details);
        } else if is_desired && self.script.functions[container.function].reserved > 0 {
            self.fail("a reserved replica does not stay up", details);
        }
    }

    fn check_start(&mut self, pi: usize, replica: ReplicaId, index: usize) {
        let function = self.script.functions[index].clone();
        if function.reserved > 0 {
            return self.count("reserved start");
        }
        let calls = || self.calls.values().filter(|call| call.is_at(replica));
        let is_nested = calls().any(|call| call.parent.is_some());
        if calls().any(|call| call.work.style == Style::Steady) && self.should_be_loaded(pi, index) {
            self.fail(
                "functions that fit together do not stay loaded",
                format!("f{index} in {replica}"),
            );
        }
        if !is_nested {
            self.check_turn(pi, replica, &function);
        }

        let cache = self.cache_mib(pi);
        let loaded = self.loaded_mib(pi) + function.mib;
        let used = self
            .cached(pi)
            .map(|(_, other)| other.used_mib.min(other.mib))
            .sum::<u32>()
            + function.mib;
        let placed = self.leader.state.replicas_of(&self.leader.names[index]);
        let versions: BTreeSet<_> = placed.map(|(_, replica)| replica.version).collect();
        let is_tight_update = versions.len() > 1 && 2 * function.charge_mib() > self.sure_cache_mib(pi);
        let has_host = self
            .cached(pi)
            .any(|(other, _)| self.could_share(pi, other, index, replica));
        if loaded <= cache
            || is_tight_update
            || has_host
            || self.pis[pi].replicas.generation() != self.leader.state.generation(self.pis[pi].id)
        {
            return;
        }
        self.count("overdraft");
        if !is_nested || used > cache + self.allowance_mib(pi) {
            self.fail(
                "a replica is loaded without room",
                format!("{replica} makes {loaded} of {cache} MiB"),
            );
        }
    }

    /// Whether a steady function has had all its calls in one replica, and the steady replicas on `pi` fit together.
    fn should_be_loaded(&self, pi: usize, function: usize) -> bool {
        let state = &self.leader.state;
        let placed = state
            .replicas_on(self.pis[pi].id)
            .map(|(_, replica)| index_of(&replica.function));
        let steady = placed.filter(|index| self.script.steady.contains(index));
        !self.oracle.multiplied.contains(&function)
            && self
                .oracle
                .released_at
                .is_none_or(|at| self.now > at + TIME_LIMIT)
            && steady
                .map(|index| self.script.functions[index].charge_mib())
                .sum::<u32>()
                <= self.sure_cache_mib(pi)
    }

    /// Checks that loading `function` does not keep an earlier call or another namespace from memory that would suffice.
    fn check_turn(&mut self, pi: usize, replica: ReplicaId, function: &Function) {
        let called_at = self
            .calls
            .values()
            .filter(|call| call.is_at(replica))
            .map(|call| call.since)
            .min();
        let mut overtaken = None;
        for (id, call) in self
            .calls
            .iter()
            .filter(|(_, call)| call.is_waiting() && call.is_on(pi))
        {
            let other = &self.script.functions[call.work.function];
            let engine = &self.pis[pi].engine;
            let awaited = call.target.unwrap().replica;
            let is_sandbox_coming = engine.containers.values().any(|container| {
                let sibling = &self.script.functions[container.function];
                let is_sibling = other.runtime.is_some()
                    && (sibling.runtime, sibling.namespace) == (other.runtime, other.namespace);
                is_sibling && container.creating_since().is_some() && other.runtime != function.runtime
            });
            let is_loading = engine.life(awaited).is_some() || is_sandbox_coming;
            let queued_at = call
                .since
                .max(engine.stopped_at.get(&awaited).copied().unwrap_or(0));
            if other.namespace == function.namespace && called_at.is_some_and(|at| at <= queued_at) {
                self.oracle.overtakes.remove(id);
            } else if other.charge_mib() <= function.mib && !is_loading {
                let times = self
                    .oracle
                    .overtakes
                    .entry(*id)
                    .or_default()
                    .entry(function.namespace)
                    .or_default();
                *times += 1;
                if *times > MAX_OVERTAKES && self.now > call.since + PROMPT / 2 {
                    overtaken = Some(*id);
                }
            }
        }
        if let Some(id) = overtaken {
            self.fail("a call does not get its turn", self.describe(id));
        }
    }

    pub(crate) fn check_at_rest(&mut self) {
        for index in 0..self.script.functions.len() {
            let containers = self.pis.iter().flat_map(|pi| pi.engine.containers.values());
            let serving = containers
                .filter(|container| container.function == index && container.life == Life::Serving)
                .count();
            let reserved = self.script.functions[index].reserved as usize;
            if serving < reserved {
                self.fail(
                    "a function lacks its minimum replicas",
                    format!("f{index} has {serving}"),
                );
            } else if reserved == 0 && serving > 0 {
                self.fail("an idle replica is never frozen", format!("f{index}"));
            }
        }
    }
}
