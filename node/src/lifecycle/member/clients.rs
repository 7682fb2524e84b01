//! The clients with which a member reaches other nodes.

use std::sync::Arc;

use tokio::runtime::Handle;
use transport::{Client, Identity, Network};

/// One client per kind of traffic. Each has separate connections, so that no kind can delay another.
pub(super) struct Clients {
    /// For Raft messages, the leader's orders to this node, and forwarded portal requests.
    pub(super) control: Client,
    /// For calls that the gateway forwards to replicas on other nodes.
    pub(super) hops: Client,
    /// For long transfers: images, backups and updates.
    pub(super) bulk: Client,
}

impl Clients {
    pub(super) fn new(identity: &Arc<Identity>, network: &Network) -> Self {
        let client = || Client::new(Arc::clone(identity)).with_network(network);
        Self {
            control: client(),
            hops: client().with_runtime(Handle::current()),
            bulk: Client::bulk(Arc::clone(identity)).with_network(network),
        }
    }

    pub(super) fn all(&self) -> Vec<Client> {
        vec![self.control.clone(), self.hops.clone(), self.bulk.clone()]
    }
}
