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
use transport::{NodeKey, join::look};

use super::{Discovery, DiscoveryError, Event};

/// The number of missed polls after which a node is considered gone.
const MISSES: u32 = 3;

/// The time limit for one query.
const LOOK_LIMIT: Duration = Duration::from_secs(6);

/// The time limit for resolving a name.
const LOOKUP_LIMIT: Duration = Duration::from_secs(10);

/// The maximum number of addresses queried per name.
const MOST_ADDRESSES: usize = 8;

/// The longest interval between polls of an address that does not respond.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// Discovers nodes at the given addresses. Announces nothing: another node learns about this one only by polling its
/// listener, which it does if this node is on its own list.
#[derive(Debug)]
pub struct Peers {
    heard: mpsc::Receiver<(usize, Vec<Sighting>)>,
    /// The nodes found for each list entry.
    there: BTreeMap<usize, BTreeMap<NodeId, Sighting>>,
    events: VecDeque<Event>,
    me: NodeId,
    _looking: JoinSet<()>,
}

impl Peers {
    /// Starts polling `peers`, which may include this node, waiting for `pause` after each response. Requires a Tokio
    /// runtime. Polling stops on drop.
    pub fn start(key: Arc<NodeKey>, places: impl IntoIterator<Item = Peer>, pause: Duration) -> Self {
        Self::start_with(key, places, pause, lookup)
    }

    fn start_with<L, F>(
        key: Arc<NodeKey>,
        places: impl IntoIterator<Item = Peer>,
        pause: Duration,
        lookup: L,
    ) -> Self
    where
        L: Fn(Peer) -> F + Clone + Send + 'static,
        F: Future<Output = io::Result<BTreeSet<SocketAddr>>> + Send + 'static,
    {
        let (tell, heard) = mpsc::channel(16);
        let me = key.id();
        let mut looking = JoinSet::new();
        for (number, peer) in places.into_iter().enumerate() {
            let place = Place {
                number,
                peer,
                found: BTreeMap::new(),
            };
            looking.spawn(place.ask_again_and_again(Arc::clone(&key), lookup.clone(), pause, tell.clone()));
        }
        Self {
            heard,
            there: BTreeMap::new(),
            events: VecDeque::new(),
            me,
            _looking: looking,
        }
    }

    /// Replaces the nodes found for a list entry, and queues an event for each change.
    fn found(&mut self, place: usize, sightings: Vec<Sighting>) {
        let mut now: BTreeMap<NodeId, Sighting> = BTreeMap::new();
        for sighting in sightings {
            let node = sighting.announcement.node;
            if node == self.me {
                continue;
            }
            now.entry(node)
                .and_modify(|same| same.addresses.extend(&sighting.addresses))
                .or_insert(sighting);
        }
        let before = self.there.insert(place, now.clone()).unwrap_or_default();
        for (node, sighting) in &now {
            if before.get(node) != Some(sighting) {
                self.events.push_back(Event::Sighted(sighting.clone()));
            }
        }
        for gone in before.keys().filter(|node| !now.contains_key(node)) {
            if !self.there.values().any(|there| there.contains_key(gone)) {
                self.events.push_back(Event::Lost(*gone));
            }
        }
    }
}

/// Resolves a list entry to its current addresses.
async fn lookup(peer: Peer) -> io::Result<BTreeSet<SocketAddr>> {
    let found = timeout(LOOKUP_LIMIT, lookup_host((peer.place.as_str(), peer.port))).await;
    let found: BTreeSet<SocketAddr> = found.map_err(io::Error::from)??.collect();
    Ok(found.into_iter().take(MOST_ADDRESSES).collect())
}

/// One entry in the list of peers.
struct Place {
    number: usize,
    peer: Peer,
    /// The node found at each address, and the number of polls that it has missed since.
    found: BTreeMap<SocketAddr, (u32, Sighting)>,
}

impl Place {
    async fn ask_again_and_again<L, F>(
        mut self,
        key: Arc<NodeKey>,
        lookup: L,
        pause: Duration,
        tell: mpsc::Sender<(usize, Vec<Sighting>)>,
    ) where
        L: Fn(Peer) -> F,
        F: Future<Output = io::Result<BTreeSet<SocketAddr>>>,
    {
        let (mut misses, mut nowhere) = (0_u32, 0_u32);
        loop {
            let addresses = lookup(self.peer.clone()).await;
            nowhere = self.log_resolution_change(&addresses, nowhere);
            let addresses = addresses.unwrap_or_default();
            let answers = join_all(addresses.iter().map(|address| ask(&key, *address))).await;
            let sightings: Vec<_> = answers.into_iter().flatten().collect();
            misses = if sightings.is_empty() { misses + 1 } else { 0 };
            let were_there = !self.found.is_empty();
            self.take(sightings);
            if (were_there || !self.found.is_empty())
                && tell.send((self.number, self.sightings())).await.is_err()
            {
                return;
            }
            // A missing node may be switched on at any time; one that has long been missing is queried less often.
            sleep(
                pause
                    .saturating_mul(1 << misses.saturating_sub(MISSES).min(8))
                    .min(LONGEST_PAUSE.max(pause)),
            )
            .await;
        }
    }

    /// Logs once when a name stops resolving, and once when it resolves again. Returns the number of failures.
    fn log_resolution_change(&self, addresses: &io::Result<BTreeSet<SocketAddr>>, nowhere: u32) -> u32 {
        let place = &self.peer.place;
        let why = match addresses {
            Ok(addresses) if !addresses.is_empty() => {
                if nowhere >= MISSES {
                    info!(peer = place, "the peer's name now resolves");
                }
                return 0;
            }
            Ok(_) => "it has no address".to_owned(),
            Err(error) => error.to_string(),
        };
        if nowhere + 1 == MISSES {
            warn!(
                peer = place,
                why,
                "the peer's name does not resolve; retrying. Check that `peers` in bramble.toml matches that \
                 Pi's name"
            );
        }
        nowhere.saturating_add(1)
    }

    fn take(&mut self, sightings: Vec<Sighting>) {
        for (misses, _) in self.found.values_mut() {
            *misses += 1;
        }
        for sighting in sightings {
            if let Some(address) = sighting.addresses.first() {
                self.found.insert(*address, (0, sighting));
            }
        }
        self.found.retain(|_, (misses, _)| *misses < MISSES);
    }

    fn sightings(&self) -> Vec<Sighting> {
        self.found
            .values()
            .map(|(_, sighting)| sighting.clone())
            .collect()
    }
}

/// Identifies the node at an address.
async fn ask(key: &NodeKey, address: SocketAddr) -> Option<Sighting> {
    match timeout(LOOK_LIMIT, look(key, address)).await {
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
        self.me = announcement.node;
        Ok(())
    }

    async fn next(&mut self) -> Event {
        loop {
            if let Some(event) = self.events.pop_front() {
                return event;
            }
            match self.heard.recv().await {
                Some((place, sightings)) => self.found(place, sightings),
                // An empty list: there is nothing to query.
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
    use transport::join::{Admission, Attempt, Decision, HostSelf, JoinHost, JoinRequest, serve_candidate};

    use super::*;

    struct Nobody(HostSelf);

    impl Admission for Nobody {
        fn host(&self) -> HostSelf {
            self.0.clone()
        }

        fn decide<'a>(&'a self, _: &'a JoinRequest) -> BoxFuture<'a, Decision> {
            Box::pin(std::future::ready(Decision::NotYet))
        }

        fn refused(&self, _: &Attempt) {}

        fn waits_no_longer(&self, _: NodeId) {}
    }

    /// Starts a node that listens until the token is cancelled.
    async fn listens() -> (NodeId, SocketAddr, CancellationToken) {
        let key = NodeKey::generate().unwrap();
        let host = HostSelf {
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
        let (at, stop) = (listener.local_addr().unwrap(), CancellationToken::new());
        let host = JoinHost::of_candidate(&key, Arc::new(Nobody(host))).unwrap();
        tokio::spawn(serve_candidate(listener, host, stop.clone()));
        (key.id(), at, stop)
    }

    async fn soon(peers: &mut Peers) -> Event {
        let next = timeout(wait::LIMIT, peers.next()).await;
        next.expect("an event should arrive")
    }

    #[tokio::test]
    async fn names_are_resolved_on_every_poll_to_find_late_or_moved_nodes() {
        let (one, here, stop) = listens().await;
        let (other, there, _keep) = listens().await;
        let asked = Arc::new(AtomicU32::new(0));
        let means: Arc<Mutex<Option<SocketAddr>>> = Arc::default();
        let lookup = {
            let (asked, means) = (asked.clone(), means.clone());
            move |peer: Peer| {
                assert_eq!(peer.place, "window.local");
                asked.fetch_add(1, Ordering::Relaxed);
                let found = *means.lock();
                std::future::ready(found.map(|at| [at].into()).ok_or(io::ErrorKind::NotFound.into()))
            }
        };
        let place = Peer::parse("window.local").unwrap();
        let key = Arc::new(NodeKey::generate().unwrap());
        let mut peers = Peers::start_with(key, [place], Duration::from_millis(20), lookup);
        wait::until_async("several failed lookups", async || {
            asked.load(Ordering::Relaxed) > MISSES
        })
        .await;
        *means.lock() = Some(here);
        let Event::Sighted(sighting) = soon(&mut peers).await else {
            panic!("no node can be lost before it is found");
        };
        assert_eq!(
            (sighting.announcement.node, sighting.addresses),
            (one, vec![here])
        );

        *means.lock() = Some(there);
        stop.cancel();
        assert!(matches!(soon(&mut peers).await, Event::Sighted(it) if it.announcement.node == other));
        assert_eq!(soon(&mut peers).await, Event::Lost(one));
    }

    #[tokio::test]
    async fn every_address_of_a_name_is_queried() {
        let (one, here, _keep) = listens().await;
        let (other, there, _keep_too) = listens().await;
        let lookup = move |_| std::future::ready(Ok([here, there].into()));
        let place = Peer::parse("pis.school.example").unwrap();
        let key = Arc::new(NodeKey::generate().unwrap());
        let mut peers = Peers::start_with(key, [place], Duration::from_millis(20), lookup);
        let mut found = BTreeSet::new();
        while found.len() < 2 {
            if let Event::Sighted(sighting) = soon(&mut peers).await {
                found.insert(sighting.announcement.node);
            }
        }
        assert_eq!(found, [one, other].into());
    }
}
