//! Builds API responses from the state and the leader's in-memory data (`LeaderMemory`). Other controllers also serve
//! these responses, but pass an empty `LeaderMemory`.

mod about;
pub mod causes;
mod changes;
mod deployment;
mod engine;
mod health_check;
mod latest;
mod map_use;
mod memory_use;
pub mod problems;
mod residence;
pub mod restricted;
mod scene;
mod source;
mod summary;
mod trial;
mod versions;
mod why;

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Message, NodeId, NodeVitals, Timestamp, ToMessage,
    functions::openfaas::{FunctionNumbers, FunctionStatus, FunctionUsage},
    leader::sync::{Phase, ReplicaReport},
    message,
    nodes::sensors::Warning,
    v1,
};

use crate::{
    access::{
        permissions::{Permission, allows},
        visibility::is_private_function,
    },
    functions::{Function, fallback::Stage},
    leader::{memory::LeaderMemory, trials::LASTING_FAILURE, usage},
    nodes::{Node, NodePhase},
    placement::{
        Replica, capacity,
        schedule::{Draft, PlacementRequest, Reason},
        sleep::can_make_room,
    },
    state::{State, activity::Event},
    time::has_passed,
};

pub use about::about;
pub use deployment::deployment_notes;
pub use latest::{is_trial_pending, latest_problem};
pub use memory_use::memory_holders;
pub use scene::{Audience, Scene};
pub use source::{earlier_files, source, source_changes, source_version};
pub use summary::{function_summaries, function_summaries_where};
pub use trial::blocked_note;
pub use versions::versions;

/// The maximum number of events in the response about a function.
const EVENTS_SHOWN: usize = 50;

/// Returns the status of each function in `namespace`, sorted by name.
pub fn function_statuses(state: &State, memory: &LeaderMemory, namespace: &str) -> Vec<FunctionStatus> {
    let functions = state
        .functions()
        .iter()
        .filter(|(name, _)| name.namespace() == namespace);
    functions
        .map(|(name, function)| status(state, memory, name, function))
        .collect()
}

/// Returns the status of the function `name` for OpenFaaS clients.
pub fn function_status(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<FunctionStatus> {
    Some(status(state, memory, name, state.function(name)?))
}

fn status(state: &State, memory: &LeaderMemory, name: &FunctionName, function: &Function) -> FunctionStatus {
    let ready = state
        .replicas_of(name)
        .filter(|(_, replica)| state.is_serving(replica))
        .count();
    let numbers = FunctionNumbers {
        wanted: state.wanted(function),
        ready: count(ready),
        invocations: memory.totals.total(state, name),
    };
    FunctionStatus::new(&function.spec, function.created, numbers)
}

/// Returns the current CPU and memory use of the function `name`, or `None` if no replica has been measured.
pub fn function_usage(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<FunctionUsage> {
    let used = usage::of_functions(state, memory).remove(name)?;
    Some(FunctionUsage::new(used.cpu, used.memory))
}

/// Returns the function `name`, including the details that OpenFaaS has no field for.
pub fn function(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<v1::Function> {
    let function = state.function(name)?;
    let placements = state.replicas_of(name).map(|(id, replica)| {
        let report = memory.report(replica.node, id);
        v1::Placement {
            replica: id,
            node: state.node_name(replica.node),
            node_id: replica.node,
            phase: replica.phase,
            reason: reason(state, replica, report),
            residence: residence::of(state, memory, id, replica),
            obstacle: residence::obstacle(state, memory, id, replica),
            restarts: replica.restarts,
            version: replica.version,
            address: report
                .and_then(|report| report.address)
                .map(|address| address.to_string()),
            source: report.and_then(|report| report.source),
        }
    });
    let events = state
        .activity()
        .rev()
        .filter(|event| event.function.as_ref() == Some(name));
    Some(v1::Function {
        status: FunctionStatus {
            usage: function_usage(state, memory, name),
            ..status(state, memory, name, function)
        },
        version: function.version,
        trial: Some(trial::of(state, memory, function)),
        fallback: function.active_fallback().map(|fallback| v1::Fallback {
            version: fallback.version,
            image: fallback.spec.image.clone(),
            is_final: fallback.stage == Stage::Failed,
        }),
        placements: placements.collect(),
        refusals: refusals(state, memory, name, function),
        sentences: sentences(state, memory, name),
        why: why::diagnosis(state, memory, name, function),
        failing: memory.failures.failing(name, function).is_some(),
        error: last_error(memory, name, function),
        error_response: None,
        events: events
            .take(EVENTS_SHOWN)
            .map(|entry| event(state, entry))
            .collect(),
        invocations_by_code: memory.finished_by_status(name, function),
        trigger: None,
        has_earlier_source: !function.earlier_sources.is_empty() || !function.earlier_files.sets.is_empty(),
        source: function.source.as_ref().map(|current| v1::SourceInUse {
            runtime: current.source.runtime,
            version: current.version,
        }),
    })
}

/// Returns the text and id of a function's last error.
fn last_error(memory: &LeaderMemory, name: &FunctionName, function: &Function) -> Option<Message> {
    let error = memory.failures.last_error(name, function);
    error.map(|error| error.message.clone())
}

/// Returns the beginning of the function's last error response, if `user` is allowed to change the function.
pub fn error_response(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    user: &str,
) -> Option<String> {
    allows(state, user, Permission::ChangeFunctions, Some(name.namespace())).ok()?;
    let error = memory.failures.last_error(name, state.function(name)?)?;
    error.response.clone()
}

/// Returns the reason for a replica's phase, or an empty message. The node's `report` is more recent than the state, so
/// it takes precedence if it has the same phase.
fn reason(state: &State, replica: &Replica, report: Option<&ReplicaReport>) -> Message {
    if let Some(report) = report.filter(|report| report.phase == replica.phase) {
        return report.reason.clone();
    }
    match state.node(replica.node) {
        Some(Node {
            phase: NodePhase::Down,
            power,
            ..
        }) => match power {
            Some(_) => message!("status.node-switched-off", "its Pi is switched off"),
            None => message!("status.node-offline", "its Pi is unplugged or unreachable"),
        },
        _ => replica.reason.clone(),
    }
}

/// Returns the version whose lack of replicas needs explaining. That is a blocked update, although its fallback serves.
fn explained_version(function: &Function) -> u64 {
    match function.stage() {
        Some(Stage::Blocked) => function.version,
        _ => function.target_version(),
    }
}

/// Returns the number of placed replicas of [`explained_version`].
fn placed(state: &State, name: &FunctionName, function: &Function) -> u32 {
    let placed = state.replicas_of(name).filter(|(_, replica)| {
        replica.version == explained_version(function) && !replica.is_draining() && state.is_up(replica.node)
    });
    count(placed.count())
}

/// If a replica is missing and cannot be placed, returns each node's reason for rejecting it.
fn unplaceable(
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
fn refusals(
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
fn obstacle(state: &State, memory: &LeaderMemory, function: &Function) -> Option<Message> {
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

/// Returns the activity list, newest first.
pub fn events(state: &State) -> Vec<v1::Event> {
    state.activity().rev().map(|entry| event(state, entry)).collect()
}

fn event(state: &State, event: &Event) -> v1::Event {
    let node = event.node.and_then(|id| state.node(id));
    v1::Event {
        time: event.time.to_rfc3339(),
        kind: event.kind,
        actor: event.actor.to_string(),
        function: event.function.as_ref().map(ToString::to_string),
        node: node.map(|node| node.facts.name.clone()),
        text: api::migrate::without_credentials(event.text.clone()),
    }
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
