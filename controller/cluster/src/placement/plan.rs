//! Plans the next changes that bring the replicas to the desired state.
//!
//! The planner is level-triggered: every call compares the whole current state with the desired state. Each plan
//! carries its preconditions, so a stale plan is refused (docs/internals/architecture.md#the-core-idea).
//!
//! [`crate::placement::schedule`] chooses nodes, `rollout` handles one function, and `rebalance` spreads replicas
//! evenly across nodes.

mod crowded;
mod excess;
mod rebalance;
mod rollout;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, NodeId, ReplicaId, memory::MemoryReport, message};

pub use rebalance::Rebalancer;

use crate::{
    NodeAction, PlacementAction,
    functions::{Function, Mobility, fallback::Stage},
    nodes::peaks::Peaks,
    placement::{
        Replica,
        occupancy::Occupancy,
        schedule::{Draft, Reason},
        workers::Workers,
    },
    state::{State, action::Action},
    time::Moment,
};

/// The planner's inputs that exist only in the leader's memory, not in the replicated state.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The leader that computes the plan.
    pub leader: NodeId,
    /// The functions whose calls are waiting for a replica, each with the time at which the wait began.
    pub waiting: BTreeMap<FunctionName, Moment>,
    /// Nodes that take no new replicas because they are short of memory.
    pub short_of_memory: BTreeSet<NodeId>,
    /// Nodes that cannot start replicas because their cards have failed.
    pub failed_cards: BTreeSet<NodeId>,
    /// The function that has a replica moving to another node.
    pub moving: Option<FunctionName>,
    /// The memory of each node that has reported it.
    pub occupancy: BTreeMap<NodeId, Occupancy>,
    /// Whether the leader was only just elected, in which case nodes that were shut down may still be starting.
    pub nodes_booting: bool,
    /// The replicas that jobs need.
    pub workers: BTreeMap<FunctionName, Workers>,
    /// The nodes' reports on their caches and engines.
    pub memory: BTreeMap<NodeId, Arc<MemoryReport>>,
    /// The memory that functions really use.
    pub peaks: Arc<Peaks>,
    /// Whether to assume that replicas still fit their nodes if the stored amounts do. Checking each one is too slow for
    /// every plan.
    pub is_quick: bool,
}

/// The next actions, and the replicas that could not be placed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The actions to propose, in order. Each has its own preconditions, so any of them may be refused.
    pub actions: Vec<Action>,
    /// The functions with a replica that could not be placed, and each node's reason for rejecting the replica.
    pub refusals: BTreeMap<FunctionName, BTreeMap<NodeId, Reason>>,
    /// The functions that can wake once others make way in their namespace's quota, longest waiting first.
    pub over_quota: Vec<FunctionName>,
}

/// Returns the next steps from the current state to the desired one.
pub fn plan(state: &State, observed: &Observed) -> Plan {
    let mut plan = Plan::default();
    if state.leader() != Some(observed.leader) && state.node(observed.leader).is_some() {
        plan.actions
            .push(Action::Node(NodeAction::Lead { id: observed.leader }));
    }
    // Functions with waiting calls have the first claim on free capacity, in the order in which they were called.
    let mut called: Vec<_> = observed.waiting.keys().collect();
    called.sort_by_key(|name| observed.waiting[name]);
    // Wake a function and place its replica in the same plan, so that the waiting call is delayed by one Raft commit
    // instead of two.
    let woken = wake(
        state,
        called.iter().copied().chain(observed.workers.keys()),
        &mut plan.over_quota,
    );
    for (name, function) in &woken {
        let reason = message!("scaling.woken", "a call is waiting for a replica");
        plan.actions
            .push(PlacementAction::scale(name.clone(), function.wanted, reason).into());
    }
    let mut draft = Draft::new(state)
        .with_short_of_memory(observed.short_of_memory.clone())
        .with_failed_cards(observed.failed_cards.clone())
        .with_occupancy(observed.occupancy.clone())
        .with_nodes_booting(observed.nodes_booting)
        .with_memory(observed.memory.clone())
        .with_peaks(observed.peaks.clone());
    let excess = excess::find(&draft, observed.is_quick);
    let crowded = crowded::find(&draft);
    // Most functions of a large bramble are asleep or have one healthy replica, and need no rollout.
    let stays = |id: ReplicaId, replica: &Replica, function: &Function| {
        replica.version == function.target_version()
            && function.stage() != Some(Stage::NotReady)
            && state.is_serving(replica)
            && state.node(replica.node).is_some_and(|node| !node.is_evacuating())
            && !observed.failed_cards.contains(&replica.node)
            && !excess.contains(&id)
            && !crowded.contains(&id)
            && !observed.workers.contains_key(&replica.function)
            && matches!(Mobility::of(function.target_spec()), Mobility::Free)
    };
    let mut placed = state.replicas.by_function().peekable();
    let mut needs_rollout = |name: &FunctionName, function: &Function| {
        // Both lists are sorted by name.
        while placed.next_if(|(_, other)| other.function < *name).is_some() {}
        match [(); 2].map(|()| placed.next_if(|(_, replica)| replica.function == *name)) {
            [None, _] => function.wanted > 0,
            [Some((id, only)), None] => state.wanted(function) != 1 || !stays(id, only, function),
            _ => true,
        }
    };
    let called = called
        .into_iter()
        .filter_map(|name| Some((name, woken.get(name).or(state.function(name))?)));
    let others = state
        .functions()
        .iter()
        .map(|(name, function)| (name, woken.get(name).unwrap_or(function)))
        .filter(|(name, function)| needs_rollout(name, function))
        .filter(|(name, _)| !observed.waiting.contains_key(name));
    for (name, function) in called.chain(others) {
        let replicas: Vec<_> = state.replicas_of(name).collect();
        let is_moving = observed.moving.as_ref() == Some(name);
        let is_called = observed.waiting.contains_key(name);
        let step = rollout::Rollout::new(name, function, &replicas, &excess, &mut draft).next_step(
            &crowded,
            is_called,
            is_moving,
            observed.workers.get(name),
        );
        plan.actions.extend(step.assign);
        if !step.refusals.is_empty() {
            plan.refusals.insert(name.clone(), step.refusals);
        }
    }
    plan
}

/// Returns the sleeping functions among `needed`, each with the replica count that it will have after waking. Those that
/// have to wait for quota are added to `over_quota` instead.
fn wake<'a>(
    state: &State,
    needed: impl Iterator<Item = &'a FunctionName>,
    over_quota: &mut Vec<FunctionName>,
) -> BTreeMap<FunctionName, Function> {
    let mut woken = BTreeMap::new();
    let mut scaled = Vec::new();
    for function in needed.filter_map(|name| state.function(name)) {
        let name = &function.spec.name;
        if function.wanted > 0
            || woken.contains_key(name)
            || over_quota.contains(name)
            || state.start_blocker(function).is_some()
        {
            continue;
        }
        let wanted = function.replicas_when_woken();
        if state
            .quota_violation_after(&scaled, &function.spec, wanted)
            .is_some()
        {
            over_quota.push(name.clone());
        } else {
            scaled.push((name, wanted));
            woken.insert(
                name.clone(),
                Function {
                    wanted,
                    ..function.clone()
                },
            );
        }
    }
    woken
}
