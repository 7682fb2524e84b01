//! The invariants, which are checked at every step, after every crash and once everything has settled.

use std::collections::{BTreeMap, BTreeSet};

use api::{NodeId, functions::sandboxes::SANDBOX_MEMORY, leader::sync::Phase};
use cluster::{
    Action, Command, Observed, PlacementAction, QueueAction, State,
    leader::sync::desired,
    nodes::NodePhase,
    placement::{capacity, routes::routes},
    plan,
};

use super::{
    controller::Process,
    node::{Agent, FunctionKey, Node},
};

/// Checks that the recovered log has every acknowledged command at its original index.
pub(super) fn nothing_lost(acknowledged: &[Command], recovered: &[Command]) -> Result<(), String> {
    for (index, command) in acknowledged.iter().enumerate() {
        match recovered.get(index) {
            None => {
                return Err(format!(
                    "`{command}`, which was acknowledged, is gone after a crash"
                ));
            }
            Some(other) if other != command => {
                return Err(format!(
                    "`{command}`, which was acknowledged, became `{other}` in a crash"
                ));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that a command placed replicas only for current function versions, and only on eligible nodes with enough
/// capacity.
pub(super) fn placements_valid(before: &State, after: &State, command: &Command) -> Result<(), String> {
    let Action::Placement(PlacementAction::Assign { place, .. }) = &command.action else {
        return Ok(());
    };
    for placement in place {
        let function = &placement.function;
        if before
            .function(function)
            .is_none_or(|f| f.version != placement.version)
        {
            return Err(format!("an unwanted version of {function} was placed"));
        }
        let Some(node) = before.node(placement.node) else {
            return Err(format!("{function} was placed on a node that is not there"));
        };
        let name = &node.facts.name;
        if node.phase == NodePhase::Down || node.cordoned {
            return Err(format!(
                "{function} was placed on {name}, which takes nothing new"
            ));
        }
        within_capacity(after, placement.node)?;
    }
    Ok(())
}

fn within_capacity(state: &State, id: NodeId) -> Result<(), String> {
    let Some(node) = state.node(id) else { return Ok(()) };
    let available = capacity::for_replicas(&node.facts);
    let requested = capacity::requested(state).get(&id).copied().unwrap_or_default();
    if requested.fits(available) {
        Ok(())
    } else {
        let name = &node.facts.name;
        Err(format!(
            "{name} has {} for replicas that ask for {}",
            available.memory, requested.memory
        ))
    }
}

/// Checks that sandboxes use only the memory that the node's running replicas leave free.
pub(super) fn sandboxes_fit(node: &Node) -> Result<(), String> {
    if node.sandboxes.is_empty() {
        return Ok(());
    }
    let replicas = node.engine.list();
    let requested: u64 = node.running().iter().map(|id| replicas[id].memory.bytes()).sum();
    let available = capacity::for_replicas(&node.facts).memory;
    if requested + node.sandboxes.len() as u64 * SANDBOX_MEMORY.bytes() <= available.bytes() {
        Ok(())
    } else {
        Err(format!(
            "{} has no room for its {} sandboxes",
            node.facts.name,
            node.sandboxes.len()
        ))
    }
}

/// Checks that every accepted queued call either got a final response or is stored as a dead letter.
pub(super) fn no_call_lost(
    state: &State,
    acknowledged: &[Command],
    completions: &BTreeMap<String, u64>,
) -> Result<(), String> {
    let dead_letters = state.queue().calls().filter(|(_, call, _)| call.failed.is_some());
    let dead_letters: BTreeSet<&str> = dead_letters.map(|(_, call, _)| call.id.as_str()).collect();
    for command in acknowledged {
        let Action::Queue(QueueAction::QueueCalls { calls, .. }) = &command.action else {
            continue;
        };
        for call in calls {
            if !completions.contains_key(&call.id) && !dead_letters.contains(call.id.as_str()) {
                return Err(format!("the queued {} was accepted, but never ran", call.id));
            }
        }
    }
    Ok(())
}

/// Returns an error that describes any remaining deviation from the desired state.
pub(super) fn settled(process: &Process, nodes: &[Node]) -> Result<(), String> {
    let state = &process.state;
    let observed = Observed {
        leader: state.leader().unwrap_or_default(),
        waiting: process
            .memory
            .waiting(state)
            .into_keys()
            .map(|name| (name, cluster::Moment::default()))
            .collect(),
        ..Observed::default()
    };
    let plan = plan(state, &observed);
    if let Some(action) = plan.actions.first() {
        return Err(format!("there is still something to do: {action}"));
    }
    if let Some((id, replica)) = state
        .replicas()
        .iter()
        .find(|(_, replica)| replica.phase != Phase::Ready)
    {
        return Err(format!("{id} is still {}", replica.phase));
    }
    let mut calls = state.queue().calls();
    if let Some((_, call, _)) = calls.find(|(_, call, _)| call.failed.is_none()) {
        return Err(format!("the queued {} still waits", call.id));
    }
    let routes = routes(state);
    for node in nodes {
        let name = &node.facts.name;
        if state
            .node(node.id)
            .is_none_or(|known| known.phase == NodePhase::Down || known.facts != node.facts)
        {
            return Err(format!("the controller's record of {name} is out of date"));
        }
        within_capacity(state, node.id)?;
        if node.agent.as_ref().is_some_and(Agent::is_waiting) {
            return Err(format!("invocations still wait at {name}"));
        }
        let wanted: BTreeSet<_> = desired(state, node.id).into_keys().collect();
        if node.running() != wanted || node.engine.list().len() != wanted.len() {
            return Err(format!(
                "{name} runs {:?} and should run {wanted:?}",
                node.running()
            ));
        }
        let known = node.agent.as_ref().map(|agent| &agent.routes);
        if known != Some(&routes) {
            return Err(format!("the gateway of {name} has other routes"));
        }
    }
    for (name, route) in &routes.functions {
        for (replica, node) in &route.ready {
            let is_running = nodes
                .iter()
                .any(|n| n.id == *node && n.running().contains(replica));
            if !is_running {
                return Err(format!("{name} is routed to {replica}, which does not run"));
            }
        }
    }
    for (name, function) in state.functions() {
        let (min, max) = (function.spec.scale_min(), function.spec.scale_max());
        let allowed = min.unwrap_or(1)..=max.unwrap_or(u32::MAX);
        if function.wanted > 0 && !allowed.contains(&function.wanted) {
            let wanted = function.wanted;
            return Err(format!(
                "{name} is to have {wanted} replicas, which its labels forbid"
            ));
        }
        let ready = state
            .replicas_of(name)
            .filter(|(_, replica)| replica.phase == Phase::Ready);
        let (fresh, old): (Vec<_>, Vec<_>) =
            ready.partition(|(_, replica)| replica.version == function.version);
        let complete = fresh.len() == function.wanted as usize && old.is_empty();
        let refused = plan
            .refusals
            .get(name)
            .is_some_and(|refusals| refusals.len() == state.nodes().len());
        if !complete && !refused {
            return Err(format!(
                "{} of {} replicas of {name} are ready, and no reason is reported",
                fresh.len(),
                function.wanted
            ));
        }
    }
    Ok(())
}

/// Checks that each invocation was counted once, despite restarts. The leader's total for a function must not exceed
/// the true count. It must be at least the sum of the running agents' counts, and at least the highest total that the
/// leader has sent to any of those agents.
pub(super) fn counted_once(
    process: &Process,
    nodes: &[Node],
    actual: &BTreeMap<FunctionKey, u64>,
) -> Result<(), String> {
    for (name, function) in process.state.functions() {
        let key = (name.clone(), Some(function.created));
        let total = process.memory.totals.total(&process.state, name);
        let max = actual.get(&key).copied().unwrap_or(0);
        let agents = || nodes.iter().filter_map(|node| node.agent.as_ref());
        let counted: u64 = agents().filter_map(|agent| agent.ended.get(&key)).sum();
        let reported = agents().filter_map(|agent| agent.max_totals.get(&key)).max();
        let min = counted.max(reported.copied().unwrap_or(0));
        if total > max || total < min {
            return Err(format!(
                "{name} was invoked {max} times, at least {min}, and {total} are counted"
            ));
        }
    }
    Ok(())
}
