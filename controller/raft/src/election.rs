//! Prevents slow SD cards from delaying an election or making it time out.
//!
//! By default, openraft writes a candidate's vote to disk before it contacts the voters, who then write their own
//! votes. Both writes count towards the election timeout, and openraft drops responses that take longer than the
//! shortest election timeout. One stalled disk sync therefore wastes a whole election round.
//!
//! This module sends early vote requests *while* the candidate writes. Once the voters have responded, openraft sends
//! its normal requests, which the voters can grant without another disk write.
//!
//! Only the timing changes. openraft never sees the early responses, and never counts a vote before it is durable.

use std::{
    collections::BTreeSet,
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use api::NodeId;
use futures_util::{StreamExt as _, future::join, stream::FuturesUnordered};
use openraft::{
    LogState, OptionalSend, Raft, RaftMetrics,
    alias::{EntryOf, LeaderIdOf, LogIdOf, VoteOf, WatchReceiverOf},
    async_runtime::WatchReceiver,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    log::LogStore,
    machine::MachineStore,
    network::{Peer, Peers, VoteOutcome, VoteRequest, call},
    types::{Machine, Types},
};

/// How long a candidate waits for a voter to store its vote. This allows for two stalled disk syncs: one that is
/// already in progress, and one for the vote.
const VOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// A member's election state.
pub(crate) struct Elections<M: Machine> {
    id: NodeId,
    peers: Arc<dyn Peers>,
    /// How long the winner of an election may take to announce itself, once the votes are durable.
    grace: Duration,
    /// Raft's metrics, from which the current voters are read. Initialised once Raft is running.
    metrics: OnceLock<WatchReceiverOf<Types<M>, RaftMetrics<Types<M>>>>,
    enabled: AtomicBool,
    /// The highest vote, ordered by term and then node id, that has arrived from a candidate or leader.
    rival: watch::Sender<Option<LeaderIdOf<Types<M>>>>,
    /// When this member last finished voting for a candidate.
    voted_at: Mutex<Option<Instant>>,
}

impl<M: Machine> Elections<M> {
    pub(crate) fn new(id: NodeId, peers: Arc<dyn Peers>, grace: Duration) -> Self {
        Self {
            id,
            peers,
            grace,
            metrics: OnceLock::new(),
            enabled: AtomicBool::new(false),
            rival: watch::Sender::default(),
            voted_at: Mutex::default(),
        }
    }

    /// Subscribes to the metrics of `raft`, which list the current voters.
    pub(crate) fn attach(&self, raft: &Raft<Types<M>, MachineStore<M>>) {
        self.metrics.get_or_init(|| raft.metrics());
    }

    /// Lets this member stand for election from now on.
    pub(crate) fn enable(&self, raft: &Raft<Types<M>, MachineStore<M>>) {
        self.enabled.store(true, Ordering::Relaxed);
        raft.runtime_config().elect(true);
    }

    /// Whether this member may stand for election.
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled.load(Ordering::Relaxed)
    }

    /// Records the vote carried by an incoming RPC before Raft handles that RPC, so that two candidates do not wait for
    /// each other.
    pub(crate) fn observe_vote(&self, vote: &VoteOf<Types<M>>) {
        self.rival.send_if_modified(|rival| {
            let is_higher = *rival < Some(vote.leader_id);
            if is_higher {
                *rival = Some(vote.leader_id);
            }
            is_higher
        });
    }

    /// If this member has just voted, gives the winner time to announce itself, so that this member does not support a
    /// second election too early. Returns whether it waited.
    pub(crate) async fn wait_for_current(&self) -> bool {
        let voted_at = *self.voted_at.lock();
        let Some(remaining) = voted_at.and_then(|voted_at| self.grace.checked_sub(voted_at.elapsed())) else {
            return false;
        };
        sleep(remaining).await;
        true
    }

    /// Returns the voter sets in which a candidate needs a majority. There are two during a membership change.
    fn voters(&self) -> Vec<BTreeSet<NodeId>> {
        self.metrics.get().map_or_else(Vec::new, |metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_joint_config().clone()
        })
    }

    /// If this member is the candidate in `vote`, requests votes without waiting for its own disk write. Returns once a
    /// majority has stored the vote, or once a majority seems unlikely.
    async fn request_votes_early(&self, vote: VoteOf<Types<M>>, last: Option<LogIdOf<Types<M>>>) {
        if vote.leader_id.node_id != self.id {
            return;
        }
        let voters = self.voters();
        let request = &VoteRequest::<M>::new(vote, last);
        let others: BTreeSet<NodeId> = voters
            .iter()
            .flatten()
            .copied()
            .filter(|id| *id != self.id)
            .collect();
        let mut requests = FuturesUnordered::new();
        for id in others {
            requests.push(async move {
                let peer = Peer::new(Arc::clone(&self.peers), id);
                (
                    id,
                    peer.request::<_, VoteOutcome<M>>(call::VOTE, request, VOTE_TIMEOUT)
                        .await,
                )
            });
        }
        let mut granted = BTreeSet::from([self.id]);
        let mut rival = self.rival.subscribe();
        while voters
            .iter()
            .any(|voters| voters.intersection(&granted).count() * 2 <= voters.len())
        {
            let response = tokio::select! {
                response = requests.next() => response,
                _ = rival.wait_for(|rival| *rival > Some(vote.leader_id)) => return,
            };
            match response {
                Some((id, Ok(response))) if response.0.vote_granted => _ = granted.insert(id),
                Some((_, Err(_))) => {}
                Some((_, Ok(_))) | None => return,
            }
        }
    }
}

/// A wrapper around the Raft log that requests the other members' votes while this candidate is still writing its own
/// vote.
pub(crate) struct VotingLog<M: Machine> {
    pub(crate) log: LogStore<Types<M>>,
    pub(crate) elections: Arc<Elections<M>>,
}

impl<M: Machine> RaftLogStorage<Types<M>> for VotingLog<M> {
    type LogReader = LogStore<Types<M>>;

    async fn save_vote(&mut self, vote: &VoteOf<Types<M>>) -> io::Result<()> {
        if vote.committed {
            return self.log.save_vote(vote).await;
        }
        let early_requests = self
            .elections
            .request_votes_early(*vote, self.log.metadata().last);
        let (saved, ()) = join(self.log.save_vote(vote), early_requests).await;
        *self.elections.voted_at.lock() = Some(Instant::now());
        saved
    }

    async fn get_log_state(&mut self) -> io::Result<LogState<Types<M>>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.log.get_log_reader().await
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<Types<M>>>) -> io::Result<()> {
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<Types<M>>>> {
        self.log.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<M>>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types<M>>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types<M>>>) -> io::Result<()> {
        self.log.truncate_after(last).await
    }

    async fn purge(&mut self, upto: LogIdOf<Types<M>>) -> io::Result<()> {
        self.log.purge(upto).await
    }
}
