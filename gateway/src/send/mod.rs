//! Makes one attempt at sending a call to a replica.

pub(crate) mod deliver;
pub(crate) mod forward;
pub(crate) mod tunnel;

use std::sync::Arc;

use transport::Client;

use crate::{
    mask::Masks,
    request::{AttemptError, Outgoing},
    responses::BoxedResponse,
    scheduled::ScheduledRuns,
    send::{deliver::Delivery, forward::Forwarding},
    table::{Entry, ReplicaLocation, Target},
    this_node::ThisNode,
    wake::loading::LoadWaits,
};

/// Sends a request to a replica, wherever that is.
#[derive(Debug)]
pub(crate) struct Sender {
    local: Delivery,
    remote: Forwarding,
}

impl Sender {
    pub(crate) fn new(
        node: Arc<ThisNode>,
        loads: Arc<LoadWaits>,
        masks: Masks,
        scheduled: Arc<ScheduledRuns>,
        client: Client,
    ) -> Self {
        Self {
            local: Delivery::new(node.clone(), loads, masks, scheduled),
            remote: Forwarding::new(node, client),
        }
    }

    /// Sends a request to `target`, which is a replica of `entry`. The function's path starts at `rest_at` in the
    /// request target.
    pub(crate) async fn send(
        &self,
        target: &Target,
        entry: &Entry,
        rest_at: usize,
        outgoing: &mut Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        match &target.location {
            ReplicaLocation::Local(_) => {
                self.local
                    .deliver(target, Some(&entry.function), rest_at, outgoing)
                    .await
            }
            ReplicaLocation::Remote(remote) => {
                self.remote
                    .forward(remote, target, entry, rest_at, outgoing)
                    .await
            }
        }
    }

    /// Sends a request that another node has forwarded to the local replica `target`.
    pub(crate) fn deliver_hop(
        &self,
        target: &Target,
        rest_at: usize,
        outgoing: &mut Outgoing,
    ) -> impl Future<Output = Result<BoxedResponse, AttemptError>> {
        self.local.deliver(target, None, rest_at, outgoing)
    }
}
