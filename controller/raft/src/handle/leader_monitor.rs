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
pub(super) struct Lookout<M: Machine> {
    pub(super) id: NodeId,
    pub(super) raft: Raft<Types<M>, MachineStore<M>>,
    pub(super) elections: Arc<Elections<M>>,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) timings: Timings,
}

impl<M: Machine> Lookout<M> {
    /// Runs until Raft has stopped.
    pub(super) async fn run(self) {
        while self.look().await.is_ok() {}
    }

    /// Checks the leader once, and returns when the next check is due.
    async fn look(&self) -> Result<(), Fatal<Types<M>>> {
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
        let missed = self.timings.missed();
        let state = self
            .raft
            .with_raft_state(|state| (*state.vote_ref(), state.vote_last_modified()));
        let (vote, heard) = state.await?;
        let leader = vote.leader_id.node_id;
        // After the lease and the longest election timeout, Raft's own timer has taken over.
        let silence = heard
            .map(|heard| heard.elapsed())
            .filter(|silence| *silence < election_max * 2);
        let follows = vote.committed && leader != self.id;
        let is_led = follows && silence.is_some_and(|silence| silence < missed);
        self.raft.runtime_config().tick(!is_led);
        let pause = match silence {
            Some(silence) if silence < missed => missed - silence,
            Some(_) if follows => {
                if let Some(place) = self.place(leader)
                    && Peer::new(Arc::clone(&self.peers), leader)
                        .refuses(election_max)
                        .await
                {
                    self.replace(vote, place).await?;
                }
                heartbeat / 2
            }
            _ => missed,
        };
        let due = Instant::now() + pause;
        sleep(pause).await;
        // This member was stalled, so heartbeats may be waiting to be read, or the leader may share its computer. Raft's
        // timer is still off, and stays off for one more lease.
        if is_led && due.elapsed() > self.timings.election_min {
            sleep(election_max).await;
        }
        Ok(())
    }

    /// Returns this member's rank, starting at 1, among the voters that may succeed `leader`, or `None` if it is not a
    /// voter. The highest id comes first, because it beats the others in the same term.
    fn place(&self, leader: NodeId) -> Option<u32> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut heirs: Vec<_> = metrics
            .membership_config
            .voter_ids()
            .filter(|id| *id != leader)
            .collect();
        heirs.sort_unstable();
        (1..)
            .zip(heirs.into_iter().rev())
            .find_map(|(place, id)| (id == self.id).then_some(place))
    }

    /// Drops the lease of the leader with `vote`, and stands for election when it is this member's turn.
    async fn replace(&self, vote: VoteOf<Types<M>>, place: u32) -> Result<(), Fatal<Types<M>>> {
        // A transfer to another member only ends the lease, and does nothing if the vote has changed in the meantime.
        let release = TransferLeaderRequest::new(vote, vote.leader_id.node_id, None);
        _ = self.raft.handle_transfer_leader(release).await?;
        // Even the highest-ranked member waits, so that the others have time to drop the lease.
        sleep(self.timings.heartbeat / 5 * place).await;
        let is_vacant = self
            .raft
            .with_raft_state(move |state| *state.vote_ref() == vote)
            .await?;
        if is_vacant && self.elections.stands() {
            self.raft.trigger().elect(true).await?;
        }
        Ok(())
    }
}
