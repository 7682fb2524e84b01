//! Runs three Raft members in one process, on a simulated network from which each can be unplugged.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};

use api::{Memory, NodeId};
use bytes::Bytes;
use cluster::nodes::autopilot::{ControllerCandidate, ControllerPreference, Membership, step};
use parking_lot::Mutex;
use raft::{
    BoxFuture, Peers, RaftHandle, StoreCondition, Timings, create_successor, log::sim::SimDisk,
    recover_as_sole_voter,
};

use crate::raft_support::Numbers;

pub(crate) const IDS: [NodeId; 3] = [
    NodeId::from_number(1),
    NodeId::from_number(2),
    NodeId::from_number(3),
];

/// A simulated network. It tracks which members are running or unplugged, and counts the RPCs of each kind.
#[derive(Default)]
struct Lan {
    running: Mutex<BTreeMap<NodeId, RaftHandle<Numbers>>>,
    unplugged: Mutex<BTreeSet<NodeId>>,
    calls: Mutex<BTreeMap<&'static str, u64>>,
    /// The members that do not support [`NEW`].
    outdated: Mutex<BTreeSet<NodeId>>,
}

/// A command with this number simulates one that only a newer version can decode.
pub(crate) const NEW: u64 = 7777;

/// One member's connection to the simulated network.
struct Port {
    lan: Arc<Lan>,
    me: NodeId,
}

impl Peers for Port {
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            *self.lan.calls.lock().entry(rpc).or_default() += 1;
            let peer = {
                let unplugged = self.lan.unplugged.lock();
                if unplugged.contains(&self.me) || unplugged.contains(&to) {
                    return Err(io::ErrorKind::HostUnreachable.into());
                }
                self.lan.running.lock().get(&to).cloned()
            };
            let peer = peer.ok_or(io::ErrorKind::ConnectionRefused)?;
            let body = if self.lan.outdated.lock().contains(&to) {
                let text = String::from_utf8(body.to_vec()).unwrap();
                text.replace(r#""number":7777"#, r#""numeral":"MMMMMMMDCCLXXVII""#)
                    .into()
            } else {
                body
            };
            peer.handle(self.me, rpc, body).await.map_err(io::Error::other)
        })
    }
}

/// Three members, each with its own disk.
pub(crate) struct Bramble {
    lan: Arc<Lan>,
    pub(crate) disks: BTreeMap<NodeId, SimDisk>,
}

impl Bramble {
    pub(crate) async fn of_three() -> Self {
        Self::with_members(&IDS).await
    }

    /// Starts three controllers, with `first` as the initial members.
    pub(crate) async fn with_members(first: &[NodeId]) -> Self {
        let bramble = Self::on(IDS.map(|id| (id, SimDisk::new()))).await;
        bramble
            .member(IDS[0])
            .initialize(first.iter().copied())
            .await
            .unwrap();
        bramble
    }

    /// Starts three controllers on these disks.
    pub(crate) async fn on(disks: [(NodeId, SimDisk); 3]) -> Self {
        let bramble = Self {
            lan: Arc::default(),
            disks: disks.into(),
        };
        for id in IDS {
            bramble.start(id).await;
        }
        bramble
    }

    /// Sets whether `member` acts as an older version that cannot decode the [`NEW`] command.
    pub(crate) fn set_outdated(&self, member: NodeId, is_outdated: bool) {
        let mut outdated = self.lan.outdated.lock();
        if is_outdated {
            outdated.insert(member);
        } else {
            outdated.remove(&member);
        };
    }

    /// Adds `member` as a learner, and waits until it has caught up.
    pub(crate) async fn add_learner(&self, leader: NodeId, member: NodeId) {
        let raft = self.member(leader);
        raft.add_learner(member).await.unwrap();
        wait::until_async("the learner to catch up", async || {
            raft.members().caught_up.contains(&member)
        })
        .await;
    }

    /// Makes `leader` start changing the voters to `voters`. Such a change takes two log entries, and this interrupts
    /// it after the first.
    pub(crate) async fn start_voter_change(&self, leader: NodeId, voters: &BTreeSet<NodeId>) {
        let others = || IDS.into_iter().filter(|id| *id != leader);
        // Unplug the followers, so that the first membership entry cannot commit and no second one is written.
        others().for_each(|id| self.unplug(id));
        let raft = self.member(leader);
        let begun = wait::until_async("the change to begin", async || raft.members().voters == *voters);
        tokio::select! {
            done = raft.set_voters(voters.clone()) => panic!("no member could have confirmed it: {done:?}"),
            () = begun => {}
        }
        others().for_each(|id| self.plug(id));
        wait::until_async("another member to receive the change", async || {
            others().any(|id| self.member(id).members().voters == *voters)
        })
        .await;
    }

    /// Applies the leader's membership steps until the pending voter change is complete.
    pub(crate) async fn finish_voter_change(&self) -> Membership {
        let nodes = IDS.map(|id| ControllerCandidate {
            id,
            memory: Memory::from_mib(1024),
            up: true,
            up_for: Duration::ZERO,
            silent_for: Duration::ZERO,
            wired: None,
            throttled: false,
            fsync_p50: None,
            fsync_p99: None,
            set_aside: false,
            returned: false,
            is_failing: false,
            preference: ControllerPreference::None,
        });
        wait::until_async("the change to finish", async || {
            let is_leader = |id: &NodeId| {
                self.lan
                    .running
                    .lock()
                    .get(id)
                    .is_some_and(|raft| raft.leadership().borrow().is_me)
            };
            let leader = IDS.into_iter().find(is_leader)?;
            let members = self.member(leader).members();
            if members.voters_before.is_none() {
                return Some(members);
            }
            // A step that is temporarily refused is retried.
            _ = self
                .member(leader)
                .apply_step(&step(&nodes, &members, None))
                .await;
            None
        })
        .await
    }

    pub(crate) async fn start(&self, id: NodeId) {
        let peers = Arc::new(Port {
            lan: Arc::clone(&self.lan),
            me: id,
        });
        let disk = Arc::new(self.disks[&id].clone());
        let raft = RaftHandle::open_on(disk, id, Timings::default(), peers)
            .await
            .unwrap();
        self.lan.running.lock().insert(id, raft);
    }

    pub(crate) async fn stop(&self, id: NodeId) {
        let raft = self.lan.running.lock().remove(&id).unwrap();
        raft.shutdown().await;
    }

    /// Gives the stopped member `id` a new log, created with `create_successor`.
    pub(crate) fn replace_log(&mut self, id: NodeId, condition: StoreCondition) {
        let next = SimDisk::new();
        create_successor::<Numbers>(id, &self.disks[&id], condition, Arc::new(next.clone())).unwrap();
        self.disks.insert(id, next);
    }

    /// Recovers the store of the stopped member `id`, making that member the only voter. `era` is the recovery's era
    /// number.
    pub(crate) fn recover(&mut self, id: NodeId, era: u64) {
        let next = SimDisk::new();
        let last = Arc::new(self.disks[&id].clone());
        recover_as_sole_voter::<Numbers>(id, last, Arc::new(next.clone()), |_| era).unwrap();
        self.disks.insert(id, next);
    }

    pub(crate) fn member(&self, id: NodeId) -> RaftHandle<Numbers> {
        self.lan.running.lock()[&id].clone()
    }

    pub(crate) fn unplug(&self, id: NodeId) {
        self.lan.unplugged.lock().insert(id);
    }

    pub(crate) fn plug(&self, id: NodeId) {
        self.lan.unplugged.lock().remove(&id);
    }

    pub(crate) fn calls(&self, rpc: &str) -> u64 {
        self.lan.calls.lock().get(rpc).copied().unwrap_or(0)
    }

    /// Waits until `member` follows a leader that also considers itself the leader, and returns the leader's id.
    pub(crate) async fn leader_seen_by(&self, member: NodeId) -> NodeId {
        wait::until_async("a leader", async || {
            let leader = self.member(member).leadership().borrow().leader?;
            let handle = self.lan.running.lock().get(&leader).cloned()?;
            handle.leadership().borrow().is_me.then_some(leader)
        })
        .await
    }

    pub(crate) async fn leader_and_followers(&self) -> (NodeId, [NodeId; 2]) {
        let leader = self.leader_seen_by(IDS[0]).await;
        let followers: Vec<_> = IDS.into_iter().filter(|id| *id != leader).collect();
        (leader, followers.try_into().unwrap())
    }

    /// Waits until `member` has applied at least the given number of commands, and returns its state.
    pub(crate) async fn applied(&self, member: NodeId, commands: u64) -> Arc<Numbers> {
        let mut watch = self.member(member).watch();
        let wait = watch.wait_for(|state| state.applied >= commands);
        let state = tokio::time::timeout(Duration::from_secs(20), wait).await;
        state
            .unwrap_or_else(|_| panic!("{member} never applied {commands}"))
            .unwrap()
            .clone()
    }
}
