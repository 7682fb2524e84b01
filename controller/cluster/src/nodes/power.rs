//! Orders to shut down or reboot nodes.
//!
//! A node first hands over its replicas and its controller role where possible, and is then marked as down. Gateways
//! stop using the node, and the leader sends it the order in the next sync response.
//!
//! If all nodes are powering off, no work is moved. Nodes without a controller power off first. The controllers follow
//! together, because each state change needs a majority of them. The leader powers off last.

use std::{fmt, sync::Arc, time::Duration};

use api::{Message, NodeId, ToMessage, message, nodes::power::PowerAction};
use serde::{Deserialize, Serialize};

use crate::{
    Action, NodeAction, State,
    nodes::{Node, NodePhase, autopilot::ControllerPreference, reports::Reports},
};

/// The time allowed for nodes to boot, since some Pis are slower than others. During this time, a new leader does not
/// move replicas off nodes that were shut down, or replace the controllers of nodes that are starting. Replicas that
/// could run elsewhere were already moved before the shutdown, unless all nodes were shut down together.
pub(crate) const BOOT_GRACE_PERIOD: Duration = Duration::from_secs(60);

/// An order to shut down or reboot. It applies to one run of the node's process, so a Pi that is switched on again
/// stays on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerOrder {
    /// Whether to shut down or reboot.
    pub action: PowerAction,
    /// The [`api::leader::sync::SyncRequest::incarnation`] of the process that the order applies to.
    pub incarnation: u64,
}

/// The named node cannot be shut down or rebooted, because it is not reporting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerOrderError(String);

impl ToMessage for PowerOrderError {
    fn message(&self) -> Message {
        message!(
            "nodes.power-not-responding",
            "{name} is not responding: it is switched off or disconnected from the other nodes",
            name = &self.0
        )
    }
}

impl fmt::Display for PowerOrderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl std::error::Error for PowerOrderError {}

/// Returns the action that shuts down or reboots `node`. If `node` is `None`, the action applies to all nodes that are
/// up.
///
/// # Errors
/// [`PowerOrderError`] if one of the nodes cannot receive the order.
pub fn order(
    state: &State,
    reports: &Reports,
    node: Option<NodeId>,
    action: PowerAction,
) -> Result<Action, PowerOrderError> {
    let is_target = |(id, target): &(&NodeId, &Arc<Node>)| match node {
        Some(node) => node == **id,
        None => target.phase == NodePhase::Up,
    };
    let targets = state.nodes().iter().filter(is_target).map(|(id, target)| {
        let incarnation = reports.incarnation(*id).filter(|_| target.phase == NodePhase::Up);
        incarnation
            .map(|incarnation| (*id, incarnation))
            .ok_or_else(|| PowerOrderError(target.facts.name.clone()))
    });
    let nodes = targets.collect::<Result<_, _>>()?;
    Ok(Action::Node(NodeAction::Power { action, nodes }))
}

/// Whether any node that is not powering off could become a controller.
pub(crate) fn has_successor(state: &State) -> bool {
    state.nodes().values().any(|node| {
        node.phase == NodePhase::Up
            && node.power.is_none()
            && node.preference != ControllerPreference::Excluded
    })
}

/// Returns the pending shutdown or reboot of `node` if all nodes are powering off. This is used after quorum is lost,
/// when the node can no longer be marked as down first. `incarnation` identifies the reporting process.
pub(crate) fn overdue_order(state: &State, node: NodeId, incarnation: Option<u64>) -> Option<PowerAction> {
    let order = state.node(node)?.power?;
    let is_due = Some(order.incarnation) == incarnation && !has_successor(state);
    is_due.then_some(order.action)
}

#[cfg(test)]
mod tests;
