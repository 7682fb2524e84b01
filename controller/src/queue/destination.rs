//! Recognises the addresses that only this node can reach, where no callback may go.
//!
//! Services there trust whoever can connect, so a callback would bypass the protection of functions, and reach the
//! unpublished ports of apps. Other nodes' containers have no route from here.

use std::net::IpAddr;

use api::access::namespaces::Network;
use if_addrs::IfAddr;

/// The networks that this node is connected to.
#[derive(Debug, Default)]
pub(super) struct Attached {
    /// The networks of Docker's bridges.
    pub(super) containers: Vec<Network>,
    /// All other networks.
    pub(super) others: Vec<Network>,
}

impl Attached {
    /// Reads the networks from the node's interfaces.
    pub(super) fn read() -> std::io::Result<Self> {
        let mut attached = Self::default();
        for interface in if_addrs::get_if_addrs()? {
            let network = match &interface.addr {
                IfAddr::V4(address) => format!("{}/{}", address.ip, address.prefixlen),
                IfAddr::V6(address) => format!("{}/{}", address.ip, address.prefixlen),
            };
            let list = if is_docker_bridge(&interface.name) {
                &mut attached.containers
            } else {
                &mut attached.others
            };
            list.extend(network.parse::<Network>());
        }
        Ok(attached)
    }

    /// Returns whether `address` is a loopback, link-local or container address, in any notation.
    pub(super) fn is_internal(&self, address: IpAddr) -> bool {
        let address = match address {
            // This also turns `::` and `::1` into addresses of 0.0.0.0/8.
            IpAddr::V6(v6) => v6.to_ipv4().map_or(address, IpAddr::V4),
            IpAddr::V4(_) => address,
        };
        let is_special = match address {
            // Linux treats 0.0.0.0 as the machine itself.
            IpAddr::V4(v4) => v4.is_loopback() || v4.is_link_local() || v4.octets()[0] == 0,
            IpAddr::V6(v6) => v6.is_unicast_link_local(),
        };
        is_special
            || self
                .containers
                .iter()
                .any(|network| network.contains(address.into()))
    }
}

/// Docker names a bridge after the first twelve digits of its network's id.
fn is_docker_bridge(interface: &str) -> bool {
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    interface.starts_with("docker") || interface.strip_prefix("br-").is_some_and(is_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_addresses_are_recognised_in_any_notation() {
        let attached = Attached {
            containers: vec!["172.18.0.1/16".parse().unwrap(), "fd00:18::1/64".parse().unwrap()],
            others: vec!["192.168.1.5/24".parse().unwrap()],
        };
        let internal = "127.0.0.1 127.9.9.9 ::1 ::ffff:127.0.0.1 ::127.0.0.1 0.0.0.0 0.1.2.3 :: ::ffff:0.0.0.0 \
                        169.254.1.1 ::ffff:169.254.1.1 fe80::1 172.18.0.1 172.18.3.4 ::ffff:172.18.0.2 fd00:18::2";
        let external =
            "192.168.1.5 192.168.1.20 ::ffff:192.168.1.20 172.19.0.2 203.0.113.9 2001:db8::1 fd00::2";
        for (addresses, expected) in [(internal, true), (external, false)] {
            for address in addresses.split_whitespace() {
                assert_eq!(
                    attached.is_internal(address.parse().unwrap()),
                    expected,
                    "{address}"
                );
            }
        }
    }

    #[test]
    fn bridges_to_the_local_network_are_not_dockers() {
        let names = [
            "docker0",
            "docker_gwbridge",
            "br-0123456789ab",
            "br-lan",
            "br0",
            "eth0",
        ];
        assert_eq!(
            names.map(is_docker_bridge),
            [true, true, true, false, false, false]
        );
    }
}
