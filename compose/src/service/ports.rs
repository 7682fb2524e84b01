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

pub(super) fn read(reader: &mut Reader, scope: &mut Scope, service: &str, at: &Node) -> Vec<Port> {
    let mut ports = Vec::new();
    for item in reader.list(at) {
        let entry = if item.is_map() {
            parse_long_syntax(reader, item)
        } else {
            reader.parsed(item, "8000:80", |text| Some(parse_short_syntax(text)))
        };
        for mut port in entry
            .and_then(|entry| expand(reader, service, item, &entry))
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

fn expand(reader: &mut Reader, service: &str, at: &Node, entry: &Entry) -> Option<Vec<Port>> {
    let or = |text, default| if str::is_empty(text) { default } else { text };
    let protocol = match entry.protocol.to_ascii_lowercase().as_str() {
        "" | "tcp" => Some(Protocol::Tcp),
        "udp" => Some(Protocol::Udp),
        _ => None,
    };
    let address = or(entry.address, "0.0.0.0")
        .trim_matches(['[', ']'])
        .parse::<IpAddr>();
    let targets = range(entry.target).filter(|targets| !targets.contains(&0));
    let (Some(protocol), Ok(address), Some(targets), Some(mut published)) =
        (protocol, address, targets, range(or(entry.published, "0")))
    else {
        return reader.invalid(at, "8000:80/udp");
    };
    if address.to_canonical().is_loopback() {
        reader.change(at, message!("compose.loopback-port", "a port on the loopback address is not published; remove the address to publish it on every Pi, or, for a web interface, choose the port under Names in the app's settings or with `bramble app names`"));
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
    if !address.is_unspecified() {
        reader.change(
            at,
            message!(
                "compose.port-address",
                "the port is published on every address of every Pi"
            ),
        );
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
