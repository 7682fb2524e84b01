//! Checks and assigns published ports, and gives services the names and addresses at which functions reach them.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    ops::RangeInclusive,
};

use api::{
    Message,
    apps::{Port, Protocol},
    message,
};

use super::{App, Outline};
use crate::state::State;

/// The range for automatically assigned ports. It lies below the ephemeral ports that Linux uses for outgoing
/// connections.
const AUTOMATIC_PORTS: RangeInclusive<u16> = 30000..=32767;

/// Marks an app's ports for automatic assignment if they clash with the port for public functions or a node-to-node
/// port. Returns a note for each such port. The Compose reader has already done the same for Bramble's fixed ports.
pub fn release_configured(state: &State, outline: &mut Outline) -> Vec<Message> {
    let node_ports = state.nodes().values().map(|node| node.facts.address.port());
    let configured: BTreeSet<_> = node_ports.chain(state.gateway().public_port).collect();
    let mut notes = Vec::new();
    for port in outline
        .services
        .values_mut()
        .flat_map(|service| &mut service.ports)
    {
        if port.protocol == Protocol::Tcp && configured.contains(&port.published) {
            notes.push(message!(
                "apps.port-reassigned",
                "Bramble itself uses port {port}, so the app gets another one.",
                port = port.published
            ));
            port.published = 0;
        }
    }
    notes
}

/// Checks that `port` is available to the app `name`. The error states what is using the port.
fn check_port(state: &State, name: &str, port: Port) -> Result<(), Message> {
    let Port {
        published, protocol, ..
    } = port;
    let peer_ports = state.nodes().values().map(|node| node.facts.address.port());
    let mut configured = peer_ports.chain(state.gateway().public_port);
    if port.is_reserved() || (protocol == Protocol::Tcp && configured.any(|own| own == published)) {
        return Err(port.used_by_bramble());
    }
    match owner(state, published, protocol).filter(|owner| *owner != name) {
        Some(owner) => Err(port_taken_error(published, protocol, owner)),
        None => Ok(()),
    }
}

/// Checks that no app publishes this TCP port.
pub(super) fn check_unpublished(state: &State, port: u16) -> Result<(), Message> {
    owner(state, port, Protocol::Tcp)
        .map_or(Ok(()), |owner| Err(port_taken_error(port, Protocol::Tcp, owner)))
}

fn port_taken_error(published: u16, protocol: Protocol, owner: &str) -> Message {
    message!(
        "apps.port-taken",
        "port {published}/{protocol} is already used by the app {owner}; choose another port",
        published,
        protocol,
        owner
    )
}

/// Returns the app that publishes this port.
pub fn owner(state: &State, published: u16, protocol: Protocol) -> Option<&str> {
    let uses = |app: &App| {
        app.outline
            .ports()
            .any(|port| (port.published, port.protocol) == (published, protocol))
    };
    state.apps.iter().find(|(_, app)| uses(app)).map(|(name, _)| name)
}

/// Checks that the app `name` can publish all its ports.
///
/// # Errors
/// Returns the first conflict, with the port's owner.
pub fn check(state: &State, name: &str, outline: &Outline) -> Result<(), Message> {
    outline
        .ports()
        .try_for_each(|port| check_port(state, name, *port))
}

/// The published ports of an app, by service.
pub type Published = BTreeMap<String, Vec<Port>>;

/// Returns the ports that an app publishes, including automatically assigned ports.
pub fn published(app: &App) -> Published {
    let services = app.outline.services.iter();
    let with_ports = services.filter(|(_, service)| !service.ports.is_empty());
    with_ports
        .map(|(name, service)| (name.clone(), service.ports.clone()))
        .collect()
}

/// Chooses the ports that the Compose file leaves unspecified. They stay the same when the app is redeployed.
pub fn assign(state: &State, name: &str, outline: &mut Outline) {
    if let Some(app) = state.apps.get(name) {
        reclaim(state, name, outline, &published(app));
    }
    fill(state, name, outline, |_, _| AUTOMATIC_PORTS);
}

/// Chooses other numbers for the ports that have been taken since the app `name` was removed.
pub(super) fn replace_taken(state: &State, name: &str, outline: &mut Outline) {
    let ports = outline
        .services
        .values_mut()
        .flat_map(|service| &mut service.ports);
    for port in ports.filter(|port| check_port(state, name, **port).is_err()) {
        port.published = 0;
    }
    assign(state, name, outline);
}

/// Gives unassigned ports the numbers that they had `before`, if those are free.
pub fn reclaim(state: &State, name: &str, outline: &mut Outline, before: &Published) {
    // First reuse each service's own previous ports. Then try the other services' previous ports, in case a service was
    // renamed.
    for is_own in [true, false] {
        fill(state, name, outline, |service, port| {
            let services = before.iter().filter(|(old, _)| (*old == service) == is_own);
            let same = services
                .flat_map(|(_, ports)| ports)
                .filter(|old| (old.target, old.protocol) == (port.target, port.protocol));
            same.map(|old| old.published).collect::<Vec<_>>()
        });
    }
}

/// Gives each unassigned port the first of its `candidates` that is free.
fn fill<I: IntoIterator<Item = u16>>(
    state: &State,
    name: &str,
    outline: &mut Outline,
    candidates: impl Fn(&str, Port) -> I,
) {
    let mut taken: BTreeSet<_> = outline
        .ports()
        .map(|port| (port.published, port.protocol))
        .collect();
    for (service, service_outline) in &mut outline.services {
        for port in service_outline
            .ports
            .iter_mut()
            .filter(|port| port.published == 0)
        {
            let unassigned = *port;
            let chosen = candidates(service, unassigned).into_iter().find(|&published| {
                !taken.contains(&(published, unassigned.protocol))
                    && check_port(
                        state,
                        name,
                        Port {
                            published,
                            ..unassigned
                        },
                    )
                    .is_ok()
            });
            port.published = chosen.unwrap_or_default();
            taken.insert((port.published, port.protocol));
        }
    }
}

/// Returns each service with its virtual address. 198.18.0.0/15 is reserved for testing, so no real network uses it.
pub(super) fn addresses(app: &App) -> impl Iterator<Item = (&String, Ipv4Addr)> {
    let addresses = (1..=u8::MAX).map(|service| Ipv4Addr::new(198, 18, app.number, service));
    app.outline.services.keys().zip(addresses)
}

/// Returns the host name of a service.
pub(super) fn host(app: &str, service: &str) -> String {
    format!("{service}.{app}").to_lowercase()
}

/// Returns the host entries, as `NAME=ADDRESS`, for the apps that functions in `namespace` may connect to.
pub(crate) fn hosts(state: &State, namespace: &str) -> BTreeSet<String> {
    let mut hosts = BTreeSet::new();
    for (name, app) in state
        .apps
        .iter()
        .filter(|(_, app)| app.namespaces.contains(namespace))
    {
        for (service, address) in addresses(app) {
            hosts.insert(format!("{}={address}", host(name, service)));
            if app.outline.services.len() == 1 {
                hosts.insert(format!("{name}={address}"));
            }
        }
    }
    hosts
}
