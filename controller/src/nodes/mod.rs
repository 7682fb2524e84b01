//! Membership: founding a bramble, admitting and managing nodes, choosing controllers, and recovery.
//!
//! The decisions are made in `cluster::nodes`.

mod admission;
mod attempts;
mod controllers;
pub(crate) mod founding;
pub(crate) mod joining;
mod lights;
mod list;
mod manage;
pub(crate) mod meetings;
mod members;
mod power;
mod recovery;
mod replacements;
mod reports;
pub(crate) mod standstill;
mod waiting_nodes;

use api::leader::sync::SYNC_PATH;
use gateway::Gateway;
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, run_while_leading},
};
use attempts::RejectedPeers;
use meetings::Meetings;
use members::Autopilot;
use recovery::Recoverer;

pub(crate) use list::{find_node, node_by_name};
pub use recovery::RECOVER_PATH;
pub(crate) use waiting_nodes::WaitingNodes;

/// The shared state of the routes and loops that manage nodes.
#[derive(Clone, Debug)]
pub(crate) struct Nodes {
    bramble: Bramble,
    /// The client for long transfers between nodes.
    bulk: Client,
    pub(crate) waiting: WaitingNodes,
    pub(crate) rejected: RejectedPeers,
    pub(crate) meetings: Meetings,
    pub(crate) recoverer: Recoverer,
}

provides!(Nodes {
    bramble: Bramble,
    waiting: WaitingNodes,
    meetings: Meetings,
    recoverer: Recoverer,
});

impl Nodes {
    pub(crate) fn new(bramble: &Bramble, bulk: &Client, gateway: &Gateway) -> Self {
        Self {
            bramble: bramble.clone(),
            bulk: bulk.clone(),
            waiting: WaitingNodes::default(),
            rejected: RejectedPeers::default(),
            meetings: Meetings::default(),
            recoverer: Recoverer::new(bramble, bulk, gateway),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                list::routes(),
                manage::routes(),
                replacements::routes(),
                power::routes(),
                controllers::routes(),
                lights::routes(),
                admission::routes(),
                meetings::routes(),
                recovery::routes(),
            ],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        let handles = (self.bramble.clone(), self.rejected.clone());
        vec![NodeRoute::exact(SYNC_PATH, &handles, reports::sync)]
    }

    /// Maintains the set of controllers and watches for loss of quorum, until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let bramble = &self.bramble;
        tokio::join!(
            Box::pin(run_while_leading(bramble, stop, Autopilot::new(bramble))),
            Box::pin(standstill::run(bramble, stop)),
            Box::pin(standstill::probe_nodes(bramble, &self.bulk, stop)),
        );
    }
}
