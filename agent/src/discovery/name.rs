//! Publishes `.local` names on one network, and finds the hosts that respond to a name.
//!
//! Each publication and lookup has its own mDNS daemon. A shared daemon would announce a link-local address on every
//! interface, and would serve lookups from its cache.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use futures_util::future::join_all;
use mdns_sd::{HostnameResolutionEvent, IfKind, Receiver, ScopedIp, ServiceInfo};

use super::{
    DiscoveryError, Network,
    mdns::{Daemon, register},
};

/// The service type of the portal and of apps, for programs that browse for web pages.
const PORTAL: &str = "_http._tcp.local.";

/// How long a client that misses an announcement may keep an old address. This is the shortest TTL that mdns-sd allows.
const TTL_S: u32 = 10;

/// The duration of a lookup, which sends two queries a second apart.
const LOOKUP_MS: u64 = 2000;

/// Names that resolve to this machine on one network. Dropping this sends goodbye packets.
#[expect(missing_debug_implementations, reason = "the daemon has none")]
pub struct Publication(Daemon);

impl Publication {
    /// Publishes each `name.local`, with a web page at `port`. Does not check whether the names are in use.
    ///
    /// Call [`lookup`] afterwards, so that other hosts replace all records of the node that published the names before.
    /// Announcements alone are not enough, because avahi has one cache per IP version and mdns-sd announces each
    /// address only over that address's IP version. Responses to queries are sent over both versions.
    ///
    /// # Errors
    /// Fails if no multicast socket can be opened.
    pub fn start<'a>(
        names: impl IntoIterator<Item = &'a str>,
        network: &Network,
        port: u16,
    ) -> Result<Self, DiscoveryError> {
        let (index, addresses) = (network.index, network.published());
        let daemon = Daemon::start(move |interface| {
            interface.index == Some(index) && addresses.contains(&interface.ip())
        })?;
        let properties = [("path", "/")];
        for name in names {
            let info = ServiceInfo::new(
                PORTAL,
                name,
                &format!("{name}.local."),
                (),
                port,
                properties.as_slice(),
            );
            register(
                &daemon,
                info.and_then(|mut info| info.set_host_ttl(TTL_S).map(|()| info)),
            )?;
        }
        Ok(Self(daemon))
    }

    /// Sends goodbye packets for one name.
    pub fn withdraw(&self, name: &str) {
        _ = self.0.unregister(&format!("{name}.{PORTAL}"));
    }

    /// Stops publishing without sending goodbye packets. Those packets would also withdraw the identical records of the
    /// node that takes over the names.
    pub fn hand_over(self) {
        _ = self.0.disable_interface(IfKind::All);
    }
}

/// The addresses that a name resolved to, by interface index.
pub type Responders = BTreeMap<u32, BTreeSet<IpAddr>>;

/// Queries each `name.local` on the given interfaces. Each name's result has an entry for every interface, and includes
/// this machine's own responses.
///
/// # Errors
/// Fails if no multicast socket can be opened.
pub async fn lookup(
    names: BTreeSet<String>,
    indexes: BTreeSet<u32>,
) -> Result<BTreeMap<String, Responders>, DiscoveryError> {
    let empty: Responders = indexes.iter().map(|index| (*index, BTreeSet::new())).collect();
    let daemon =
        Daemon::start(move |interface| interface.index.is_some_and(|index| indexes.contains(&index)))?;
    let mut lookups = Vec::new();
    for name in &names {
        let events = daemon.resolve_hostname(&format!("{name}.local."), Some(LOOKUP_MS));
        lookups.push(collect(events.map_err(DiscoveryError::Mdns)?, empty.clone()));
    }
    let responders = join_all(lookups).await;
    Ok(names.into_iter().zip(responders).collect())
}

/// Adds the addresses that one lookup finds to `responders`.
async fn collect(events: Receiver<HostnameResolutionEvent>, mut responders: Responders) -> Responders {
    while let Ok(event) = events.recv_async().await {
        let addresses = match event {
            HostnameResolutionEvent::AddressesFound(_, addresses) => addresses,
            HostnameResolutionEvent::SearchTimeout(_) => break,
            _ => continue,
        };
        for address in &addresses {
            let interfaces = match address {
                ScopedIp::V4(address) => address.interface_ids(),
                ScopedIp::V6(address) => std::slice::from_ref(address.scope_id()),
                _ => &[],
            };
            for interface in interfaces {
                responders
                    .entry(interface.index)
                    .or_default()
                    .insert(address.to_ip_addr());
            }
        }
    }
    responders
}
