//! Discovers nodes by multicast DNS. Each node is one instance of `_bramble._tcp`, named after its id.
//!
//! Probing for name conflicts is disabled, because instance names are unique ids. Host names consist of the board model
//! and four digits of the id, so they can clash, but they must not be changed silently.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, SocketAddrV6},
    ops::Deref,
    time::Duration,
};

use api::{
    NodeId,
    nodes::join::{Announcement, Sighting},
};
use if_addrs::Interface;
use mdns_sd::{
    IfKind, IfPredicate, Receiver, ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};
use tracing::debug;

use super::{Discovery, DiscoveryError, Event, Interfaces, Reach, interfaces::is_tunnel, txt};

/// The service by which nodes find each other.
const SERVICE: &str = "_bramble._tcp.local.";

/// The interval between checks for changes to this machine's addresses.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// How many times the announcement is repeated after an address change. A new IPv6 address cannot send for its first
/// two seconds, so the first announcement may be lost. Peers would not query again, because they still have this node's
/// other records.
const ANNOUNCEMENT_REPEATS: u8 = 2;

/// The delay between a goodbye packet and the announcement that replaces it. Goodbye packets are repeated after 120 ms.
const GOODBYE_DELAY: Duration = Duration::from_millis(300);

/// The time that a stopping node waits for its goodbye packets to be sent.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(500);

/// The TXT key under which a node with several IPv4 addresses lists them, and the maximum number of addresses listed.
const ADDRESSES_KEY: &str = "ips";
const MAX_LISTED_ADDRESSES: usize = 8;

/// The maximum number of tracked nodes. Only forged announcements can exceed it.
const MAX_TRACKED_NODES: usize = 1024;

/// Discovers nodes by multicast DNS, and announces this one. Sends goodbye packets when dropped.
pub struct Mdns {
    daemon: Daemon,
    browser: Receiver<ServiceEvent>,
    /// The receiver to switch to once `browser` has delivered its remaining events.
    next_browser: Option<Receiver<ServiceEvent>>,
    interfaces: Interfaces,
    hostname: String,
    port: u16,
    announcement: Option<Announcement>,
    /// The number of announcements so far. It makes each TXT record unique, because mdns-sd reports no change when a record
    /// returns to a value that is still in its cache.
    serial: u64,
    /// The announced addresses, and how many more times the announcement will be repeated.
    addresses: (BTreeSet<IpAddr>, u8),
    address_check: Interval,
    /// When to announce this node's records again after a rename.
    reannounce_at: Option<Instant>,
    in_sight: BTreeMap<NodeId, Sighting>,
}

impl std::fmt::Debug for Mdns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mdns")
            .field("said", &self.announcement)
            .field("in_sight", &self.in_sight)
            .finish_non_exhaustive()
    }
}

impl Mdns {
    /// Starts discovery, and publishes this node as `name.local` with the node-to-node `port`. Requires a Tokio
    /// runtime.
    ///
    /// # Errors
    /// Returns [`DiscoveryError::Mdns`] if no multicast socket can be opened.
    pub fn start(interfaces: Interfaces, name: &str, port: u16) -> Result<Self, DiscoveryError> {
        let selected = interfaces.clone();
        let daemon = Daemon::start(move |interface| selected.is_selected(interface))?;
        let browser = daemon.browse(SERVICE).map_err(DiscoveryError::Mdns)?;
        let mut address_check = interval(ADDRESS_CHECK_INTERVAL);
        address_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        address_check.reset();
        Ok(Self {
            daemon,
            browser,
            next_browser: None,
            interfaces,
            hostname: format!("{name}.local."),
            port,
            announcement: None,
            serial: 0,
            addresses: (BTreeSet::new(), 0),
            address_check,
            reannounce_at: None,
            in_sight: BTreeMap::new(),
        })
    }

    /// Publishes `name.local` instead of the previous name.
    pub fn rename(&mut self, name: &str) {
        let hostname = format!("{name}.local.");
        if hostname == self.hostname {
            return;
        }
        if let Some(own_id) = self.own_id() {
            // This also withdraws the addresses of the old name.
            _ = self.daemon.unregister(&format!("{own_id}.{SERVICE}"));
            self.reannounce_at = Some(Instant::now() + GOODBYE_DELAY);
        }
        self.hostname = hostname;
    }

    /// Repeats the query and the announcement now. Queries otherwise back off to one per hour, and an announcement is
    /// sent only when it changes.
    pub fn refresh(&mut self) {
        if self.next_browser.is_none() {
            self.next_browser = self.daemon.browse(SERVICE).ok();
        }
        self.reannounce();
    }

    fn reannounce(&self) {
        if let Some(announcement) = &self.announcement
            && self.reannounce_at.is_none()
            && let Err(error) = self.publish(announcement)
        {
            debug!(%error, "failed to announce this node again");
        }
    }

    fn announce_new_name(&mut self) {
        self.reannounce_at = None;
        if let Some(announcement) = &self.announcement
            && let Err(error) = self.publish(announcement)
        {
            debug!(%error, "failed to announce this node under a new name");
        }
    }

    fn own_id(&self) -> Option<NodeId> {
        self.announcement.as_ref().map(|announcement| announcement.node)
    }

    fn publish(&self, announcement: &Announcement) -> Result<(), DiscoveryError> {
        let mut entries = txt::write(announcement);
        entries.push(("n", self.serial.to_string()));
        // List all IPv4 addresses in the TXT record. Address records cover only the network that they are sent on, but
        // an mDNS reflector can relay this node's responses to another network.
        let own = self.interfaces.addresses().into_iter().filter(IpAddr::is_ipv4);
        let own: Vec<String> = own
            .take(MAX_LISTED_ADDRESSES)
            .map(|address| address.to_string())
            .collect();
        if own.len() > 1 {
            entries.push((ADDRESSES_KEY, own.join(",")));
        }
        let info = ServiceInfo::new(
            SERVICE,
            &announcement.node.to_string(),
            &self.hostname,
            (),
            self.port,
            entries.as_slice(),
        );
        register(&self.daemon, info)
    }

    /// Announces everything again if this machine's addresses have changed.
    fn check_addresses(&mut self) {
        let addresses = self.interfaces.addresses();
        let (known, repeats) = &mut self.addresses;
        if *known != addresses {
            (*known, *repeats) = (addresses, ANNOUNCEMENT_REPEATS);
            self.serial += 1;
        }
        if *repeats > 0 {
            *repeats -= 1;
            self.reannounce();
        }
    }

    fn handle_resolved(&mut self, service: &ResolvedService) -> Option<Event> {
        let announcement = txt::read(|key| service.get_property_val_str(key))?;
        let node = announcement.node;
        // Ignore a record whose node id differs from its instance name. Removals identify a node by instance name, so
        // such a record could never be removed.
        if self.own_id() == Some(node) || instance_node(&service.fullname)? != node {
            return None;
        }
        let mut ranked: Vec<_> = service
            .addresses
            .iter()
            .filter_map(|address| Some((is_behind_tunnel(address), socket_address(address, service.port)?)))
            .filter(|(_, address)| self.interfaces.loopback || !address.ip().is_loopback())
            .collect();
        ranked.sort_by_key(|(is_tunnelled, address)| {
            (*is_tunnelled, Reverse(Reach::of(address.ip())), *address)
        });
        let mut addresses: Vec<SocketAddr> = ranked.into_iter().map(|(_, address)| address).collect();
        addresses.dedup();
        let listed = service
            .get_property_val_str(ADDRESSES_KEY)
            .unwrap_or_default()
            .split(',')
            .take(MAX_LISTED_ADDRESSES);
        for ip in listed.filter_map(|ip| ip.parse::<Ipv4Addr>().ok()) {
            let address = SocketAddr::from((ip, service.port));
            if !ip.is_loopback() && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let sighting = Sighting {
            announcement,
            addresses,
        };
        if self.in_sight.get(&node) == Some(&sighting) {
            return None;
        }
        if self.in_sight.len() >= MAX_TRACKED_NODES && !self.in_sight.contains_key(&node) {
            debug!(%node, "too many nodes discovered");
            return None;
        }
        self.in_sight.insert(node, sighting.clone());
        Some(Event::Sighted(sighting))
    }
}

impl Discovery for Mdns {
    fn announce(&mut self, announcement: &Announcement) -> Result<(), DiscoveryError> {
        self.in_sight.remove(&announcement.node);
        self.serial += 1;
        // Do not publish during a rename, because the pending goodbye packet would withdraw the new announcement.
        if self.reannounce_at.is_none() {
            self.publish(announcement)?;
        }
        self.announcement = Some(announcement.clone());
        Ok(())
    }

    async fn next(&mut self) -> Event {
        loop {
            let reannounce_at = self.reannounce_at;
            let goodbye = async {
                match reannounce_at {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let received = tokio::select! {
                () = goodbye => {
                    self.announce_new_name();
                    continue;
                }
                received = self.browser.recv_async() => received,
                _ = self.address_check.tick() => {
                    self.check_addresses();
                    continue;
                }
            };
            match received {
                Ok(ServiceEvent::ServiceResolved(service)) => {
                    if let Some(event) = self.handle_resolved(&service) {
                        return event;
                    }
                }
                Ok(ServiceEvent::ServiceRemoved(_, fullname)) => {
                    let gone = instance_node(&fullname).filter(|node| self.in_sight.remove(node).is_some());
                    if let Some(node) = gone {
                        return Event::Lost(node);
                    }
                }
                Ok(_) => {}
                // The channel closes if the search was refreshed, if events arrive faster than they are read, or if the
                // daemon is stopping. Browsing again replays the daemon's cache.
                Err(_) => match self
                    .next_browser
                    .take()
                    .map_or_else(|| self.daemon.browse(SERVICE), Ok)
                {
                    Ok(browser) => self.browser = browser,
                    Err(error) => {
                        debug!(%error, "multicast DNS has stopped");
                        std::future::pending::<()>().await;
                    }
                },
            }
        }
    }
}

/// An mDNS daemon that follows the selected interfaces as they change. Dropping it sends goodbye packets for its services.
pub(super) struct Daemon(ServiceDaemon);

impl Daemon {
    pub(super) fn start(
        is_selected: impl Fn(&Interface) -> bool + Send + Sync + 'static,
    ) -> Result<Self, DiscoveryError> {
        let daemon = Self(ServiceDaemon::new().map_err(DiscoveryError::Mdns)?);
        daemon
            .disable_interface(IfKind::All)
            .and_then(|()| daemon.enable_interface(IfKind::Predicate(IfPredicate::new(is_selected))))
            // Check for address changes every two seconds instead of the default five, so that a newly connected cable
            // is noticed sooner.
            .and_then(|()| daemon.set_ip_check_interval(2))
            .map_err(DiscoveryError::Mdns)?;
        Ok(daemon)
    }
}

impl Deref for Daemon {
    type Target = ServiceDaemon;

    fn deref(&self) -> &ServiceDaemon {
        &self.0
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // Wait for the daemon's thread, which exits within a millisecond. If the process exited first, no goodbye
        // packets would be sent.
        if let Ok(status) = self.0.shutdown() {
            _ = status.recv_timeout(SHUTDOWN_TIMEOUT);
        }
    }
}

/// Publishes a service with the daemon's addresses. The service is never renamed, even if its name is taken.
pub(super) fn register(
    daemon: &ServiceDaemon,
    info: Result<ServiceInfo, mdns_sd::Error>,
) -> Result<(), DiscoveryError> {
    let mut info = info.map_err(DiscoveryError::Mdns)?.enable_addr_auto();
    info.set_requires_probe(false);
    daemon.register(info).map_err(DiscoveryError::Mdns)
}

/// Returns whether an address was discovered only through a VPN.
fn is_behind_tunnel(address: &ScopedIp) -> bool {
    match address {
        ScopedIp::V4(v4) => v4
            .interface_ids()
            .iter()
            .all(|interface| is_tunnel(&interface.name)),
        ScopedIp::V6(v6) => is_tunnel(&v6.scope_id().name),
        _ => false,
    }
}

/// Parses the node id from an instance's full name.
fn instance_node(fullname: &str) -> Option<NodeId> {
    fullname.split('.').next()?.parse().ok()
}

fn socket_address(address: &ScopedIp, port: u16) -> Option<SocketAddr> {
    match address {
        ScopedIp::V4(v4) => Some(SocketAddr::V4(SocketAddrV4::new(*v4.addr(), port))),
        ScopedIp::V6(v6) => {
            let link_local = v6.addr().is_unicast_link_local();
            let scope = if link_local { v6.scope_id().index } else { 0 };
            // A link-local address is unusable without its interface.
            (!link_local || scope != 0).then(|| SocketAddr::V6(SocketAddrV6::new(*v6.addr(), port, 0, scope)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_is_parsed_from_the_instance_name() {
        let node = NodeId::from_number(0xabc);
        assert_eq!(instance_node(&format!("{node}.{SERVICE}")), Some(node));
        assert_eq!(instance_node("somebody.else._bramble._tcp.local."), None);
    }

    #[test]
    fn routable_addresses_sort_before_link_local_addresses() {
        let mut addresses: Vec<SocketAddr> = [
            "[fe80::1%3]:1",
            "169.254.1.1:1",
            "[2001:db8::1]:1",
            "192.168.1.2:1",
        ]
        .into_iter()
        .map(|text| text.parse().unwrap())
        .collect();
        addresses.sort_by_key(|address| Reverse(Reach::of(address.ip())));
        let shown: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        assert_eq!(
            shown,
            [
                "192.168.1.2:1",
                "[2001:db8::1]:1",
                "169.254.1.1:1",
                "[fe80::1%3]:1"
            ]
        );
    }
}
