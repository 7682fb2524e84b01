//! Handles the join requests that a member receives, by passing them to the leader.

use std::sync::Arc;

use agent::{Members, RejectedPeers};
use api::NodeId;
use controller::Controller;
use futures_util::future::BoxFuture;
use rustls_pki_types::CertificateDer;
use tracing::info;
use transport::join::{Admission, Attempt, Decision, HostSelf, JoinRequest, JoinSecret, Refusal};

use crate::{
    control::supervisor::LocalController, membership::candidate::rejected_peer, names::OwnAnnouncement,
};

/// The join handler of a member.
pub(crate) struct MemberJoinHandler {
    pub(crate) announced: OwnAnnouncement,
    pub(crate) authority: CertificateDer<'static>,
    pub(crate) secret: Option<Arc<JoinSecret>>,
    pub(crate) local_controller: LocalController,
    pub(crate) members: Members,
    /// The rejected peers, which are reported to the leader if that is another node.
    pub(crate) rejected_peers: RejectedPeers,
}

impl MemberJoinHandler {
    /// Returns this node's controller, if it is the leader.
    fn leader(&self) -> Option<Controller> {
        let leads = |controller: &Controller| controller.leadership().borrow().is_me;
        self.local_controller.controller().filter(leads)
    }
}

impl Admission for MemberJoinHandler {
    fn host(&self) -> HostSelf {
        HostSelf {
            announcement: self.announced.read().clone(),
            authority: Some(self.authority.clone()),
            secret: self.secret.clone(),
        }
    }

    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decision> {
        Box::pin(async move {
            if let Some(controller) = self.local_controller.controller() {
                return controller.decide(request).await;
            }
            let mut controllers = self.members.controllers();
            for (id, address) in &mut controllers {
                // The candidate has not discovered the nodes itself.
                *address = self.members.seen_at(*id).first().copied().unwrap_or(*address);
            }
            if controllers.is_empty() {
                Decision::Refused(Refusal::Busy)
            } else {
                Decision::Elsewhere(controllers)
            }
        })
    }

    fn refused(&self, attempt: &Attempt) {
        // A newly admitted node may connect before this node's member list includes it.
        let strange = |node: NodeId| !attempt.certified || self.members.is_removed(node);
        if !attempt.node.is_none_or(strange) {
            return;
        }
        match self.leader() {
            Some(leader) => leader.record_rejected_peer(&rejected_peer(attempt)),
            None => {
                if self.rejected_peers.note(rejected_peer(attempt)) {
                    info!(from = %attempt.from, why = %attempt.why, "rejected a join request");
                }
            }
        }
    }

    fn waits_no_longer(&self, node: NodeId) {
        if let Some(controller) = self.local_controller.controller() {
            controller.waits_no_longer(node);
        }
    }
}
