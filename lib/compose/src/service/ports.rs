//! Parses a service's `ports`.

use std::{collections::BTreeSet, net::IpAddr, ops::RangeInclusive};

use api::{
    Message,
    access::namespaces::Network,
    apps::{MAX_PORTS, Port, Protocol, names::WebPort},
    message,
};

use super::Scope;
use crate::{reader::Reader, yaml::Node};

/// The maximum number of unpublished ports that a deployment explains.
const MAX_NOTES: usize = 10;

pub(crate) fn too_many() -> Message {
    message!(
        "compose.too-many-ports",
        "an app can publish at most {limit} ports; use a smaller range",
        limit = MAX_PORTS
    )
}

/// A port mapping, in the short or long syntax.
#[derive(Default)]
struct Entry<'a> {
    address: &'a str,
    published: &'a str,
    target: &'a str,
    protocol: &'a str,
}

/// Reads the ports of `service`. Those without an address are bound to `default_address`.
pub(super) fn read(
    reader: &mut Reader,
    scope: &mut Scope,
    service: &str,
    default_address: &str,
    at: &Node,
) -> Vec<Port> {
    let mut ports = Vec::new();
    for item in reader.list(at) {
        let entry = if item.is_map() {
            parse_long_syntax(reader, item)
        } else {
            reader.parsed(item, "8000:80", |text| Some(parse_short_syntax(text)))
        };
        for mut port in entry
            .and_then(|entry| expand(reader, service, default_address, item, &entry))
            .unwrap_or_default()
        {
            if port.is_reserved() {
                let reason = message!(
                    "compose.port-reassigned",
                    "Bramble itself uses port {port}, so it assigns another one, and shows it after you deploy",
                    port = port.published
                );
                reader.change(item, reason);
                port.published = 0;
            }
            if scope.port_count > MAX_PORTS || ports.contains(&port) {
                continue;
            }
            if port.published != 0 && !scope.ports.insert((port.published, port.protocol)) {
                reader.refuse(
                    item,
                    message!(
                        "compose.port-twice",
                        "the app publishes this port twice; choose another one"
                    ),
                );
            }
            scope.port_count += 1;
            ports.push(port);
        }
    }
    ports
}

fn parse_short_syntax(text: &str) -> Entry<'_> {
    let (text, protocol) = text.split_once('/').unwrap_or((text, ""));
    let mut parts = text.rsplitn(3, ':');
    let mut next = || parts.next().unwrap_or_default();
    Entry {
        target: next(),
        published: next(),
        address: next(),
        protocol,
    }
}

fn parse_long_syntax<'a>(reader: &mut Reader, at: &'a Node) -> Option<Entry<'a>> {
    let mut entry = Entry::default();
    for (key, node) in reader.settings(at) {
        match key {
            "host_ip" => entry.address = reader.text(node)?,
            "published" => entry.published = reader.text(node)?,
            "target" => entry.target = reader.text(node)?,
            "protocol" => entry.protocol = reader.text(node)?,
            "mode" | "name" | "app_protocol" => reader.no_effect(node),
            _ => reader.unknown(node),
        }
    }
    Some(entry)
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}

/// Returns whether a port on `address` is published, and reports how that differs from the file.
fn is_published(reader: &mut Reader, service: &str, at: &Node, address: IpAddr, target: &str) -> bool {
    let is_on_lan =
        |subnets: &BTreeSet<Network>| subnets.iter().any(|subnet| subnet.contains(address.into()));
    let (is_published, reason) = match reader.subnets.as_ref().map(is_on_lan) {
        _ if address.is_unspecified() => return true,
        _ if address.is_loopback() => (
            false,
            message!(
                "compose.loopback-port",
                "a port on the loopback address is not published; remove the address to publish it on every Pi, or, for a web interface, choose the port under Names in the app's settings or with `bramble app names`"
            ),
        ),
        Some(true) => (
            true,
            message!(
                "compose.port-address",
                "the port is published on every address of every Pi"
            ),
        ),
        Some(false) => {
            let reason = message!(
                "compose.private-port",
                "port {target} of service {service} is not published, because {address} is not on a Pi's Ethernet or Wi-Fi network. The app's services can still reach it, and so can functions that you allow. To open it to your whole network, remove the address, or choose the port under Names",
                target,
                service,
                address
            );
            if reader.notes.len() < MAX_NOTES {
                reader.notes.push(reason.clone().sentence());
            }
            (false, reason)
        }
        None => (
            false,
            message!(
                "compose.port-address-rule",
                "if {address} is on a Pi's Ethernet or Wi-Fi network, the port is published on every address of every Pi; for any other address, such as a VPN's or Docker's, it is not published",
                address
            ),
        ),
    };
    reader.change(at, reason);
    is_published
}

fn expand<'a>(
    reader: &mut Reader,
    service: &str,
    default_address: &'a str,
    at: &Node,
    entry: &Entry<'a>,
) -> Option<Vec<Port>> {
    let or = |text, default| if str::is_empty(text) { default } else { text };
    let protocol = match entry.protocol.to_ascii_lowercase().as_str() {
        "" | "tcp" => Some(Protocol::Tcp),
        "udp" => Some(Protocol::Udp),
        _ => None,
    };
    let address = or(entry.address, default_address)
        .trim_matches(['[', ']'])
        .parse::<IpAddr>();
    let targets = range(entry.target).filter(|targets| !targets.contains(&0));
    let (Some(protocol), Ok(address), Some(targets), Some(mut published)) =
        (protocol, address, targets, range(or(entry.published, "0")))
    else {
        return reader.invalid(at, "8000:80/udp");
    };
    if !is_published(reader, service, at, address.to_canonical(), entry.target) {
        if protocol == Protocol::Tcp {
            let room = MAX_PORTS.saturating_sub(reader.loopback_ports.len());
            reader
                .loopback_ports
                .extend(targets.take(room).map(|target| WebPort {
                    service: service.to_owned(),
                    target,
                }));
        }
        return None;
    }
    if targets.len() > MAX_PORTS {
        reader.refuse(at, too_many());
        return None;
    }
    if targets.len() == 1 && published.len() > 1 {
        reader.change(
            at,
            message!("compose.port-range", "the first port of the range is published"),
        );
    } else if published != (0..=0) && published.len() != targets.len() {
        return reader.invalid(at, "8000-8009:9000-9009");
    }
    Some(
        targets
            .map(|target| Port {
                published: published.next().unwrap_or(0),
                target,
                protocol,
            })
            .collect(),
    )
}
