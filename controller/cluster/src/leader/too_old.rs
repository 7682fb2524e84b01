//! Handles the reports of nodes that are [too old](api::NodeFacts::is_too_old) for this bramble.
//!
//! Such a report is not a sign of life, so the node counts as offline, and no feature has to know about it. The node
//! gets no replicas, functions or apps. It is told only why, and where to fetch the current update.

use std::collections::BTreeMap;

use api::{
    Message, NodeId,
    leader::sync::{Orders, Routes, SyncRequest},
    message,
    nodes::{
        light::{Light, LightSignal},
        power::PowerAction,
        sensors::{Severity, Warning},
    },
    problems::ProblemKind,
    updates::Version,
};

use super::{lights, memory::LeaderMemory, sync::orders_now};
use crate::{
    Action, State,
    nodes::{Node, NodeAction, NodePhase, reports::Reports},
    placement::routes::routes,
    time::Moment,
    updates,
};

/// Processes the report of the too-old node `from`, and returns the actions to propose.
pub fn receive(
    state: &State,
    reports: &mut Reports,
    from: NodeId,
    request: &SyncRequest,
    now: Moment,
) -> Vec<Action> {
    let Some(node) = state.node(from) else {
        return Vec::new();
    };
    reports.record(from, request, now);
    let mut facts = Box::new(request.facts.clone());
    facts.name.clone_from(&node.facts.name);
    let mut actions = Vec::new();
    if node.phase == NodePhase::Up {
        actions.push(Action::Node(NodeAction::MarkNode {
            id: from,
            phase: NodePhase::Down,
        }));
    }
    if *facts != node.facts {
        actions.push(Action::Node(NodeAction::UpdateFacts { id: from, facts }));
    }
    actions
}

/// Returns the response to `request`, or `None` if the node is not a member.
pub fn orders(
    state: &State,
    memory: &LeaderMemory,
    from: NodeId,
    request: &SyncRequest,
    now: lights::Now,
) -> Option<Orders> {
    let usual = orders_now(state, from, request)?;
    let is_rerouted = usual.routes.is_some() || usual.route_changes.is_some();
    let progress = request.update.as_ref().zip(usual.update.as_ref());
    let needs_reboot =
        progress.is_some_and(|(report, order)| report.needs_reboot && report.number == order.number);
    let light = lights::light(state, memory, from, now);
    let text = format!(
        "This Pi runs Bramble {}, which is too old for its bramble.\n\
         To update it, install Bramble {} under Settings > Updates in the portal.\n\
         The data of its apps is kept",
        request.facts.version,
        Version::current()
    );
    Some(Orders {
        desired: usual.desired.is_some().then(BTreeMap::new),
        routes: is_rerouted.then(|| Routes {
            apps: false,
            tokens: BTreeMap::new(),
            functions: BTreeMap::new(),
            ..routes(state)
        }),
        route_changes: None,
        light: Light {
            says: light.says.max(LightSignal::CutOff),
            replicas: Vec::new(),
            ..light
        },
        holdings: memory.reports.holdings_version(from),
        // An agent that ignores `screen_message` shows nothing from the leader but "… with the code CODE."
        first_visit_code: Some(format!("(not needed).\n\n{text}")),
        screen_message: Some(format!("{text}.")),
        // The node has nothing to hand over, so it can boot into a new system at once.
        power: needs_reboot.then_some(PowerAction::Reboot),
        ..usual
    })
}

/// Returns the warning about `node` if it is offline because it is too old. A node that has not reported to this leader
/// may have been updated in the meantime, and is simply offline.
pub(crate) fn warning(state: &State, reports: &Reports, id: NodeId, node: &Node) -> Option<Warning> {
    if !node.is_kept_offline() || reports.vitals(id).is_none() {
        return None;
    }
    let sentence = message!(
        "nodes.too-old",
        "This Pi runs Bramble {version}, which is too old for this bramble. Until it is updated, it runs no functions and its apps are unavailable. Their data is kept.",
        version = node.facts.version
    );
    let fix = message!(
        "nodes.too-old-fix",
        "Install Bramble {version} under Settings > Updates, even if the other Pis already have it. If this Pi does not take the update, follow the manual's page on upgrading.",
        version = Version::current()
    );
    let progress = updates::status(state, reports, id);
    let sentence = Message::join(" ", [sentence].into_iter().chain(progress));
    Some(Warning::new(
        ProblemKind::NodeTooOld,
        Severity::Serious,
        sentence,
        fix,
    ))
}

#[cfg(test)]
mod tests;
