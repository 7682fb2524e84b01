//! The server side of the RPCs between controllers.
//!
//! The transport identifies the caller (`from`) by its certificate. An RPC that names another member as its sender is
//! refused, so that no member can vote or lead in another's name. RPCs are also refused if one of the two controllers
//! has missed a recovery (see `recovery`).

use std::sync::atomic::Ordering;

use api::{
    NodeId,
    encoding::versioned::{self, DecodeError, Versioned},
};
use bytes::Bytes;
use openraft::{Instant as _, alias::VoteOf, async_runtime::WatchReceiver};

use super::{CallError, ProposeError, RaftHandle, proposing::Attempt, state::last_vote};
use crate::{
    network::{
        AppendOutcome, AppendRequest, ProposeRequest, ProposeResponse, TransferOutcome, TransferRequest,
        VoteOutcome, VoteRequest, call,
    },
    recovery::era,
    types::{Machine, Types},
};

pub(super) fn read<T: Versioned>(rpc: &'static str, body: &[u8]) -> Result<T, CallError> {
    versioned::decode(body).map_err(|source| CallError::Unreadable { rpc, source })
}

fn encode_response<T: Versioned>(value: &T) -> Bytes {
    Bytes::from(versioned::encode(value))
}

pub(super) fn stopped(error: impl std::fmt::Display) -> CallError {
    CallError::Fatal {
        reason: error.to_string(),
    }
}

impl<M: Machine> RaftHandle<M> {
    /// Handles the RPC named `rpc` (see [`call`]), which the controller on node `from` sent with
    /// [`Peers::call`](crate::Peers::call).
    ///
    /// # Errors
    /// [`CallError`]. The sender treats every error as if it had received no response.
    pub async fn handle(&self, from: NodeId, rpc: &str, body: Bytes) -> Result<Bytes, CallError> {
        let (raft, elections) = (&self.inner.raft, &self.inner.elections);
        if self.is_behind() && matches!(rpc, call::VOTE | call::PRE_VOTE | call::TRANSFER) {
            return Err(CallError::CatchingUp);
        }
        match rpc {
            call::APPEND => Ok(encode_response(&self.append(from, &body).await?)),
            call::CHUNK => Ok(encode_response(&self.receive(from, body).await?)),
            call::VOTE => {
                let request: VoteRequest<M> = read(call::VOTE, &body)?;
                self.check_vote(from, call::VOTE, &request.vote)?;
                // This must precede any wait for Raft, which may itself be waiting for the caller's vote.
                elections.observe_vote(&request.vote);
                let request = request.into_openraft(self.current_vote().await?);
                Ok(encode_response(&VoteOutcome::<M>(
                    raft.vote(request).await.map_err(stopped)?,
                )))
            }
            call::PRE_VOTE => {
                let request: VoteRequest<M> = read(call::PRE_VOTE, &body)?;
                self.check_vote(from, call::PRE_VOTE, &request.vote)?;
                let request = request.into_openraft(self.current_vote().await?);
                let mut response = raft.pre_vote(request.clone()).await.map_err(stopped)?;
                // Check for a recent vote only after `pre_vote` returns, because Raft may have been writing one while
                // this request was queued.
                if response.vote_granted && elections.wait_for_current().await {
                    response = raft.pre_vote(request).await.map_err(stopped)?;
                }
                response.vote_granted &= !self.has_live_leader(from).await?;
                Ok(encode_response(&VoteOutcome::<M>(response)))
            }
            call::TRANSFER => {
                let TransferRequest::<M>(request) = read(call::TRANSFER, &body)?;
                self.check_vote(from, call::TRANSFER, request.from_leader())?;
                Ok(encode_response(&TransferOutcome::<M>(
                    raft.handle_transfer_leader(request).await.map_err(stopped)?,
                )))
            }
            call::PROPOSE => {
                let ProposeRequest::<M>(command) = read(call::PROPOSE, &body)?;
                if !self.is_member(from) {
                    return Err(CallError::Forbidden {
                        from,
                        rpc: call::PROPOSE,
                    });
                }
                let response = match self.write(command.0).await {
                    Ok(Attempt::Applied { index, outcome }) => {
                        ProposeResponse::<M>::Applied { index, outcome }
                    }
                    Ok(Attempt::NotAccepted { leader }) => ProposeResponse::NotLeader { leader },
                    Err(ProposeError::Fatal { reason }) => return Err(CallError::Fatal { reason }),
                    Err(_) => ProposeResponse::Unconfirmed,
                };
                Ok(encode_response(&response))
            }
            call::PING => Ok(Bytes::new()),
            other => Err(CallError::Unknown(other.to_owned())),
        }
    }

    /// Hands an encoded append request to Raft.
    pub(super) async fn append(&self, from: NodeId, body: &[u8]) -> Result<AppendOutcome<M>, CallError> {
        let AppendRequest::<M>(request) =
            versioned::decode(body).map_err(|source| self.decode_error(from, call::APPEND, source))?;
        self.check_vote(from, call::APPEND, &request.vote)?;
        self.inner.elections.observe_vote(&request.vote);
        let result = self.inner.raft.append_entries(request).await;
        Ok(result.map_err(stopped)?.into())
    }

    async fn current_vote(&self) -> Result<VoteOf<Types<M>>, CallError> {
        Ok(last_vote(&self.inner.raft).await.map_err(stopped)?.0)
    }

    /// Returns whether a leader other than `candidate` has been in contact recently. openraft's own check is not
    /// enough, because it relies on the leader's lease. If the leader monitor ends that lease by mistake, it stays
    /// disabled for the rest of the term.
    async fn has_live_leader(&self, candidate: NodeId) -> Result<bool, CallError> {
        let (vote, last_contact) = last_vote(&self.inner.raft).await.map_err(stopped)?;
        let has_other_leader =
            vote.committed && ![candidate, self.inner.id].contains(&vote.leader_id.node_id);
        Ok(has_other_leader
            && last_contact
                .is_some_and(|last_contact| last_contact.elapsed() < self.inner.timings.heartbeat_timeout()))
    }

    /// Refuses an RPC if its vote names a node other than the caller, or belongs to another era. Each recovery starts a
    /// new era. A member with an empty log accepts any later era.
    pub(super) fn check_vote(
        &self,
        from: NodeId,
        rpc: &'static str,
        vote: &VoteOf<Types<M>>,
    ) -> Result<(), CallError> {
        if vote.leader_id.node_id != from {
            return Err(CallError::Forbidden { from, rpc });
        }
        let log = self.inner.log.metadata();
        let own_era = log.vote.map_or(0, |vote| era(vote.leader_id.term));
        let caller_era = era(vote.leader_id.term);
        if caller_era == own_era || log.last.is_none() && caller_era > own_era {
            return Ok(());
        }
        if caller_era > own_era {
            self.inner.left_behind.store(true, Ordering::Relaxed);
        }
        Err(CallError::Recovered)
    }

    /// Returns the error for replicated data that this controller cannot decode. If the data needs a newer version,
    /// also marks this controller as outdated. Its log then stops before the unknown data, so that it neither votes for
    /// a candidate with a shorter log than the others nor applies a command differently.
    pub(super) fn decode_error(&self, from: NodeId, rpc: &'static str, source: DecodeError) -> CallError {
        if source.is_newer() && self.is_possible_leader(from) {
            self.inner.outdated.send_if_modified(|outdated| {
                let is_first = outdated.is_none();
                outdated.get_or_insert_with(|| source.to_string());
                is_first
            });
        }
        CallError::Unreadable { rpc, source }
    }

    /// Returns whether `id` is a member, or this controller is too new to know any members.
    fn is_possible_leader(&self, id: NodeId) -> bool {
        let is_new = {
            let metrics = self.inner.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().next().is_none()
        };
        is_new || self.is_member(id)
    }

    fn is_member(&self, id: NodeId) -> bool {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.nodes().any(|(member, _)| *member == id)
    }
}
