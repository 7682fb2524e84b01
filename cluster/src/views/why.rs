//! Explains a function's status to users, with causes and fixes.

use api::{FunctionName, sync::Phase};

use super::{reason, sentences};
use crate::{
    functions::{Function, secrets::SecretName},
    leader::memory::LeaderMemory,
    nodes::NodePhase,
    state::{State, command::Actor},
};

/// The status of a function, the state of each replica, and possible remedies.
pub(super) fn why(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    function: &Function,
) -> Vec<String> {
    let mut why = sentences(state, memory, name);
    why.extend(scaling(state, name, function));
    for (id, replica) in state.replicas_of(name) {
        let node = state.node_name(replica.node);
        let report = memory.report(replica.node, id);
        let said = report.filter(|report| report.phase == replica.phase);
        let because = said.map_or_else(|| reason(state, replica), |report| report.reason.clone());
        match replica.phase {
            Phase::Starting if because.is_empty() => why.push(format!("Replica {id} is starting on {node}.")),
            Phase::Starting => why.push(format!("Replica {id} is starting on {node}: {because}.")),
            Phase::Draining => why.push(format!(
                "Replica {id} on {node} finishes its calls and then stops."
            )),
            Phase::Frozen => why.push(format!("Replica {id} sleeps on {node}: a call wakes it.")),
            Phase::Stopped => why.push(format!("Replica {id} is stopped on {node}.")),
            // Failing ones are covered by the sentences above.
            Phase::Ready | Phase::Failing => {}
        }
        if replica.restarts > 0 {
            why.push(format!(
                "Replica {id} on {node} was restarted {}.",
                times(replica.restarts)
            ));
        }
    }
    let removed = function.spec.secrets.iter().filter(|secret| {
        let secret = SecretName::new(name.namespace(), secret);
        state.secret(&secret).is_none()
    });
    let removed: Vec<_> = removed.map(String::as_str).collect();
    if !removed.is_empty() {
        let (noun, verb, them) = match removed.len() {
            1 => ("secret", "was", "it"),
            _ => ("secrets", "were", "them"),
        };
        why.push(format!(
            "The {noun} {} {verb} removed after the deployment, so no new replica can start. Create {them} again, or deploy the function without {them}.",
            removed.join(", ")
        ));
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
        why.push(format!("{} cannot be reached. Is the power on?", down.join(", ")));
    }
    let ended = memory.ended_by_code(name, function);
    let failed: u64 = ended
        .iter()
        .filter(|(code, _)| **code >= 500)
        .map(|(_, ended)| ended)
        .sum();
    if failed > 0 {
        let all: u64 = ended.values().sum();
        why.push(format!(
            "{failed} of the last {all} calls failed with a status of 500 or above; the logs may say why."
        ));
    }
    why
}

/// Returns the event that explains the current number of replicas, unless a user chose that number.
fn scaling(state: &State, name: &FunctionName, function: &Function) -> Option<String> {
    let mut events = state.activity().rev();
    let event = events
        .find(|event| event.function.as_ref() == Some(name) && event.text.contains(" was scaled from "))?;
    let is_in_force = event.actor == Actor::Bramble && event.time >= function.updated;
    is_in_force.then(|| event.text.clone())
}

fn times(number: u32) -> String {
    match number {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        more => format!("{more} times"),
    }
}
