//! Scales the least recently used functions to zero, when another needs something that no node can free by unloading:
//! quota or a slot.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use api::{
    FunctionName, FunctionSpec, Message, NodeId,
    memory::tuning::{MAKE_WAY_AFTER, SETTLE},
    message,
};

use super::IdleTracker;
use crate::{
    PlacementAction,
    access::quota::Scaled,
    memory::{Footprint, Room},
    placement::{Replica, capacity, plan::Plan, schedule::Reason},
    state::{State, action::Action},
    time::Moment,
};

/// Whether a replica of `spec` would fit on `node` if all other functions that may sleep made way.
pub(crate) fn can_make_room(state: &State, node: NodeId, spec: &FunctionSpec) -> bool {
    let stays = |replica: &Replica| {
        !replica.is_draining()
            && (replica.function == spec.name || !capacity::footprint(state, replica).may_sleep)
    };
    capacity::room(state, node, stays).fits(&Footprint::of(state, spec))
}

impl State {
    /// Returns the other functions that hold quota in the namespace of `spec`, but may give it up.
    pub(crate) fn could_make_way<'a>(
        &'a self,
        spec: &'a FunctionSpec,
    ) -> impl Iterator<Item = &'a FunctionName> {
        self.functions_in(spec.name.namespace())
            .filter(|(_, other)| other.wanted > 0 && self.may_make_way(&other.spec))
            .filter_map(|(name, _)| (*name != spec.name).then_some(name))
    }

    /// Returns the actions that free all the quota that a deployment of `spec` could get, if it needs any. They are for
    /// a dry run, which does not wait for functions to become idle.
    pub fn all_making_way(&self, spec: &FunctionSpec) -> Vec<PlacementAction> {
        let violation = self.quota_violation(spec, self.replicas_when_deployed(spec));
        let others = self.could_make_way(spec).filter(|_| violation.is_some());
        Vec::from_iter(others.map(|name| PlacementAction::scale(name.clone(), 0, "")))
    }

    /// Like [`Self::quota_violation`], but only if making way would not help.
    pub(crate) fn lasting_quota_violation(&self, spec: &FunctionSpec, replicas: u32) -> Option<Message> {
        let violation = self.quota_violation(spec, replicas)?;
        let asleep: Vec<_> = self.could_make_way(spec).map(|name| (name, 0)).collect();
        self.quota_violation_after(&asleep, spec, replicas)
            .and(Some(violation))
    }
}

/// Chooses the functions that make way. None does unless that frees enough.
pub(crate) struct MakeWay<'a> {
    state: &'a State,
    /// The candidates with their idle times, longest first.
    idle: Vec<(&'a FunctionName, Duration)>,
    /// The nodes as they will be once the chosen functions have made way.
    rooms: BTreeMap<NodeId, Room<'a>>,
    /// The functions that will have scaled by then, with their new numbers of replicas.
    scaled: Vec<Scaled<'a>>,
    pub(crate) actions: Vec<Action>,
}

impl<'a> MakeWay<'a> {
    /// Takes the candidates from a `tracker` that is up to date with `state`.
    pub(crate) fn new(state: &'a State, tracker: &'a IdleTracker, now: Moment) -> Self {
        let records = tracker.0.iter();
        let mut idle: Vec<_> = records
            .map(|(name, used)| (name, now.since(used.since)))
            .collect();
        idle.sort_by_key(|(_, idle)| Reverse(*idle));
        Self {
            state,
            idle,
            rooms: BTreeMap::new(),
            scaled: Vec::new(),
            actions: Vec::new(),
        }
    }

    /// Makes way for the functions that `plan` could not wake or place. Waiting calls go first, oldest first.
    pub(crate) fn for_plan(&mut self, plan: &Plan, waiting: &BTreeMap<FunctionName, Moment>) {
        let state = self.state;
        for function in plan.over_quota.iter().filter_map(|name| state.function(name)) {
            self.in_quota(&function.spec, function.replicas_when_woken());
        }
        let mut refused: Vec<_> = plan.refusals.iter().collect();
        refused.sort_by_key(|(name, _)| (!waiting.contains_key(name), waiting.get(name)));
        for (name, reasons) in refused {
            // A function that is going to sleep itself needs no room.
            if let Some(function) = state.function(name)
                && !self.scaled.contains(&(name, 0))
            {
                // Cached replicas hold nothing but their slots.
                let nodes = reasons.iter().filter(|(_, reason)| **reason == Reason::NoSlot);
                // The first round finds room that is already being freed, and only a call gets the last round.
                let last = waiting.contains_key(name).then_some(SETTLE);
                let mut rounds = [Duration::MAX, MAKE_WAY_AFTER].into_iter().chain(last);
                let new = Footprint::of(state, function.target_spec());
                _ = rounds.any(|idle| nodes.clone().any(|(node, _)| self.on_node(*node, &new, idle)));
            }
        }
    }

    /// Makes way for `replicas` of `spec` in their namespace's quota. Returns whether they will fit.
    pub(crate) fn in_quota(&mut self, spec: &'a FunctionSpec, replicas: u32) -> bool {
        let (state, mut scaled) = (self.state, self.scaled.clone());
        let mut others = self.idle_for(SETTLE, &spec.name);
        // Handouts that never sleep go last.
        others.sort_by_cached_key(|name| {
            state
                .function(name)
                .is_some_and(|other| state.idle_limit(&other.spec).is_none())
        });
        let mut others = others.into_iter();
        while state.quota_violation_after(&scaled, spec, replicas).is_some() {
            match others.find(|other| other.namespace() == spec.name.namespace()) {
                Some(other) => scaled.push((other, 0)),
                None => return false,
            }
        }
        for (other, _) in scaled.split_off(self.scaled.len()) {
            self.put_to_sleep(other);
        }
        self.scaled.push((&spec.name, replicas));
        true
    }

    /// Makes way for `new` on `node`, among the functions that have been idle for `min_idle`. Returns whether it will fit.
    fn on_node(&mut self, node: NodeId, new: &Footprint<'a>, min_idle: Duration) -> bool {
        let state = self.state;
        let stays = |replica: &Replica| {
            let function = state.function(&replica.function);
            replica.node == node && !replica.is_draining() && function.is_some_and(|it| state.wanted(it) > 0)
        };
        let known = self.rooms.entry(node);
        let mut room = known
            .or_insert_with(|| capacity::room(state, node, stays))
            .clone();
        let others = self.idle_for(min_idle, new.name).into_iter();
        let mut others = others
            .flat_map(|name| state.replicas_of(name))
            .filter(|(_, replica)| stays(replica))
            .map(|(_, replica)| capacity::footprint(state, replica))
            .filter(|old| {
                state
                    .function(old.name)
                    .is_some_and(|other| state.idle_limit(&other.spec).is_some())
            });
        let mut chosen = Vec::new();
        while !room.fits(new) {
            let Some(old) = others.next() else {
                return false;
            };
            room.remove(&old);
            chosen.push(old.name);
        }
        room.add(new);
        self.rooms.insert(node, room);
        chosen.into_iter().for_each(|name| self.put_to_sleep(name));
        true
    }

    /// Returns the candidates other than `own` that have been idle for `min_idle`, longest first.
    fn idle_for(&self, min_idle: Duration, own: &FunctionName) -> Vec<&'a FunctionName> {
        let idle = self.idle.iter().take_while(|(_, idle)| *idle >= min_idle);
        idle.map(|(name, _)| *name).filter(|name| *name != own).collect()
    }

    /// Scales `name` to zero, if it is still a candidate.
    fn put_to_sleep(&mut self, name: &FunctionName) {
        for (name, idle) in self.idle.extract_if(.., |(other, _)| *other == name) {
            let reason = message!(
                "scaling.idle-and-crowded",
                "it has not been called for {seconds} s, and other functions need its memory",
                seconds = idle.as_secs()
            );
            self.scaled.push((name, 0));
            self.actions
                .push(PlacementAction::scale(name.clone(), 0, reason).into());
        }
    }
}
