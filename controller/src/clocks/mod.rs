//! Sets the nodes' clocks on networks without a time server.
//!
//! An admin's device supplies the time. The leader sends it to every node, and later to any node that starts with an
//! unset clock. Only an event for the activity list is replicated. The time itself is not stored, because it would be
//! out of date after a power cut.

mod exchange;
mod http;
mod late;
mod messages;

use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    http::{Route, bind},
    leader::{Bramble, run_while_leading},
};
use exchange::ClockClient;
use late::LateNodes;

/// The handles for reading and setting the nodes' clocks.
#[derive(Clone, Debug)]
pub(crate) struct Clocks(ClockClient);

impl Clocks {
    pub(crate) fn new(bramble: &Bramble, bulk: &Client) -> Self {
        Self(ClockClient {
            bramble: bramble.clone(),
            client: bulk.clone(),
        })
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(&self.0, [http::routes()])
    }

    /// While this controller is the leader, sets the clocks of nodes that do not know the time. Runs until `stop` is
    /// cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let task = run_while_leading(&self.0.bramble, stop, LateNodes(&self.0));
        stop.run_until_cancelled(task).await;
    }
}
