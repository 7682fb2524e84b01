//! Selects the network interfaces to use. Container and virtual machine interfaces are excluded, because other machines
//! cannot reach their addresses.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use if_addrs::{IfAddr, IfOperStatus, Interface};

use super::{Network, Reach};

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
    /// The interface's name.
    pub name: &'a str,
    /// Whether it is the loopback interface.
    pub loopback: bool,
    /// Whether it is a bridge without an uplink: all of its ports belong to containers or virtual machines.
    pub is_private_bridge: bool,
    /// Whether it is a bridge port, in which case the address belongs to the bridge.
    pub is_bridge_port: bool,
}

const SYS_NET: &str = "/sys/class/net";

/// The name prefix of the host side of a container's veth pair.
const VETH: &str = "veth";

fn sysfs_path(interface: &str, file: &str) -> PathBuf {
    Path::new(SYS_NET).join(interface).join(file)
}

fn names_in(directory: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

/// Returns the names of all interfaces on this machine, including those without an address.
pub fn all() -> BTreeSet<String> {
    names_in(Path::new(SYS_NET)).collect()
}

/// Returns whether an interface belongs to a VPN or a virtual machine.
pub(super) fn is_tunnel(interface: &str) -> bool {
    // The link types of WireGuard and PPP.
    let has_tunnel_type = |kind: String| matches!(kind.trim(), "65534" | "512");
    sysfs_path(interface, "tun_flags").exists()
        || fs::read_to_string(sysfs_path(interface, "type")).is_ok_and(has_tunnel_type)
}

fn is_private_bridge(interface: &str) -> bool {
    let mut ports = names_in(&sysfs_path(interface, "brif"));
    sysfs_path(interface, "bridge").exists() && ports.all(|port| port.starts_with(VETH) || is_tunnel(&port))
}

/// Returns whether an interface is Ethernet or Wi-Fi, or is a bridge, bond or VLAN on top of one.
fn is_lan(interface: &str) -> bool {
    if interface.starts_with(VETH) || interface.starts_with("docker") || is_tunnel(interface) {
        return false;
    }
    ["eth", "en", "wl"]
        .iter()
        .any(|prefix| interface.starts_with(prefix))
        || sysfs_path(interface, "device").exists()
        || names_in(&sysfs_path(interface, "")).any(|name| name.strip_prefix("lower_").is_some_and(is_lan))
}

/// A subnet of an Ethernet or Wi-Fi interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Subnet {
    pub(crate) interface: String,
    pub(crate) index: u32,
    /// This machine's address there.
    pub(crate) address: IpAddr,
    pub(crate) network: api::access::namespaces::Network,
}

/// Returns the subnets of this machine's Ethernet and Wi-Fi interfaces, the best first.
pub(crate) fn subnets() -> Vec<Subnet> {
    subnets_of(if_addrs::get_if_addrs().unwrap_or_default())
}

/// Returns the addresses on which a port can be published.
pub(crate) fn addresses_of(interfaces: &[Interface]) -> impl Iterator<Item = IpAddr> {
    interfaces
        .iter()
        .map(Interface::ip)
        .filter(|address| match address {
            IpAddr::V4(address) => !address.is_loopback(),
            IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
        })
}

/// Like [`subnets`], for interfaces that have already been listed.
pub(crate) fn subnets_of(mut interfaces: Vec<Interface>) -> Vec<Subnet> {
    interfaces.retain(|interface| is_lan(&interface.name));
    interfaces.sort_by_cached_key(preference);
    let subnets = interfaces.into_iter().filter_map(|interface| {
        Some(Subnet {
            index: interface.index?,
            address: interface.ip(),
            network: format!("{}/{}", interface.ip(), prefix_length(&interface))
                .parse()
                .ok()?,
            interface: interface.name,
        })
    });
    subnets.collect()
}

fn prefix_length(interface: &Interface) -> u8 {
    match &interface.addr {
        IfAddr::V4(address) => address.prefixlen,
        IfAddr::V6(address) => address.prefixlen,
    }
}

fn is_up(interface: &Interface) -> bool {
    // Treat an unknown state as up. Some drivers report no state, and an interface that has an address is probably up.
    matches!(interface.oper_status, IfOperStatus::Up | IfOperStatus::Unknown)
}

/// The sort key that puts the best address first: the LAN before a VPN, IPv4 before IPv6, and Ethernet before Wi-Fi.
fn preference(interface: &Interface) -> impl Ord + use<> {
    let name = interface.name.clone();
    (
        interface.is_loopback(),
        !is_up(interface),
        is_tunnel(&name),
        Reverse(Reach::of(interface.ip())),
        name.starts_with("wl"),
        name,
        interface.ip(),
    )
}

impl Interfaces {
    /// Returns whether this interface is selected.
    pub fn include(&self, facts: &Facts<'_>) -> bool {
        if !self.only.is_empty() {
            return self.only.contains(facts.name);
        }
        if facts.loopback {
            return self.loopback;
        }
        !(facts.is_private_bridge
            || facts.is_bridge_port
            || facts.name.starts_with(VETH)
            || facts.name.starts_with("docker"))
    }

    /// Returns whether a selected interface is up and has an address. `cluster::nodes::bootstrap` uses this as the link
    /// state.
    pub fn link_is_up(&self) -> bool {
        self.selected().iter().any(is_up)
    }

    /// Returns the addresses at which other hosts may reach this machine.
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        self.selected().iter().map(Interface::ip).collect()
    }

    /// Returns the connected networks that support multicast, the preferred ones first.
    pub fn networks(&self) -> Vec<Network> {
        let mut networks: Vec<Network> = Vec::new();
        for interface in self.selected() {
            let Some(index) = interface
                .index
                .filter(|_| is_up(&interface) && !interface.is_p2p())
            else {
                continue;
            };
            let prefix = prefix_length(&interface);
            let address = interface.ip();
            match networks.iter_mut().find(|network| network.index == index) {
                Some(network) => _ = network.addresses.insert(address, prefix),
                None => networks.push(Network {
                    interface: interface.name,
                    index,
                    addresses: BTreeMap::from([(address, prefix)]),
                }),
            }
        }
        networks
    }

    /// Returns the address to advertise.
    pub(crate) fn best(&self, port: u16) -> SocketAddr {
        let best = self.selected().first().map(Interface::ip);
        SocketAddr::new(best.unwrap_or(Ipv4Addr::LOCALHOST.into()), port)
    }

    /// Returns the addresses of the selected interfaces, the best first.
    fn selected(&self) -> Vec<Interface> {
        let mut interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        interfaces.retain(|interface| self.is_selected(interface));
        interfaces.sort_by_cached_key(preference);
        interfaces
    }

    pub(super) fn is_selected(&self, interface: &Interface) -> bool {
        let name = &interface.name;
        // A Pi can have a hundred veth interfaces, so they are excluded without reading sysfs.
        let is_container = name.starts_with(VETH);
        self.include(&Facts {
            name,
            loopback: interface.is_loopback(),
            is_private_bridge: !is_container && is_private_bridge(name),
            is_bridge_port: !is_container && sysfs_path(name, "brport").exists(),
        })
    }
}

/// The address that this node advertises.
#[derive(Clone, Debug)]
pub enum OwnAddress {
    /// A fixed address.
    Fixed(SocketAddr),
    /// The current address of these interfaces, with this port.
    Dynamic(Interfaces, u16),
}

impl OwnAddress {
    /// Returns the current address, or loopback if the machine has no other.
    pub fn current(&self) -> SocketAddr {
        match self {
            Self::Fixed(address) => *address,
            Self::Dynamic(interfaces, port) => interfaces.best(*port),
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
            is_private_bridge: false,
            is_bridge_port: false,
        }
    }

    #[test]
    fn real_interfaces_are_selected_and_docker_interfaces_are_not() {
        let defaults = Interfaces::default();
        for real in [
            "eth0",
            "end0",
            "wlan0",
            "enx001122334455",
            "usb0",
            "br0",
            "br-lan",
        ] {
            assert!(defaults.include(&plain(real)), "{real}");
        }
        for docker_interface in ["docker0", "docker_gwbridge", "veth12ab34c"] {
            assert!(!defaults.include(&plain(docker_interface)), "{docker_interface}");
        }
    }

    #[test]
    fn private_bridges_and_bridge_ports_are_excluded_regardless_of_name() {
        let defaults = Interfaces::default();
        assert!(!defaults.include(&Facts {
            is_private_bridge: true,
            ..plain("lan")
        }));
        assert!(!defaults.include(&Facts {
            is_bridge_port: true,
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
        let with_loopback = Interfaces {
            loopback: true,
            ..Interfaces::default()
        };
        assert!(with_loopback.include(&lo) && with_loopback.include(&plain("eth0")));
    }

    #[test]
    fn explicit_interface_list_overrides_the_default_selection() {
        let list = Interfaces {
            only: BTreeSet::from(["veth1".to_owned(), "br-lan".to_owned()]),
            loopback: true,
        };
        assert!(list.include(&plain("veth1")));
        assert!(list.include(&Facts {
            is_private_bridge: true,
            ..plain("br-lan")
        }));
        assert!(!list.include(&plain("eth0")));
        assert!(!list.include(&Facts {
            loopback: true,
            ..plain("lo")
        }));
    }
}
