//! Applies a function's network rules to the callbacks that the function requests.
//!
//! The leader sends callbacks from outside the function's restricted network, so no firewall rule applies to them.
//! Instead, each call records which function queued it, and the leader connects only to addresses that this function
//! could reach.

use std::net::{IpAddr, SocketAddr};

use api::{
    Egress, FunctionName, Message, ToMessage, access::namespaces::Network, message, protection::CALLER_HEADER,
};
use cluster::State;
use http::{HeaderName, HeaderValue, Uri};
use if_addrs::IfAddr;
use outbound::host_and_port;
use tokio::net::lookup_host;

/// The header that names the function whose egress rules apply to a callback. Only nodes set it, and functions never
/// receive this value. It shares its name with [`CALLER_HEADER`], because older nodes and stored calls use that name.
pub const EGRESS_OWNER: HeaderName = HeaderName::from_static(CALLER_HEADER);

/// The value of [`EGRESS_OWNER`] when a node cannot identify the calling container on a restricted network.
pub const UNKNOWN_CALLER: HeaderValue = HeaderValue::from_static("?");

/// Returns the egress rules for a call with this [`EGRESS_OWNER`] header, or `None` if the call's callback may go to any
/// address.
pub(super) fn rules(state: &State, caller: Option<&HeaderValue>) -> Option<Egress> {
    let name = caller?
        .to_str()
        .ok()
        .and_then(|name| name.parse::<FunctionName>().ok());
    match name.and_then(|name| state.function(&name)) {
        Some(function) => state.egress_limit(&function.spec),
        // Block everything, because the function's rules are unknown. It may have been removed.
        None => Some(Egress::default()),
    }
}

/// Why a callback is not sent.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub(super) struct Blocked(Egress);

impl ToMessage for Blocked {
    fn message(&self) -> Message {
        message!(
            "queue.callback-blocked",
            "the function that queued the call may not reach this address (its egress is {egress}); ask an admin \
             to allow it",
            egress = self.0
        )
    }
}

/// Resolves the host of `url` and returns the addresses that `egress` allows. The caller must connect to exactly these,
/// because a second lookup could return different addresses. The list is empty if the name does not resolve.
pub(super) async fn addresses(url: &Uri, egress: &Egress) -> Result<Vec<SocketAddr>, Blocked> {
    // If all egress is blocked, skip the DNS lookup too, because even a lookup sends data to a name server.
    if *egress == Egress::default() {
        return Err(Blocked(egress.clone()));
    }
    let Ok(found) = lookup_host(host_and_port(url)).await else {
        return Ok(Vec::new());
    };
    let attached = attached_networks();
    let allowed: Vec<_> = found
        .filter(|address| reaches(egress, address.ip(), &attached))
        .collect();
    if allowed.is_empty() {
        Err(Blocked(egress.clone()))
    } else {
        Ok(allowed)
    }
}

/// Rejects a callback URL that `egress` blocks. Does no DNS lookup, so a URL with a host name may still be blocked
/// later.
pub(super) fn check(url: &Uri, egress: &Egress) -> Result<(), Blocked> {
    let is_blocked = |address| !reaches(egress, address, &attached_networks());
    if *egress == Egress::default() || host_and_port(url).0.parse().is_ok_and(is_blocked) {
        Err(Blocked(egress.clone()))
    } else {
        Ok(())
    }
}

/// Returns whether a container restricted by `egress` could connect to `address`. `attached` lists the networks that
/// the node is directly connected to.
fn reaches(egress: &Egress, address: IpAddr, attached: &[Network]) -> bool {
    let address = address.to_canonical();
    let target = Network::from(address);
    let mut listed = egress.networks.iter().filter(|network| network.contains(target));
    if address.is_ipv6() {
        // Restricted container networks have no IPv6.
        false
    } else if address.is_loopback() || address.is_unspecified() {
        // These addresses lead to the leader's own services, which no container can reach. Allow them only if the rules
        // list a loopback address explicitly.
        listed.any(|network| network.first().is_loopback())
    } else if attached.iter().any(|network| network.contains(target)) {
        egress.lan || listed.next().is_some()
    } else {
        egress.covers(target)
    }
}

/// Returns the networks that this node is on. They are treated as local even if their addresses are public.
fn attached_networks() -> Vec<Network> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let networks = interfaces.filter_map(|interface| match interface.addr {
        IfAddr::V4(address) => format!("{}/{}", address.ip, address.prefixlen).parse().ok(),
        IfAddr::V6(_) => None,
    });
    networks.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callbacks_follow_the_functions_egress_rules() {
        let attached = ["198.51.100.7/24".parse().unwrap()];
        for (egress, address, expected) in [
            ("internet", "203.0.113.9", true),
            ("internet", "192.168.1.20", false),
            ("internet", "::ffff:192.168.1.20", false),
            ("internet", "198.51.100.9", false),
            ("internet", "127.0.0.1", false),
            ("internet", "0.0.0.0", false),
            ("internet", "2001:db8::1", false),
            ("lan", "192.168.1.20", true),
            ("lan", "198.51.100.9", true),
            ("lan", "203.0.113.9", false),
            ("lan", "127.0.0.1", false),
            ("0.0.0.0/0", "127.0.0.1", false),
            ("192.168.1.20", "192.168.1.20", true),
            ("192.168.1.20", "192.168.1.21", false),
            ("127.0.0.1", "127.0.0.1", true),
            ("none", "203.0.113.9", false),
        ] {
            let reaches = reaches(&egress.parse().unwrap(), address.parse().unwrap(), &attached);
            assert_eq!(reaches, expected, "{egress}: {address}");
        }
    }

    #[tokio::test]
    async fn loopback_addresses_are_blocked_in_any_notation() {
        for url in [
            "http://localhost/",
            "http://2130706433/",
            "http://user@127.1:81/",
            "http://[::1]/",
        ] {
            let found = addresses(&url.parse().unwrap(), &Egress::INTERNET).await;
            assert!(found.is_err(), "{url}: {found:?}");
        }
    }

    #[test]
    fn external_callbacks_from_unknown_functions_are_blocked() {
        let state = State::default();
        assert_eq!(rules(&state, None), None);
        for caller in [UNKNOWN_CALLER, HeaderValue::from_static("gone.lab")] {
            assert_eq!(rules(&state, Some(&caller)), Some(Egress::default()));
        }
    }
}
