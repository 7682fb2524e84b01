//! Decides where a callback may go.
//!
//! The leader sends callbacks from outside any restricted network, so no firewall rule applies to them. Instead, each
//! call records which function queued it, and the leader connects only to addresses that this function could reach.
//! The node's [internal addresses](super::destination) are closed to all callers. Redirects are never followed.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use api::{
    Egress, FunctionName, Message, ToMessage, access::namespaces::Network, message, protection::CALLER_HEADER,
};
use cluster::State;
use http::{HeaderName, HeaderValue, Uri};
use outbound::{host_and_port, is_proxied};
use tokio::{net::lookup_host, time::timeout};

use super::destination::Attached;

/// The header that names the function whose egress rules apply to a callback. Only nodes set it, and functions never
/// receive this value. It shares its name with [`CALLER_HEADER`], which is how stored calls record it.
pub const EGRESS_OWNER: HeaderName = HeaderName::from_static(CALLER_HEADER);

/// The value of [`EGRESS_OWNER`] when a node cannot identify the calling container on a restricted network.
pub const UNKNOWN_CALLER: HeaderValue = HeaderValue::from_static("?");

/// The value of [`EGRESS_OWNER`] for a client on the demo's own computer, which can reach loopback addresses anyway.
pub(super) const DEMO_CALLER: HeaderValue = HeaderValue::from_static("@demo");

/// How long to look up a name that the proxy resolves anyway. Networks with a proxy often have no name server for
/// outside names.
const PROXIED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The limits on a call's callback, besides those for all callbacks.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Rules {
    /// A client, or a function without network rules, queued the call.
    Unrestricted,
    /// A client on the demo's computer queued the call.
    WithLoopback,
    /// A function with these network rules queued the call.
    Restricted(Egress),
}

/// Returns the rules for a call with this [`EGRESS_OWNER`] header.
pub(super) fn rules(state: &State, caller: Option<&HeaderValue>) -> Rules {
    let Some(caller) = caller else {
        return Rules::Unrestricted;
    };
    if *caller == DEMO_CALLER {
        return Rules::WithLoopback;
    }
    let name = caller
        .to_str()
        .ok()
        .and_then(|name| name.parse::<FunctionName>().ok());
    let egress = match name.and_then(|name| state.function(&name)) {
        Some(function) => state.egress_limit(&function.spec),
        // Block everything, because the function's rules are unknown. It may have been removed.
        None => Some(Egress::default()),
    };
    egress.map_or(Rules::Unrestricted, Rules::Restricted)
}

/// Why a callback is not sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub(super) enum Blocked {
    Internal,
    Egress(Egress),
}

impl ToMessage for Blocked {
    fn message(&self) -> Message {
        match self {
            Self::Internal => message!(
                "queue.callback-internal",
                "callbacks cannot go to a loopback, link-local or container address; use an address on your network, \
                 or http://gateway:8080/function/NAME for a function"
            ),
            Self::Egress(egress) => message!(
                "queue.callback-blocked",
                "the function that queued the call may not reach this address (its egress is {egress}); ask an admin \
                 to allow it",
                egress = egress.to_string()
            ),
        }
    }
}

/// How a callback reaches its host.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// Through the node's proxy.
    Proxy,
    /// To exactly these addresses, because a second lookup could return others. The list is empty if the host's
    /// addresses cannot be determined now.
    Direct(Vec<SocketAddr>),
}

impl Rules {
    /// Rejects a callback URL that these rules block. Does no DNS lookup, so a URL with a host name may still be
    /// blocked later.
    pub(super) fn check(&self, url: &Uri) -> Result<(), Blocked> {
        match (self, host_and_port(url).0.parse()) {
            (Self::Restricted(egress), _) if *egress == Egress::default() => {
                Err(Blocked::Egress(egress.clone()))
            }
            (_, Ok(address)) => self.check_address(address, &Attached::read().unwrap_or_default()),
            (_, Err(_)) => Ok(()),
        }
    }

    /// Resolves the host of `url`, and returns how to reach it.
    pub(super) async fn way_to(&self, url: &Uri) -> Result<Way, Blocked> {
        // If all egress is blocked, this skips the DNS lookup too, because even a lookup sends data to a name server.
        self.check(url)?;
        let uses_proxy = !matches!(self, Self::Restricted(_)) && is_proxied(url);
        let lookup = lookup_host(host_and_port(url));
        let found = if uses_proxy {
            timeout(PROXIED_LOOKUP_TIMEOUT, lookup)
                .await
                .ok()
                .and_then(Result::ok)
        } else {
            lookup.await.ok()
        };
        let Ok(attached) = Attached::read() else {
            return Ok(Way::Direct(Vec::new()));
        };
        self.choose(found.into_iter().flatten().collect(), uses_proxy, &attached)
    }

    fn choose(
        &self,
        mut found: Vec<SocketAddr>,
        uses_proxy: bool,
        attached: &Attached,
    ) -> Result<Way, Blocked> {
        let mut blocked = None;
        found.retain(|address| {
            let checked = self.check_address(address.ip(), attached);
            checked.map_err(|reason| blocked = Some(reason)).is_ok()
        });
        match blocked {
            // The proxy may run on this node, and could choose any of the addresses.
            Some(reason) if uses_proxy || found.is_empty() => Err(reason),
            None if uses_proxy => Ok(Way::Proxy),
            _ => Ok(Way::Direct(found)),
        }
    }

    fn check_address(&self, address: IpAddr, attached: &Attached) -> Result<(), Blocked> {
        match self {
            Self::WithLoopback if address.to_canonical().is_loopback() => Ok(()),
            _ if attached.is_internal(address) => Err(Blocked::Internal),
            Self::Restricted(egress) if !reaches(egress, address, &attached.others) => {
                Err(Blocked::Egress(egress.clone()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns whether a container restricted by `egress` could connect to `address`. `attached` lists the networks that
/// the node is directly connected to, which are treated as local even if their addresses are public.
fn reaches(egress: &Egress, address: IpAddr, attached: &[Network]) -> bool {
    let address = address.to_canonical();
    let target = Network::from(address);
    if address.is_ipv6() {
        // Restricted container networks have no IPv6.
        false
    } else if attached.iter().any(|network| network.contains(target)) {
        egress.lan || egress.networks.iter().any(|network| network.contains(target))
    } else {
        egress.covers(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attached() -> Attached {
        Attached {
            containers: vec!["172.18.0.1/16".parse().unwrap()],
            others: vec!["198.51.100.7/24".parse().unwrap()],
        }
    }

    fn restricted(egress: &str) -> Rules {
        Rules::Restricted(egress.parse().unwrap())
    }

    #[test]
    fn callbacks_follow_the_functions_egress_rules() {
        for (egress, address, expected) in [
            ("internet", "203.0.113.9", true),
            ("internet", "192.168.1.20", false),
            ("internet", "::ffff:192.168.1.20", false),
            ("internet", "198.51.100.9", false),
            ("internet", "2001:db8::1", false),
            ("lan", "192.168.1.20", true),
            ("lan", "198.51.100.9", true),
            ("lan", "203.0.113.9", false),
            ("192.168.1.20", "192.168.1.20", true),
            ("192.168.1.20", "192.168.1.21", false),
            ("none", "203.0.113.9", false),
        ] {
            let checked = restricted(egress).check_address(address.parse().unwrap(), &attached());
            assert_eq!(checked.is_ok(), expected, "{egress}: {address}");
        }
    }

    #[test]
    fn no_caller_can_send_a_callback_to_an_internal_address() {
        for address in ["127.0.0.1", "::1", "0.0.0.0", "169.254.1.1", "172.18.0.2"] {
            let ip: IpAddr = address.parse().unwrap();
            for rules in [
                Rules::Unrestricted,
                restricted("lan"),
                restricted("0.0.0.0/0,127.0.0.1"),
            ] {
                assert_eq!(
                    rules.check_address(ip, &attached()),
                    Err(Blocked::Internal),
                    "{address}"
                );
            }
            let in_demo = Rules::WithLoopback.check_address(ip, &attached());
            assert_eq!(in_demo.is_ok(), ip.is_loopback(), "{address}");
        }
    }

    #[test]
    fn proxy_is_not_asked_for_a_name_with_an_internal_address() {
        let [inside, outside] = ["172.18.0.2:80", "203.0.113.9:80"].map(|text| text.parse().unwrap());
        for (found, uses_proxy, expected) in [
            (vec![inside, outside], false, Ok(Way::Direct(vec![outside]))),
            (vec![inside], false, Err(Blocked::Internal)),
            (vec![], false, Ok(Way::Direct(vec![]))),
            (vec![inside, outside], true, Err(Blocked::Internal)),
            (vec![outside], true, Ok(Way::Proxy)),
            (vec![], true, Ok(Way::Proxy)),
        ] {
            assert_eq!(
                Rules::Unrestricted.choose(found, uses_proxy, &attached()),
                expected
            );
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
            let way = Rules::Unrestricted.way_to(&url.parse().unwrap()).await;
            assert_eq!(way, Err(Blocked::Internal), "{url}");
        }
    }

    #[test]
    fn external_callbacks_from_unknown_functions_are_blocked() {
        let state = State::default();
        assert_eq!(rules(&state, None), Rules::Unrestricted);
        for caller in [UNKNOWN_CALLER, HeaderValue::from_static("gone.lab")] {
            assert_eq!(rules(&state, Some(&caller)), Rules::Restricted(Egress::default()));
        }
    }
}
