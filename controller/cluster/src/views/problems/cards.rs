//! Describes what a dead or failing card endangers, and how to replace it.

use api::{Message, NodeId, message, problems::ProblemKind};

use crate::{leader::memory::LeaderMemory, state::State};

/// Returns the path of the page *Replace this Pi*.
pub(super) fn page(node: &str) -> String {
    format!("/ui/replace?node={node}")
}

pub(super) fn is_read_only(memory: &LeaderMemory, id: NodeId) -> bool {
    let vitals = memory.reports.vitals(id);
    vitals.is_some_and(|vitals| {
        vitals
            .problems
            .iter()
            .any(|warning| warning.is(ProblemKind::CardReadOnly))
    })
}

/// Names the apps whose data is on the node's card, including stopped ones.
pub(super) fn endangered_apps(state: &State, id: NodeId) -> Option<Message> {
    let apps = state
        .apps()
        .iter()
        .filter(|(_, app)| app.home.node == id && app.home.disk.is_none());
    let apps: Vec<_> = apps.map(|(name, _)| name).collect();
    (!apps.is_empty()).then(|| {
        message!(
            "problems.card-apps",
            [
                "The data of the app {apps} is on this card, so download a backup now.",
                "The data of the apps {apps} is on this card, so download a backup now."
            ],
            count = apps.len(),
            apps = apps.join(", ")
        )
    })
}

pub(super) fn offline_fix(node: &str) -> Message {
    message!(
        "problems.node-offline-fix",
        "Check the Pi's power supply and network connection. If it or its card has failed, select “Replace this Pi” in the portal, or run `bramble replace {node}`.",
        node
    )
}

pub(super) fn read_only_fix(node: &str) -> Message {
    message!(
        "problems.card-read-only-fix",
        "Leave the Pi switched on, because it may not start again. To rescue its data and change the card, select “Replace this Pi” in the portal, or run `bramble replace {node}`.",
        node
    )
}

pub(super) fn replacement_hint(node: &str) -> Message {
    message!(
        "problems.card-replacement",
        "To change the card, select “Replace this Pi” in the portal, or run `bramble replace {node}`.",
        node
    )
}
