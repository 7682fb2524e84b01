//! Reports whether this Pi is using its fixed address. Does no I/O.

use std::{fmt, net::Ipv4Addr};

use super::Address;
use crate::apply::Assignment;

/// A network interface of this Pi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The interface name, such as `eth0`.
    pub name: String,
    /// The MAC address, in lower case.
    pub mac: String,
    /// Whether the interface has been connected for long enough to have an address.
    pub is_settled: bool,
}

/// The reason why this Pi does not have a fixed address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The interface is connected but did not get the address, which suggests that another device uses it.
    InUse(Ipv4Addr),
    /// The address is meant for an interface that this Pi does not have.
    NoInterface(Assignment),
    /// The card lists addresses only for other Pis.
    NotListed {
        /// This Pi's serial number.
        serial: String,
    },
}

/// Returns the fixed-address assignment that networkd applies to `interface`.
pub fn assigned<'a>(assignments: &'a [Assignment], interface: &Interface) -> Option<&'a Assignment> {
    assignments
        .iter()
        .find(|assignment| assignment.interface == interface.name || assignment.interface == interface.mac)
}

/// Compares the fixed addresses configured on the card with this Pi's actual addresses. Call this only if the card
/// configures a fixed address.
pub fn check(
    assignments: &[Assignment],
    interfaces: &[Interface],
    addresses: &[Address],
    serial: &str,
) -> Option<Problem> {
    let mut configured = interfaces
        .iter()
        .filter_map(|interface| Some((interface, assigned(assignments, interface)?.address.ip)))
        .peekable();
    if configured.peek().is_none() {
        return Some(
            match assignments
                .iter()
                .find(|candidate| !crate::card::is_mac(&candidate.interface))
            {
                Some(assignment) => Problem::NoInterface(assignment.clone()),
                None => Problem::NotListed {
                    serial: serial.to_owned(),
                },
            },
        );
    }
    configured
        .find(|(interface, ip)| interface.is_settled && addresses.iter().all(|address| address.ip != *ip))
        .map(|(_, ip)| Problem::InUse(ip))
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse(ip) => write!(
                f,
                "The fixed address {ip} is already in use by another device. Give each Pi its own address in \
                 bramble.toml, then restart this Pi."
            ),
            Self::NoInterface(Assignment { interface, address }) => write!(
                f,
                "The fixed address {address} is not used, because this Pi has no interface {interface}. To use \
                 another interface, list its MAC address under addresses in bramble.toml."
            ),
            Self::NotListed { serial } => write!(
                f,
                "This Pi is not listed under addresses in bramble.toml, so it uses DHCP. To give it a fixed \
                 address, add its name or its serial number ({serial})."
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::card::FixedAddress;

    #[test]
    fn status_explains_why_a_fixed_address_is_not_in_use() {
        let (own, other) = ("b8:27:eb:00:00:01", "b8:27:eb:00:00:02");
        for (interface, is_settled, actual, expected) in [
            ("eth0", true, [10, 0, 0, 5], None),
            (own, true, [10, 0, 0, 5], None),
            ("eth0", false, [169, 254, 1, 1], None),
            ("eth0", true, [169, 254, 1, 1], Some("10.0.0.5 is already in use")),
            (own, true, [169, 254, 1, 1], Some("10.0.0.5 is already in use")),
            ("wlan0", true, [10, 0, 0, 99], Some("has no interface wlan0")),
            (other, true, [10, 0, 0, 99], Some("serial number (abcd0001)")),
        ] {
            let assignment = Assignment {
                interface: interface.to_owned(),
                address: FixedAddress::parse("10.0.0.5/24").unwrap(),
            };
            let cable = Interface {
                name: "eth0".to_owned(),
                mac: own.to_owned(),
                is_settled,
            };
            let address = Address {
                ip: actual.into(),
                prefix: 24,
                is_wifi: false,
            };
            match (check(&[assignment], &[cable], &[address], "abcd0001"), expected) {
                (Some(problem), Some(part)) => assert!(problem.to_string().contains(part), "{problem}"),
                (problem, expected) => assert!(
                    problem.is_none() && expected.is_none(),
                    "{interface}: {problem:?}"
                ),
            }
        }
    }
}
