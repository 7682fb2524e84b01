//! Discovers nodes by multicast DNS. Each node is one instance of `_bramble._tcp`, named after its id.
//!
//! Name probing is disabled: instance names are unique ids, and a host name that two boards share (the board and four
//! digits of the id) must not be changed silently.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6},
    time::Duration,
};

use api::{
    NodeId,
    join::{Announcement, Sighting},
};
use mdns_sd::{
    IfKind, IfPredicate, Receiver, ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};
use tracing::debug;

use super::{Discovery, DiscoveryError, Event, Interfaces, txt};

/// The service by which nodes find each other.
const SERVICE: &str = "_bramble._tcp.local.";

/// The interval between checks for changes to this machine's addresses.
const LOOK_AT_ADDRESSES: Duration = Duration::from_secs(3);

/// The number of times that the announcement is repeated after an address change. A new IPv6 address cannot send for
/// its first two seconds, and peers that have the other records do not ask for a missed announcement.
const ANNOUNCEMENT_REPEATS: u8 = 2;

/// The delay between a goodbye packet and the announcement that replaces it. Goodbye packets are repeated after 120 ms.
pub(super) const GOODBYE: Duration = Duration::from_millis(300);

/// The time that a stopping node waits for its goodbye packets to be sent.
const ENDING: Duration = Duration::from_millis(500);

/// The maximum number of tracked nodes. Only forged announcements can exceed it.
const MAX_IN_SIGHT: usize = 1024;

/// Discovers nodes by multicast DNS, and announces this one. Sends goodbye packets when dropped.
pub struct Mdns {
    daemon: ServiceDaemon,
    browser: Receiver<ServiceEvent>,
    /// The receiver that replaces `browser` once that has delivered its remaining events.
    next_browser: Option<Receiver<ServiceEvent>>,
    interfaces: Interfaces,
    hostname: String,
    port: u16,
    said: Option<Announcement>,
    /// The announced addresses, and the number of repeats remaining.
    addresses: (BTreeSet<IpAddr>, u8),
    look: Interval,
    /// When to announce everything under the new name.
    renamed: Option<Instant>,
    in_sight: BTreeMap<NodeId, Sighting>,
}

impl std::fmt::Debug for Mdns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mdns")
            .field("said", &self.said)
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
        let daemon = daemon(&interfaces)?;
        let browser = daemon.browse(SERVICE).map_err(DiscoveryError::Mdns)?;
        let mut look = interval(LOOK_AT_ADDRESSES);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        look.reset();
        Ok(Self {
            daemon,
            browser,
            next_browser: None,
            interfaces,
            hostname: format!("{name}.local."),
            port,
            said: None,
            addresses: (BTreeSet::new(), 0),
            look,
            renamed: None,
            in_sight: BTreeMap::new(),
        })
    }

    /// The mDNS responder, for [`BrambleName`](super::BrambleName).
    pub(super) fn daemon(&self) -> &ServiceDaemon {
        &self.daemon
    }

    /// Publishes `name.local` instead of the previous name.
    pub fn rename(&mut self, name: &str) {
        let hostname = format!("{name}.local.");
        if hostname == self.hostname {
            return;
        }
        if let Some(me) = self.me() {
            // This also withdraws the addresses of the old name.
            _ = self.daemon.unregister(&format!("{me}.{SERVICE}"));
            self.renamed = Some(Instant::now() + GOODBYE);
        }
        self.hostname = hostname;
    }

    /// Repeats the query and the announcement now. Queries otherwise back off to one per hour, and an announcement is
    /// sent only when it changes.
    pub fn refresh(&mut self) {
        if self.next_browser.is_none() {
            self.next_browser = self.daemon.browse(SERVICE).ok();
        }
        self.say_again();
    }

    fn say_again(&self) {
        if let Some(announcement) = &self.said
            && self.renamed.is_none()
            && let Err(error) = self.say(announcement)
        {
            debug!(%error, "failed to announce this node again");
        }
    }

    fn say_under_new_name(&mut self) {
        self.renamed = None;
        if let Some(announcement) = &self.said
            && let Err(error) = self.say(announcement)
        {
            debug!(%error, "failed to announce this node under a new name");
        }
    }

    fn me(&self) -> Option<NodeId> {
        self.said.as_ref().map(|announcement| announcement.node)
    }

    fn say(&self, announcement: &Announcement) -> Result<(), DiscoveryError> {
        let info = ServiceInfo::new(
            SERVICE,
            &announcement.node.to_string(),
            &self.hostname,
            (),
            self.port,
            txt::write(announcement).as_slice(),
        );
        register(&self.daemon, info).map(|_| ())
    }

    /// Announces everything again if this machine's addresses have changed.
    fn look_at_addresses(&mut self) {
        let addresses = self.interfaces.addresses();
        let (known, again) = &mut self.addresses;
        if *known != addresses {
            (*known, *again) = (addresses, ANNOUNCEMENT_REPEATS);
        }
        if *again > 0 {
            *again -= 1;
            self.say_again();
        }
    }

    fn resolved(&mut self, service: &ResolvedService) -> Option<Event> {
        let announcement = txt::read(|key| service.get_property_val_str(key))?;
        let node = announcement.node;
        // A record whose node differs from its instance name could never be withdrawn.
        if self.me() == Some(node) || instance(&service.fullname)? != node {
            return None;
        }
        let mut addresses: Vec<SocketAddr> = service
            .addresses
            .iter()
            .filter_map(|address| reached(address, service.port))
            .filter(|address| self.interfaces.loopback || !address.ip().is_loopback())
            .collect();
        addresses.sort_by_key(|address| (preference(address), *address));
        addresses.dedup();
        let sighting = Sighting {
            announcement,
            addresses,
        };
        if self.in_sight.get(&node) == Some(&sighting) {
            return None;
        }
        if self.in_sight.len() >= MAX_IN_SIGHT && !self.in_sight.contains_key(&node) {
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
        // A pending goodbye packet would withdraw the announcement.
        if self.renamed.is_none() {
            self.say(announcement)?;
        }
        self.said = Some(announcement.clone());
        Ok(())
    }

    async fn next(&mut self) -> Event {
        loop {
            let renamed = self.renamed;
            let goodbye = async {
                match renamed {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let heard = tokio::select! {
                () = goodbye => {
                    self.say_under_new_name();
                    continue;
                }
                heard = self.browser.recv_async() => heard,
                _ = self.look.tick() => {
                    self.look_at_addresses();
                    continue;
                }
            };
            match heard {
                Ok(ServiceEvent::ServiceResolved(service)) => {
                    if let Some(event) = self.resolved(&service) {
                        return event;
                    }
                }
                Ok(ServiceEvent::ServiceRemoved(_, fullname)) => {
                    let gone = instance(&fullname).filter(|node| self.in_sight.remove(node).is_some());
                    if let Some(node) = gone {
                        return Event::Lost(node);
                    }
                }
                Ok(_) => {}
                // The search was refreshed, events are arriving faster than they are read, or the daemon is stopping.
                // Browsing again replays its cache.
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

impl Drop for Mdns {
    fn drop(&mut self) {
        if let Some(me) = self.me() {
            _ = self.daemon.unregister(&format!("{me}.{SERVICE}"));
        }
        // The thread exits within a millisecond. If the process exited first, no goodbye would be sent.
        if let Ok(ended) = self.daemon.shutdown() {
            _ = ended.recv_timeout(ENDING);
        }
    }
}

/// Creates an mDNS responder that follows the selected interfaces as they change.
fn daemon(interfaces: &Interfaces) -> Result<ServiceDaemon, DiscoveryError> {
    let daemon = ServiceDaemon::new().map_err(DiscoveryError::Mdns)?;
    let interfaces = interfaces.clone();
    let counts = IfPredicate::new(move |interface| interfaces.counts(interface));
    daemon
        .disable_interface(IfKind::All)
        .map_err(DiscoveryError::Mdns)?;
    daemon
        .enable_interface(IfKind::Predicate(counts))
        .map_err(DiscoveryError::Mdns)?;
    // A cable that is plugged in late should not have to wait for the usual five seconds.
    daemon.set_ip_check_interval(2).map_err(DiscoveryError::Mdns)?;
    Ok(daemon)
}

/// Publishes a service with this machine's addresses, under exactly its name; returns the full name.
pub(super) fn register(
    daemon: &ServiceDaemon,
    info: Result<ServiceInfo, mdns_sd::Error>,
) -> Result<String, DiscoveryError> {
    let mut info = info.map_err(DiscoveryError::Mdns)?.enable_addr_auto();
    info.set_requires_probe(false);
    let fullname = info.get_fullname().to_owned();
    daemon.register(info).map_err(DiscoveryError::Mdns)?;
    Ok(fullname)
}

/// The node whose instance has this full name.
fn instance(fullname: &str) -> Option<NodeId> {
    fullname.split('.').next()?.parse().ok()
}

fn reached(address: &ScopedIp, port: u16) -> Option<SocketAddr> {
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

/// IPv4 comes first, because users test their networks with it. Link-local comes last, but works without a router.
fn preference(address: &SocketAddr) -> u8 {
    match address.ip() {
        IpAddr::V4(v4) if !v4.is_link_local() => 0,
        IpAddr::V6(v6) if !v6.is_unicast_link_local() => 1,
        IpAddr::V4(_) => 2,
        IpAddr::V6(_) => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_is_identified_by_the_id_in_its_name() {
        let node = NodeId::from_number(0xabc);
        assert_eq!(instance(&format!("{node}.{SERVICE}")), Some(node));
        assert_eq!(instance("somebody.else._bramble._tcp.local."), None);
    }

    #[test]
    fn addresses_with_the_widest_reach_come_first() {
        let mut addresses: Vec<SocketAddr> = [
            "[fe80::1%3]:1",
            "169.254.1.1:1",
            "[2001:db8::1]:1",
            "192.168.1.2:1",
        ]
        .into_iter()
        .map(|text| text.parse().unwrap())
        .collect();
        addresses.sort_by_key(|address| (preference(address), *address));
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
