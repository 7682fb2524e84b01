//! Discovers nodes by polling a list of addresses and host names, for networks without multicast.
//!
//! Names are resolved on every poll, because addresses change and the name server may start later than the Pi.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use api::{
    NodeId,
    backoff::Backoff,
    nodes::join::{Announcement, Sighting},
    settings::file::Peer,
};
use futures_util::future::join_all;
use tokio::{
    net::lookup_host,
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tracing::{debug, info, warn};
use transport::{NodeKey, join::fetch_announcement};

use super::{Discovery, DiscoveryError, Event};

/// The number of missed polls after which a node is considered gone.
const MAX_MISSES: u32 = 3;

/// The time limit for one query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(6);

/// The time limit for resolving a name.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of addresses queried per name.
const MAX_ADDRESSES: usize = 8;

/// The longest interval between polls of an address that does not respond.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Discovers nodes by polling the given addresses. This node is not announced, so another node finds it only if it is
/// in that node's list of peers.
#[derive(Debug)]
pub struct Peers {
    receiver: mpsc::Receiver<(usize, Vec<Sighting>)>,
    /// The nodes found for each entry in the list of peers.
    nodes_by_entry: BTreeMap<usize, BTreeMap<NodeId, Sighting>>,
    events: VecDeque<Event>,
    own_id: NodeId,
    _pollers: JoinSet<()>,
}

impl Peers {
    /// Starts polling `peers`, with a delay of `pause` after each response. The list may include this node. Requires a
    /// Tokio runtime. Polling stops on drop.
    pub fn start(key: Arc<NodeKey>, peers: impl IntoIterator<Item = Peer>, pause: Duration) -> Self {
        Self::start_with(key, peers, pause, lookup)
    }

    fn start_with<L, F>(
        key: Arc<NodeKey>,
        peers: impl IntoIterator<Item = Peer>,
        pause: Duration,
        lookup: L,
    ) -> Self
    where
        L: Fn(Peer) -> F + Clone + Send + 'static,
        F: Future<Output = io::Result<BTreeSet<SocketAddr>>> + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel(16);
        let own_id = key.id();
        let mut pollers = JoinSet::new();
        for (index, peer) in peers.into_iter().enumerate() {
            let entry = PeerEntry {
                index,
                peer,
                found: BTreeMap::new(),
            };
            pollers.spawn(entry.poll_forever(Arc::clone(&key), lookup.clone(), pause, sender.clone()));
        }
        Self {
            receiver,
            nodes_by_entry: BTreeMap::new(),
            events: VecDeque::new(),
            own_id,
            _pollers: pollers,
        }
    }

    /// Replaces the nodes found for one entry in the list of peers, and queues an event for each change.
    fn update_entry(&mut self, index: usize, sightings: Vec<Sighting>) {
        let mut current: BTreeMap<NodeId, Sighting> = BTreeMap::new();
        for sighting in sightings {
            let node = sighting.announcement.node;
            if node == self.own_id {
                continue;
            }
            current
                .entry(node)
                .and_modify(|existing| existing.addresses.extend(&sighting.addresses))
                .or_insert(sighting);
        }
        let before = self
            .nodes_by_entry
            .insert(index, current.clone())
            .unwrap_or_default();
        for (node, sighting) in &current {
            if before.get(node) != Some(sighting) {
                self.events.push_back(Event::Sighted(sighting.clone()));
            }
        }
        for gone in before.keys().filter(|node| !current.contains_key(node)) {
            if !self.nodes_by_entry.values().any(|nodes| nodes.contains_key(gone)) {
                self.events.push_back(Event::Lost(*gone));
            }
        }
    }
}

/// Resolves an entry in the list of peers to its current addresses.
async fn lookup(peer: Peer) -> io::Result<BTreeSet<SocketAddr>> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host((peer.host.as_str(), peer.port))).await;
    let found: BTreeSet<SocketAddr> = found.map_err(io::Error::from)??.collect();
    Ok(found.into_iter().take(MAX_ADDRESSES).collect())
}

/// One entry in the list of peers.
struct PeerEntry {
    index: usize,
    peer: Peer,
    /// For each address, the number of consecutive unanswered polls and the node that was last found there.
    found: BTreeMap<SocketAddr, (u32, Sighting)>,
}

impl PeerEntry {
    async fn poll_forever<L, F>(
        mut self,
        key: Arc<NodeKey>,
        lookup: L,
        pause: Duration,
        sender: mpsc::Sender<(usize, Vec<Sighting>)>,
    ) where
        L: Fn(Peer) -> F,
        F: Future<Output = io::Result<BTreeSet<SocketAddr>>>,
    {
        let (mut misses, mut failed_lookups) = (0_u32, 0_u32);
        loop {
            let addresses = lookup(self.peer.clone()).await;
            failed_lookups = self.log_resolution_change(&addresses, failed_lookups);
            let addresses = addresses.unwrap_or_default();
            let responses = join_all(addresses.iter().map(|address| identify(&key, *address))).await;
            let sightings: Vec<_> = responses.into_iter().flatten().collect();
            misses = if sightings.is_empty() { misses + 1 } else { 0 };
            let had_nodes = !self.found.is_empty();
            self.record_poll(sightings);
            if (had_nodes || !self.found.is_empty())
                && sender.send((self.index, self.sightings())).await.is_err()
            {
                return;
            }
            // Keep polling a missing node, because it may be switched on at any time, but poll less often the longer it
            // has been missing.
            let backoff = Backoff::new(pause, MAX_POLL_INTERVAL.max(pause));
            sleep(backoff.nth(misses.saturating_sub(MAX_MISSES))).await;
        }
    }

    /// Logs once when a name stops resolving, and once when it resolves again. Returns the number of failures.
    fn log_resolution_change(
        &self,
        addresses: &io::Result<BTreeSet<SocketAddr>>,
        failed_lookups: u32,
    ) -> u32 {
        let host = &self.peer.host;
        let reason = match addresses {
            Ok(addresses) if !addresses.is_empty() => {
                if failed_lookups >= MAX_MISSES {
                    info!(peer = host, "the peer's name now resolves");
                }
                return 0;
            }
            Ok(_) => "it has no address".to_owned(),
            Err(error) => error.to_string(),
        };
        if failed_lookups + 1 == MAX_MISSES {
            warn!(
                peer = host,
                why = reason,
                "the peer's name does not resolve; retrying. Check that `peers` in bramble.toml matches that \
                 Pi's name"
            );
        }
        failed_lookups.saturating_add(1)
    }

    fn record_poll(&mut self, sightings: Vec<Sighting>) {
        for (misses, _) in self.found.values_mut() {
            *misses += 1;
        }
        for sighting in sightings {
            if let Some(address) = sighting.addresses.first() {
                self.found.insert(*address, (0, sighting));
            }
        }
        self.found.retain(|_, (misses, _)| *misses < MAX_MISSES);
    }

    fn sightings(&self) -> Vec<Sighting> {
        self.found
            .values()
            .map(|(_, sighting)| sighting.clone())
            .collect()
    }
}

/// Identifies the node at an address.
async fn identify(key: &NodeKey, address: SocketAddr) -> Option<Sighting> {
    match timeout(QUERY_TIMEOUT, fetch_announcement(key, address)).await {
        Ok(Ok(sighting)) => Some(sighting),
        Ok(Err(error)) => {
            debug!(%address, %error, "no Bramble node at this address");
            None
        }
        Err(_) => None,
    }
}

impl Discovery for Peers {
    fn announce(&mut self, announcement: &Announcement) -> Result<(), DiscoveryError> {
        self.own_id = announcement.node;
        Ok(())
    }

    async fn next(&mut self) -> Event {
        loop {
            if let Some(event) = self.events.pop_front() {
                return event;
            }
            match self.receiver.recv().await {
                Some((index, sightings)) => self.update_entry(index, sightings),
                // The list of peers is empty, so there will never be an event.
                None => std::future::pending().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use api::{Memory, nodes::join::Standing};
    use futures_util::future::BoxFuture;
    use parking_lot::Mutex;
    use tokio::net::TcpListener;
    use tokio_util::sync::CancellationToken;
    use transport::join::{Admission, Attempt, Decision, HostInfo, JoinHost, JoinRequest, serve_candidate};

    use super::*;

    struct NeverAdmit(HostInfo);

    impl Admission for NeverAdmit {
        fn host(&self) -> HostInfo {
            self.0.clone()
        }

        fn decide<'a>(&'a self, _: &'a JoinRequest) -> BoxFuture<'a, Decision> {
            Box::pin(std::future::ready(Decision::NotYet))
        }

        fn on_refused(&self, _: &Attempt) {}

        fn on_wait_ended(&self, _: NodeId) {}
    }

    /// Starts a node that listens until the token is cancelled.
    async fn start_node() -> (NodeId, SocketAddr, CancellationToken) {
        let key = NodeKey::generate().unwrap();
        let host = HostInfo {
            announcement: Announcement {
                node: key.id(),
                standing: Standing::Candidate { key: None },
                board: String::new(),
                memory: Memory::from_mib(1),
                version: String::new(),
            },
            authority: None,
            secret: None,
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, stop) = (listener.local_addr().unwrap(), CancellationToken::new());
        let host = JoinHost::for_candidate(&key, Arc::new(NeverAdmit(host))).unwrap();
        tokio::spawn(serve_candidate(listener, host, stop.clone()));
        (key.id(), address, stop)
    }

    async fn next_event(peers: &mut Peers) -> Event {
        let next = timeout(wait::LIMIT, peers.next()).await;
        next.expect("an event should arrive")
    }

    #[tokio::test]
    async fn host_names_are_resolved_again_on_every_poll() {
        let (first, first_address, stop) = start_node().await;
        let (second, second_address, _keep) = start_node().await;
        let lookups = Arc::new(AtomicU32::new(0));
        let resolves_to: Arc<Mutex<Option<SocketAddr>>> = Arc::default();
        let lookup = {
            let (lookups, resolves_to) = (lookups.clone(), resolves_to.clone());
            move |peer: Peer| {
                assert_eq!(peer.host, "window.local");
                lookups.fetch_add(1, Ordering::Relaxed);
                let found = *resolves_to.lock();
                std::future::ready(found.map(|at| [at].into()).ok_or(io::ErrorKind::NotFound.into()))
            }
        };
        let place = Peer::parse("window.local").unwrap();
        let key = Arc::new(NodeKey::generate().unwrap());
        let mut peers = Peers::start_with(key, [place], Duration::from_millis(20), lookup);
        wait::until_async("several failed lookups", async || {
            lookups.load(Ordering::Relaxed) > MAX_MISSES
        })
        .await;
        *resolves_to.lock() = Some(first_address);
        let Event::Sighted(sighting) = next_event(&mut peers).await else {
            panic!("no node can be lost before it is found");
        };
        assert_eq!(
            (sighting.announcement.node, sighting.addresses),
            (first, vec![first_address])
        );

        *resolves_to.lock() = Some(second_address);
        stop.cancel();
        assert!(
            matches!(next_event(&mut peers).await, Event::Sighted(sighting) if sighting.announcement.node == second)
        );
        assert_eq!(next_event(&mut peers).await, Event::Lost(first));
    }

    #[tokio::test]
    async fn every_address_of_a_host_name_is_queried() {
        let (first, first_address, _keep) = start_node().await;
        let (second, second_address, _keep_too) = start_node().await;
        let lookup = move |_| std::future::ready(Ok([first_address, second_address].into()));
        let peer = Peer::parse("pis.school.example").unwrap();
        let key = Arc::new(NodeKey::generate().unwrap());
        let mut peers = Peers::start_with(key, [peer], Duration::from_millis(20), lookup);
        let mut found = BTreeSet::new();
        while found.len() < 2 {
            if let Event::Sighted(sighting) = next_event(&mut peers).await {
                found.insert(sighting.announcement.node);
            }
        }
        assert_eq!(found, [first, second].into());
    }
}
