//! Describes the nodes' versions and the progress of an update for the API.

use api::{Message, message, updates::UpdateId, v1};

use super::{Update, UpdateStep, installed, on_stick, step, stick_sentence};
use crate::{
    nodes::{Node, NodePhase, autopilot::Membership, reports::Reports},
    state::State,
    time::Moment,
};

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
        system_version: node.facts.system.as_ref().map(|system| system.version.clone()),
        system_architecture: node
            .facts
            .system
            .as_ref()
            .map(|system| system.architecture.clone()),
    });
    let latest = updates.latest.as_ref();
    let on_stick = on_stick(state, reports);
    let mut sentences = latest.map_or_else(Vec::new, |update| sentences(state, update, &next));
    sentences.extend(on_stick.map(|(id, node)| stick_sentence(state, id, node)));
    v1::Updates {
        version: latest.map(|update| update.version.to_string()),
        system: latest
            .and_then(|update| update.system)
            .map(|architecture| architecture.name().to_owned()),
        phase,
        sentences,
        nodes: nodes.collect(),
        on_stick: on_stick.map(|(id, _)| id.version.to_string()),
        address: updates.address.clone(),
    }
}

/// Describes the progress of `update`, given its `next` step.
fn sentences(state: &State, update: &Update, next: &UpdateStep) -> Vec<Message> {
    let older = state.nodes().iter().filter(|(_, node)| !update.is_done_on(node));
    let (older, skipped): (Vec<_>, Vec<_>) = older.partition(|(_, node)| update.is_due_on(node));
    let (version, count) = (update.version, state.nodes().len());
    let updated = count - older.len() - skipped.len();
    let mut sentences = vec![match update.system {
        Some(_) => message!(
            "updates.system-progress",
            [
                "System {version} or later is running on {updated} of 1 Pi.",
                "System {version} or later is running on {updated} of {count} Pis."
            ],
            version,
            updated,
            count
        ),
        None => message!(
            "updates.progress",
            [
                "Bramble {version} or later is running on {updated} of 1 Pi.",
                "Bramble {version} or later is running on {updated} of {count} Pis."
            ],
            version,
            updated,
            count
        ),
    }];
    if let UpdateStep::Wait(status) = next {
        sentences.push(status.clone());
    }
    if let Some(reason) = &update.stopped {
        sentences.push(message!(
            "updates.no-further-nodes",
            "No more Pis will be updated: {reason}.",
            reason
        ));
    } else {
        let (mut off, mut too_old) = (Vec::new(), Vec::new());
        for (id, node) in older {
            if node.is_kept_offline() {
                too_old.push(node.facts.name.as_str());
            } else if node.phase == NodePhase::Down && update.turn != Some(*id) {
                off.push(node.facts.name.as_str());
            }
        }
        if !too_old.is_empty() {
            sentences.push(message!(
                "updates.nodes-too-old",
                [
                    "{names} is too old for this bramble, and stays offline until it has installed the update.",
                    "{names} are too old for this bramble, and stay offline until they have installed the update."
                ],
                count = too_old.len(),
                names = too_old.join(", ")
            ));
        }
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
    let list = |predicate: &dyn Fn(&Node) -> bool| {
        let nodes = skipped.iter().filter(|(_, node)| predicate(node));
        let names: Vec<&str> = nodes.map(|(_, node)| node.facts.name.as_str()).collect();
        (!names.is_empty()).then(|| (names.len(), names.join(", ")))
    };
    let file = UpdateId::from(version).file_name();
    if let Some((count, names)) = list(&|node| node.facts.system.is_none()) {
        sentences.push(message!(
            "updates.nodes-without-slots",
            [
                "{names} does not support system updates and is skipped. Update it with {file}.",
                "{names} do not support system updates and are skipped. Update them with {file}."
            ],
            count,
            names,
            file
        ));
    }
    if let Some((count, names)) =
        list(&|node| node.facts.system.is_some() && installed(node, update.system).is_none())
    {
        sentences.push(message!(
            "updates.nodes-of-other-architecture",
            [
                "{names} has a different architecture and is skipped. Update it with its own system update, or with {file}.",
                "{names} have a different architecture and are skipped. Update them with their own system update, or with {file}."
            ],
            count,
            names,
            file
        ));
    }
    sentences
}
