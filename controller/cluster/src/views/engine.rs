//! Tells users when Docker is hung, not running or starting no containers on a node.

use std::collections::BTreeSet;

use api::{
    FunctionName, Message, NodeId,
    leader::sync::Phase,
    memory::EngineHealth,
    message,
    nodes::{
        facts::EngineKind,
        sensors::{Severity, Warning},
    },
    problems::ProblemKind,
};

use crate::{
    leader::memory::LeaderMemory,
    nodes::{Node, NodePhase},
    placement::Replica,
    state::State,
};

/// The uptime, in seconds, by which Docker has started even on a slow card. The node does not wait for it.
const DOCKER_START_S: u64 = 180;

/// Whether the node `id` is up, but its Docker is not responding.
pub(super) fn is_down(state: &State, memory: &LeaderMemory, id: NodeId) -> bool {
    state.node(id).is_some_and(|node| is_down_on(memory, id, node))
}

fn is_down_on(memory: &LeaderMemory, id: NodeId, node: &Node) -> bool {
    node.phase == NodePhase::Up
        && node.facts.engine == EngineKind::Docker
        && memory.reports.engine(id) == EngineHealth::Down
}

/// Returns the node's warning about Docker. It is only a notice while the node is booting.
pub(super) fn warning(memory: &LeaderMemory, id: NodeId, node: &Node) -> Option<Warning> {
    if !is_down_on(memory, id, node) {
        return None;
    }
    if (1..DOCKER_START_S).contains(&memory.reports.vitals(id)?.uptime_s) {
        let sentence = message!(
            "nodes.docker-starting",
            "This Pi has just started, and is waiting for Docker."
        );
        let fix = message!("nodes.docker-starting-fix", "This can take a few minutes.");
        return Some(Warning::new(
            ProblemKind::DockerDown,
            Severity::Notice,
            sentence,
            fix,
        ));
    }
    let sentence = message!(
        "nodes.docker-down",
        "Docker is hung or not running, so this Pi cannot start functions or apps."
    );
    let fix = message!(
        "nodes.docker-down-fix",
        "Find the Pi on the portal's overview, and select Manage, then Restart. If that does not help, unplug it and plug it in again. If Docker still does not start, its records may be damaged. A card with the system of 0.10 or later repairs them automatically; on any other, download a backup and use Replace this Pi. With the Debian package, `journalctl -u docker` shows the cause."
    );
    Some(Warning::new(
        ProblemKind::DockerDown,
        Severity::Serious,
        sentence,
        fix,
    ))
}

/// Whether the node `id` is up, but its Docker cannot start replicas.
pub(super) fn cannot_start(state: &State, memory: &LeaderMemory, id: NodeId) -> bool {
    state.node(id).is_some_and(|node| {
        node.phase == NodePhase::Up
            && node.facts.engine == EngineKind::Docker
            && !memory.reports.can_start(id)
    })
}

/// Returns the node's warning about a Docker that responds, but starts no containers.
pub(super) fn hung_starts(memory: &LeaderMemory, id: NodeId) -> Option<Warning> {
    memory.reports.memory(id).filter(|report| report.starts_hang)?;
    let sentence = message!(
        "nodes.docker-starts-hang",
        "Docker responds, but starts no containers. Functions that are not running yet go to other Pis."
    );
    let fix = message!(
        "nodes.docker-starts-hang-fix",
        "Find the Pi on the portal's overview, and select Manage, then Restart. If that does not help, unplug it and plug it in again. If this keeps happening, replace its card."
    );
    Some(Warning::new(
        ProblemKind::DockerDown,
        Severity::Serious,
        sentence,
        fix,
    ))
}

/// Names the nodes on which the function `name` has a replica but no working Docker. Hanging starts matter only to a replica
/// that is not ready.
pub(super) fn status(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<Message> {
    let nodes = |is_affected: &dyn Fn(&Replica) -> bool| {
        let replicas = state.replicas_of(name).map(|(_, replica)| replica);
        let affected = replicas.filter(|replica| !replica.is_draining() && is_affected(replica));
        let names: BTreeSet<_> = affected.map(|replica| state.node_name(replica.node)).collect();
        (!names.is_empty()).then(|| Vec::from_iter(names).join(", "))
    };
    if let Some(names) = nodes(&|replica| is_down(state, memory, replica.node)) {
        return Some(message!(
            "status.docker-down",
            "Docker is not responding on {names}, so replicas cannot start there.",
            names
        ));
    }
    let names = nodes(&|replica| replica.phase != Phase::Ready && cannot_start(state, memory, replica.node))?;
    Some(message!(
        "status.docker-starts-hang",
        "Docker starts no containers on {names}.",
        names
    ))
}
