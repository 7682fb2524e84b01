//! Finds the calls that are waiting, and asks idle functions and job workers to make way for them.

use std::collections::BTreeMap;

use api::{
    FunctionName, FunctionSpec, Message, NodeId,
    memory::{
        Obstacle, Residence,
        tuning::{MAKE_WAY_AFTER, PATIENCE, SETTLE, SLOW_STEP},
    },
};

use super::{LeaderMemory, with_preconditions};
use crate::{
    Action, Plan,
    functions::Function,
    placement::{
        schedule::Reason,
        sleep::{Calls, MakeWay},
    },
    state::State,
    time::Moment,
};

impl LeaderMemory {
    /// Records the functions that calls or jobs are waiting for, at a gateway or on a replica's node.
    pub(super) fn note_waiting(&mut self, state: &State, now: Moment) {
        let reports = self.reports.memories().filter(|(node, _)| state.is_up(*node));
        self.blocked = reports
            .flat_map(|(node, report)| {
                report
                    .blocked
                    .iter()
                    .map(move |(id, obstacle)| (node, *id, *obstacle))
            })
            .filter(|(node, id, _)| {
                state
                    .replica(*id)
                    .is_some_and(|replica| replica.node == *node && !replica.is_draining())
            })
            .map(|(_, id, obstacle)| (id, obstacle))
            .collect();
        // A report from before a function was scaled to zero must not wake it.
        let blocked = self
            .blocked
            .keys()
            .filter_map(|id| state.function(&state.replica(*id)?.function));
        let blocked = blocked
            .filter(|function| function.wanted > 0)
            .map(|function| function.spec.name.clone());
        self.waiting_since = self
            .waiting(state)
            .into_keys()
            .chain(self.jobs.unserved(state))
            .chain(blocked)
            .map(|name| {
                let since = self.waiting_since.get(&name).copied();
                (name, since.unwrap_or(now))
            })
            .collect();
    }

    /// Whether job workers hold the memory that a call has been waiting for.
    pub(super) fn is_starved_by_workers(&self, state: &State, plan: &Plan, now: Moment) -> bool {
        let crews = &self.jobs.crews;
        let would_help = |name: &FunctionName, node: NodeId, delay| {
            self.waiting_since
                .get(name)
                .is_some_and(|since| now.since(*since) >= delay)
                && state
                    .function(name)
                    .is_some_and(|function| crews.block_placement(state, node, &function.spec))
        };
        let is_refused = || {
            plan.refusals.iter().any(|(name, reasons)| {
                reasons.iter().any(|(node, reason)| {
                    (reason.is_temporary() || *reason == Reason::ShortOfMemory)
                        && would_help(name, *node, SETTLE)
                })
            })
        };
        let is_blocked = || {
            let blocked = self
                .blocked
                .iter()
                .filter(|(_, obstacle)| **obstacle != Obstacle::Engine);
            blocked.filter_map(|(id, _)| state.replica(*id)).any(|replica| {
                !crews.contains(&replica.function) && would_help(&replica.function, replica.node, PATIENCE)
            })
        };
        !crews.is_empty() && (is_refused() || is_blocked())
    }

    /// Returns the actions that scale idle functions to zero. Unless a call needs room, that happens only when due.
    pub(super) fn put_to_sleep(
        &mut self,
        state: &State,
        plan: &Plan,
        is_due: bool,
        now: Moment,
    ) -> Vec<Action> {
        let waiting = &self.waiting_since;
        let is_overdue = |name: &&FunctionName| self.has_waited_in_vain(state, name, now);
        self.out_of_quota = plan.over_quota.iter().filter(is_overdue).cloned().collect();
        if !is_due
            && plan.over_quota.is_empty()
            && !waiting.keys().any(|name| plan.refusals.contains_key(name))
        {
            return Vec::new();
        }
        let asleep = self.idle.decide(state, &self.calls(state), now);
        // If some functions are going to sleep anyway, the next pass shows whether that freed enough.
        if !asleep.is_empty() || plan.refusals.is_empty() && plan.over_quota.is_empty() {
            return asleep;
        }
        let mut make_way = MakeWay::new(state, &self.idle, now);
        make_way.for_plan(plan, waiting);
        if !make_way.actions.is_empty() {
            self.out_of_quota.clear();
        }
        make_way.actions
    }

    /// Whether calls to `name` should stop waiting for quota. If handlers hold all of it, they may be the callers, and
    /// must learn the reason before they time out.
    fn has_waited_in_vain(&self, state: &State, name: &FunctionName, now: Moment) -> bool {
        let Some((function, since)) = state.function(name).zip(self.waiting_since.get(name)) else {
            return false;
        };
        let is_busy = |other: &FunctionName| {
            state.replicas_of(other).any(|(id, replica)| {
                self.reports
                    .memory(replica.node)
                    .is_some_and(|report| report.residences.get(&id) == Some(&Residence::Busy))
            })
        };
        let waited = now.since(*since);
        waited >= MAKE_WAY_AFTER || waited >= SLOW_STEP && state.could_make_way(&function.spec).all(is_busy)
    }

    /// Returns the actions that free enough quota to deploy `spec`. There are none if it fits already or never would.
    /// Returns `None` while the functions in its way are in use.
    pub fn make_way_for(&mut self, state: &State, spec: &FunctionSpec, now: Moment) -> Option<Vec<Action>> {
        let replicas = state.replicas_when_deployed(spec);
        if state.quota_violation(spec, replicas).is_none()
            || state.lasting_quota_violation(spec, replicas).is_some()
        {
            return Some(Vec::new());
        }
        // Only the idle times are needed here. The next pass repeats the decisions.
        self.idle.decide(state, &self.calls(state), now);
        let mut make_way = MakeWay::new(state, &self.idle, now);
        let fits = make_way.in_quota(spec, replicas);
        let actions = make_way
            .actions
            .into_iter()
            .map(|action| with_preconditions(state, action));
        fits.then(|| actions.collect())
    }

    /// Like [`State::start_blocker`], but also names the quota once a call has waited for it in vain.
    pub(crate) fn start_blocker(&self, state: &State, function: &Function) -> Option<Message> {
        if self.out_of_quota.contains(&function.spec.name) {
            state.quota_violation(&function.spec, function.replicas_when_woken())
        } else {
            state.start_blocker(function)
        }
    }

    /// Returns each function's calls, summed over all nodes.
    fn calls(&self, state: &State) -> BTreeMap<FunctionName, Calls> {
        let mut calls: BTreeMap<FunctionName, Calls> = BTreeMap::new();
        for (id, workload) in &self.workloads {
            // The last report of a node that is down is out of date.
            let is_up = state.is_up(*id);
            for counters in &workload.counters {
                let sum = calls.entry(counters.function.clone()).or_default();
                sum.started = sum.started.saturating_add(counters.started);
                let under_way = counters.in_flight.saturating_add(counters.waiting);
                sum.in_flight = sum.in_flight.saturating_add(if is_up { under_way } else { 0 });
            }
        }
        // No gateway counts a handler whose client has left.
        let reports = self.reports.memories().filter(|(node, _)| state.is_up(*node));
        let busy = reports
            .flat_map(|(_, report)| &report.residences)
            .filter(|(_, residence)| **residence == Residence::Busy)
            .filter_map(|(id, _)| Some(&state.replica(*id)?.function));
        for name in busy.chain(self.waiting_since.keys()) {
            let sum = calls.entry(name.clone()).or_default();
            sum.in_flight = sum.in_flight.max(1);
        }
        calls
    }
}
