//! Rolling updates of Bramble: chooses the next node, and decides when an update ends.
//!
//! Nodes update one at a time to keep functions running and preserve quorum. Nodes without a controller go first, and
//! the leader goes last, after handing over. The next node starts once the previous one has passed its trial and
//! functions with several replicas would stay available. The first rollback stops the update. Nodes that are off are
//! updated when they return.
//!
//! A newer version on a USB stick is only offered, never installed automatically. The controller carries out the
//! steps, and the agent handles files and restarts.

mod action;
pub(crate) mod apply;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, time::Duration};

use api::{
    FunctionName, Message, MessageId, NodeId, message,
    updates::{UpdateOrder, UpdateReport, Version},
    v1,
};
use serde::{Deserialize, Serialize};

pub use action::UpdateAction;

use crate::{
    BackupAction,
    nodes::{Node, NodePhase, autopilot::Membership, reports::Reports},
    state::{
        State,
        action::Action,
        message_ids::stored,
        versions::{Release, controllers_without},
    },
    time::Moment,
};

/// The maximum number of nodes that are offered as sources for the update file.
const MAX_HOLDERS: usize = 4;

/// How long a node's turn can wait for functions after the previous node has restarted. If all of a function's replicas
/// have ended up on the next node, they are spread out again after a quiet minute.
const SETTLE: Duration = Duration::from_secs(180);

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
}

impl Updates {
    /// Whether updates have never been used.
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the latest update unless it was stopped. Nodes with an older version receive it.
    fn wanted(&self) -> Option<&Update> {
        self.latest.as_ref().filter(|update| update.stopped.is_none())
    }
}

/// One update of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// Its number, which is the revision at which it started.
    pub number: u64,
    /// The version that nodes get.
    pub version: Version,
    /// The node that the file was uploaded to.
    pub source: NodeId,
    /// The node that is updating, or was the last to do so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<NodeId>,
    /// The reason why the update stopped, as a sentence without a full stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<String>,
    /// The message id of `stopped`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_i18n: Option<MessageId>,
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
        reason: String,
        /// The message id of `reason`, for translation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason_i18n: Option<MessageId>,
    },
    /// Set the URL that is checked for newer versions.
    SetAddress {
        /// The URL, or `None` to remove it.
        address: Option<String>,
    },
}

impl UpdateChange {
    /// Creates a [`Self::Stop`].
    pub fn stop(number: u64, reason: impl Into<Message>) -> Self {
        let (reason, reason_i18n) = stored(reason.into());
        Self::Stop {
            number,
            reason,
            reason_i18n,
        }
    }
}

/// The leader's next step in an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateStep {
    /// Propose this change.
    Propose(UpdateChange),
    /// Transfer leadership to this voter, because the leader is next to update.
    HandOver(NodeId),
    /// Wait, for the reason in this sentence.
    Wait(Message),
    /// Do nothing, because no update is in progress or all nodes that are up already run its version.
    Nothing,
}

/// Returns the node's version. A node reports a new version only after its trial.
fn runs(node: &Node) -> Version {
    Version::of(&node.facts.version)
}

fn is_up(state: &State, id: NodeId) -> bool {
    state.node(id).is_some_and(|node| node.phase == NodePhase::Up)
}

/// Whether a node runs a version that cannot update itself.
fn is_too_old(node: &Node) -> bool {
    Release::of(&node.facts.version) < Release::V0_6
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

/// Returns a node's report as a clause about the node `name`.
fn progress(name: &str, report: &UpdateReport) -> Message {
    let report = Message::from_parts(&report.words, report.words_i18n.clone());
    message!("updates.node-report", "{name} {report}", name, report)
}

/// Returns the leader's next step at `now`.
pub fn step(state: &State, reports: &Reports, members: &Membership, now: Moment) -> UpdateStep {
    let Some(update) = state.updates().wanted() else {
        return UpdateStep::Nothing;
    };
    let (number, version) = (update.number, update.version);
    let turn = update.turn.and_then(|id| Some((id, state.node(id)?)));
    if let Some((id, node)) = turn.filter(|(_, node)| runs(node) < version) {
        let name = &node.facts.name;
        let report = reports.update_report(id).filter(|report| report.number == number);
        return match report {
            _ if node.phase == NodePhase::Down => UpdateStep::Wait(message!(
                "updates.node-restarting",
                "{name} is restarting. If it does not come back, plug it in or remove it so that the update can continue.",
                name
            )),
            Some(report) if report.failed => {
                UpdateStep::Propose(UpdateChange::stop(number, progress(name, report)))
            }
            Some(report) => UpdateStep::Wait(message!(
                "updates.node-status",
                "{status}.",
                status = progress(name, report)
            )),
            None => UpdateStep::Wait(message!("updates.node-updating", "{name} is updating.", name)),
        };
    }
    let nodes = state.nodes().iter().map(|(id, node)| (*id, node.as_ref()));
    let next = nodes
        .filter(|(_, node)| node.phase == NodePhase::Up && runs(node) < version && !is_too_old(node))
        .min_by_key(|(id, node)| (*id == members.leader, node.controller, node.facts.name.clone()));
    let Some((id, node)) = next else {
        return UpdateStep::Nothing;
    };
    if let Some((before, _)) = turn
        && now.since(reports.reports_since(before)) < SETTLE
        && let Some(function) = unserved_without(state, id)
    {
        return UpdateStep::Wait(message!(
            "updates.waiting-for-function",
            "{name} is waiting until {function} is also ready on another Pi.",
            name = node.facts.name,
            function
        ));
    }
    if members.voters.contains(&id) && members.voters.len() > 1 {
        let others = members.voters.iter().copied();
        let others: Vec<NodeId> = others
            .filter(|voter| *voter != id && is_up(state, *voter))
            .collect();
        if members.voters_before.is_some() || others.len() * 2 <= members.voters.len() {
            return UpdateStep::Wait(message!(
                "updates.waiting-for-controllers",
                "{name} is waiting until enough other controllers are online, because changes need more than half of them. Plug in or remove the offline controllers.",
                name = node.facts.name
            ));
        }
        if id == members.leader {
            let successor = others
                .into_iter()
                .find(|successor| members.caught_up.contains(successor));
            let wait = || {
                UpdateStep::Wait(message!(
                    "updates.handing-over",
                    "Another controller is about to become the leader."
                ))
            };
            return successor.map_or_else(wait, UpdateStep::HandOver);
        }
    }
    UpdateStep::Propose(UpdateChange::Turn { number, node: id })
}

/// Checks whether all nodes can be updated to `version`.
///
/// # Errors
/// A message if no node would be upgraded, or one would be downgraded.
pub fn check(state: &State, version: Version) -> Result<(), Message> {
    let nodes = state.nodes().values();
    let newest = nodes.max_by_key(|node| runs(node));
    if let Some(node) = newest.filter(|node| runs(node) > version) {
        return Err(message!(
            "updates.file-is-older",
            "this file contains Bramble {version}, but {name} already runs {newer}: choose a newer file",
            version,
            name = node.facts.name,
            newer = runs(node)
        ));
    }
    match state.nodes().values().all(|node| runs(node) == version) {
        true => Err(message!(
            "updates.already-installed",
            "all Pis already run Bramble {version}: choose a newer file",
            version
        )),
        false => Ok(()),
    }
}

/// Whether `version` is newer than both the running versions and any pending update.
fn is_newer(state: &State, version: Version) -> bool {
    let wanted = state.updates().wanted();
    check(state, version).is_ok() && wanted.is_none_or(|update| update.version < version)
}

/// Returns the newest update on any USB stick, and the node with that stick.
pub fn on_stick(state: &State, reports: &Reports) -> Option<(Version, NodeId)> {
    let up = state.nodes().keys().filter(|id| is_up(state, **id));
    let found = up.filter_map(|id| Some((reports.update_on_stick(*id)?, *id)));
    found.filter(|(version, _)| is_newer(state, *version)).max()
}

fn stick_sentence(state: &State, version: Version, node: NodeId) -> Message {
    let node = state.node_name(node);
    message!(
        "updates.on-stick",
        "bramble-{version}.update is on the USB stick in {node}.",
        version,
        node
    )
}

/// Returns an event about the USB stick in `node`, if it holds a newer version.
pub(crate) fn note_stick(state: &State, reports: &Reports, node: NodeId) -> Option<Action> {
    let version = reports.update_on_stick(node)?;
    let sentence = stick_sentence(state, version, node);
    let hint = message!(
        "updates.install-from-stick",
        "To install it on all Pis, open Settings > Updates."
    );
    let note = BackupAction::note(Message::join(" ", [sentence, hint]), Some(node), false).into();
    (is_newer(state, version) && controllers_without(state, &note).is_empty()).then_some(note)
}

/// The order for the node `to`, if it is its turn.
pub(crate) fn order(state: &State, to: NodeId) -> Option<UpdateOrder> {
    let update = state
        .updates()
        .wanted()
        .filter(|update| update.turn == Some(to))?;
    state.node(to).filter(|node| runs(node) < update.version)?;
    let has_it = |(id, node): &(&NodeId, &std::sync::Arc<Node>)| {
        **id != update.source && node.phase == NodePhase::Up && runs(node) == update.version
    };
    let others = state.nodes().iter().filter(has_it).map(|(id, _)| *id);
    let holders = std::iter::once(update.source).chain(others);
    Some(UpdateOrder {
        number: update.number,
        version: update.version.to_string(),
        holders: holders.filter(|id| *id != to).take(MAX_HOLDERS).collect(),
    })
}

/// Returns the versions of all nodes at `now`, the progress of the latest update, and any update on a USB stick.
pub fn view(state: &State, reports: &Reports, members: &Membership, now: Moment) -> v1::Updates {
    let updates = state.updates();
    let next = step(state, reports, members, now);
    let phase = match &updates.latest {
        None => v1::UpdatePhase::None,
        Some(update) if update.stopped.is_some() => v1::UpdatePhase::Stopped,
        Some(_) if next == UpdateStep::Nothing => v1::UpdatePhase::Done,
        Some(_) => v1::UpdatePhase::Running,
    };
    let mut nodes: Vec<_> = state.nodes().values().collect();
    nodes.sort_by(|a, b| a.facts.name.cmp(&b.facts.name));
    let nodes = nodes.into_iter().map(|node| v1::NodeVersion {
        name: node.facts.name.clone(),
        version: node.facts.version.clone(),
    });
    let latest = updates.latest.as_ref();
    let on_stick = on_stick(state, reports);
    let mut sentences = latest.map_or_else(Vec::new, |update| sentences(state, update, &next));
    sentences.extend(on_stick.map(|(version, node)| stick_sentence(state, version, node)));
    let (sentences, sentences_i18n) = Message::unzip(sentences);
    v1::Updates {
        version: latest.map(|update| update.version.to_string()),
        phase,
        sentences,
        sentences_i18n,
        nodes: nodes.collect(),
        on_stick: on_stick.map(|(version, _)| version.to_string()),
        address: updates.address.clone(),
    }
}

/// Describes the progress of `update`, given its `next` step.
fn sentences(state: &State, update: &Update, next: &UpdateStep) -> Vec<Message> {
    let older = state
        .nodes()
        .iter()
        .filter(|(_, node)| runs(node) < update.version);
    let (too_old, older): (Vec<_>, Vec<_>) = older.partition(|(_, node)| is_too_old(node));
    let all = state.nodes().len();
    let mut sentences = vec![message!(
        "updates.progress",
        [
            "Bramble {version} or later is running on {updated} of 1 Pi.",
            "Bramble {version} or later is running on {updated} of {count} Pis."
        ],
        version = update.version,
        updated = all - older.len() - too_old.len(),
        count = all
    )];
    if let UpdateStep::Wait(words) = next {
        sentences.push(words.clone());
    }
    if let Some(reason) = &update.stopped {
        let reason = Message::from_parts(reason, update.stopped_i18n.clone());
        sentences.push(message!(
            "updates.no-further-nodes",
            "No more Pis will be updated: {reason}.",
            reason
        ));
    } else {
        let off = older
            .iter()
            .filter(|(id, node)| node.phase == NodePhase::Down && update.turn != Some(**id));
        let off: Vec<&str> = off.map(|(_, node)| node.facts.name.as_str()).collect();
        if !off.is_empty() {
            sentences.push(message!(
                "updates.nodes-offline",
                [
                    "{names} is offline and will be updated when it is back.",
                    "{names} are offline and will be updated when they are back."
                ],
                count = off.len(),
                names = off.join(", ")
            ));
        }
    }
    if !too_old.is_empty() {
        let names: Vec<&str> = too_old.iter().map(|(_, node)| node.facts.name.as_str()).collect();
        sentences.push(message!("updates.nodes-too-old", ["{names} runs a version that is too old to update automatically. Install the package on it, or reflash its SD card.", "{names} run a version that is too old to update automatically. Install the package on them, or reflash their SD cards."], count = names.len(), names = names.join(", ")));
    }
    sentences
}
