//! Finds lost nodes, problems with hardware or Docker, and the lack of a spare controller.

use std::{net::IpAddr, time::Duration};

use api::{
    Message, NodeId, message,
    nodes::{
        power::PowerAction,
        sensors::{CONTROLLER_STOPPED, MEMORY_SHORT, Severity, Warning},
    },
};

use super::Evidence;
use crate::{
    leader::memory::LeaderMemory,
    nodes::{Node, NodePhase, autopilot::Progress},
    problems::{Onset, Problem, Survey},
    views::engine::{self, DOCKER_DOWN},
};

const NO_SPARE: &str = "no-spare-controller";

/// How long a serious problem must last before it is recorded. This ignores a restart of the program or a brief network
/// fault.
const SERIOUS_DELAY: Duration = Duration::from_secs(10);
const WARNING_DELAY: Duration = Duration::from_mins(1);

/// How much longer than the leader a Pi may take to boot after a power cut.
const BOOT_TIME: Duration = Duration::from_secs(90);

/// The time allowed for a node to join, reboot, update or become a voting controller again.
const PLANNED_TIME: Duration = Duration::from_mins(10);

pub(super) fn check(evidence: &Evidence<'_>, survey: &mut Survey) {
    let Evidence { state, memory, .. } = *evidence;
    for (id, node) in state.nodes() {
        if node.phase == NodePhase::Down
            && let Some(onset) = onset_of_loss(evidence, *id, node)
        {
            survey.add(lost(evidence, *id, node), onset);
        }
        for warning in node_warnings(memory, *id, node) {
            let delay = match warning.severity {
                // A restart has fixed Docker only once it responds.
                Severity::Notice if warning.code == DOCKER_DOWN => {
                    survey.unknown.insert(format!("{DOCKER_DOWN}:{id}"));
                    continue;
                }
                Severity::Notice => continue,
                Severity::Warning => WARNING_DELAY,
                Severity::Serious => SERIOUS_DELAY,
            };
            survey.add(from_warning(*id, node, warning), Onset::After(delay));
        }
    }
    let is_silent = |id| {
        state
            .node(id)
            .is_some_and(|node| node.phase == NodePhase::Down || memory.reports.vitals(id).is_none())
    };
    let unchecked = state
        .problems
        .open
        .iter()
        .filter(|(_, open)| open.problem.node.is_some_and(is_silent));
    survey.unknown.extend(unchecked.map(|(key, _)| key.clone()));
    check_controllers(evidence, survey);
}

/// Returns how long a node may be down before it counts as lost, or `None` if it was shut down on purpose.
fn onset_of_loss(evidence: &Evidence<'_>, id: NodeId, node: &Node) -> Option<Onset> {
    let may_be_booting = evidence.follows_power_on() && evidence.memory.reports.vitals(id).is_none();
    if node
        .power
        .is_some_and(|order| order.action == PowerAction::Shutdown)
        && !may_be_booting
    {
        None
    } else if node.power.is_some() || node.awaited || evidence.state.is_updating(id) {
        Some(Onset::ExpectedFor(PLANNED_TIME))
    } else {
        Some(Onset::After(if may_be_booting {
            BOOT_TIME
        } else {
            SERIOUS_DELAY
        }))
    }
}

fn about_node(kind: &str, id: NodeId, node: &Node, severity: Severity, texts: [Message; 3]) -> Problem {
    let name = &node.facts.name;
    Problem {
        key: format!("{kind}:{id}"),
        node: Some(id),
        ..Problem::new(
            &format!("{kind}:{name}"),
            severity,
            &format!("/ui/#pi-{name}"),
            texts,
        )
    }
}

/// Describes a lost node and the consequences of losing it. The consequences do not get separate alerts.
fn lost(evidence: &Evidence<'_>, id: NodeId, node: &Node) -> Problem {
    let mut text = vec![message!(
        "problems.node-lost-text",
        "It has stopped responding. Its functions move to other Pis if there is room."
    )];
    let apps = evidence
        .state
        .apps()
        .iter()
        .filter(|(_, app)| app.home.node == id && !app.stopped);
    let apps: Vec<_> = apps.map(|(name, _)| name).collect();
    if !apps.is_empty() {
        text.push(message!(
            "problems.node-lost-apps",
            [
                "The app {apps} is unavailable.",
                "The apps {apps} are unavailable."
            ],
            count = apps.len(),
            apps = apps.join(", ")
        ));
    }
    let texts = [
        message!("problems.node-lost", "{node} is offline", node = node.facts.name),
        Message::join(" ", text),
        message!(
            "problems.node-lost-fix",
            "Check its power supply and network connection. If it will not return, remove it with `bramble nodes remove {node}`.",
            node = node.facts.name
        ),
    ];
    about_node("node-lost", id, node, Severity::Serious, texts)
}

/// Converts a node's warning to a problem. Mild and severe forms of a fault map to the same kind of problem, so a fault
/// that gets worse is not reported as resolved.
fn from_warning(id: NodeId, affected: &Node, warning: Warning) -> Problem {
    let node = &affected.facts.name;
    let (kind, title) = match warning.code.as_str() {
        "power-low" | "power-dipped" => (
            "power",
            message!("problems.power", "{node} has a weak power supply", node),
        ),
        "too-hot" | "hot" => ("heat", message!("problems.heat", "{node} is running hot", node)),
        "disk-full" | "disk-nearly-full" => (
            "card-full",
            message!("problems.card-full", "{node} is running out of space", node),
        ),
        "memory-low" | "memory-pressure" | MEMORY_SHORT => (
            "memory",
            message!("problems.memory", "{node} is short of memory", node),
        ),
        DOCKER_DOWN => (
            DOCKER_DOWN,
            message!("problems.docker-down", "Docker is not responding on {node}", node),
        ),
        code => (
            code,
            message!(
                "problems.node-warning",
                "{node} needs attention ({code})",
                node,
                code
            ),
        ),
    };
    let texts = [title, warning.sentence, warning.cure];
    about_node(kind, id, affected, warning.severity, texts)
}

fn check_controllers(&Evidence { state, memory, .. }: &Evidence<'_>, survey: &mut Survey) {
    if state.leader().and_then(|id| memory.has_vote(id)).is_none() {
        survey.unknown.insert(NO_SPARE.to_owned());
    }
    let needed = state.nodes().keys().filter(|id| memory.is_needed(state, **id));
    let needed: Vec<_> = needed.map(|id| state.node_name(*id)).collect();
    if needed.is_empty() {
        return;
    }
    let (fix, onset) = if state.nodes().values().any(|node| node.phase == NodePhase::Down) {
        let fix = message!(
            "problems.no-spare-fix-offline",
            "Bring the offline Pis back, or add another Pi."
        );
        (fix, Onset::ListOnly)
    } else if state.nodes().len() < 3 {
        let fix = message!(
            "problems.no-spare-fix-add",
            "Add a third Pi, or mute this problem if two are enough for you."
        );
        (fix, Onset::After(PLANNED_TIME))
    } else {
        let fix = message!(
            "problems.no-spare-fix-allow",
            "Run `bramble nodes controllers auto`, and allow at least three Pis to be controllers."
        );
        // More controllers are normally added soon, unless an admin has asked for only one.
        let onset = if state.controllers_wanted() == Some(1) {
            Onset::After
        } else {
            Onset::ExpectedFor
        };
        (fix, onset(PLANNED_TIME))
    };
    let texts = [
        message!("problems.no-spare", "There is no spare controller"),
        message!(
            "problems.no-spare-text",
            [
                "If {nodes} fails, nothing can be changed, and schedules and queued calls stop.",
                "If any of {nodes} fails, nothing can be changed, and schedules and queued calls stop."
            ],
            count = needed.len(),
            nodes = needed.join(", ")
        ),
        fix,
    ];
    survey.add(Problem::new(NO_SPARE, Severity::Warning, "/ui/", texts), onset);
}

/// Returns a node's warnings of every severity. They are used both in the node's details and in the list of problems.
pub(in crate::views) fn node_warnings(memory: &LeaderMemory, id: NodeId, node: &Node) -> Vec<Warning> {
    if node.phase == NodePhase::Down {
        return Vec::from_iter(node.awaited.then(|| not_joined(node.facts.address.ip())));
    }
    let Some(vitals) = memory.reports.vitals(id) else {
        return Vec::new();
    };
    let mut warnings = vitals.problems.clone();
    if let Some(warning) = engine::warning(memory, id, node) {
        let place = warnings
            .iter()
            .take_while(|other| other.severity > warning.severity)
            .count();
        warnings.insert(place, warning);
    }
    // A stopped controller already has a warning that names the cause.
    if memory.stuck.contains(&id) && warnings.iter().all(|warning| warning.code != CONTROLLER_STOPPED) {
        warnings.insert(0, Progress::warning());
    }
    warnings
}

/// Explains why a node that was admitted is still joining.
fn not_joined(address: IpAddr) -> Warning {
    let has_no_lease = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let sentence = if has_no_lease {
        message!(
            "nodes.not-joined-without-lease",
            "This Pi was admitted, but has not reached the leader yet. It has only a self-assigned address, because it got none from the router."
        )
    } else {
        message!(
            "nodes.not-joined",
            "This Pi was admitted at {address}, but has not reached the leader yet.",
            address = address.to_string()
        )
    };
    let fix = message!(
        "nodes.not-joined-fix",
        "If this lasts more than a minute, check that it is on, and that the network lets the Pis connect to each other. Its screen shows the cause."
    );
    Warning::new("not-joined", Severity::Notice, sentence, fix)
}
