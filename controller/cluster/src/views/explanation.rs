//! Says how a function is doing, and why it lacks replicas.

use std::{collections::BTreeMap, time::Duration};

use api::{FunctionName, Message, NodeId, Timestamp, ToMessage, leader::sync::Phase, message, v1};

use super::{count, engine, trial};
use crate::{
    functions::{Function, fallback::Stage},
    leader::{memory::LeaderMemory, trials::LASTING_FAILURE},
    placement::{
        Replica,
        schedule::{Draft, PlacementRequest, Reason},
        sleep::can_make_room,
    },
    state::State,
    time::has_passed,
};

/// Returns the version whose lack of replicas needs explaining. That is a blocked update, although its fallback serves.
fn explained_version(function: &Function) -> u64 {
    match function.stage() {
        Some(Stage::Blocked) => function.version,
        _ => function.target_version(),
    }
}

/// Returns the number of placed replicas of [`explained_version`].
pub(super) fn placed(state: &State, name: &FunctionName, function: &Function) -> u32 {
    let placed = state.replicas_of(name).filter(|(_, replica)| {
        replica.version == explained_version(function) && !replica.is_draining() && state.is_up(replica.node)
    });
    count(placed.count())
}

/// If a replica is missing and cannot be placed, returns each node's reason for rejecting it.
pub(super) fn unplaceable(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    function: &Function,
) -> BTreeMap<NodeId, Reason> {
    if placed(state, name, function) >= state.wanted(function) {
        return BTreeMap::new();
    }
    let draft = Draft::from_reports(state, &memory.reports);
    let request = PlacementRequest::of_version(function, explained_version(function));
    let mut refusals = request.map(|request| draft.refusals(request)).unwrap_or_default();
    if refusals.len() < state.nodes().len() {
        // A node has room, so the next plan will place the replica there.
        refusals.clear();
    }
    refusals
}

/// Returns the result of [`unplaceable`] as messages.
pub(super) fn refusals(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    function: &Function,
) -> Vec<v1::Refusal> {
    let refusal = |(node, reason): (&NodeId, &Reason)| v1::Refusal {
        node: state.node_name(*node),
        reason: reason.message(),
    };
    unplaceable(state, memory, name, function)
        .iter()
        .map(refusal)
        .collect()
}

/// The time allowed for a function update to stop old replicas to make room for new ones.
const UPDATE_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Returns its status if no replica of the function `name` is likely to serve soon. `wall` is the leader's clock.
pub fn problem(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    wall: Timestamp,
) -> Option<Message> {
    let function = state.function(name)?;
    if memory.start_blocker(state, function).is_some() {
        return Some(status_text(state, memory, name));
    }
    let mut running = state
        .replicas_of(name)
        .filter(|(_, replica)| state.is_up(replica.node) && !replica.is_draining());
    let fails = |replica: &Replica| {
        replica.phase == Phase::Failing && has_passed(replica.since, LASTING_FAILURE, wall)
    };
    if running.any(|(_, replica)| !fails(replica)) {
        return None;
    }
    if placed(state, name, function) == 0 {
        if can_fall_back(state, memory, function) {
            return None;
        }
        let is_lookup_pending = function.lacks_image() && function.image.is_none();
        let refused = unplaceable(state, memory, name, function);
        let mut all = state.replicas().values();
        let gets_room = all.any(|replica| replica.is_draining() && state.is_up(replica.node))
            || !has_passed(function.updated, UPDATE_GRACE_PERIOD, wall);
        let is_soon = refused.iter().any(|(node, reason)| {
            if *reason == Reason::EngineDown {
                return memory.reports.may_be_restarting(*node);
            }
            reason.is_temporary()
                && (gets_room
                    || can_make_room(state, *node, &function.spec)
                    || memory.jobs.crews.block_placement(state, *node, &function.spec))
        });
        if is_lookup_pending || refused.is_empty() || is_soon {
            return None;
        }
    }
    Some(status_text(state, memory, name))
}

/// Whether the function has a fallback that is not running yet, and that a node could take.
fn can_fall_back(state: &State, memory: &LeaderMemory, function: &Function) -> bool {
    let Some(fallback) = &function.fallback else {
        return false;
    };
    let mut replicas = state.replicas_of(&function.spec.name);
    let refusals = |request| Draft::from_reports(state, &memory.reports).refusals(request);
    replicas.all(|(_, replica)| replica.version != fallback.version || replica.is_draining())
        && PlacementRequest::of_version(function, fallback.version)
            .is_some_and(|request| refusals(request).len() < state.nodes().len())
}

/// Returns the [`sentences`] of the function `name` as one text, which is only for its owners.
pub fn status_text(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Message {
    Message::join(" ", sentences(state, memory, name))
}

/// The maximum number of warnings about ignored settings in a function's status.
const MAX_WARNINGS: usize = 5;

/// Returns the status of the function `name`, as sentences for users.
pub fn sentences(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Vec<Message> {
    let Some(function) = state.function(name) else {
        return Vec::new();
    };
    let mut sentences = Vec::new();
    let wanted = state.wanted(function);
    if let Some(reason) = memory.start_blocker(state, function) {
        sentences.push(message!(
            "status.blocked",
            "It has no replicas: {reason}.",
            reason
        ));
    } else if wanted == 0 {
        sentences.push(message!(
            "status.scaled-to-zero",
            "It is scaled to zero. The next call starts a replica."
        ));
    } else {
        let ready = state
            .replicas_of(name)
            .filter(|(_, replica)| state.is_serving(replica))
            .count();
        sentences.push(message!(
            "status.ready",
            [
                "{ready} of 1 replica is ready.",
                "{ready} of {count} replicas are ready."
            ],
            ready = count(ready).min(wanted),
            count = wanted
        ));
    }
    sentences.extend(engine::status(state, memory, name));
    sentences.extend(trial::note(state, memory, function));
    // The note explains the update's replicas, and why the fallback has some.
    let target = function.target_version();
    let is_explained = |replica: &Replica| replica.version == function.version && replica.version != target;
    for (_, replica) in state
        .replicas_of(name)
        .filter(|(_, replica)| replica.phase == Phase::Failing && !is_explained(replica))
    {
        let (node, reason) = (state.node_name(replica.node), replica.reason.clone());
        sentences.push(if reason.is_empty() {
            message!("status.failing", "A replica is failing on {node}.", node)
        } else {
            message!(
                "status.failing-because",
                "A replica is failing on {node}: {reason}.",
                node,
                reason
            )
        });
    }
    let old = state
        .replicas_of(name)
        .filter(|(_, r)| r.version != function.version && r.version != target && !r.is_draining())
        .count();
    if old > 0 {
        sentences.push(message!(
            "status.older-version",
            [
                "1 replica still runs an older version.",
                "{count} replicas still run an older version."
            ],
            count = old
        ));
    }
    if let Some(typed) = function.spec.too_small_memory_limit() {
        let least = api::functions::spec::MIN_MEMORY_LIMIT;
        sentences.push(message!(
            "status.memory-limit-raised",
            "Its memory limit is raised from {typed} to {least}, the minimum that Docker allows.",
            typed,
            least
        ));
    }
    if function.stage() != Some(Stage::Blocked) {
        sentences.extend(obstacle(state, memory, function));
    }
    // Warnings about ignored settings come last, because a summary shows only the first problem.
    sentences.extend(function.spec.ignored_settings().into_iter().take(MAX_WARNINGS));
    sentences
}

/// Returns a sentence if a replica of [`explained_version`] cannot be placed.
pub(super) fn obstacle(state: &State, memory: &LeaderMemory, function: &Function) -> Option<Message> {
    let (name, wanted) = (&function.spec.name, state.wanted(function));
    if state.nodes().is_empty() {
        return (wanted > 0).then(|| {
            message!(
                "status.no-nodes",
                "No replica can be placed, because the bramble has no Pis."
            )
        });
    }
    if function.lacks_image() {
        return Some(
            match function.image.as_deref().and_then(|image| image.problem.clone()) {
                Some(problem) => message!(
                    "status.waiting-for-image",
                    "It is waiting for its image: {problem}.",
                    problem
                ),
                None => message!("status.looking-up-image", "Its image is being looked up."),
            },
        );
    }
    let refusals = unplaceable(state, memory, name, function);
    (!refusals.is_empty()).then(|| {
        message!(
            "status.unplaceable",
            [
                "1 replica cannot be placed. {explanation}",
                "{count} replicas cannot be placed. {explanation}"
            ],
            count = wanted - placed(state, name, function),
            explanation = no_room(state, &refusals)
        )
    })
}

/// Explains why no node has room for a replica. If all nodes lack memory, this is one sentence. Otherwise it gives each
/// node's reason.
fn no_room(state: &State, refusals: &BTreeMap<NodeId, Reason>) -> Message {
    let shortage = |reason: &Reason| match reason {
        Reason::Memory { wanted, free, .. } => Some((*free, *wanted)),
        _ => None,
    };
    let shortages: Option<Vec<_>> = refusals.values().map(shortage).collect();
    if let Some((free, wanted)) = shortages.into_iter().flatten().max() {
        return message!(
            "status.not-enough-memory",
            "No Pi has {wanted} of memory free; the most available is {free}. Request less memory, or run fewer replicas.",
            wanted,
            free
        );
    }
    let describe = |(node, reason): (&NodeId, &Reason)| {
        message!(
            "status.node-reason",
            "{node}: {reason}",
            node = state.node_name(*node),
            reason
        )
    };
    message!(
        "status.node-reasons",
        "{reasons}.",
        reasons = Message::join("; ", refusals.iter().map(describe))
    )
}
