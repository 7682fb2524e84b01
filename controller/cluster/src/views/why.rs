//! Explains a function's status to users, with causes and fixes.

use api::{FunctionName, Message, ReplicaId, leader::sync::Phase, memory::Residence, message};

use super::{engine, health_check, reason, residence, sentences, trial};
use crate::{
    functions::{Function, secrets::SecretName},
    leader::memory::LeaderMemory,
    nodes::NodePhase,
    placement::Replica,
    state::{State, activity::Kind, command::Actor},
};

/// Describes a function's status, the state of each replica, and possible fixes.
pub(super) fn diagnosis(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    function: &Function,
) -> Vec<Message> {
    // If the code cannot be loaded, the sentences already give the reason why calls fail.
    let failing = trial::failing_calls(state, memory, function);
    let mut why = Vec::from_iter(failing.filter(|_| !trial::is_unloadable(state, memory, function)));
    why.extend(sentences(state, memory, name));
    why.extend(function.files_warning());
    why.extend(scaling(state, name, function));
    why.extend(health_check::advice(state, memory, function));
    for (id, replica) in state.replicas_of(name) {
        let node = state.node_name(replica.node);
        why.extend(replica_status(state, memory, id, replica));
        if replica.restarts > 0 {
            why.push(message!(
                "status.replica-restarted",
                [
                    "Replica {id} on {node} was restarted once.",
                    "Replica {id} on {node} was restarted {count} times."
                ],
                id,
                node,
                count = replica.restarts
            ));
        }
    }
    let removed = function.spec.secrets.iter().filter(|secret| {
        let secret = SecretName::new(name.namespace(), secret);
        state.secret(&secret).is_none()
    });
    let removed: Vec<_> = removed.map(String::as_str).collect();
    if !removed.is_empty() {
        why.push(message!("status.secrets-removed", ["The secret {names} was removed after the deployment, so no new replica can start. Create it again, or deploy the function without it.", "The secrets {names} were removed after the deployment, so no new replica can start. Create them again, or deploy the function without them."], count = removed.len(), names = removed.join(", ")));
    }
    let down = state
        .nodes()
        .values()
        .filter(|node| node.phase == NodePhase::Down && !node.awaited && node.power.is_none());
    let down: Vec<_> = down.map(|node| node.facts.name.as_str()).collect();
    let short = state
        .replicas_of(name)
        .filter(|(_, replica)| state.is_serving(replica))
        .count()
        < usize::try_from(state.wanted(function)).unwrap_or(usize::MAX);
    if short && !down.is_empty() {
        why.push(message!(
            "status.nodes-unreachable",
            "{names} cannot be reached. Is the power on?",
            names = down.join(", ")
        ));
    }
    let ended = memory.finished_by_status(name, function);
    let failed: u64 = ended
        .iter()
        .filter(|(code, _)| **code >= 500)
        .map(|(_, ended)| ended)
        .sum();
    if failed > 0 {
        let all: u64 = ended.values().sum();
        why.push(message!("status.calls-failed", "{failed} of the last {all} calls failed with a status of 500 or above. Check the logs for the cause.", failed, all));
    }
    why
}

/// Describes one replica, unless nothing is known beyond the function's status.
fn replica_status(state: &State, memory: &LeaderMemory, id: ReplicaId, replica: &Replica) -> Option<Message> {
    if let Some(wait) = residence::wait(state, memory, id, replica) {
        return Some(residence::explain(state, memory, id, replica, wait));
    }
    let node = state.node_name(replica.node);
    let cause = reason(state, replica, memory.report(replica.node, id));
    let reported = residence::of(state, memory, id, replica);
    Some(match replica.phase {
        Phase::Starting if cause.is_empty() => {
            message!(
                "status.replica-starting",
                "Replica {id} is starting on {node}.",
                id,
                node
            )
        }
        Phase::Starting => message!(
            "status.replica-starting-because",
            "Replica {id} is starting on {node}: {reason}.",
            id,
            node,
            reason = cause
        ),
        Phase::Draining if engine::is_down(state, memory, replica.node) => message!(
            "status.replica-draining-without-docker",
            "Replica {id} on {node} will stop once Docker responds there.",
            id,
            node
        ),
        Phase::Draining => message!(
            "status.replica-draining",
            "Replica {id} on {node} is finishing its calls and will then stop.",
            id,
            node
        ),
        Phase::Stopped => message!(
            "status.replica-stopped",
            "Replica {id} is stopped on {node}.",
            id,
            node
        ),
        Phase::Frozen => residence::describe(id, &node, reported.unwrap_or(Residence::Frozen)),
        Phase::Ready => residence::describe(id, &node, reported?),
        Phase::Failing => return None,
    })
}

/// Returns the event that explains the current number of replicas, unless a user chose that number.
fn scaling(state: &State, name: &FunctionName, function: &Function) -> Option<Message> {
    let mut events = state.activity_since(function.updated).rev();
    let event =
        events.find(|event| event.function.as_ref() == Some(name) && event.kind == Kind::FunctionScaled)?;
    (event.actor == Actor::Bramble).then(|| event.text.clone())
}
