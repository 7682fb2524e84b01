//! Finds lost nodes, problems with hardware or Docker, and the lack of a spare controller.

use std::{net::IpAddr, time::Duration};

use api::{
    Message, NodeId, message,
    nodes::{
        power::PowerAction,
        sensors::{Severity, Warning},
    },
    problems::ProblemKind,
};

use super::{Evidence, cards};
use crate::{
    leader::{memory::LeaderMemory, too_old},
    nodes::{Node, NodePhase, autopilot::Progress},
    problems::{Onset, Problem, Survey},
    state::State,
    views::{engine, memory_use},
};

const NO_SPARE: &str = ProblemKind::NoSpareController.as_str();

/// The problems that suggest a failing card.
const CARD_FAULTS: [ProblemKind; 8] = [
    ProblemKind::ChangesLost,
    ProblemKind::CardReadOnly,
    ProblemKind::RootReadOnly,
    ProblemKind::CardErrors,
    ProblemKind::CardWorn,
    ProblemKind::CardStalls,
    ProblemKind::ControllerDamaged,
    ProblemKind::ControllerLost,
];

/// The problems that the alert about a read-only card also covers.
const READ_ONLY_EFFECTS: [ProblemKind; 6] = [
    ProblemKind::CardErrors,
    ProblemKind::CardStalls,
    ProblemKind::ControllerBehind,
    ProblemKind::ControllerDamaged,
    ProblemKind::ControllerStopped,
    ProblemKind::DockerDown,
];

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
    let is_too_old = |id, node: &Node| too_old::warning(state, &memory.reports, id, node).is_some();
    for (id, node) in state.nodes() {
        if node.phase == NodePhase::Down
            && !is_too_old(*id, node)
            && let Some(onset) = onset_of_loss(evidence, *id, node)
        {
            survey.add(lost(evidence, *id, node), onset);
        }
        for warning in node_warnings(state, memory, *id, node) {
            let delay = match warning.severity {
                // A restart has fixed Docker only once it responds.
                Severity::Notice if warning.is(ProblemKind::DockerDown) => {
                    survey.unknown.insert(ProblemKind::DockerDown.id(id));
                    continue;
                }
                Severity::Notice => continue,
                Severity::Warning => WARNING_DELAY,
                Severity::Serious => SERIOUS_DELAY,
            };
            let is_effect =
                cards::is_read_only(memory, *id) && READ_ONLY_EFFECTS.iter().any(|kind| warning.is(*kind));
            let onset = if is_effect {
                Onset::ListOnly
            } else {
                Onset::After(delay)
            };
            survey.add(from_warning(state, *id, node, warning), onset);
        }
    }
    let is_silent = |id| {
        state
            .node(id)
            .filter(|node| !is_too_old(id, node))
            .is_some_and(|node| node.phase == NodePhase::Down || memory.reports.vitals(id).is_none())
    };
    let unchecked = state
        .problems
        .open
        .iter()
        .filter(|(_, open)| open.problem.node.is_some_and(is_silent));
    survey.unknown.extend(unchecked.map(|(key, _)| key.clone()));
    // Updating a node that is too old also brings back the spare controller.
    if !state.nodes().iter().any(|(id, node)| is_too_old(*id, node)) {
        check_controllers(evidence, survey);
    }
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

fn about_node(
    kind: &str,
    id: NodeId,
    node: &Node,
    severity: Severity,
    link: &str,
    texts: [Message; 3],
) -> Problem {
    let name = &node.facts.name;
    Problem {
        key: format!("{kind}:{id}"),
        node: Some(id),
        ..Problem::new(&format!("{kind}:{name}"), severity, link, texts)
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
        .filter(|(_, app)| app.home.node == id);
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
    let name = &node.facts.name;
    let removal = apps.is_empty().then(|| {
        message!(
            "problems.node-lost-removal",
            "If you no longer need it, remove it with `bramble nodes remove {name}`.",
            name
        )
    });
    let texts = [
        message!("problems.node-lost", "{node} is offline", node = name),
        Message::join(" ", text),
        Message::join(" ", [cards::offline_fix(name)].into_iter().chain(removal)),
    ];
    about_node(
        ProblemKind::NodeLost.as_str(),
        id,
        node,
        Severity::Serious,
        &cards::page(name),
        texts,
    )
}

/// Converts a node's warning to a problem.
fn from_warning(state: &State, id: NodeId, affected: &Node, warning: Warning) -> Problem {
    let (node, code) = (&affected.facts.name, warning.code.as_str());
    let kind = ProblemKind::of_warning(code);
    let title = match kind {
        Some(ProblemKind::NodeTooOld) => message!("problems.node-too-old", "{node} needs an update", node),
        Some(ProblemKind::Power) => message!("problems.power", "{node} has a weak power supply", node),
        Some(ProblemKind::Heat) => message!("problems.heat", "{node} is running hot", node),
        Some(ProblemKind::CardFull) => message!("problems.card-full", "{node} is running out of space", node),
        Some(ProblemKind::Memory) => message!("problems.memory", "{node} is short of memory", node),
        Some(ProblemKind::DockerDown) => {
            message!("problems.docker-down", "Docker is not responding on {node}", node)
        }
        Some(ProblemKind::CardReadOnly | ProblemKind::RootReadOnly) => message!(
            "problems.card-read-only",
            "The card of {node} has become read-only",
            node
        ),
        Some(ProblemKind::ImageDamaged) => {
            message!("problems.image-damaged", "{node} has a damaged image", node)
        }
        Some(ProblemKind::ChangesLost) => {
            message!("problems.changes-lost", "{node} has lost recent changes", node)
        }
        Some(ProblemKind::GatewayBlocked) => message!(
            "problems.gateway-blocked",
            "Functions on {node} cannot reach the gateway",
            node
        ),
        _ => message!(
            "problems.node-warning",
            "{node} needs attention ({code})",
            node,
            code
        ),
    };
    let (link, text, fix) = if kind.is_some_and(|kind| CARD_FAULTS.contains(&kind)) {
        let apps = cards::endangered_apps(state, id);
        let fix = if apps.is_some()
            && matches!(kind, Some(ProblemKind::CardReadOnly | ProblemKind::RootReadOnly))
        {
            cards::read_only_fix(node)
        } else {
            Message::join(" ", [warning.cure, cards::replacement_hint(node)])
        };
        let text = Message::join(" ", [warning.sentence].into_iter().chain(apps));
        (cards::page(node), text, fix)
    } else if kind == Some(ProblemKind::ImageDamaged) {
        ("/ui/images".to_owned(), warning.sentence, warning.cure)
    } else if kind == Some(ProblemKind::NodeTooOld) {
        ("/ui/settings#updates".to_owned(), warning.sentence, warning.cure)
    } else {
        (format!("/ui/#pi-{node}"), warning.sentence, warning.cure)
    };
    let kind = kind.map_or(code, |kind| kind.as_str());
    about_node(kind, id, affected, warning.severity, &link, [title, text, fix])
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
pub(in crate::views) fn node_warnings(
    state: &State,
    memory: &LeaderMemory,
    id: NodeId,
    node: &Node,
) -> Vec<Warning> {
    if node.phase == NodePhase::Down {
        let joining = || node.awaited.then(|| not_joined(node.facts.address.ip()));
        return Vec::from_iter(too_old::warning(state, &memory.reports, id, node).or_else(joining));
    }
    let Some(vitals) = memory.reports.vitals(id) else {
        return Vec::new();
    };
    let mut warnings = vitals.problems.clone();
    let docker = engine::warning(memory, id, node).or_else(|| engine::hung_starts(memory, id));
    let kills = memory_use::kills(memory, id);
    // That warning says more than the node's own about its shortage.
    warnings.retain(|warning| kills.as_ref().is_none_or(|kills| kills.code != warning.code));
    for warning in [docker, kills].into_iter().flatten() {
        let place = warnings
            .iter()
            .take_while(|other| other.severity > warning.severity)
            .count();
        warnings.insert(place, warning);
    }
    // A stopped or stalled controller already has a warning that names the cause.
    let is_cause =
        |warning: &Warning| warning.is(ProblemKind::ControllerStopped) || warning.is(ProblemKind::CardStalls);
    if memory.stuck.contains(&id) && !warnings.iter().any(is_cause) {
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
    Warning::new(ProblemKind::NotJoined, Severity::Notice, sentence, fix)
}
