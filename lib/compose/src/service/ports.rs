//! Parses a service's `ports`.

use std::{net::IpAddr, ops::RangeInclusive};

use api::{
    Message,
    apps::{MAX_PORTS, Port, Protocol, names::WebPort},
    message,
};

use super::Scope;
use crate::{reader::Reader, yaml::Node};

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
            if port.address.is_some_and(|address| address.is_loopback()) {
                // The port is not published, but Docker would fail to bind it beside one on every address.
                if scope.ports.len() <= 2 * MAX_PORTS && !port.is_reserved() && !scope.ports.contains(&port) {
                    take(reader, scope, item, port);
                }
                continue;
            }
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
            take(reader, scope, item, port);
            scope.port_count += 1;
            ports.push(port);
        }
    }
    ports
}

/// Records that the app uses `port`, and refuses it if it overlaps with another.
fn take(reader: &mut Reader, scope: &mut Scope, at: &Node, port: Port) {
    let overlaps = |other: &Port| {
        (other.published, other.protocol) == (port.published, port.protocol)
            && other
                .address
                .zip(port.address)
                .is_none_or(|(one, other)| one == other)
    };
    if port.published != 0 && scope.ports.iter().any(overlaps) {
        let reason = if at.file == 0 {
            message!(
                "compose.port-twice",
                "the app publishes this port twice; choose another one"
            )
        } else {
            message!(
                "compose.port-added-twice",
                "the app publishes this port twice, because an override file adds its ports to the others; write `ports: !override` to replace them"
            )
        };
        reader.refuse(at, reason);
    }
    scope.ports.push(port);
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

/// Explains what becomes of a port that is bound to `address`.
fn binding(address: IpAddr) -> Message {
    if address.is_loopback() {
        return message!(
            "compose.loopback-port",
            "a port on the loopback address is not published; remove the address to publish it on every Pi, or, for a web interface, choose the port under Names in the app's settings or with `bramble app names`"
        );
    }
    message!(
        "compose.bound-port",
        "the port is published only on {address}, and stays closed while no Pi has that address; remove the address to publish it on every Pi and for the app's names",
        address
    )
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
    let address = Some(address.to_canonical()).filter(|address| !address.is_unspecified());
    if let Some(address) = address {
        reader.change(at, binding(address));
        if protocol == Protocol::Tcp {
            let room = MAX_PORTS.saturating_sub(reader.loopback_ports.len());
            reader
                .loopback_ports
                .extend(targets.clone().take(room).map(|target| WebPort {
                    service: service.to_owned(),
                    target,
                }));
        }
        // A range that is not published may have any size.
        if address.is_loopback() && targets.len() > MAX_PORTS {
            return None;
        }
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
                address,
            })
            .collect(),
    )
}
