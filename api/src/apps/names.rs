//! Chooses an app's host name on the local network, and the port that serves requests to that name
//! (docs/apps/names.md).
//!
//! The `.local` names are not stored. Nodes derive them from the leader's orders, and the API derives the same names from
//! the state. Only an admin's [`NameSettings`] are stored.

use std::{collections::BTreeSet, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Port, Protocol};
use crate::{Message, message, names::is_host_name};

/// The container ports of common servers that do not speak plain HTTP.
const NOT_HTTP: [u16; 42] = [
    21, 22, 23, 25, 53, 110, 139, 143, 389, 443, 445, 465, 514, 554, 587, 636, 853, 993, 995, 1433, 1883,
    1935, 2222, 3306, 3389, 4222, 5222, 5432, 5672, 5900, 6379, 6881, 8443, 8554, 8883, 9443, 10051, 11211,
    22000, 25565, 27017, 51413,
];

/// The container ports, other than 80, that usually have a web interface.
const USUAL_HTTP: [u16; 4] = [3000, 5000, 8000, 8080];

/// The longest name that DNS allows.
const MAX_NAME_BYTES: usize = 253;

/// An admin's settings for an app's names. Also the body of PUT `/api/v1/apps/{name}/names`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NameSettings {
    /// The port that the app's names lead to. If null, Bramble chooses among the published ports.
    pub port: Option<WebPort>,
    /// The app's extra names, such as `wiki.home.arpa`.
    pub extra: BTreeSet<String>,
}

impl NameSettings {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        self.port.is_none() && self.extra.is_empty()
    }
}

/// A TCP port of a service's container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct WebPort {
    /// The service.
    pub service: String,
    /// The port in the container.
    pub target: u16,
}

impl fmt::Display for WebPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.service, self.target)
    }
}

/// Returns the name in a `Host` header in lower case, without a port or a final dot.
pub fn host_name(host: &str) -> String {
    let name = host.split_once(':').map_or(host, |(name, _)| name);
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Validates an extra name, and returns it in the form of [`host_name`].
///
/// # Errors
/// Fails unless `text` is one exact DNS name, outside the domains that Bramble itself uses.
pub fn extra_name(text: &str) -> Result<String, Message> {
    let name = host_name(text);
    let is_valid = !text.contains(':') && name.len() <= MAX_NAME_BYTES && name.split('.').all(is_host_name);
    // Browsers treat a name that ends in a number as an IP address.
    let domain = name.rsplit_once('.').map(|(_, domain)| domain);
    match domain.filter(|domain| is_valid && domain.starts_with(char::is_alphabetic)) {
        None => Err(message!(
            "apps.extra-name-invalid",
            "invalid name `{text}`: use a full name such as wiki.home.arpa, without http://, a port or a wildcard",
            text
        )),
        Some(domain @ ("local" | "localhost" | "openfaas")) => Err(message!(
            "apps.extra-name-reserved",
            "Bramble itself uses names that end in .{domain}; use a name from your own DNS, such as wiki.home.arpa",
            domain
        )),
        Some(_) => Ok(name),
    }
}

/// Returns the port that an app's names lead to. If the `chosen` port's service no longer exists, there is none, because
/// another service must not receive its requests.
pub fn web_target<'a>(
    app: &str,
    chosen: Option<&WebPort>,
    mut services: impl Iterator<Item = (&'a String, &'a Vec<Port>)>,
) -> Option<WebPort> {
    match chosen {
        Some(chosen) => services
            .any(|(name, _)| *name == chosen.service)
            .then(|| chosen.clone()),
        None => web_port(app, services).map(|(service, port)| WebPort {
            service: service.to_owned(),
            target: port.target,
        }),
    }
}

/// Returns the service and the published port that most likely serve the app's web interface. A port on one address
/// is never chosen, because names work on all of them.
fn web_port<'a>(
    app: &str,
    services: impl IntoIterator<Item = (&'a String, &'a Vec<Port>)>,
) -> Option<(&'a str, Port)> {
    let ports = services
        .into_iter()
        .flat_map(|(service, ports)| ports.iter().map(move |port| (service.as_str(), *port)));
    ports
        .filter(|(_, port)| port.address.is_none())
        .filter(|(_, port)| port.protocol == Protocol::Tcp && !NOT_HTTP.contains(&port.target))
        .min_by_key(|(service, port)| {
            (
                *service != app,
                port.target != 80,
                !USUAL_HTTP.contains(&port.target),
            )
        })
}

/// Returns the app's host name without `.local`. The name has no dots, because Windows and Linux resolve only
/// single-label `.local` names.
///
/// # Errors
/// Returns a warning if the name would be too long, or belongs to a node.
pub fn local_name(app: &str, bramble: &str, is_node: impl FnOnce(&str) -> bool) -> Result<String, Message> {
    let name = format!("{app}-{bramble}");
    if !is_host_name(&name) {
        return Err(message!(
            "apps.local-name-too-long",
            "The app has no name on your network, because {name} is longer than 63 characters. Give the app or the bramble a shorter name.",
            name
        ));
    }
    if is_node(&name) {
        return Err(message!(
            "apps.local-name-taken",
            "The app has no name on your network, because {name}.local belongs to a Pi. Rename that Pi.",
            name
        ));
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Returns the chosen web service and port for the app `shop`, whose services publish these container ports.
    fn chosen(services: &[(&str, &[u16])]) -> Option<String> {
        let port = |target: &u16| Port {
            address: None,
            published: 30000,
            target: *target,
            protocol: if *target == 7 {
                Protocol::Udp
            } else {
                Protocol::Tcp
            },
        };
        let services: BTreeMap<String, Vec<Port>> = services
            .iter()
            .map(|(name, targets)| ((*name).to_owned(), targets.iter().map(port).collect()))
            .collect();
        web_port("shop", &services).map(|(service, port)| format!("{service}:{}", port.target))
    }

    #[test]
    fn the_most_likely_web_port_is_chosen() {
        assert_eq!(chosen(&[("db", &[5432, 7]), ("proxy", &[443])]), None);
        assert_eq!(chosen(&[("a", &[22, 9001, 8384])]).unwrap(), "a:9001");
        assert_eq!(chosen(&[("a", &[9090]), ("b", &[3000])]).unwrap(), "b:3000");
        assert_eq!(chosen(&[("a", &[8080]), ("b", &[53, 80])]).unwrap(), "b:80");
        assert_eq!(chosen(&[("a", &[80]), ("shop", &[8123])]).unwrap(), "shop:8123");
    }

    #[test]
    fn extra_name_is_one_exact_name_that_bramble_does_not_use() {
        assert_eq!(extra_name("Wiki.Home.arpa.").unwrap(), "wiki.home.arpa");
        let long = "a.".repeat(127) + "lan";
        for text in [
            "",
            "wiki",
            "*.example.org",
            ".lan",
            "a..lan",
            "wiki.lan:80",
            "http://wiki.lan",
            "wiki.lan/a",
            "küche.lan",
            "10.0.0.1",
            "10.0x1",
            "[::1]",
            "home.LOCAL.",
            "a.localhost",
            "gateway.openfaas",
            long.as_str(),
        ] {
            assert!(extra_name(text).is_err(), "{text}");
        }
    }

    #[test]
    fn app_hostname_is_rejected_if_too_long_or_used_by_a_node() {
        assert_eq!(local_name("grafana", "home", |_| false).unwrap(), "grafana-home");
        assert!(local_name("grafana", "home", |name| name == "grafana-home").is_err());
        assert!(local_name(&"a".repeat(58), "home", |_| false).is_ok());
        assert!(local_name(&"a".repeat(59), "home", |_| false).is_err());
    }
}
