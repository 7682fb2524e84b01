//! Rolling updates of Bramble: chooses the next node, and decides when an update ends.
//!
//! Nodes update one at a time to keep functions running and preserve quorum. Nodes without a controller go first. The
//! leader goes last, after transferring leadership. The next node starts once the previous node has passed its trial
//! run of the new version, and only if functions with several replicas would stay available. If any node rolls back,
//! the update stops. Nodes that are off are updated when they return. Nodes that are too old for the bramble need no
//! turn, because nothing depends on them.
//!
//! A system update applies only to nodes with two system slots (A/B partitions) and the right architecture. Once a node
//! has written the new system, it is rebooted in the usual way, so its replicas and its controller move to other nodes
//! first.
//!
//! A newer version on a USB stick is only offered, never installed automatically. The controller carries out the steps,
//! and the agent handles files and restarts.

mod action;
pub(crate) mod apply;
#[cfg(test)]
mod tests;
mod view;

use std::{collections::BTreeSet, time::Duration};

use api::{
    FunctionName, Message, NodeId, ToMessage as _, i18n, message,
    nodes::power::PowerAction,
    updates::{Architecture, UpdateId, UpdateOrder, UpdateReport, Version},
};
use serde::{Deserialize, Serialize};

pub use action::UpdateAction;
pub use view::view;

use crate::{
    BackupAction,
    nodes::{Node, NodePhase, autopilot::Membership, power, reports::Reports},
    state::{State, action::Action, message_ids::stored},
    time::Moment,
};

/// The maximum number of nodes that are offered as sources for the update file.
const MAX_HOLDERS: usize = 4;

/// How long the next node's update waits for its functions to be ready on other nodes, counted from the previous node's
/// restart. This leaves time for the rebalancer, which needs a minute without changes before it spreads out replicas
/// that ended up on one node.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);

/// The replicated data about updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Updates {
    /// The latest update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest: Option<Update>,
    /// The URL that is checked for newer versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

impl State {
    /// The data about updates of Bramble.
    pub fn updates(&self) -> &Updates {
        &self.updates
    }

    /// Whether the node `id` is installing an update, and is therefore expected to restart.
    pub(crate) fn is_updating(&self, id: NodeId) -> bool {
        let update = self.updates.active().filter(|update| update.turn == Some(id));
        update
            .zip(self.node(id))
            .is_some_and(|(update, node)| !update.is_done_on(node))
    }
}

impl Updates {
    /// Whether updates have never been used.
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the latest update unless it was stopped. Any node that runs an older version receives this update.
    fn active(&self) -> Option<&Update> {
        self.latest.as_ref().filter(|update| update.stopped.is_none())
    }
}

/// One update of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The update's number, which is the revision at which it started.
    pub number: u64,
    /// The version that nodes get.
    pub version: Version,
    /// The architecture of a system update, or `None` for a program update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<Architecture>,
    /// The node that the file was uploaded to.
    pub source: NodeId,
    /// The node that is being updated, or was updated most recently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<NodeId>,
    /// The reason why the update stopped, as a sentence without a full stop.
    #[serde(flatten, with = "i18n::stopped")]
    pub stopped: Option<Message>,
}

impl Update {
    /// Returns the id of the update's file.
    pub fn id(&self) -> UpdateId {
        UpdateId {
            version: self.version,
            system: self.system,
        }
    }

    /// Returns whether `node` reports the update's version or a later one.
    fn is_done_on(&self, node: &Node) -> bool {
        installed(node, self.system).is_some_and(|version| version >= self.version)
    }

    /// Returns whether `node` can install this update, and has not done so yet.
    fn is_due_on(&self, node: &Node) -> bool {
        installed(node, self.system).is_some_and(|version| version < self.version)
    }
}

/// A change to the replicated data about updates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateChange {
    /// Start updating all nodes to a version.
    Start {
        /// The version.
        version: Version,
        /// The node that has the file.
        source: NodeId,
    },
    /// Start an operating system update on all nodes that support it.
    StartSystem {
        /// The system's version.
        version: Version,
        /// The system's architecture.
        architecture: Architecture,
        /// The node that has the file.
        source: NodeId,
    },
    /// Start updating one node.
    Turn {
        /// Number of the update.
        number: u64,
        /// The node.
        node: NodeId,
    },
    /// Stop updating further nodes.
    Stop {
        /// Number of the update.
        number: u64,
        /// The reason, as a sentence without a full stop.
        #[serde(flatten, with = "i18n::reason")]
        reason: Message,
    },
    /// Set the URL that is checked for newer versions.
    SetAddress {
        /// The URL, or `None` to remove it.
        address: Option<String>,
    },
}

impl UpdateChange {
    /// Creates the change that starts the update with this id.
    pub fn start(id: UpdateId, source: NodeId) -> Self {
        let version = id.version;
        match id.system {
            Some(architecture) => Self::StartSystem {
                version,
                architecture,
                source,
            },
            None => Self::Start { version, source },
        }
    }

    /// Creates a [`Self::Stop`].
    pub fn stop(number: u64, reason: impl Into<Message>) -> Self {
        Self::Stop {
            number,
            reason: stored(reason.into()),
        }
    }
}

/// The leader's next step in an update.
#[derive(Clone, Debug, PartialEq)]
pub enum UpdateStep {
    /// Propose this change.
    Propose(UpdateChange),
    /// Transfer leadership to this voter, because the leader is next to update.
    HandOver(NodeId),
    /// Propose this action, which reboots the node that has written the new system.
    Reboot(Box<Action>),
    /// Wait. The message gives the reason.
    Wait(Message),
    /// Do nothing, because there is no active update, or no node that is up is left to update.
    Nothing,
}

/// Returns the node's version. A node reports a new version only after that version has passed its trial run.
fn running_version(node: &Node) -> Version {
    Version::parse_or_zero(&node.facts.version)
}

/// Returns the installed version on `node`: the system version if `system` is set, or else the program version. Returns
/// `None` if the node cannot install such a system update.
fn installed(node: &Node, system: Option<Architecture>) -> Option<Version> {
    let Some(architecture) = system else {
        return Some(running_version(node));
    };
    let facts = node.facts.system.as_ref()?;
    (facts.architecture == architecture.name()).then(|| Version::parse_or_zero(&facts.version))
}

/// Returns a function with several replicas that would be unavailable while `node` restarts.
fn unserved_without(state: &State, node: NodeId) -> Option<&FunctionName> {
    let serving = state
        .replicas()
        .values()
        .filter(|replica| state.is_serving(replica));
    let (here, elsewhere): (Vec<_>, Vec<_>) = serving.partition(|replica| replica.node == node);
    let elsewhere: BTreeSet<&FunctionName> = elsewhere.into_iter().map(|replica| &replica.function).collect();
    let has_several = |name: &FunctionName| state.function(name).is_some_and(|function| function.wanted > 1);
    let mut here = here.into_iter().map(|replica| &replica.function);
    here.find(|name| !elsewhere.contains(name) && has_several(name))
}

/// Formats a node's update report as a clause that starts with the node's `name`.
fn progress(name: &str, report: &UpdateReport) -> Message {
    message!(
        "updates.node-report",
        "{name} {report}",
        name,
        report = report.words
    )
}

/// Returns a sentence with the report of the node `id` about the active update, if it has sent one.
pub(crate) fn status(state: &State, reports: &Reports, id: NodeId) -> Option<Message> {
    let (update, report) = (state.updates().active()?, reports.update_report(id)?);
    let status = progress(&state.node_name(id), report);
    (report.number == update.number).then(|| message!("updates.node-status", "{status}.", status))
}

/// Returns the leader's next step at `now`.
pub fn step(state: &State, reports: &Reports, members: &Membership, now: Moment) -> UpdateStep {
    let Some(update) = state.updates().active() else {
        return UpdateStep::Nothing;
    };
    let number = update.number;
    let turn = update.turn.and_then(|id| Some((id, state.node(id)?)));
    // A faulty new system may report no version at all during its trial run. The update must not move on to the next
    // node in that case.
    if let Some((id, node)) = turn.filter(|(_, node)| !update.is_done_on(node)) {
        let name = &node.facts.name;
        return match reports.update_report(id).filter(|report| report.number == number) {
            Some(report) if report.failed => {
                UpdateStep::Propose(UpdateChange::stop(number, progress(name, report)))
            }
            _ if node.phase == NodePhase::Down => UpdateStep::Wait(message!(
                "updates.node-restarting",
                "{name} is restarting. If it does not come back, plug it in or remove it so that the update can continue.",
                name
            )),
            Some(report) if report.needs_reboot && node.power.is_none() => {
                wait_for_quorum(state, members, id).unwrap_or_else(|| {
                    match power::order(state, reports, Some(id), PowerAction::Reboot) {
                        Ok(order) => UpdateStep::Reboot(Box::new(order)),
                        Err(error) => UpdateStep::Wait(error.message().sentence()),
                    }
                })
            }
            _ => UpdateStep::Wait(
                status(state, reports, id)
                    .unwrap_or_else(|| message!("updates.node-updating", "{name} is updating.", name)),
            ),
        };
    }
    let nodes = state.nodes().iter().map(|(id, node)| (*id, node.as_ref()));
    let next = nodes
        .filter(|(_, node)| node.phase == NodePhase::Up && update.is_due_on(node))
        .min_by_key(|(id, node)| (*id == members.leader, node.controller, node.facts.name.clone()));
    let Some((id, node)) = next else {
        return UpdateStep::Nothing;
    };
    if let Some((before, _)) = turn
        && now.since(reports.reports_since(before)) < SETTLE_TIMEOUT
        && let Some(function) = unserved_without(state, id)
    {
        return UpdateStep::Wait(message!(
            "updates.waiting-for-function",
            "{name} is waiting until {function} is also ready on another Pi.",
            name = node.facts.name,
            function
        ));
    }
    if let Some(wait) = wait_for_quorum(state, members, id) {
        return wait;
    }
    if id == members.leader && members.voters.contains(&id) && members.voters.len() > 1 {
        let successor = other_voters(state, members, id).find(|voter| members.caught_up.contains(voter));
        let wait = || {
            UpdateStep::Wait(message!(
                "updates.handing-over",
                "Another controller is about to become the leader."
            ))
        };
        return successor.map_or_else(wait, UpdateStep::HandOver);
    }
    UpdateStep::Propose(UpdateChange::Turn { number, node: id })
}

/// Returns the voters that are up, apart from `id`.
fn other_voters(state: &State, members: &Membership, id: NodeId) -> impl Iterator<Item = NodeId> {
    let voters = members.voters.iter().copied();
    voters.filter(move |voter| *voter != id && state.is_up(*voter))
}

/// Returns a `Wait` step if `id` is one of several voters, and either restarting it would break quorum or the set of
/// voters is changing.
fn wait_for_quorum(state: &State, members: &Membership, id: NodeId) -> Option<UpdateStep> {
    let is_needed = members.voters_before.is_some()
        || other_voters(state, members, id).count() * 2 <= members.voters.len();
    (members.voters.contains(&id) && members.voters.len() > 1 && is_needed).then(|| {
        UpdateStep::Wait(message!(
            "updates.waiting-for-controllers",
            "{name} is waiting until enough other controllers are online, because changes need more than half of them. Plug in or remove the offline controllers.",
            name = state.node_name(id)
        ))
    })
}

/// Checks that an update can be installed.
///
/// # Errors
/// A message if no node would be upgraded, or any node would be downgraded.
pub fn check(state: &State, id: UpdateId) -> Result<(), Message> {
    let version = id.version;
    let nodes = state.nodes().values();
    let nodes = nodes.filter_map(|node| Some((installed(node, id.system)?, &node.facts.name)));
    let newest = nodes.clone().max();
    let is_needed = nodes.clone().any(|(installed, _)| installed < version);
    Err(match (id.system, newest) {
        (_, Some((newer, name))) if newer > version => message!(
            "updates.file-is-older",
            "this file contains Bramble {version}, but {name} already runs {newer}: choose a newer file",
            version,
            name,
            newer
        ),
        (Some(architecture), None) => message!(
            "updates.system-fits-no-node",
            "no Pi in this bramble supports {architecture} system updates; choose the program update, {file}",
            architecture = architecture.name(),
            file = UpdateId::from(version).file_name()
        ),
        (Some(_), _) if !is_needed => message!(
            "updates.system-already-installed",
            "system {version} is already installed on all Pis that support it; choose a newer file",
            version
        ),
        (None, _) if !is_needed => message!(
            "updates.already-installed",
            "all Pis already run Bramble {version}: choose a newer file",
            version
        ),
        _ => return Ok(()),
    })
}

/// Returns whether an update can be installed, and is newer than any pending update of its kind.
fn is_newer(state: &State, id: UpdateId) -> bool {
    let active = state.updates().active();
    check(state, id).is_ok()
        && active.is_none_or(|update| update.system != id.system || update.version < id.version)
}

/// Returns the newest installable update on any USB stick, and the node with that stick. A system update is preferred
/// to a program update of the same version, because the system includes the program.
pub fn on_stick(state: &State, reports: &Reports) -> Option<(UpdateId, NodeId)> {
    let up = state.nodes().keys().filter(|id| state.is_up(**id));
    up.filter_map(|node| Some((newest_on_stick(state, reports, *node)?, *node)))
        .max()
}

fn newest_on_stick(state: &State, reports: &Reports, node: NodeId) -> Option<UpdateId> {
    let found = reports.updates_on_stick(node).iter().copied();
    found.filter(|id| is_newer(state, *id)).max()
}

fn stick_sentence(state: &State, id: UpdateId, node: NodeId) -> Message {
    message!(
        "updates.on-stick",
        "bramble-{version}.update is on the USB stick in {node}.",
        version = id,
        node = state.node_name(node)
    )
}

/// Returns an action that records an event if the USB stick in `node` holds a newer version.
pub(crate) fn note_stick(state: &State, reports: &Reports, node: NodeId) -> Option<Action> {
    let sentence = stick_sentence(state, newest_on_stick(state, reports, node)?, node);
    let hint = message!(
        "updates.install-from-stick",
        "To install it on all Pis, open Settings > Updates."
    );
    Some(BackupAction::note(Message::join(" ", [sentence, hint]), Some(node), false).into())
}

/// Returns the instruction for the node `to` to install the update, if it is that node's turn or it needs none.
pub(crate) fn order(state: &State, to: NodeId) -> Option<UpdateOrder> {
    let (update, node) = (state.updates().active()?, state.node(to)?);
    let has_turn = update.turn == Some(to) && !update.is_done_on(node);
    if !(has_turn || node.is_kept_offline() && update.is_due_on(node)) {
        return None;
    }
    let has_file = |(id, node): &(&NodeId, &std::sync::Arc<Node>)| {
        **id != update.source
            && node.phase == NodePhase::Up
            && installed(node, update.system) == Some(update.version)
    };
    let others = state.nodes().iter().filter(has_file).map(|(id, _)| *id);
    let holders = std::iter::once(update.source).chain(others);
    Some(UpdateOrder {
        number: update.number,
        version: update.id().to_string(),
        holders: holders.filter(|id| *id != to).take(MAX_HOLDERS).collect(),
    })
}
