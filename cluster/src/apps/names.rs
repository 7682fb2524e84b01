//! Derives the addresses of apps on the local network. The nodes publish and serve them.

use std::collections::BTreeSet;

use api::{
    Message, NodeId,
    apps::names::{local_name, web_port},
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

/// Returns the app's web interface, if it has one. Also returns an explanation if the interface has no `.local` name.
pub(super) fn web(nodes: Nodes<'_>, name: &str, app: &App) -> (Option<AppWeb>, Option<Message>) {
    let services = app.outline.services.iter();
    let Some((service, port)) = web_port(name, services.map(|(service, outline)| (service, &outline.ports)))
    else {
        return (None, None);
    };
    let url = publisher(nodes).map(|(bramble, http_port)| {
        let host = local_name(name, bramble, |host| node_names(nodes.state).contains(host));
        host.map(|host| match http_port {
            80 => format!("http://{host}.local"),
            _ => format!("http://{host}.local:{http_port}"),
        })
    });
    let web = AppWeb {
        service: service.to_owned(),
        port: port.published,
        url: url.clone().and_then(Result::ok),
    };
    (Some(web), url.and_then(Result::err))
}

/// Returns the app that uses the host name `name.local`.
pub fn owner<'a>(nodes: Nodes<'a>, name: &str) -> Option<&'a str> {
    let (bramble, _) = publisher(nodes)?;
    let (app_name, app) = nodes
        .state
        .apps
        .iter()
        .find(|(app, _)| local_name(app, bramble, |_| false).is_ok_and(|host| host == name))?;
    web(nodes, app_name, app).0?.url.map(|_| app_name)
}
