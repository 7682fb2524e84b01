//! Derives the addresses of apps on the local network. The nodes publish and serve them.

pub mod settings;

use std::collections::BTreeSet;

use api::{
    Message, NodeId,
    apps::{
        Protocol,
        names::{WebPort, local_name, web_target},
    },
    message,
    v1::AppWeb,
};

use super::{App, place::Nodes};
use crate::state::State;

/// Returns the names of all nodes. No app can use these as its host name.
pub(super) fn node_names(state: &State) -> BTreeSet<String> {
    let nodes = state.nodes().values();
    nodes.map(|node| node.facts.name.clone()).collect()
}

/// Returns the bramble's `.local` name and HTTP port, as reported by the node that is most likely to publish the apps'
/// names. Returns `None` if no node publishes them.
fn publisher(nodes: Nodes<'_>) -> Option<(&str, u16)> {
    let (state, reports) = (nodes.state, nodes.reports);
    let published_by = |node: NodeId| {
        let report = reports.vitals(node)?.name.as_ref()?;
        let local = state.local_name().filter(|local| local.overrides(&report.card));
        let name = local.map_or(&report.card, |local| &local.name);
        Some((name.as_str(), report.http_port?))
    };
    let mut candidates = state.leader().into_iter().chain(state.nodes().keys().copied());
    candidates.find_map(published_by)
}

/// Returns the portal's URL on the local network, if a node publishes the bramble's name.
pub fn portal_url(nodes: Nodes<'_>) -> Option<String> {
    publisher(nodes).map(|(name, port)| match port {
        80 => format!("http://{name}.local"),
        _ => format!("http://{name}.local:{port}"),
    })
}

/// Returns the port that the app's names lead to, if `chosen` is the admin's choice.
fn target(name: &str, app: &App, chosen: Option<&WebPort>) -> Option<WebPort> {
    let services = app.outline.services.iter();
    web_target(
        name,
        chosen,
        services.map(|(service, outline)| (service, &outline.ports)),
    )
    .filter(|port| !app.outline.limits.internal.contains(&port.service))
}

/// Returns the TCP ports that the app publishes on every address, each with its number on the nodes.
fn published(app: &App) -> impl Iterator<Item = (WebPort, u16)> {
    app.outline.services.iter().flat_map(|(service, outline)| {
        let ports = outline
            .ports
            .iter()
            .filter(|port| port.protocol == Protocol::Tcp && port.address.is_none());
        ports.map(move |port| {
            let (service, target) = (service.clone(), port.target);
            (WebPort { service, target }, port.published)
        })
    })
}

/// The addresses of an app's web interface.
#[derive(Default)]
pub(super) struct Addresses {
    /// The web interface, if its port is published.
    pub(super) web: Option<AppWeb>,
    pub(super) urls: Vec<String>,
    /// The reasons why a name is missing or does not work.
    pub(super) warnings: Vec<Message>,
}

pub(super) fn addresses(nodes: Nodes<'_>, name: &str, app: &App) -> Addresses {
    let mut found = Addresses::default();
    let Some(port) = target(name, app, app.names.port.as_ref()) else {
        if let Some(reason) = app.outline.limits.closed_name(app.names.port.as_ref()) {
            found.warnings.push(reason);
        } else if !app.names.is_empty() {
            found.warnings.push(message!(
                "apps.names-lead-nowhere",
                "The app's names do not work, because their port no longer exists. Choose another one under Names in the app's settings, or with `bramble app names`."
            ));
        }
        return found;
    };
    let publisher = publisher(nodes);
    let url = |host: &str| match publisher {
        Some((_, 80)) | None => format!("http://{host}"),
        Some((_, http_port)) => format!("http://{host}:{http_port}"),
    };
    if let Some((bramble, _)) = publisher {
        match local_name(name, bramble, |host| node_names(nodes.state).contains(host)) {
            Ok(host) => found.urls.push(url(&format!("{host}.local"))),
            Err(warning) => found.warnings.push(warning),
        }
    }
    found.web = published(app)
        .find(|(other, _)| *other == port)
        .map(|(_, number)| AppWeb {
            service: port.service.clone(),
            port: number,
            url: found.urls.first().cloned(),
        });
    found
        .urls
        .extend(app.names.extra.iter().map(String::as_str).map(url));
    if found.web.is_none() && found.urls.is_empty() {
        found.warnings.push(message!(
            "apps.names-missing",
            "The app has no .local name at the moment. To reach its chosen port, give it an extra name."
        ));
    }
    found
}

/// Returns the app that uses the host name `name.local`.
pub fn owner<'a>(nodes: Nodes<'a>, name: &str) -> Option<&'a str> {
    let (bramble, _) = publisher(nodes)?;
    let (app_name, app) = nodes
        .state
        .apps
        .iter()
        .find(|(app, _)| local_name(app, bramble, |_| false).is_ok_and(|host| host == name))?;
    target(app_name, app, app.names.port.as_ref())?;
    (!node_names(nodes.state).contains(name)).then_some(app_name)
}
