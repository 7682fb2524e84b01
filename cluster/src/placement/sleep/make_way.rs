//! Scales the least recently used functions to zero, when another needs something that no node can free by unloading:
//! quota, a slot, or a reservation on a node without a cache.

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
    functions::Function,
    memory::{Footprint, Room, v0_8},
    placement::{
        Replica,
        capacity::{self, Amounts},
        plan::Plan,
    },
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
    /// Returns the other functions that hold quota in the namespace of `spec`, but may sleep.
    pub(crate) fn could_make_way<'a>(
        &'a self,
        spec: &'a FunctionSpec,
    ) -> impl Iterator<Item = &'a FunctionName> {
        self.functions_in(spec.name.namespace())
            .filter(move |(name, other)| {
                **name != spec.name && other.wanted > 0 && self.idle_limit(&other.spec).is_some()
            })
            .map(|(name, _)| name)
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
    idle: Vec<(&'a Function, Duration)>,
    /// The nodes as they will be once the chosen functions have made way.
    rooms: BTreeMap<NodeId, Room<'a>>,
    /// The functions that will have scaled by then, with their new numbers of replicas.
    scaled: Vec<Scaled<'a>>,
    pub(crate) actions: Vec<Action>,
}

impl<'a> MakeWay<'a> {
    pub(crate) fn new(state: &'a State, tracker: &IdleTracker, now: Moment) -> Self {
        let records = tracker.0.iter();
        let mut idle: Vec<_> = records
            .filter_map(|(name, record)| Some((state.function(name)?, now.since(record.since))))
            .filter(|(function, idle)| function.wanted > 0 && *idle >= SETTLE)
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
            if self.in_quota(&function.spec, function.replicas_when_woken()) {
                self.scaled
                    .push((&function.spec.name, function.replicas_when_woken()));
            }
        }
        let mut refused: Vec<_> = plan.refusals.iter().collect();
        refused.sort_by_key(|(name, _)| (!waiting.contains_key(name), waiting.get(name)));
        for (name, reasons) in refused {
            let nodes = reasons.iter().filter(|(_, reason)| reason.is_temporary());
            let nodes: Vec<_> = nodes.map(|(node, _)| *node).collect();
            let min_idle = if waiting.contains_key(name) {
                SETTLE
            } else {
                MAKE_WAY_AFTER
            };
            // A function that is going to sleep itself needs no room.
            if let Some(function) = state.function(name)
                && !self.scaled.iter().any(|(other, _)| *other == name)
            {
                self.on_nodes(&Footprint::of(state, &function.spec), nodes, min_idle);
            }
        }
    }

    /// Makes way for `replicas` of `spec` in their namespace's quota. Returns whether they will fit.
    pub(crate) fn in_quota(&mut self, spec: &FunctionSpec, replicas: u32) -> bool {
        let mut siblings = self.idle.iter().filter(|(other, _)| {
            other.spec.name.namespace() == spec.name.namespace() && other.spec.name != spec.name
        });
        let mut scaled = self.scaled.clone();
        let mut chosen = Vec::new();
        while self
            .state
            .quota_violation_after(&scaled, spec, replicas)
            .is_some()
        {
            let Some(&(function, _)) = siblings.next() else {
                return false;
            };
            scaled.push((&function.spec.name, 0));
            chosen.push(&function.spec.name);
        }
        self.put_to_sleep(&chosen);
        true
    }

    /// Makes way for `new` on the one of `nodes` where the functions in its way have been idle longest.
    fn on_nodes(&mut self, new: &Footprint<'a>, mut nodes: Vec<NodeId>, min_idle: Duration) {
        let state = self.state;
        let stays = |replica: &Replica| {
            !replica.is_draining()
                && state
                    .function(&replica.function)
                    .is_some_and(|function| state.wanted(function) > 0)
        };
        for node in &nodes {
            let room = self
                .rooms
                .entry(*node)
                .or_insert_with(|| capacity::room(state, *node, stays));
            if room.fits(new) {
                return room.add(new);
            }
        }
        // Cached replicas hold nothing but their slots.
        nodes.retain(|node| {
            !v0_8::has_cache(state, *node) || new.request.fits(self.rooms[node].limit_for(new))
        });
        if nodes.is_empty() {
            return;
        }
        let mut trials: BTreeMap<NodeId, (Room<'a>, Vec<&FunctionName>)> = BTreeMap::new();
        let found = self
            .idle
            .iter()
            .filter(|(function, idle)| *idle >= min_idle && function.spec.name != *new.name)
            .flat_map(|&(function, _)| state.replicas_of(&function.spec.name))
            .filter(|(_, replica)| nodes.contains(&replica.node) && stays(replica))
            .find_map(|(_, replica)| {
                let (room, chosen) = trials
                    .entry(replica.node)
                    .or_insert_with(|| (self.rooms[&replica.node].clone(), Vec::new()));
                let old = capacity::footprint(state, replica);
                if room.caches(&old) || old.request != Amounts::default() {
                    room.remove(&old);
                    chosen.push(old.name);
                }
                room.fits(new).then_some(replica.node)
            });
        if let Some((node, (mut room, chosen))) = found.and_then(|node| trials.remove_entry(&node)) {
            room.add(new);
            self.rooms.insert(node, room);
            self.put_to_sleep(&chosen);
        }
    }

    fn put_to_sleep(&mut self, names: &[&FunctionName]) {
        for (function, idle) in self
            .idle
            .extract_if(.., |(function, _)| names.contains(&&function.spec.name))
        {
            let reason = message!(
                "scaling.idle-and-crowded",
                "it has not been called for {seconds} s, and other functions need its memory",
                seconds = idle.as_secs()
            );
            self.scaled.push((&function.spec.name, 0));
            self.actions
                .push(PlacementAction::scale(function.spec.name.clone(), 0, reason).into());
        }
    }
}
