//! Describes a network that this machine is connected to, and chooses addresses on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

/// How widely an address can be used, from least to most. IPv4 ranks highest, because users test their networks with
/// it. Link-local addresses are a fallback that works without a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// fe80::/10, which browsers do not accept.
    LinkLocalV6,
    /// 169.254/16, to which many computers have no route.
    LinkLocalV4,
    /// Any other IPv6 address.
    V6,
    /// Any other IPv4 address.
    V4,
}

impl Reach {
    /// Classifies an address.
    pub fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V6(address) if address.is_unicast_link_local() => Self::LinkLocalV6,
            IpAddr::V4(address) if address.is_link_local() => Self::LinkLocalV4,
            IpAddr::V6(_) => Self::V6,
            IpAddr::V4(_) => Self::V4,
        }
    }
}

/// One interface and its addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The interface's name.
    pub interface: String,
    /// The interface's index.
    pub index: u32,
    /// This machine's addresses, with the lengths of their prefixes.
    pub addresses: BTreeMap<IpAddr, u8>,
}

impl Network {
    /// Returns this machine's address in the subnet of `other`.
    pub fn address_in_subnet_of(&self, other: IpAddr) -> Option<IpAddr> {
        let shares_subnet = |own: IpAddr, prefix: u8| match (own, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= prefix.into()
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= prefix.into()
            }
            _ => false,
        };
        self.addresses
            .iter()
            .find_map(|(own, prefix)| shares_subnet(*own, *prefix).then_some(*own))
    }

    /// Returns whether `other` is reached directly through this interface.
    pub fn contains(&self, other: SocketAddr) -> bool {
        match other {
            SocketAddr::V6(other) if other.ip().is_unicast_link_local() => other.scope_id() == self.index,
            other => self.address_in_subnet_of(other.ip().to_canonical()).is_some(),
        }
    }

    /// Returns the addresses to publish. Many clients try only one IPv4 address, so a link-local IPv4 address is
    /// omitted if the interface also has a routable one.
    pub fn published(&self) -> BTreeSet<IpAddr> {
        let addresses = self.addresses.keys().copied();
        let has_ordinary = addresses.clone().any(|address| Reach::of(address) == Reach::V4);
        addresses
            .filter(|address| !has_ordinary || Reach::of(*address) != Reach::LinkLocalV4)
            .collect()
    }

    /// Returns an address of this machine that `visitor`, and other devices on the same network, can use in a URL.
    /// `networks` must be in order of preference.
    pub fn address_for(networks: &[Self], visitor: SocketAddr) -> Option<IpAddr> {
        let network = networks
            .iter()
            .find(|network| network.contains(visitor))
            .or(networks.first())?;
        let same_subnet = network
            .address_in_subnet_of(visitor.ip().to_canonical())
            .filter(IpAddr::is_ipv4);
        let best = || {
            network
                .addresses
                .keys()
                .copied()
                .max_by_key(|address| Reach::of(*address))
        };
        same_subnet
            .or_else(best)
            .filter(|address| Reach::of(*address) != Reach::LinkLocalV6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(index: u32, addresses: &[(&str, u8)]) -> Network {
        let addresses = addresses
            .iter()
            .map(|(address, prefix)| (address.parse().unwrap(), *prefix));
        Network {
            interface: format!("eth{index}"),
            index,
            addresses: addresses.collect(),
        }
    }

    #[test]
    fn link_local_ipv4_is_published_only_as_a_fallback() {
        let count = |addresses| network(1, addresses).published().len();
        assert_eq!(count(&[("169.254.1.1", 16), ("fe80::1", 64)]), 2);
        assert_eq!(
            count(&[("169.254.1.1", 16), ("fe80::1", 64), ("192.168.1.2", 24)]),
            2
        );
    }

    #[test]
    fn chosen_address_is_on_the_same_network_as_the_visitor() {
        let networks = [
            network(1, &[("10.0.0.2", 24), ("169.254.1.1", 16), ("fe80::1", 64)]),
            network(2, &[("192.168.1.2", 24), ("2001:db8::2", 64), ("fe80::2", 64)]),
            network(3, &[("fe80::3", 64)]),
        ];
        for (visitor, expected) in [
            ("192.168.1.9:1", Some("192.168.1.2")),
            ("[::ffff:192.168.1.9]:1", Some("192.168.1.2")),
            ("[2001:db8::9]:1", Some("192.168.1.2")),
            ("[fe80::9%2]:1", Some("192.168.1.2")),
            ("169.254.9.9:1", Some("169.254.1.1")),
            ("172.16.0.9:1", Some("10.0.0.2")),
            ("[fe80::9%3]:1", None),
        ] {
            let address = Network::address_for(&networks, visitor.parse().unwrap());
            assert_eq!(
                address.map(|address| address.to_string()).as_deref(),
                expected,
                "{visitor}"
            );
        }
    }
}
