//! Installs new versions of Bramble on all nodes.
//!
//! The update file is stored by this controller's node, or by the node with the USB stick. That node verifies the file and serves it to
//! the others. `cluster::updates` decides which node updates next, and `agent::updates` installs and starts a version.

mod http;
mod rollout;
mod start;

use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    http::{Route, bind, provides},
    leader::{Bramble, run_while_leading},
};
use rollout::Rollout;

/// The shared state for updating the bramble.
#[derive(Clone, Debug)]
pub(crate) struct Updates {
    bramble: Bramble,
    /// The client for long transfers between nodes.
    bulk: Client,
}

provides!(Updates {
    bramble: Bramble,
    bulk: Client,
});

impl Updates {
    pub(crate) fn new(bramble: &Bramble, bulk: &Client) -> Self {
        Self {
            bramble: bramble.clone(),
            bulk: bulk.clone(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(self, [http::routes()])
    }

    /// Advances the current update while this controller is the leader, until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        run_while_leading(&self.bramble, stop, Rollout(&self.bramble)).await;
    }
}
