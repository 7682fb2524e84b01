//! Decides whether an admin can grant an app a network right, and describes the right that it needs.

use std::net::{IpAddr, Ipv4Addr};

use api::{
    Message,
    access::namespaces::Network,
    apps::rights::{Grant, NetworkRight},
    message, v1,
};

use super::{App, place::Nodes};

impl App {
    /// Returns the right that the app needs but has not been granted.
    pub fn missing_right(&self) -> Option<NetworkRight> {
        let granted = self.grant.map(|grant| grant.right);
        self.outline.network_right.filter(|right| Some(*right) != granted)
    }
}

/// Checks that the app `name` can be given `grant`.
///
/// # Errors
/// If its Compose file does not ask for that right, or if the address cannot be used.
pub fn check(nodes: Nodes<'_>, name: &str, app: &App, grant: Grant) -> Result<(), Message> {
    let is_needed = app.outline.network_right == Some(grant.right);
    match (grant.right, grant.address) {
        (NetworkRight::Tunnel, _) if !is_needed => Err(message!(
            "apps.tunnel-not-needed",
            "no service of app {name} asks for a tunnel; list /dev/net/tun under `devices`, and deploy it again",
            name
        )),
        (NetworkRight::HomeNetwork, _) if !is_needed => Err(message!(
            "apps.home-network-not-needed",
            "no service of app {name} asks for the home network; give it `network_mode: host`, and deploy it again",
            name
        )),
        (NetworkRight::Tunnel, None) => Ok(()),
        (NetworkRight::Tunnel, Some(_)) => Err(message!(
            "apps.tunnel-has-no-address",
            "only the home network needs an address; leave it out"
        )),
        (NetworkRight::HomeNetwork, None) => Err(message!(
            "apps.address-missing",
            "the app needs its own address on your network; choose one that your router does not hand out"
        )),
        (NetworkRight::HomeNetwork, Some(address)) => check_address(nodes, name, app, address),
    }
}

/// Returns the IPv4 subnets of the app's node, apart from the one that it uses without a router.
fn subnets<'a>(nodes: Nodes<'a>, app: &App) -> impl Iterator<Item = Network> + use<'a> {
    let subnets = nodes
        .reports
        .vitals(app.home.node)
        .into_iter()
        .flat_map(|vitals| &vitals.subnets);
    subnets
        .copied()
        .filter(|subnet| matches!(subnet.first(), IpAddr::V4(first) if !first.is_link_local()))
}

/// Returns the addresses that a device in `subnet` can have.
fn hosts(subnet: Network) -> std::ops::Range<u32> {
    let IpAddr::V4(first) = subnet.first() else {
        return 0..0;
    };
    let last = first.to_bits() | u32::MAX.checked_shr(subnet.length().into()).unwrap_or(0);
    first.to_bits().saturating_add(1)..last
}

fn check_address(nodes: Nodes<'_>, name: &str, app: &App, address: Ipv4Addr) -> Result<(), Message> {
    let node = nodes.state.node_name(app.home.node);
    if !subnets(nodes, app).any(|subnet| hosts(subnet).contains(&address.to_bits())) {
        let subnets = Vec::from_iter(subnets(nodes, app).map(|subnet| subnet.to_string())).join(", ");
        return Err(if subnets.is_empty() {
            message!(
                "apps.no-subnet",
                "{node} has no IPv4 address on Ethernet or Wi-Fi; check its cable and your router",
                node
            )
        } else {
            message!(
                "apps.address-outside",
                "{address} is not a device's address on the network of {node}; choose one in {subnets}",
                address,
                node,
                subnets
            )
        });
    }
    let mut pis = nodes.state.nodes().values().map(|node| &node.facts);
    let pi = pis.find(|facts| facts.address.ip() == address);
    let user = pi
        .map(|facts| facts.name.as_str())
        .or(nodes.state.apps.at_address(address, name));
    user.map_or(Ok(()), |user| Err(address_taken(address, user)))
}

pub(super) fn address_taken(address: Ipv4Addr, user: &str) -> Message {
    message!(
        "apps.address-taken",
        "{user} already uses {address}; choose another address",
        user,
        address
    )
}

impl super::Apps {
    /// Returns the app other than `except` that has been granted `address`.
    pub(super) fn at_address(&self, address: Ipv4Addr, except: &str) -> Option<&str> {
        let has_it = |app: &App| app.grant.is_some_and(|grant| grant.address == Some(address));
        self.iter()
            .find(|(name, app)| *name != except && has_it(app))
            .map(|(name, _)| name)
    }
}

/// Suggests an address near the end of the subnet. Most routers hand out lower ones, and some use the very last.
fn suggest_address(nodes: Nodes<'_>, name: &str, app: &App) -> Option<Ipv4Addr> {
    let own = nodes.state.node(app.home.node)?.facts.address.ip();
    let subnet = subnets(nodes, app).min_by_key(|subnet| !subnet.contains(own.into()))?;
    let mut candidates = hosts(subnet).rev().skip(4).take(256).map(Ipv4Addr::from_bits);
    candidates.find(|address| check_address(nodes, name, app, *address).is_ok())
}

/// Describes the right that the app needs, or else the one that it still has.
pub(super) fn view(nodes: Nodes<'_>, name: &str, app: &App) -> Option<v1::AppNetwork> {
    let right = app.outline.network_right.or(app.grant.map(|grant| grant.right))?;
    let grant = app.grant.filter(|grant| grant.right == right);
    Some(v1::AppNetwork {
        right,
        title: right.title().into(),
        exposes: right.exposes().into(),
        needed: app.outline.network_right.is_some(),
        granted: grant.is_some(),
        address: match (grant, right) {
            (Some(grant), _) => grant.address,
            (None, NetworkRight::HomeNetwork) => suggest_address(nodes, name, app),
            (None, NetworkRight::Tunnel) => None,
        },
    })
}

/// Explains why an app that lacks `right` does not start.
pub(super) fn awaited(right: NetworkRight) -> Message {
    message!(
        "apps.status-awaits-right",
        "It needs the {right} right. Grant that on the app's page, or with `bramble app grant`.",
        right = right.title()
    )
}

/// Returns the event for a change of the app's grant.
pub(super) fn event(name: &str, grant: Option<Grant>) -> Message {
    match grant {
        Some(grant) => message!(
            "apps.right-granted",
            "App {name} was granted the {right} right.",
            name,
            right = grant.right.title()
        ),
        None => message!(
            "apps.right-withdrawn",
            "The network right of app {name} was withdrawn.",
            name
        ),
    }
}
