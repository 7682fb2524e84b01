//! Namespace limits: the resources that functions may use ([`Quota`]) and the addresses that they may connect to
//! ([`Egress`]).
//!
//! The `cluster` crate manages namespaces and their permissions, and `agent` enforces the limits on each node.

use std::{
    collections::BTreeSet,
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

use serde::{Deserialize, Serialize};

use crate::{
    Message, ToMessage, message,
    units::{Cpu, Memory},
};

/// The annotation with which a function overrides its namespace's default [`Egress`].
pub const ANNOTATION: &str = "bramble.egress";

/// Limits on the total resources of a namespace's functions. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Number of functions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub functions: Option<u32>,
    /// Number of desired replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Total memory requested by the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Memory>,
    /// Total CPU requested by the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Cpu>,
}

/// The addresses that functions can connect to, apart from the gateway. Written as `none`, or as a comma-separated list
/// of `internet`, `lan`, addresses and networks.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Egress {
    /// Public addresses outside the local network.
    pub internet: bool,
    /// The whole local network, including the nodes.
    pub lan: bool,
    /// Specific addresses and networks, whether local or public.
    pub networks: BTreeSet<Network>,
}

impl Egress {
    /// Allows the Internet, but not the local network.
    pub const INTERNET: Self = Self {
        internet: true,
        lan: false,
        networks: BTreeSet::new(),
    };

    /// Allows every destination.
    pub const ALL: Self = Self {
        internet: true,
        lan: true,
        networks: BTreeSet::new(),
    };

    /// Returns egress rules that allow every IPv4 address, but put the replica in an isolated network where other
    /// containers cannot connect to it.
    pub fn isolated() -> Self {
        Self {
            networks: BTreeSet::from([v4([0; 4], 0)]),
            ..Self::INTERNET
        }
    }

    /// Whether every destination is allowed.
    pub fn is_all(&self) -> bool {
        self.internet && self.lan
    }

    /// Whether these rules allow every destination that `other` allows.
    pub fn allows(&self, other: &Self) -> bool {
        (self.internet || !other.internet)
            && (self.lan || !other.lan)
            && other.networks.iter().all(|network| self.covers(*network))
    }

    /// Whether every address in `network` is allowed.
    pub fn covers(&self, network: Network) -> bool {
        let is_local = || LOCAL_NETWORKS.iter().any(|local| local.contains(network));
        // Only IPv4 addresses count as public, because devices on a home network may have public IPv6 addresses.
        let is_public = || {
            let overlaps = |local: &Network| local.contains(network) || network.contains(*local);
            network.first.is_ipv4() && !LOCAL_NETWORKS.iter().any(overlaps)
        };
        self.is_all()
            || self.networks.iter().any(|own| own.contains(network))
            || (self.lan && is_local())
            || (self.internet && is_public())
    }

    /// Returns the union.
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        Self {
            internet: self.internet || other.internet,
            lan: self.lan || other.lan,
            networks: &self.networks | &other.networks,
        }
    }

    /// Returns the intersection.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let own = self.networks.iter().filter(|network| other.covers(**network));
        let others = other.networks.iter().filter(|network| self.covers(**network));
        Self {
            internet: self.internet && other.internet,
            lan: self.lan && other.lan,
            networks: own.chain(others).copied().collect(),
        }
    }
}

/// An invalid egress destination.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct EgressError(String);

impl ToMessage for EgressError {
    fn message(&self) -> Message {
        message!(
            "namespaces.invalid-egress",
            "invalid destination `{text}`: use none, or a comma-separated list of internet, lan, \
                 addresses such as 192.168.1.20 and networks such as 10.0.0.0/24",
            text = self.0
        )
    }
}

impl FromStr for Egress {
    type Err = EgressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut egress = Self::default();
        if text.trim() == "none" {
            return Ok(egress);
        }
        for word in text.split(',').map(str::trim) {
            match word {
                "internet" => egress.internet = true,
                "lan" => egress.lan = true,
                network => _ = egress.networks.insert(network.parse()?),
            }
        }
        Ok(egress)
    }
}

impl fmt::Display for Egress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [(self.internet, "internet"), (self.lan, "lan")];
        let words = words.into_iter().filter(|(is_allowed, _)| *is_allowed);
        let words = words.map(|(_, word)| word.to_owned());
        let all: Vec<_> = words
            .chain(self.networks.iter().map(Network::to_string))
            .collect();
        if all.is_empty() {
            f.write_str("none")
        } else {
            f.write_str(&all.join(","))
        }
    }
}

travels_as_string!(Egress);

/// An IP address or a CIDR network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Network {
    first: IpAddr,
    length: u8,
}

travels_as_string!(Network);

/// Networks that are never on the Internet: private and link-local ones, the machine itself, multicast.
pub const LOCAL_NETWORKS: [Network; 13] = [
    v4([0, 0, 0, 0], 8),
    v4([10, 0, 0, 0], 8),
    v4([100, 64, 0, 0], 10),
    v4([127, 0, 0, 0], 8),
    v4([169, 254, 0, 0], 16),
    v4([172, 16, 0, 0], 12),
    v4([192, 168, 0, 0], 16),
    v4([198, 18, 0, 0], 15),
    v4([224, 0, 0, 0], 3),
    v6(0, 8),
    v6(0xfc00, 7),
    v6(0xfe80, 10),
    v6(0xff00, 8),
];

const fn v4(first: [u8; 4], length: u8) -> Network {
    let [a, b, c, d] = first;
    Network {
        first: IpAddr::V4(Ipv4Addr::new(a, b, c, d)),
        length,
    }
}

const fn v6(first: u16, length: u8) -> Network {
    Network {
        first: IpAddr::V6(Ipv6Addr::new(first, 0, 0, 0, 0, 0, 0, 0)),
        length,
    }
}

impl Network {
    /// Returns the network's first address.
    pub const fn first(self) -> IpAddr {
        self.first
    }

    /// Returns the length of the network's prefix.
    pub const fn length(self) -> u8 {
        self.length
    }

    /// Whether this network contains every address in `other`.
    pub fn contains(self, other: Self) -> bool {
        self.first.is_ipv4() == other.first.is_ipv4()
            && self.length <= other.length
            && network_address(other.first, self.length) == self.first
    }
}

/// Creates a network that contains a single address.
impl From<IpAddr> for Network {
    fn from(first: IpAddr) -> Self {
        let length = max_prefix_length(first);
        Self { first, length }
    }
}

/// Masks `address` to a prefix of `length` bits.
fn network_address(address: IpAddr, length: u8) -> IpAddr {
    match address {
        IpAddr::V4(address) => {
            let mask = u32::MAX.checked_shl(32 - u32::from(length)).unwrap_or(0);
            IpAddr::V4(Ipv4Addr::from_bits(address.to_bits() & mask))
        }
        IpAddr::V6(address) => {
            let mask = u128::MAX.checked_shl(128 - u32::from(length)).unwrap_or(0);
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & mask))
        }
    }
}

fn max_prefix_length(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

impl FromStr for Network {
    type Err = EgressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || EgressError(text.chars().take(64).collect());
        let (address, length) = match text.split_once('/') {
            Some((address, length)) => (address, Some(length)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        let length = length.map_or(Ok(max_prefix_length(address)), str::parse);
        let length = length.ok().filter(|length| *length <= max_prefix_length(address));
        let length = length.ok_or_else(invalid)?;
        Ok(Self {
            first: network_address(address, length),
            length,
        })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.length == max_prefix_length(self.first) {
            write!(f, "{}", self.first)
        } else {
            write!(f, "{}/{}", self.first, self.length)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn egress(text: &str) -> Egress {
        text.parse().unwrap()
    }

    #[test]
    fn egress_is_parsed_and_formatted() {
        assert_eq!(egress("none"), Egress::default());
        assert_eq!(egress("internet"), Egress::INTERNET);
        assert_eq!(egress("lan, internet"), Egress::ALL);
        for (input, expected) in [
            ("none", "none"),
            (" 192.168.1.20 ,lan", "lan,192.168.1.20"),
            ("10.0.0.7/24", "10.0.0.0/24"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("fd00::1/8,::1", "::1,fd00::/8"),
        ] {
            assert_eq!(egress(input).to_string(), expected);
            assert_eq!(egress(expected), egress(input));
        }
        assert_eq!(serde_json::to_string(&Egress::ALL).unwrap(), r#""internet,lan""#);
    }

    #[test]
    fn invalid_destinations_are_rejected_with_examples() {
        for text in [
            "",
            "all",
            "none,lan",
            "lan,",
            "10.0.0.0/33",
            "10.0.0/24",
            "::1/129",
            "10.0.0.1:80",
        ] {
            let error = text.parse::<Egress>().unwrap_err().to_string();
            assert!(error.contains("10.0.0.0/24"), "{text}: {error}");
        }
    }

    #[test]
    fn requested_egress_must_be_a_subset_of_the_allowed_egress() {
        for (allowed, requested) in [
            ("none", "none"),
            ("internet", "none"),
            ("internet,lan", "internet"),
            ("internet,lan", "lan,2001:db8::1"),
            ("lan", "192.168.1.20"),
            ("10.0.0.0/24", "10.0.0.7,10.0.0.8/29"),
            ("internet", "1.1.1.1"),
        ] {
            assert!(
                egress(allowed).allows(&egress(requested)),
                "{allowed}: {requested}"
            );
        }
        for (allowed, requested) in [
            ("none", "internet"),
            ("internet", "lan"),
            ("internet", "192.168.1.20"),
            ("internet", "0.0.0.0/0"),
            ("internet", "2001:db8::1"),
            ("internet", "169.254.169.254"),
            ("lan", "1.1.1.1"),
            ("10.0.0.7", "10.0.0.0/24"),
            ("10.0.0.0/24", "lan"),
        ] {
            assert!(
                !egress(allowed).allows(&egress(requested)),
                "{allowed}: {requested}"
            );
        }
    }

    #[test]
    fn egress_intersection_and_union_are_computed() {
        for (one, other, both, either) in [
            ("internet,lan", "lan", "lan", "internet,lan"),
            ("lan", "internet", "none", "internet,lan"),
            ("lan", "10.0.0.7,1.1.1.1", "10.0.0.7", "lan,1.1.1.1,10.0.0.7"),
            ("10.0.0.0/8", "10.0.0.7", "10.0.0.7", "10.0.0.0/8,10.0.0.7"),
        ] {
            let (one, other) = (egress(one), egress(other));
            assert_eq!(one.intersection(&other), egress(both));
            assert_eq!(other.intersection(&one), egress(both));
            assert_eq!(one.union(&other), egress(either));
        }
    }
}
