//! Turns the orders and the planner's decisions into steps, and says when to plan again.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Memory, ReplicaId,
    memory::{
        EngineHealth, Obstacle, Residence,
        tuning::{BUSY_CHECK, ENGINE_HUNG, ENGINE_LATE, IDLE_CHECK, SETTLE, SLOW_STEP},
    },
};

use super::{
    LAST_GENERATION, Replicas,
    plan::{self, Now, Step, drained_at},
    state::{ReplicaState, Stop},
    tracked::TrackedReplica,
};
use crate::{
    engine::StartPolicy,
    memory::{self, Cause, Claim, Need},
};

/// Holds back a replica's calls. Returns `false` if it has one in flight.
type HoldCalls<'a> = &'a mut dyn FnMut(ReplicaId) -> bool;

impl TrackedReplica {
    /// Holds back the replica's calls, or records that one has just arrived.
    fn hold(&mut self, replica: ReplicaId, hold: HoldCalls<'_>, now: Now) -> bool {
        self.is_held = self.is_held || self.actual.in_flight == 0 && hold(replica);
        if !self.is_held {
            self.actual.in_flight = self.actual.in_flight.max(1);
            self.advance(now);
        }
        self.is_held
    }

    pub(super) fn can_step(&self, now: Now) -> bool {
        !self.state().has_step() && now >= self.actual.retry_at
    }
}

impl Replicas {
    /// Like [`Self::steps_with`], for callers whose calls cannot arrive during a pass.
    pub fn steps(&mut self, now: Now) -> Vec<Step> {
        self.steps_with(now, |_| true)
    }

    /// Returns the steps that are due and marks them as started. Until both the engine's listing and the leader's
    /// orders have arrived, replicas are only resumed, so a disconnected node leaves them running.
    ///
    /// `hold` holds back a replica's calls, or returns `false` if one is in flight. The caller must publish
    /// [`Self::addresses`] before it releases a hold or runs a step, and pass each result to [`Self::finish_step`].
    pub fn steps_with(&mut self, now: Now, mut hold: impl FnMut(ReplicaId) -> bool) -> Vec<Step> {
        self.wait_for_runs(now);
        self.engine = self.engine_health(now);
        // Steady commits hold pools back for at most half of the time.
        if std::mem::take(&mut self.has_new_commit)
            && self.committed_at.is_none_or(|at| now >= at + 2 * SETTLE)
        {
            self.committed_at = Some(now);
        }
        for (replica, tracked) in &mut self.tracked {
            tracked.demand.is_urgent = self.advice.urgent.contains(replica);
            tracked.advance(now);
            if *tracked.state() == ReplicaState::Freezing {
                // The replica keeps serving while the engine is stuck. It is resumed if the freeze then hits a call.
                tracked.is_held &= self.engine == EngineHealth::Working;
            } else if tracked.residence() == Residence::Frozen {
                tracked.hold(*replica, &mut hold, now);
            }
        }
        let mut steps = Vec::new();
        let is_informed = self.informed_orders().is_some();
        if is_informed {
            self.stop_unwanted(&mut steps, &mut hold, now);
        }
        self.replan(now);
        if is_informed {
            while !self.hold_planned(&mut hold, now) {
                self.replan(now);
            }
            self.follow_plan(&mut steps, now);
        }
        for (replica, tracked) in &mut self.tracked {
            let is_needed = self.plan.thaw.contains(replica) || tracked.must_try_code();
            let may_stay = tracked.residence() == Residence::Frozen && !is_needed;
            if tracked.actual.is_frozen() && !may_stay && tracked.can_step(now) {
                steps.push(tracked.begin(Step::Thaw { replica: *replica }, now));
            }
        }
        steps
    }

    /// Stops the replicas that are unwanted or unresponsive.
    fn stop_unwanted(&mut self, steps: &mut Vec<Step>, hold: HoldCalls<'_>, now: Now) {
        let Some(wanted) = &self.wanted else { return };
        let lacks_memory = self
            .plan
            .obstacles
            .values()
            .any(|obstacle| *obstacle == Obstacle::Memory);
        for (&replica, tracked) in &mut self.tracked {
            let desired = wanted.replicas.get(&replica);
            // A waiting call matters more than one that follows an old route, which its gateway can send elsewhere.
            if lacks_memory
                && desired.is_none()
                && tracked.residence() == Residence::Idle
                && tracked.can_step(now)
                && tracked.hold(replica, hold, now)
            {
                tracked.actual.routable = false;
            }
            if plan::stop(replica, desired, &tracked.actual, now).is_some() {
                let is_drained =
                    desired.is_none() && (tracked.address().is_none() || tracked.hold(replica, hold, now));
                // A call that has just arrived postpones the stop.
                if let Some(step) = plan::stop(replica, desired, &tracked.actual, now) {
                    let is_retired = is_drained && now >= tracked.busy_until();
                    tracked.enter_step(&step, Stop::Running { is_retired }, now);
                    steps.push(step);
                }
            }
        }
    }

    fn replan(&mut self, now: Now) {
        let account = self.snapshot(now).account();
        self.rate_popularity(account.cache(), now);
        self.plan = memory::plan(&self.snapshot(now));
        self.is_overdrawn = account.busy > Memory::ZERO && account.shortfall(Memory::ZERO) > Memory::ZERO;
    }

    /// Holds the replicas that the plan unloads or freezes. Returns `false` if a new call has invalidated the plan.
    fn hold_planned(&mut self, hold: HoldCalls<'_>, now: Now) -> bool {
        let unloads = self.plan.unload.iter().map(|eviction| &eviction.replica);
        unloads.chain(&self.plan.freeze).all(|replica| {
            let tracked = self.tracked.get_mut(replica);
            tracked.is_none_or(|tracked| tracked.address().is_none() || tracked.hold(*replica, hold, now))
        })
    }

    fn follow_plan(&mut self, steps: &mut Vec<Step>, now: Now) {
        let Some(wanted) = &self.wanted else { return };
        let plan = &self.plan;
        for (&replica, tracked) in &mut self.tracked {
            let eviction = plan.eviction(replica);
            let cancels_start = tracked.state().progress().is_some() && eviction.is_some();
            if tracked.state().has_step() && !cancels_start {
                continue;
            }
            let is_restart = tracked.residence() == Residence::Loading && tracked.actual.address().is_none();
            if eviction.is_some_and(|eviction| eviction.cause == Cause::Outdated) {
                steps.push(tracked.begin_unload(Step::Unload { replica }, now));
            } else if eviction.is_some() {
                // A replica that is not ready is removed, because the next agent would adopt it as ready.
                let step = if self.sandboxes.occupied.contains_key(&replica) || !tracked.history.is_ready() {
                    Step::Stop {
                        replica,
                        grace: Duration::ZERO,
                    }
                } else {
                    Step::Unload { replica }
                };
                self.unloaded_at = Some(now);
                steps.push(tracked.begin_unload(step, now));
            } else if plan.freeze.contains(&replica) {
                steps.push(tracked.begin(Step::Freeze { replica }, now));
            } else if (is_restart || plan.load.contains(&replica)) && tracked.can_step(now) {
                let start = wanted.start(replica, tracked.history.allows_init());
                steps.extend(start.map(|step| tracked.begin(step, now)));
            } else if plan.defer.contains(&replica) {
                tracked.history.presume_ready();
                tracked.advance(now);
            }
            // An invalidated plan may have left a hold.
            tracked.is_held &= tracked.residence() == Residence::Frozen;
        }
        steps.sort_by_key(|step| matches!(step, Step::Start { .. }));
    }

    /// Returns the engine's policy for the latest steps, or `None` until the listing and the orders have arrived.
    pub fn start_policy(&self) -> Option<StartPolicy> {
        if self.informed_orders()?.generation == LAST_GENERATION {
            return Some(StartPolicy {
                discard: self
                    .sandboxes
                    .vacant
                    .iter()
                    .map(|spare| spare.key.clone())
                    .collect(),
                is_calm: true,
                ..StartPolicy::default()
            });
        }
        Some(StartPolicy {
            urgent: self
                .select(|tracked| tracked.residence() == Residence::Loading && tracked.need() == Need::Call),
            retired: self.select(|tracked| tracked.state().is_retired()),
            ..self.plan.sandboxes.clone()
        })
    }

    /// Whether the gateway must keep holding back the calls of `replica`.
    pub fn is_held(&self, replica: ReplicaId) -> bool {
        self.tracked.get(&replica).is_some_and(|tracked| tracked.is_held)
    }

    /// Returns the reason why each called replica is not running yet.
    pub fn obstacles(&self) -> &BTreeMap<ReplicaId, Obstacle> {
        &self.plan.obstacles
    }

    /// Whether a nested call lacks memory, which a new measurement of its callers may provide.
    pub fn needs_measurement(&self) -> bool {
        self.plan.obstacles.iter().any(|(replica, obstacle)| {
            matches!(obstacle, Obstacle::Memory | Obstacle::Callers)
                && self
                    .tracked
                    .get(replica)
                    .is_some_and(|tracked| tracked.demand.activity.depth > 0)
        })
    }

    /// Whether the end of a call could make a step due.
    pub fn watches_activity(&self) -> bool {
        self.is_overdrawn
            || self.tracked.values().any(|tracked| {
                tracked.residence() == Residence::Waiting
                    || tracked.claim == Claim::Leaving && tracked.actual.in_flight > 0
                    || tracked.awaits_renewal()
            })
    }

    /// Records when the oldest unanswered ping was sent to the engine, or `None` if the engine has answered.
    pub fn record_ping(&mut self, unanswered_since: Option<Now>) {
        self.unanswered_since = unanswered_since;
    }

    /// Records [`crate::engine::Engine::starts_hang`].
    pub fn set_starts_hang(&mut self, starts_hang: bool) {
        self.starts_hang = starts_hang;
    }

    /// Returns the time to leave between pings.
    pub fn ping_interval(&self) -> Duration {
        let has_steps = self.tracked.values().any(|tracked| tracked.state().has_step());
        if has_steps || !self.plan.obstacles.is_empty() {
            BUSY_CHECK
        } else {
            IDLE_CHECK
        }
    }

    fn engine_health(&self, now: Now) -> EngineHealth {
        match self.unanswered_since {
            _ if !self.has_listing && self.engine == EngineHealth::Down => EngineHealth::Down,
            Some(since) if now >= since + ENGINE_HUNG => EngineHealth::Down,
            Some(since) if now >= since + ENGINE_LATE => EngineHealth::Late,
            _ if self.starts_hang => EngineHealth::Late,
            _ => EngineHealth::Working,
        }
    }

    /// Returns the time at which the next pass is due if no event occurs first.
    pub fn due(&self, now: Now) -> Option<Now> {
        let replicas = self.tracked.values().flat_map(|tracked| {
            let TrackedReplica { actual, history, .. } = tracked;
            let draining = actual.unwanted_since.and(actual.seen.as_ref());
            [
                // The latest plan did not know about the steps that followed from it.
                actual.state.has_step().then(|| tracked.since + SLOW_STEP),
                Some(actual.retry_at),
                Some(tracked.busy_until()),
                draining.map(|seen| drained_at(actual, seen.grace, now)),
                actual.address().and(history.ready_deadline()),
                history
                    .ready_since()
                    .and_then(|since| tracked.demand.expects_call.then_some(since + SETTLE)),
            ]
        });
        let engine = [ENGINE_LATE, ENGINE_HUNG].map(|limit| self.unanswered_since.map(|since| since + limit));
        replicas
            .chain(engine)
            .chain([self.plan.due])
            .flatten()
            .filter(|at| *at > now)
            .min()
    }
}
