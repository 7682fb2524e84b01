//! Detects that the leader's process has exited, long before the election timeout expires.
//!
//! A silent leader may just be busy, but a refused connection shows that its process has gone. A follower that misses a
//! heartbeat therefore pings the leader. If the connection is refused, the follower stops honouring the leader's lease
//! and stands for election. The election starts with the usual pre-vote, so one mistaken follower cannot depose a
//! leader.
//!
//! This module also triggers the leader's heartbeats, so that they coincide with the node's other periodic tasks. It
//! enables openraft's election timer only while an election may be needed.

use std::sync::Arc;

use api::NodeId;
use openraft::{
    Instant as _, Raft, ServerState, alias::VoteOf, async_runtime::WatchReceiver, error::Fatal,
    raft::TransferLeaderRequest,
};
use tokio::time::{Instant, sleep};

use super::{Timings, state::last_vote};
use crate::{
    election::Elections,
    machine::MachineStore,
    network::{Peer, Peers},
    types::{Machine, Types},
};

/// Watches the leader on behalf of one member.
pub(super) struct LeaderMonitor<M: Machine> {
    pub(super) id: NodeId,
    pub(super) raft: Raft<Types<M>, MachineStore<M>>,
    pub(super) elections: Arc<Elections<M>>,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) timings: Timings,
}

impl<M: Machine> LeaderMonitor<M> {
    /// Runs until Raft has stopped.
    pub(super) async fn run(self) {
        while self.check().await.is_ok() {}
    }

    /// Checks the leader once, then waits until the next check is due.
    async fn check(&self) -> Result<(), Fatal<Types<M>>> {
        let Timings {
            heartbeat,
            election_max,
            ..
        } = self.timings;
        let is_leader = self.raft.metrics().borrow_watched().state == ServerState::Leader;
        // openraft sends a new leader's heartbeats until the next check.
        self.raft.runtime_config().tick(!is_leader);
        if is_leader {
            // A leader stands again if its transfer of the leadership times out.
            self.raft.runtime_config().elect(self.elections.is_enabled());
            self.raft.trigger().heartbeat().await?;
            tick::next(self.timings.heartbeat_period()).await;
            return Ok(());
        }
        let heartbeat_timeout = self.timings.heartbeat_timeout();
        let (vote, last_contact) = last_vote(&self.raft).await?;
        let leader = vote.leader_id.node_id;
        // Once the leader has been silent for its lease plus the longest election timeout, leave the election to
        // openraft's timer.
        let silence = last_contact
            .map(|last_contact| last_contact.elapsed())
            .filter(|silence| *silence < election_max * 2);
        let is_follower = vote.committed && leader != self.id;
        let has_live_leader = is_follower && silence.is_some_and(|silence| silence < heartbeat_timeout);
        let may_stand = self.elections.is_enabled() && !has_live_leader;
        self.raft.runtime_config().elect(may_stand);
        let pause = match silence {
            Some(silence) if silence < heartbeat_timeout => heartbeat_timeout - silence,
            Some(_) if is_follower => {
                if let Some(rank) = self.rank(leader)
                    && Peer::new(Arc::clone(&self.peers), leader)
                        .refuses_connection(election_max)
                        .await
                {
                    self.replace_leader(vote, rank).await?;
                }
                heartbeat / 2
            }
            _ => heartbeat_timeout,
        };
        let due = Instant::now() + pause;
        sleep(pause).await;
        // This member woke up late, so the leader may only seem silent: its heartbeats may still be unread, or it may
        // run on the same stalled computer. Keep openraft's election timer off for one more lease period.
        if has_live_leader && due.elapsed() > self.timings.election_min {
            sleep(election_max).await;
        }
        Ok(())
    }

    /// Returns this member's rank, starting at 1, among the voters that could replace `leader`, or `None` if it is not
    /// a voter. The highest node id ranks first, because that candidate wins if several stand in the same term.
    fn rank(&self, leader: NodeId) -> Option<u32> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut successors: Vec<_> = metrics
            .membership_config
            .voter_ids()
            .filter(|id| *id != leader)
            .collect();
        successors.sort_unstable();
        (1..)
            .zip(successors.into_iter().rev())
            .find_map(|(place, id)| (id == self.id).then_some(place))
    }

    /// Stops honouring the lease of the leader identified by `vote`, then stands for election after a delay that
    /// depends on `rank`.
    async fn replace_leader(&self, vote: VoteOf<Types<M>>, rank: u32) -> Result<(), Fatal<Types<M>>> {
        // End the lease by simulating a leadership transfer. Because this member is not the target, the request has no
        // other effect. It is ignored if the vote has changed in the meantime.
        let release = TransferLeaderRequest::new(vote, vote.leader_id.node_id, None);
        _ = self.raft.handle_transfer_leader(release).await?;
        // Even the highest-ranked member waits, so that the other members have time to end the old leader's lease too.
        sleep(self.timings.heartbeat / 5 * rank).await;
        let is_vacant = last_vote(&self.raft).await?.0 == vote;
        if is_vacant && self.elections.is_enabled() {
            self.raft.trigger().elect(true).await?;
        }
        Ok(())
    }
}
