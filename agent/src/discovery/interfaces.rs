//! Selects the network interfaces to use. Bridges, their ports and Docker's interfaces are excluded, because other
//! machines cannot use their addresses.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
};

use if_addrs::{IfOperStatus, Interface};

/// Selects the network interfaces to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Interfaces {
    /// Restricts the selection to these interfaces, of any kind. If empty, all real interfaces are used.
    pub only: BTreeSet<String>,
    /// Whether to include loopback, for nodes that share a machine.
    pub loopback: bool,
}

/// The relevant facts about one interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts<'a> {
    /// Its name.
    pub name: &'a str,
    /// Whether it is the loopback interface.
    pub loopback: bool,
    /// Whether it is a bridge.
    pub bridge: bool,
    /// Whether it is a bridge port, in which case the address belongs to the bridge.
    pub member: bool,
}

/// Returns the names of all interfaces on this machine, including those without an address.
pub fn all() -> BTreeSet<String> {
    let listed = std::fs::read_dir("/sys/class/net")
        .into_iter()
        .flatten()
        .flatten();
    listed
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

/// The prefixes of Docker's interfaces: the default bridge, network bridges, and the host side of veth pairs.
const DOCKERS: [&str; 3] = ["docker", "br-", "veth"];

impl Interfaces {
    /// Returns whether this interface is selected.
    pub fn include(&self, facts: &Facts<'_>) -> bool {
        if !self.only.is_empty() {
            return self.only.contains(facts.name);
        }
        if facts.loopback {
            return self.loopback;
        }
        let dockers = DOCKERS.iter().any(|prefix| facts.name.starts_with(prefix));
        !(facts.bridge || facts.member || dockers)
    }

    /// Returns whether a selected interface is up and has an address. `cluster::nodes::bootstrap` uses this as the link
    /// state.
    pub fn link_is_up(&self) -> bool {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        interfaces.iter().any(|interface| {
            // Some drivers do not report a state, in which case having an address is the best indicator.
            let up = matches!(interface.oper_status, IfOperStatus::Up | IfOperStatus::Unknown);
            up && self.counts(interface)
        })
    }

    /// The addresses at which others may reach this machine.
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let counting = interfaces.iter().filter(|interface| self.counts(interface));
        counting.map(Interface::ip).collect()
    }

    /// Returns the address to advertise. Prefers Ethernet to Wi-Fi and IPv4 to IPv6, and otherwise takes the first by
    /// name.
    pub(crate) fn best(&self, port: u16) -> SocketAddr {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let counting = interfaces.iter().filter(|interface| self.counts(interface));
        let best = counting.min_by_key(|interface| {
            let (ip, name) = (interface.ip(), interface.name.clone());
            let link_local = match ip {
                IpAddr::V4(ip) => ip.is_link_local(),
                IpAddr::V6(ip) => ip.is_unicast_link_local(),
            };
            let wireless = name.starts_with("wl");
            (
                interface.is_loopback(),
                link_local,
                ip.is_ipv6(),
                wireless,
                name,
                ip,
            )
        });
        match best.map(Interface::ip) {
            Some(ip) => SocketAddr::new(ip, port),
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        }
    }

    pub(super) fn counts(&self, interface: &Interface) -> bool {
        let of = |what: &str| {
            Path::new("/sys/class/net")
                .join(&interface.name)
                .join(what)
                .exists()
        };
        self.include(&Facts {
            name: &interface.name,
            loopback: interface.is_loopback(),
            bridge: of("bridge"),
            member: of("brport"),
        })
    }
}

/// The address that this node advertises.
#[derive(Clone, Debug)]
pub enum OwnAddress {
    /// A fixed address.
    Fixed(SocketAddr),
    /// The current address of these interfaces, with this port.
    Of(Interfaces, u16),
}

impl OwnAddress {
    /// Returns the current address, or loopback if the machine has no other.
    pub fn now(&self) -> SocketAddr {
        match self {
            Self::Fixed(address) => *address,
            Self::Of(interfaces, port) => interfaces.best(*port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(name: &str) -> Facts<'_> {
        Facts {
            name,
            loopback: false,
            bridge: false,
            member: false,
        }
    }

    #[test]
    fn real_interfaces_are_selected_and_docker_interfaces_are_not() {
        let usual = Interfaces::default();
        for real in ["eth0", "end0", "wlan0", "enx001122334455", "usb0", "bridge-less0"] {
            assert!(usual.include(&plain(real)), "{real}");
        }
        for dockers in ["docker0", "docker_gwbridge", "br-0a1b2c3d4e5f", "veth12ab34c"] {
            assert!(!usual.include(&plain(dockers)), "{dockers}");
        }
    }

    #[test]
    fn bridges_and_their_ports_are_excluded_regardless_of_name() {
        let usual = Interfaces::default();
        assert!(!usual.include(&Facts {
            bridge: true,
            ..plain("lan")
        }));
        assert!(!usual.include(&Facts {
            member: true,
            ..plain("eth0")
        }));
    }

    #[test]
    fn loopback_is_selected_only_on_request() {
        let lo = Facts {
            loopback: true,
            ..plain("lo")
        };
        assert!(!Interfaces::default().include(&lo));
        let asked = Interfaces {
            loopback: true,
            ..Interfaces::default()
        };
        assert!(asked.include(&lo) && asked.include(&plain("eth0")));
    }

    #[test]
    fn an_explicit_list_overrides_the_default_selection() {
        let list = Interfaces {
            only: BTreeSet::from(["veth1".to_owned(), "br-lan".to_owned()]),
            loopback: true,
        };
        assert!(list.include(&plain("veth1")));
        assert!(list.include(&Facts {
            bridge: true,
            ..plain("br-lan")
        }));
        assert!(!list.include(&plain("eth0")));
        assert!(!list.include(&Facts {
            loopback: true,
            ..plain("lo")
        }));
    }
}
