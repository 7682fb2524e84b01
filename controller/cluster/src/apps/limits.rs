//! The limits that an app's Compose file puts on access, as far as the leader needs them (docs/apps/network.md).

use std::collections::BTreeSet;

use api::{
    Message, Reason,
    apps::{Model, names::WebPort},
    message,
};
use serde::{Deserialize, Serialize};

use super::{App, place::Nodes};
use crate::nodes::NodePhase;

/// The part of an [`super::Outline`] that limits access, apart from the addresses of ports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// The services that are only on internal networks.
    pub internal: BTreeSet<String>,
    /// Whether some services must not reach each other.
    pub separates_services: bool,
    /// The access that the app has lost because its Compose file rules it out, and how to open it again.
    pub closed: Vec<Reason>,
}

impl Limits {
    pub(super) fn of(model: &Model) -> Self {
        Self {
            internal: model.internal_services(),
            separates_services: model.separates_services(),
            closed: Vec::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Explains why the app's names do not lead to the `chosen` port, if its service is internal.
    pub fn closed_name(&self, chosen: Option<&WebPort>) -> Option<Message> {
        let port = chosen.filter(|port| self.internal.contains(&port.service))?;
        Some(message!(
            "apps.names-lead-inside",
            "The app's names do not work, because service {service} is only on internal networks. Add a network without `internal: true` to it, or choose another port under Names.",
            service = port.service.as_str()
        ))
    }
}

/// Describes the access that the app has lost, if any.
pub(crate) fn closed(app: &App) -> Option<Message> {
    let closed = &app.outline.limits.closed;
    (!closed.is_empty()).then(|| Message::join(" ", closed.iter().map(|reason| reason.text.clone())))
}

/// Whether every running node has reported its addresses to this leader.
pub(crate) fn knows_addresses(nodes: Nodes<'_>) -> bool {
    let mut all = nodes.state.nodes().iter();
    all.all(|(id, node)| node.phase != NodePhase::Up || nodes.reports.vitals(*id).is_some())
}

/// Describes the app's ports that are closed because no node has their address, and gives the fix.
pub(crate) fn missing_addresses(nodes: Nodes<'_>, app: &App) -> Option<[Message; 2]> {
    let is_missing = |address: &_| {
        let up = nodes.state.nodes().keys().filter(|id| nodes.state.is_up(**id));
        let mut vitals = up.filter_map(|id| nodes.reports.vitals(*id));
        !vitals.any(|vitals| vitals.addresses.contains(address))
    };
    let ports = app.outline.ports().filter_map(|port| {
        let address = std::net::SocketAddr::new(port.address.filter(is_missing)?, port.published);
        Some(format!("{address}/{}", port.protocol))
    });
    let ports = Vec::from_iter(ports).join(", ");
    (!ports.is_empty() && knows_addresses(nodes)).then(|| {
        [
            message!(
                "apps.port-address-missing",
                "These ports are closed, because no running, up-to-date Pi has their address: {ports}.",
                ports
            ),
            message!(
                "apps.port-address-missing-fix",
                "Give a Pi that address, or change it in the Compose file and deploy the app again. Without an address, a port is open on every Pi."
            ),
        ]
    })
}

/// Returns the app's warnings about its limits.
pub(super) fn warnings(nodes: Nodes<'_>, app: &App) -> impl Iterator<Item = Message> {
    let home = nodes.state.node(app.home.node).map(|node| &node.facts);
    let outdated = home.filter(|home| app.outline.limits.separates_services && !home.is_current());
    let outdated = outdated.map(|home| {
        message!(
            "apps.networks-need-update",
            "Update {node}. Until then, services can reach each other even if they share no network.",
            node = home.name.as_str()
        )
    });
    let missing = missing_addresses(nodes, app).map(|texts| Message::join(" ", texts));
    [closed(app), missing, outdated].into_iter().flatten()
}
