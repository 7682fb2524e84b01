//! Lists the nodes.

use api::{Message, NodeId, NodeVitals, ToMessage, nodes::sensors::Warning, v1};

use super::{count, memory_use, problems, residence};
use crate::{
    access::visibility::is_private_function,
    leader::memory::LeaderMemory,
    nodes::{Node, NodePhase},
    placement::capacity,
    state::State,
};

/// Returns all nodes, sorted by name.
pub fn nodes(state: &State, memory: &LeaderMemory) -> Vec<v1::Node> {
    let view = |(id, node): (&NodeId, &std::sync::Arc<Node>)| {
        let facts = &node.facts;
        let vitals = memory.reports.vitals(*id).filter(|_| node.phase == NodePhase::Up);
        let problems = problems::node_warnings(state, memory, *id, node);
        let account = memory_use::account(state, memory, *id);
        let is_reported = residence::report(state, memory, *id).is_some();
        v1::Node {
            name: facts.name.clone(),
            id: *id,
            board: facts.board.clone(),
            phase: match node.phase {
                NodePhase::Down if node.awaited => v1::NodePhase::Joining,
                NodePhase::Down => v1::NodePhase::Down,
                NodePhase::Up if node.cordoned => v1::NodePhase::Cordoned,
                NodePhase::Up => v1::NodePhase::Up,
            },
            leader: state.leader() == Some(*id),
            controller: node.controller,
            votes: memory.has_vote(*id),
            apps: state
                .apps()
                .iter()
                .filter(|(_, app)| app.home.node == *id)
                .count(),
            keep_on: memory.is_needed(state, *id),
            controller_preference: node.preference.as_str().to_owned(),
            cordoned: node.cordoned,
            power: node.power.map(|order| order.action),
            memory_bytes: facts.memory.bytes(),
            memory_requested_bytes: memory_use::requested(account).bytes(),
            memory_for_replicas_bytes: capacity::for_replicas(facts).memory.bytes(),
            memory_available_bytes: vitals.map(|vitals| vitals.memory_available.bytes()),
            memory_use: is_reported.then(|| memory_use::divide(facts.memory, account)),
            cores: facts.cpu.millis() / 1000,
            load: vitals.map(|vitals| vitals.load),
            temperature_c: vitals.and_then(|vitals| vitals.temperature_c),
            disk_free_bytes: vitals.map(|vitals| vitals.disk_free_bytes),
            uptime_seconds: vitals.map(|vitals| vitals.uptime_s),
            platform: facts
                .platforms
                .first()
                .map(ToString::to_string)
                .unwrap_or_default(),
            platforms: facts.platforms.iter().map(ToString::to_string).collect(),
            os: facts.os.clone(),
            engine: facts.engine.to_string(),
            address: facts.address.to_string(),
            version: facts.version.clone(),
            replicas: count(state.replicas_on(*id).count()),
            warnings: warnings(&problems, vitals),
            problems,
            sensors: vitals.map(|vitals| vitals.sensors.clone()),
            replaces: state
                .find_predecessor(*id, facts)
                .filter(|_| node.phase == NodePhase::Up)
                .map(|(_, old)| old.facts.name.clone()),
            light: light(state, memory, *id).filter(|_| node.phase == NodePhase::Up),
            serial: facts.serial.clone(),
            details: facts.details.clone(),
            page_bytes: facts.page_bytes,
            devices: facts.devices.clone(),
            devices_allowed: node.devices_allowed.clone(),
        }
    };
    let mut nodes: Vec<_> = state.nodes().iter().map(view).collect();
    nodes.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    nodes
}

/// Returns the state of a node's lights. Replicas of private functions are omitted, because every viewer can list the
/// nodes.
fn light(state: &State, memory: &LeaderMemory, node: NodeId) -> Option<api::nodes::light::Light> {
    let mut light = memory.light(node)?.clone();
    light
        .replicas
        .retain(|replica| !is_private_function(state, &replica.function));
    Some(light)
}

/// Returns all warnings of a node as sentences.
fn warnings(problems: &[Warning], vitals: Option<&NodeVitals>) -> Vec<Message> {
    let software = vitals
        .into_iter()
        .flat_map(|vitals| vitals.limitations.iter().cloned());
    problems.iter().map(ToMessage::message).chain(software).collect()
}
