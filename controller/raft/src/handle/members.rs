//! Reads Raft's membership, and changes it one step at a time.
//!
//! A new member starts as a *learner*, which receives every entry but has no vote. Once it has caught up, it can become a
//! *voter*. A command is committed when a majority of the voters have it. `cluster` chooses the members.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{Message, NodeId, ToMessage, message};
use cluster::nodes::autopilot::{Membership, MembershipStep, Position};
use openraft::{
    ChangeMembers, Instant as _,
    async_runtime::WatchReceiver,
    error::{ChangeMembershipError, ClientWriteError, RaftError},
};
use tokio::time::timeout;

use super::RaftHandle;
use crate::types::{Machine, Member};

/// The time limit for a membership change. A majority of both the old and the new voters must store the change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A member counts as caught up if it is missing at most this many small entries. The margin is needed because about
/// this many new entries are added while it receives the previous ones.
const CAUGHT_UP_WITHIN: u64 = 16;

/// A leader assumes that it has lost its majority after this long without responses. This is three times as long as the others
/// need to notice its absence and elect another leader.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a membership change failed, or is unconfirmed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum MembersError {
    /// Only the leader changes the membership.
    NotLeader,
    /// Another change is in progress, or this leader is new and has not committed anything yet.
    InProgress,
    /// The change would leave no voters, or a new voter was not a learner first.
    Refused {
        /// The error message from openraft.
        reason: String,
    },
    /// No majority confirmed the change in time, so it may or may not take effect. Check [`RaftHandle::members`].
    Unconfirmed,
    /// This controller has stopped and must be restarted.
    Fatal {
        /// Why the controller stopped.
        reason: String,
    },
}

impl ToMessage for MembersError {
    fn message(&self) -> Message {
        match self {
            Self::NotLeader => message!("leader.not-this-controller", "this controller is not the leader"),
            Self::InProgress => message!(
                "leader.membership-changing",
                "another change to the controllers is in progress"
            ),
            Self::Refused { reason } => message!(
                "leader.membership-refused",
                "the controllers cannot be changed in this way: {reason}",
                reason
            ),
            Self::Unconfirmed => message!(
                "leader.unconfirmed",
                "too few controllers confirmed the change in time, so it may or may not have been saved"
            ),
            Self::Fatal { reason } => message!(
                "leader.controller-stopped",
                "this controller has stopped: {reason}",
                reason
            ),
        }
    }
}

impl<M: Machine> RaftHandle<M> {
    /// Returns the current membership as this member sees it. Only the leader knows which members have caught up.
    pub fn members(&self) -> Membership {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let last = metrics.last_log_index.unwrap_or_default();
        let is_caught_up =
            |matched: u64| matched + CAUGHT_UP_WITHIN >= last && self.inner.log.tail_fits_one_append(matched);
        let caught_up = metrics.replication.iter().flatten();
        let (voters, before) = match &membership.get_joint_config()[..] {
            [] => (BTreeSet::new(), None),
            [voters] => (voters.clone(), None),
            [before, .., voters] => (voters.clone(), Some(before.clone())),
        };
        Membership {
            voters,
            voters_before: before,
            learners: membership.non_write_voter_ids().collect(),
            caught_up: caught_up
                .filter(|(_, matched)| {
                    matched
                        .as_ref()
                        .is_some_and(|matched| is_caught_up(matched.index))
                })
                .map(|(id, _)| *id)
                .collect(),
            leader: metrics.current_leader.unwrap_or(self.inner.id),
        }
    }

    /// Returns the other members that are missing entries, with their progress. It is empty unless this member is the
    /// leader.
    pub fn lagging(&self) -> BTreeMap<NodeId, Position> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.replication.iter().flatten();
        members
            .map(|(id, matched)| (*id, matched.as_ref().map(|matched| matched.index)))
            .filter(|(id, entry)| *id != self.inner.id && *entry < metrics.last_log_index)
            .map(|(id, entry)| {
                let chunks = self.inner.transfers.chunks(id);
                (id, Position { entry, chunks })
            })
            .collect()
    }

    /// Returns whether this member is the leader and a majority of the voters respond to it. The role alone is not
    /// enough, because a disconnected leader keeps that role even after the others have elected a new one.
    pub fn has_majority(&self) -> bool {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let alone = metrics.membership_config.membership().voter_ids().count() == 1;
        let last_ack = metrics.last_quorum_acked.as_ref();
        alone || last_ack.is_some_and(|at| at.into_inner().elapsed() < QUORUM_TIMEOUT)
    }

    /// Applies a membership change chosen by `cluster::nodes::autopilot`.
    ///
    /// # Errors
    /// [`MembersError`]. Some variants mean that the change may still have been made.
    pub async fn apply_step(&self, step: &MembershipStep) -> Result<(), MembersError> {
        match step {
            MembershipStep::Nothing => Ok(()),
            MembershipStep::AddLearner(id) => self.add_learner(*id).await,
            MembershipStep::SetVoters(voters) => self.set_voters(voters.clone()).await,
            MembershipStep::Remove(id) => self.remove_learner(*id).await,
            MembershipStep::TransferLeadership(id) => {
                let result = self.transfer_leadership(*id).await;
                result.map_err(|error| MembersError::Fatal {
                    reason: error.to_string(),
                })
            }
        }
    }

    /// Adds `node` as a learner. Returns when that is committed, not when the node has caught up: see
    /// [`Membership::caught_up`]. Does nothing if it is a member already.
    ///
    /// # Errors
    /// [`MembersError`]. Some variants mean that the change may still have been made.
    pub async fn add_learner(&self, node: NodeId) -> Result<(), MembersError> {
        self.change(ChangeMembers::AddNodes(BTreeMap::from([(node, Member {})])))
            .await
    }

    /// Replaces the voters with `voters`, which must already be members. Former voters that are not in the new set are
    /// removed from the membership.
    ///
    /// The change takes two log entries unless every old majority overlaps every new one. If it is interrupted between
    /// them, [`Membership::voters_before`] stays set, and repeating the call with the same voters finishes the change.
    ///
    /// # Errors
    /// [`MembersError`]. Some variants mean that the change may still have been made.
    pub async fn set_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), MembersError> {
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Removes the learner `node`.
    ///
    /// # Errors
    /// [`MembersError`]. Some variants mean that the change may still have been made.
    pub async fn remove_learner(&self, node: NodeId) -> Result<(), MembersError> {
        self.change(ChangeMembers::RemoveNodes(BTreeSet::from([node])))
            .await
    }

    async fn change(&self, change: ChangeMembers<NodeId, Member>) -> Result<(), MembersError> {
        // Passing `false` removes former voters instead of keeping them as learners.
        let changed = self.inner.raft.change_membership(change, false);
        let Ok(changed) = timeout(CHANGE_TIMEOUT, changed).await else {
            return Err(MembersError::Unconfirmed);
        };
        match changed {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => Err(MembersError::NotLeader),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
            ))) => Err(MembersError::InProgress),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(refused))) => {
                Err(MembersError::Refused {
                    reason: refused.to_string(),
                })
            }
            Err(RaftError::APIError(_)) => Err(MembersError::Unconfirmed),
            Err(RaftError::Fatal(fatal)) => Err(MembersError::Fatal {
                reason: fatal.to_string(),
            }),
        }
    }
}
