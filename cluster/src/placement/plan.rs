//! Plans the next changes that bring the replicas to the desired state.
//!
//! The planner is level-triggered: every call compares the whole current state with the desired state. Each plan
//! carries its preconditions, so a stale plan is refused (docs/internals/architecture.md#the-core-idea).
//!
//! [`crate::placement::schedule`] chooses nodes, `rollout` handles one function, and `rebalance` spreads replicas
//! evenly across nodes.

mod rebalance;
mod rollout;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, NodeId, ReplicaId, leader::sync::Phase, message};

pub use rebalance::Rebalancer;

use crate::{
    NodeAction, PlacementAction,
    functions::{Function, Mobility},
    nodes::NodePhase,
    placement::{
        Replica, capacity,
        guests::{self, Hosts},
        occupancy::Occupancy,
        schedule::{Draft, Reason},
        sleep::can_make_room,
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
}

/// The next actions, and the replicas that could not be placed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The actions to propose, in order. Each has its own preconditions, so any of them may be refused.
    pub actions: Vec<Action>,
    /// The functions with a replica that could not be placed, and each node's reason for rejecting the replica.
    pub refusals: BTreeMap<FunctionName, BTreeMap<NodeId, Reason>>,
}

/// Returns the next steps from the current state to the desired one.
pub fn plan(state: &State, observed: &Observed) -> Plan {
    let mut plan = Plan::default();
    if state.leader() != Some(observed.leader) && state.node(observed.leader).is_some() {
        plan.actions
            .push(Action::Node(NodeAction::Lead { id: observed.leader }));
    }
    // Wake a function and place its replica in the same plan, so that the waiting call is delayed by one Raft commit
    // instead of two.
    let woken = woken(state, observed);
    for (name, function) in &woken {
        let reason = message!("scaling.woken", "a call is waiting for a replica");
        plan.actions
            .push(PlacementAction::scale(name.clone(), function.wanted, reason).into());
    }
    let evicted = evicted(state);
    let mut draft = Draft::new(state)
        .with_short_of_memory(observed.short_of_memory.clone())
        .with_failed_cards(observed.failed_cards.clone())
        .with_occupancy(observed.occupancy.clone())
        .with_nodes_booting(observed.nodes_booting);
    // Most functions of a large bramble are asleep or have one healthy replica, and need no rollout.
    let stays = |id: ReplicaId, replica: &Replica, function: &Function| {
        replica.version == function.version
            && state.is_serving(replica)
            && state.node(replica.node).is_some_and(|node| !node.is_evacuating())
            && !observed.failed_cards.contains(&replica.node)
            && !evicted.contains(&id)
            && !observed.workers.contains_key(&replica.function)
            && matches!(Mobility::of(&function.spec), Mobility::Free)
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
    // Functions with waiting calls have the first claim on free capacity, in the order in which they were called.
    let mut called: Vec<_> = observed.waiting.keys().collect();
    called.sort_by_key(|name| observed.waiting[name]);
    let called = called
        .into_iter()
        .filter_map(|name| Some((name, woken.get(name).or(state.function(name))?)));
    let others = state
        .functions()
        .iter()
        .map(|(name, function)| (name, woken.get(name).unwrap_or(function)))
        .filter(|(name, function)| needs_rollout(name, function))
        .filter(|(name, _)| !observed.waiting.contains_key(name));
    let mut hosts = Hosts::default();
    for (name, function) in called.chain(others) {
        let replicas: Vec<_> = state.replicas_of(name).collect();
        let is_moving = observed.moving.as_ref() == Some(name);
        let step = rollout::Rollout::new(name, function, &replicas, &evicted, &mut draft).next_step(
            is_moving,
            observed.workers.get(name),
            &mut hosts,
        );
        plan.actions.extend(step.assign);
        if !step.refusals.is_empty() {
            if observed.waiting.contains_key(name) && replicas.is_empty() {
                reserve_room(&mut draft, function, &step.refusals);
            }
            plan.refusals.insert(name.clone(), step.refusals);
        }
    }
    plan
}

/// Drains the guest replicas that can no longer run without reserved memory. This check is too slow to run as part of
/// every plan.
pub(crate) fn drain_ineligible_guests(state: &State) -> Vec<Action> {
    let draft = Draft::new(state);
    guests::ineligible(state)
        .map(|(id, function)| rollout::assign(&draft, &function.spec.name, function, Vec::new(), [id].into()))
        .collect()
}

/// Reserves the capacity that is being freed for `function`, which has a call waiting. Otherwise smaller functions
/// could take that capacity bit by bit.
fn reserve_room(draft: &mut Draft<'_>, function: &Function, refusals: &BTreeMap<NodeId, Reason>) {
    let possible = refusals
        .iter()
        .filter(|(node, reason)| reason.is_temporary() && can_make_room(draft.state, **node, &function.spec));
    if let Some((node, _)) = possible.max_by_key(|(node, _)| draft.free_memory(**node)) {
        draft.add(*node, capacity::request(&function.spec));
    }
}

/// Returns the sleeping functions that waiting calls and jobs need, each with the replica count that it will have after
/// waking.
fn woken(state: &State, observed: &Observed) -> BTreeMap<FunctionName, Function> {
    let called = observed
        .waiting
        .keys()
        .chain(observed.workers.keys())
        .filter_map(|name| state.function(name));
    called
        .filter(|function| function.wanted == 0 && state.start_blocker(function).is_none())
        .map(|function| {
            let mut woken = function.clone();
            woken.wanted = function.replicas_when_woken();
            (function.spec.name.clone(), woken)
        })
        .collect()
}

/// Returns the replicas to evict because they request more than their node's capacity. The newest replicas go first.
/// This happens when a card moves from a large Pi to a small one, or when an app fails over to its standby node. An old
/// replica that runs alongside its replacement is ignored until the replacement is ready, and is then evicted first.
fn evicted(state: &State) -> BTreeSet<ReplicaId> {
    let mut evicted = BTreeSet::new();
    let requested = capacity::requested(state);
    for (node_id, node) in state.nodes() {
        let room = capacity::for_replicas(&node.facts);
        let requested = requested.get(node_id).copied().unwrap_or_default();
        if node.phase == NodePhase::Down || requested.fits(room) {
            continue;
        }
        let mut replicas: Vec<_> = state
            .replicas_on(*node_id)
            .filter(|(_, replica)| {
                !replica.is_draining() && !replica.is_guest() && is_replaced(state, replica) != Some(false)
            })
            .collect();
        replicas.sort_by_key(|(id, replica)| (is_replaced(state, replica), *id));
        let app_requests = capacity::Amounts {
            memory: guests::app_memory(state, *node_id),
            ..Default::default()
        };
        let mut remaining = replicas.iter().fold(app_requests, |sum, (_, replica)| {
            sum.plus(capacity::request_of(replica))
        });
        for (id, replica) in replicas.iter().rev() {
            if remaining.fits(room) {
                break;
            }
            remaining = remaining.minus(capacity::request_of(replica));
            evicted.insert(*id);
        }
    }
    evicted
}

/// Whether the function's current version is ready on the same node as this older replica. Returns `None` if that node
/// has no replica of the current version.
fn is_replaced(state: &State, replica: &Replica) -> Option<bool> {
    let current = state.function(&replica.function)?.version;
    let is_current = |other: &&Replica| {
        other.function == replica.function && other.version == current && !other.is_draining()
    };
    let on_node = state.replicas_on(replica.node).map(|(_, other)| other);
    let mut newer = on_node.filter(is_current).peekable();
    let has_newer = replica.version != current && newer.peek().is_some();
    has_newer.then(|| newer.all(|other| other.phase == Phase::Ready))
}
