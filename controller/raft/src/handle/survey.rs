//! Asks the other members whether they could elect a leader.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::NodeId;
use futures_util::future::join_all;
use openraft::{
    Vote,
    alias::{LeaderIdOf, LogIdOf},
    vote::RaftLeaderId,
};

use super::RaftHandle;
use crate::{
    log::LogMetadata,
    network::{Peer, RequestError, VoteOutcome, VoteRequest, call},
    types::{Machine, Types},
};

/// Time limit for a response. A running member responds within milliseconds, without accessing its card.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The last entry of a member's log.
type LastLogId<M> = Option<LogIdOf<Types<M>>>;

/// The other members' responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// This member, and the members that responded and can vote.
    pub available: BTreeSet<NodeId>,
    /// A member that has log entries which the local member is missing.
    pub ahead: Option<NodeId>,
}

impl<M: Machine> RaftHandle<M> {
    /// Finds out which members are available by sending each a pre-vote request. Pre-votes do not change any state.
    pub async fn survey(&self) -> Survey {
        let me = self.inner.id;
        let LogMetadata { vote, last, .. } = self.inner.log.metadata();
        let term = vote.map_or(0, |vote| vote.leader_id.term);
        let vote = Vote {
            leader_id: LeaderIdOf::<Types<M>>::new(term + 1, me),
            committed: false,
        };
        let request = VoteRequest::<M>::new(vote, last);
        let members = self.members();
        let before = members.voters_before.unwrap_or_default();
        let mut others: BTreeSet<NodeId> = members.voters;
        others.extend(before.into_iter().chain(members.learners));
        others.remove(&me);
        let requests = others.iter().map(|id| self.request_last_log_id(*id, &request));
        let responses: Vec<(NodeId, LastLogId<M>)> = join_all(requests).await.into_iter().flatten().collect();
        let ahead = responses.iter().filter(|(_, peer_last)| *peer_last > last);
        Survey {
            ahead: ahead.max_by_key(|(_, peer_last)| *peer_last).map(|(id, _)| *id),
            available: responses.iter().map(|(id, _)| *id).chain([me]).collect(),
        }
    }

    async fn request_last_log_id(
        &self,
        id: NodeId,
        request: &VoteRequest<M>,
    ) -> Option<(NodeId, LastLogId<M>)> {
        let peer = Peer::new(Arc::clone(&self.inner.peers), id);
        let response: Result<VoteOutcome<M>, RequestError> =
            peer.request(call::PRE_VOTE, request, RESPONSE_TIMEOUT).await;
        Some((id, response.ok()?.0.last_log_id))
    }
}
