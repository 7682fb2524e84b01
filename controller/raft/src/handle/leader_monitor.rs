//! Detects that the leader's process has exited, long before the election timeout would.
//!
//! A silent leader may just be busy, but a port that refuses connections is conclusive. A follower that misses a heartbeat
//! therefore calls the leader. If the connection is refused, it drops the leader's lease and stands for election. The election
//! starts with the usual pre-vote, so one mistaken follower cannot depose a leader.
//!
//! It also stands in for openraft's timer, which fires five times per heartbeat. That timer runs only while an election may be
//! needed, and the leader's heartbeats are triggered from here.

use std::sync::Arc;

use api::NodeId;
use openraft::{
    Instant as _, Raft, ServerState, alias::VoteOf, async_runtime::WatchReceiver, error::Fatal,
    raft::TransferLeaderRequest,
};
use tokio::time::{Instant, sleep};

use super::Timings;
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

    /// Checks the leader once, and returns when the next check is due.
    async fn check(&self) -> Result<(), Fatal<Types<M>>> {
        let Timings {
            heartbeat,
            election_max,
            ..
        } = self.timings;
        if self.raft.metrics().borrow_watched().state == ServerState::Leader {
            self.raft.runtime_config().tick(false);
            self.raft.trigger().heartbeat().await?;
            tick::next(self.timings.heartbeat_period()).await;
            return Ok(());
        }
        let heartbeat_timeout = self.timings.heartbeat_timeout();
        let state = self
            .raft
            .with_raft_state(|state| (*state.vote_ref(), state.vote_last_modified()));
        let (vote, last_contact) = state.await?;
        let leader = vote.leader_id.node_id;
        // After the lease and the longest election timeout, Raft's own timer has taken over.
        let silence = last_contact
            .map(|last_contact| last_contact.elapsed())
            .filter(|silence| *silence < election_max * 2);
        let is_follower = vote.committed && leader != self.id;
        let has_live_leader = is_follower && silence.is_some_and(|silence| silence < heartbeat_timeout);
        self.raft.runtime_config().tick(!has_live_leader);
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
        // This member was stalled, so heartbeats may be waiting to be read, or the leader may share its computer. Raft's
        // timer is still off, and stays off for one more lease.
        if has_live_leader && due.elapsed() > self.timings.election_min {
            sleep(election_max).await;
        }
        Ok(())
    }

    /// Returns this member's rank, starting at 1, among the voters that may succeed `leader`, or `None` if it is not a
    /// voter. The highest id comes first, because it beats the others in the same term.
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

    /// Drops the lease of the leader with `vote`, and stands for election when it is this member's turn.
    async fn replace_leader(&self, vote: VoteOf<Types<M>>, rank: u32) -> Result<(), Fatal<Types<M>>> {
        // A transfer to another member only ends the lease, and does nothing if the vote has changed in the meantime.
        let release = TransferLeaderRequest::new(vote, vote.leader_id.node_id, None);
        _ = self.raft.handle_transfer_leader(release).await?;
        // Even the highest-ranked member waits, so that the others have time to drop the lease.
        sleep(self.timings.heartbeat / 5 * rank).await;
        let is_vacant = self
            .raft
            .with_raft_state(move |state| *state.vote_ref() == vote)
            .await?;
        if is_vacant && self.elections.is_enabled() {
            self.raft.trigger().elect(true).await?;
        }
        Ok(())
    }
}
