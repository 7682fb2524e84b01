//! Apps that have more access than their Compose files allow.
//!
//! Releases before 0.10 published ports on private addresses, and ignored `internal`. An app keeps the model that it was
//! deployed with, so the leader reads each file again and compares. It keeps the result only in memory.

use std::collections::BTreeSet;

use api::{Message, access::namespaces::Network, apps::Model, message};

use super::{App, AppReports, place::Nodes};
use crate::{nodes::NodePhase, state::versions::Release};

/// The result of comparing one version of an app with its Compose file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposure {
    version: u64,
    subnets: BTreeSet<Network>,
    /// The ports that should not be published, as `SERVICE:PORT/PROTOCOL`.
    ports: Vec<String>,
    /// The services that should be internal.
    services: Vec<String>,
    has_internal_services: bool,
}

impl Exposure {
    /// Compares the model that `version` was `deployed` with, and the one that its file gives on these `subnets`.
    pub fn of(version: u64, subnets: BTreeSet<Network>, deployed: &Model, intended: &Model) -> Self {
        let mut exposure = Self {
            version,
            subnets,
            ..Self::default()
        };
        for (name, service) in &deployed.services {
            let Some(intended) = intended.services.get(name) else {
                continue;
            };
            let extra = service.ports.iter().filter(|port| {
                !intended
                    .ports
                    .iter()
                    .any(|other| (other.target, other.protocol) == (port.target, port.protocol))
            });
            exposure
                .ports
                .extend(extra.map(|port| format!("{name}:{}/{}", port.target, port.protocol)));
            exposure
                .services
                .extend((intended.is_internal && !service.is_internal).then(|| name.clone()));
            exposure.has_internal_services |= service.is_internal;
        }
        exposure
    }

    /// Describes the extra access, if there is any.
    pub fn text(&self) -> Option<Message> {
        let ports = (!self.ports.is_empty()).then(|| {
            message!(
                "apps.exposed-ports",
                "Your whole network can reach these ports, although the Compose file binds them to a private address: {ports}.",
                ports = self.ports.join(", ")
            )
        });
        let services = (!self.services.is_empty()).then(|| {
            message!(
                "apps.exposed-services",
                "These services can reach your network and the Internet, although the Compose file puts them only on internal networks: {services}.",
                services = self.services.join(", ")
            )
        });
        let texts = Vec::from_iter(ports.into_iter().chain(services));
        (!texts.is_empty()).then(|| Message::join(" ", texts))
    }
}

impl AppReports {
    /// Returns the result for the app's current version, once there is one.
    pub fn exposure(&self, name: &str, app: &App) -> Option<&Exposure> {
        self.exposures
            .get(name)
            .filter(|exposure| exposure.version == app.version)
    }

    /// Stores a result, and forgets those of removed apps.
    pub fn record_exposure(&mut self, apps: &super::Apps, name: String, exposure: Exposure) {
        self.exposures.insert(name, exposure);
        self.exposures.retain(|name, _| apps.get(name).is_some());
    }
}

/// Returns the subnets of the Pis' Ethernet and Wi-Fi interfaces, as they were last reported.
pub fn subnets(nodes: Nodes<'_>) -> BTreeSet<Network> {
    let vitals = nodes
        .state
        .nodes()
        .keys()
        .filter_map(|id| nodes.reports.vitals(*id));
    vitals.flat_map(|vitals| &vitals.subnets).copied().collect()
}

/// Returns an app whose file must be read again. There is none until a new leader has heard from every node.
pub fn unchecked(nodes: Nodes<'_>) -> Option<(&str, &App)> {
    let mut up = nodes
        .state
        .nodes()
        .iter()
        .filter(|(_, node)| node.phase == NodePhase::Up);
    if nodes.state.apps.apps.is_empty() || up.any(|(id, _)| nodes.reports.vitals(*id).is_none()) {
        return None;
    }
    let subnets = subnets(nodes);
    let is_checked = |name, app| {
        nodes
            .apps
            .exposure(name, app)
            .is_some_and(|exposure| exposure.subnets == subnets)
    };
    nodes.state.apps.iter().find(|(name, app)| !is_checked(name, app))
}

/// Returns a warning if the app has internal services, but a node that matters is too old to cut them off.
pub(super) fn warning(nodes: Nodes<'_>, name: &str, app: &App) -> Option<Message> {
    nodes
        .apps
        .exposure(name, app)
        .filter(|exposure| exposure.has_internal_services)?;
    let outdated = nodes.state.nodes().iter().filter(|(id, node)| {
        (node.controller || **id == app.home.node) && Release::of(&node.facts.version) < Release::V0_10
    });
    let names = Vec::from_iter(outdated.map(|(_, node)| node.facts.name.as_str())).join(", ");
    (!names.is_empty()).then(|| {
        message!(
            "apps.internal-needs-update",
            "Update {names}. Until then, the services on internal networks may be able to reach your network and the Internet.",
            names
        )
    })
}
