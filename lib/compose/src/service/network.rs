//! Networks and host names. All services of an app can reach each other, and those on `internal` networks nothing else.

use std::net::IpAddr;

use api::{
    Message,
    apps::{Service, rights::NetworkRight},
    message,
};

use super::{Scope, lifecycle::wait_for};
use crate::{paths, reader::Reader, yaml::Node};

/// Reads the top-level key `networks`.
pub(crate) fn declarations(reader: &mut Reader, at: &Node) {
    const KEYS: [&str; 10] = [
        "attachable",
        "driver",
        "driver_opts",
        "enable_ipv4",
        "enable_ipv6",
        "external",
        "internal",
        "ipam",
        "labels",
        "name",
    ];
    for (key, network) in reader.entries(at) {
        reader.only_keys(network, &KEYS);
        let (driver, external) = (network.get("driver"), network.get("external"));
        let name = external
            .and_then(|external| external.get("name"))
            .or(network.get("name"));
        let host = [driver, name]
            .into_iter()
            .flatten()
            .find(|node| node.as_str() == Some("host"));
        if let Some(host) = host.or(external.filter(|_| key == "host" && name.is_none())) {
            reader.refuse(host, host_network());
        } else if let Some(driver) =
            driver.filter(|driver| !matches!(driver.as_str(), Some("bridge" | "overlay")))
        {
            reader.unsupported(driver);
        } else if is_internal(network) {
            reader.change(network, message!(
                "compose.internal-network",
                "a service that is only on internal networks can reach all of the app's services, but not your network, the Internet or functions"
            ));
        } else {
            reader.change(network, one_network());
        }
        for (name, option) in options(network).filter(|(name, _)| *name != BINDING_OPTION) {
            reader.ignore(option, message!(
                "compose.network-option",
                "the option {name} has no effect, so it does not limit access; use `internal: true` to cut services off",
                name
            ));
        }
    }
}

/// The option that binds a network's published ports to an address.
const BINDING_OPTION: &str = "com.docker.network.bridge.host_binding_ipv4";

fn options(network: &Node) -> impl Iterator<Item = (&str, &Node)> {
    network.get("driver_opts").into_iter().flat_map(Node::fields)
}

/// Any value but a clear "no" counts, because 0.9 accepted them all, and a typing error must not open the network.
fn is_internal(network: &Node) -> bool {
    let value = network.get("internal").and_then(Node::as_str);
    value.is_some_and(|value| !["false", "no", "n", "off", ""].contains(&value.to_ascii_lowercase().as_str()))
}

/// Returns the declaration, if any, of each network that `service` is on.
fn joined<'n>(root: &'n Node, service: &'n Node) -> Vec<Option<&'n Node>> {
    let listed = service.get("networks").into_iter().flat_map(|networks| {
        let items = networks.items().iter().filter_map(Node::as_str);
        items.chain(networks.fields().map(|(name, _)| name))
    });
    let mut names = Vec::from_iter(listed);
    if names.is_empty() && service.get("network_mode").is_none_or(Node::is_null) {
        names.push("default");
    }
    names
        .into_iter()
        .map(|name| root.get("networks")?.get(name))
        .collect()
}

/// Returns the address for the service's ports that name none.
pub(super) fn default_address(root: &Node, service: &Node) -> String {
    let mut options = joined(root, service).into_iter().flatten().flat_map(options);
    let address = options.find(|(name, _)| *name == BINDING_OPTION);
    let address = address.and_then(|(_, node)| node.as_str()?.parse::<IpAddr>().ok());
    address.map_or_else(|| "0.0.0.0".to_owned(), |address| address.to_string())
}

/// Cuts a service off if all its networks are internal.
pub(super) fn limit(reader: &mut Reader, root: &Node, at: &Node, service: &mut Service) {
    let networks = joined(root, at);
    service.is_internal = !networks.is_empty()
        && networks.iter().all(|network| network.is_some_and(is_internal))
        && !service.no_network
        && service.network_of.is_none()
        && service.network_right != Some(NetworkRight::HomeNetwork);
    if let Some(ports) = at
        .get("ports")
        .filter(|_| service.is_internal && !service.ports.is_empty())
    {
        reader.change(ports, message!(
            "compose.internal-ports",
            "these ports are published although the service is only on internal networks; remove them if your network must not reach it"
        ));
    }
}

fn one_network() -> Message {
    message!(
        "compose.one-network",
        "all services of an app share one network, which other apps cannot join and which can reach the Internet"
    )
}

fn host_network() -> Message {
    message!(
        "compose.host-network",
        "apps cannot join the network host; list the service's ports under `ports`, or use `network_mode: host`"
    )
}

/// Reports a network that the Compose file uses but does not declare. This happens in files from app stores, which
/// declare their networks elsewhere.
fn undeclared(reader: &mut Reader, scope: &Scope, at: &Node, name: &str) {
    match name {
        _ if scope
            .root
            .get("networks")
            .is_some_and(|all| all.get(name).is_some()) => {}
        "default" => {}
        "host" => reader.refuse(at, host_network()),
        _ => reader.change(at, one_network()),
    }
}

pub(super) fn memberships(reader: &mut Reader, scope: &Scope, at: &Node, service: &mut Service) {
    if !at.is_map() {
        for item in reader.one_or_more(at) {
            if let Some(name) = reader.text(item) {
                undeclared(reader, scope, item, name);
            }
        }
        return;
    }
    for (name, network) in reader.entries(at) {
        undeclared(reader, scope, network, name);
        for (key, node) in reader.settings(network) {
            match key {
                "aliases" => service
                    .aliases
                    .extend(reader.list(node).iter().filter_map(|alias| reader.name(alias))),
                "ipv4_address" | "ipv6_address" => reader.ignore(
                    node,
                    message!(
                        "compose.fixed-address",
                        "Bramble chooses the addresses; use the service's name to reach it"
                    ),
                ),
                "driver_opts" | "gw_priority" | "interface_name" | "link_local_ips" | "mac_address"
                | "priority" => reader.no_effect(node),
                _ => reader.unknown(node),
            }
        }
    }
}

pub(super) fn mode(reader: &mut Reader, scope: &Scope, at: &Node, service: &mut Service) {
    let Some(mode) = reader.text(at) else { return };
    match (mode, mode.strip_prefix("service:")) {
        (_, Some(name)) => {
            service.network_of = wait_for(reader, scope, at, name, service).then(|| name.to_owned())
        }
        ("none", _) => service.no_network = true,
        ("bridge" | "default" | "", _) => reader.no_effect(at),
        ("host", _) => reader.change(at, super::rights::home_network()),
        _ => reader.unsupported(at),
    }
}

pub(super) fn links(reader: &mut Reader, scope: &mut Scope, at: &Node, service: &mut Service) {
    for item in reader.list(at) {
        let link = reader.parsed(item, "db:database", |text| {
            Some(text.split_once(':').unwrap_or((text, text))).filter(|(_, alias)| paths::is_name(alias))
        });
        let Some((name, alias)) = link else { continue };
        if wait_for(reader, scope, item, name, service) && alias != name {
            scope.links.push((name.to_owned(), alias.to_owned()));
        }
    }
}

pub(super) fn servers(reader: &mut Reader, at: &Node) -> Vec<String> {
    let items = reader.one_or_more(at).iter();
    items
        .filter_map(|item| reader.parsed(item, "192.168.1.1", |text| text.parse::<IpAddr>().ok()))
        .map(|address| address.to_string())
        .collect()
}

pub(super) fn extra_hosts(reader: &mut Reader, at: &Node) -> Vec<String> {
    let mut hosts = Vec::new();
    for (node, name, address) in reader.pairs(at) {
        let (name, address) = address
            .map(|address| (name, address))
            .or(name.split_once(':'))
            .unwrap_or_default();
        let address = address.trim().trim_matches(['[', ']']);
        if address == "host-gateway" {
            reader.ignore(
                node,
                message!(
                    "compose.host-gateway",
                    "apps cannot reach programs on the Pi itself; use gateway:8080 to call functions"
                ),
            );
        } else if name.split('.').all(paths::is_name) && address.parse::<IpAddr>().is_ok() {
            hosts.push(format!("{name}:{address}"));
        } else {
            reader.invalid::<()>(node, "printer:192.168.1.20");
        }
    }
    hosts
}
