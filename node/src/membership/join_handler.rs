//! Handles the join requests that a member receives, by passing them to the leader.

use std::sync::Arc;

use agent::{Members, RejectedPeers};
use api::NodeId;
use controller::Controller;
use futures_util::future::BoxFuture;
use rustls_pki_types::CertificateDer;
use tracing::info;
use transport::join::{Admission, Attempt, Decision, HostInfo, JoinRequest, JoinSecret, Refusal};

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
    /// The rejected peers. If another node is the leader, they are collected here and reported to it.
    pub(crate) rejected_peers: RejectedPeers,
}

impl MemberJoinHandler {
    /// Returns this node's controller, if it is the leader.
    fn leader(&self) -> Option<Controller> {
        let is_leader = |controller: &Controller| controller.leadership().borrow().is_me;
        self.local_controller.controller().filter(is_leader)
    }
}

impl Admission for MemberJoinHandler {
    fn host(&self) -> HostInfo {
        HostInfo {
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
                // Prefer the controller addresses that this node has discovered, because the joining node has not
                // discovered the controllers itself.
                *address = self
                    .members
                    .discovered_addresses(*id)
                    .first()
                    .copied()
                    .unwrap_or(*address);
            }
            if controllers.is_empty() {
                Decision::Refused(Refusal::Busy)
            } else {
                Decision::Elsewhere(controllers)
            }
        })
    }

    fn on_refused(&self, attempt: &Attempt) {
        // Do not report a node with a valid certificate unless it was removed. A newly admitted node may connect before
        // this node's member list includes it.
        let is_outsider = |node: NodeId| !attempt.certified || self.members.is_removed(node);
        if !attempt.node.is_none_or(is_outsider) {
            return;
        }
        match self.leader() {
            Some(leader) => leader.record_rejected_peer(&rejected_peer(attempt)),
            None => {
                if self.rejected_peers.record(rejected_peer(attempt)) {
                    info!(from = %attempt.from, why = %attempt.reason, "rejected a join request");
                }
            }
        }
    }

    fn on_wait_ended(&self, node: NodeId) {
        if let Some(controller) = self.local_controller.controller() {
            controller.remove_waiting_node(node);
        }
    }
}
