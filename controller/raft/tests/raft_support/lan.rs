//! Runs several controllers in one process, with simulated slow disks, network partitions and power cuts. Everything
//! uses tokio's clock, so that time can be paused.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use api::{NodeId, encoding::versioned};
use bytes::Bytes;
use parking_lot::Mutex;
use raft::{
    BoxFuture, Leadership, Peers, RaftHandle, Timings, call,
    log::sim::{Latency, SimDisk},
    network::ChunkHeader,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{Numbers, increment};

/// The maximum latency of a message. The minimum is a tenth of this.
const MAX_LATENCY: Duration = Duration::from_millis(2);

/// The interval at which clients poll for a new leader.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A simulated network. It tracks which members are running or disconnected, and counts vote requests.
struct Lan {
    running: Mutex<BTreeMap<NodeId, RaftHandle<Numbers>>>,
    cut: Mutex<BTreeSet<NodeId>>,
    /// The (caller, callee) pairs whose connections are refused.
    blocked: Mutex<BTreeSet<(NodeId, NodeId)>>,
    vote_requests: AtomicU64,
    rng: Mutex<fastrand::Rng>,
    links: BTreeMap<NodeId, Link>,
}

/// The link to one member.
#[derive(Default)]
pub(crate) struct Link {
    /// The link's speed, or 0 for unlimited.
    pub(crate) bytes_per_second: AtomicU64,
    /// The size of the largest content that has arrived in chunks.
    pub(crate) largest_content: AtomicU64,
    /// The name and size of each call that has arrived.
    pub(crate) calls: Mutex<Vec<(&'static str, usize)>>,
    /// Ensures that this link carries only one RPC at a time.
    busy: tokio::sync::Mutex<()>,
}

impl Link {
    async fn transmit(&self, bytes: usize) {
        let speed = self.bytes_per_second.load(Ordering::SeqCst);
        if let Some(micros) = (bytes as u64 * 1_000_000).checked_div(speed) {
            let _guard = self.busy.lock().await;
            sleep(Duration::from_micros(micros)).await;
        }
    }

    /// Returns the total bytes received in calls named `rpc`.
    pub(crate) fn bytes_of(&self, rpc: &str) -> usize {
        let calls = self.calls.lock();
        calls.iter().filter(|call| call.0 == rpc).map(|call| call.1).sum()
    }
}

/// One member's connection to the simulated network. The member gets a new one at each start.
struct Port {
    lan: Arc<Lan>,
    me: NodeId,
    powered: Arc<AtomicBool>,
}

impl Lan {
    async fn delay(&self) {
        let percent = self.rng.lock().u32(10..=100);
        sleep(MAX_LATENCY * percent / 100).await;
    }

    fn is_cut(&self, one: NodeId, other: NodeId) -> bool {
        let cut = self.cut.lock();
        cut.contains(&one) || cut.contains(&other)
    }
}

impl Port {
    /// Simulates the one-way delay of a message to or from `to`. Never returns if the link is cut or this member has
    /// been killed, as if the message were lost.
    async fn deliver(&self, to: NodeId) {
        self.lan.delay().await;
        if self.lan.is_cut(self.me, to) || !self.powered.load(Ordering::SeqCst) {
            pending::<()>().await;
        }
    }
}

impl Peers for Port {
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            if matches!(rpc, call::PRE_VOTE | call::VOTE) {
                self.lan.vote_requests.fetch_add(1, Ordering::SeqCst);
            }
            let link = &self.lan.links[&to];
            link.transmit(body.len()).await;
            self.deliver(to).await;
            let peer = self.lan.running.lock().get(&to).cloned();
            let peer = peer.filter(|_| !self.lan.blocked.lock().contains(&(self.me, to)));
            let peer = peer.ok_or(io::ErrorKind::ConnectionRefused)?;
            link.calls.lock().push((rpc, body.len()));
            if rpc == call::CHUNK {
                let line = body.split(|byte| *byte == b'\n').next().unwrap();
                let header: ChunkHeader<Numbers> = versioned::decode(line).unwrap();
                link.largest_content.fetch_max(header.total, Ordering::SeqCst);
            }
            let response = peer.handle(self.me, rpc, body).await.map_err(io::Error::other);
            self.deliver(to).await;
            if !self.lan.running.lock().contains_key(&to) {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            response
        })
    }
}

/// How a leader is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The leader's process is killed, so connections are refused. Its disk keeps the data that was synced.
    Killed,
    /// The leader's cable is unplugged at the switch, so callers get no response.
    Silent,
}

/// A set of controllers.
pub(crate) struct Bramble {
    lan: Arc<Lan>,
    ids: Vec<NodeId>,
    timings: Timings,
    pub(crate) disks: BTreeMap<NodeId, SimDisk>,
    powered: BTreeMap<NodeId, Arc<AtomicBool>>,
    rng: fastrand::Rng,
}

impl Bramble {
    /// Starts `count` controllers and waits for a leader. Without a `latency`, disk operations take no time.
    pub(crate) async fn new(count: u8, timings: Timings, latency: Option<Latency>, seed: u64) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let ids: Vec<_> = (1..=count).map(|id| NodeId::from_number(id.into())).collect();
        let disk = |id: &NodeId| {
            let disk = SimDisk::new();
            if let Some(latency) = latency {
                disk.set_latency(latency, rng.u64(..));
            }
            (*id, disk)
        };
        let disks = ids.iter().map(disk).collect();
        let lan = Lan {
            running: Mutex::default(),
            cut: Mutex::default(),
            blocked: Mutex::default(),
            vote_requests: AtomicU64::new(0),
            rng: Mutex::new(rng.fork()),
            links: ids.iter().map(|id| (*id, Link::default())).collect(),
        };
        let mut bramble = Self {
            lan: Arc::new(lan),
            ids,
            timings,
            disks,
            powered: BTreeMap::new(),
            rng,
        };
        for id in bramble.ids.clone() {
            bramble.start(id).await;
        }
        let first = bramble.member(bramble.ids[0]);
        first.initialize(bramble.ids.iter().copied()).await.unwrap();
        bramble.settled().await;
        bramble
    }

    pub(crate) fn ids(&self) -> &[NodeId] {
        &self.ids
    }

    pub(crate) fn member(&self, id: NodeId) -> RaftHandle<Numbers> {
        self.lan.running.lock()[&id].clone()
    }

    pub(crate) fn link(&self, to: NodeId) -> &Link {
        &self.lan.links[&to]
    }

    /// Returns the number of vote and pre-vote requests so far.
    pub(crate) fn vote_requests(&self) -> u64 {
        self.lan.vote_requests.load(Ordering::SeqCst)
    }

    /// Proposes commands periodically for `duration`, and returns how many were accepted.
    ///
    /// Panics if a command is refused.
    pub(crate) async fn write_for(&self, leader: NodeId, duration: Duration) -> u64 {
        let until = Instant::now() + duration;
        let mut number = 0;
        while Instant::now() < until {
            self.member(leader).propose(increment(number)).await.unwrap();
            number += 1;
            sleep(Duration::from_millis(700)).await;
        }
        number
    }

    /// Returns each running member's view of the leadership.
    pub(crate) fn leaderships(&self) -> Vec<Leadership> {
        let running = self.lan.running.lock();
        running.values().map(|raft| *raft.leadership().borrow()).collect()
    }

    pub(crate) async fn start(&mut self, id: NodeId) {
        let powered = Arc::new(AtomicBool::new(true));
        let port = Port {
            lan: Arc::clone(&self.lan),
            me: id,
            powered: Arc::clone(&powered),
        };
        self.powered.insert(id, powered);
        let disk = Arc::new(self.disks[&id].clone());
        let raft = RaftHandle::open_on(disk, id, self.timings, Arc::new(port))
            .await
            .unwrap();
        self.lan.running.lock().insert(id, raft);
    }

    /// Kills a member's process. Its unsynced data may be lost.
    pub(crate) fn kill(&mut self, id: NodeId) {
        self.powered[&id].store(false, Ordering::SeqCst);
        let raft = self.lan.running.lock().remove(&id).unwrap();
        let disk = self.disks[&id].crash(self.rng.u64(..));
        self.disks.insert(id, disk);
        tokio::spawn(async move { raft.shutdown().await });
    }

    pub(crate) fn disconnect(&self, id: NodeId) {
        self.lan.cut.lock().insert(id);
    }

    /// Makes these two members refuse each other's connections, as a firewall might. Any previously blocked pair is
    /// unblocked.
    pub(crate) fn block(&self, one: NodeId, other: NodeId) {
        *self.lan.blocked.lock() = [(one, other), (other, one)].into();
    }

    pub(crate) fn reconnect(&self, id: NodeId) {
        self.lan.cut.lock().remove(&id);
    }

    /// Waits until all members follow the same leader and have caught up, and returns that leader.
    pub(crate) async fn settled(&self) -> NodeId {
        let settled = async {
            loop {
                let views = self.leaderships();
                let agreed = views
                    .windows(2)
                    .all(|pair| (pair[0].leader, pair[0].term) == (pair[1].leader, pair[1].term));
                if let Some(leader) = views[0]
                    .leader
                    .filter(|_| agreed && views.len() == self.ids.len())
                {
                    let raft = self.member(leader);
                    let is_me = raft.leadership().borrow().is_me;
                    // Skip the leader, because its replication metrics cover only the other members.
                    if is_me
                        && self
                            .ids
                            .iter()
                            .all(|id| *id == leader || raft.members().caught_up.contains(id))
                    {
                        return leader;
                    }
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(Duration::from_secs(60), settled)
            .await
            .expect("the members should agree on a leader")
    }

    /// Takes the leader down while it is handling writes, and returns the time until the others commit a command. A
    /// command is proposed to a random survivor every few milliseconds. The old leader is then restored.
    pub(crate) async fn failover(&mut self, loss: Loss) -> Duration {
        let leader = self.settled().await;
        let writer = self.member(leader);
        let writing = tokio::spawn(async move {
            for number in 0.. {
                if writer.propose(increment(number)).await.is_err() {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        sleep(Duration::from_millis(self.rng.u64(300..1300))).await;
        match loss {
            Loss::Killed => self.kill(leader),
            Loss::Silent => self.disconnect(leader),
        }
        let lost = Instant::now();
        let others: Vec<_> = self.ids.iter().copied().filter(|id| *id != leader).collect();
        let mut proposals = JoinSet::new();
        let took = loop {
            let survivor = others[self.rng.usize(..others.len())];
            let proposer = self.member(survivor);
            proposals.spawn(async move {
                proposer
                    .propose(increment(lost.elapsed().as_millis().try_into().unwrap()))
                    .await
            });
            let next = sleep(POLL_INTERVAL);
            tokio::pin!(next);
            let committed = loop {
                tokio::select! {
                    Some(response) = proposals.join_next() => if response.unwrap().is_ok() { break true },
                    () = &mut next => break false,
                }
            };
            if committed {
                break lost.elapsed();
            }
            assert!(
                lost.elapsed() < Duration::from_secs(60),
                "no leader: {:?}",
                self.leaderships()
            );
        };
        writing.abort();
        proposals.shutdown().await;
        match loss {
            Loss::Killed => self.start(leader).await,
            Loss::Silent => self.reconnect(leader),
        }
        took
    }
}
