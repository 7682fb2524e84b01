//! Scaling, sleep, and checking whether a deployment fits. The decisions are made in `cluster::placement`.
//!
//! This feature has no loop, because the leader's reconciler places the replicas.

mod alert;
mod fit;
mod scale;
mod sleep;

use api::{
    encoding::versioned::encode,
    leader::sync::{LatestRoutes, ROUTES_PATH},
};
use http::StatusCode;

use crate::{
    http::{NodeRequest, NodeRoute, Route, bind},
    leader::Bramble,
};

/// Returns the feature's management API routes.
pub(crate) fn routes(bramble: &Bramble) -> Vec<Route> {
    bind(
        bramble,
        [scale::routes(), alert::routes(), fit::routes(), sleep::routes()],
    )
}

/// Returns the feature's routes on the node-to-node port.
pub(crate) fn node_routes(bramble: &Bramble) -> Vec<NodeRoute> {
    vec![NodeRoute::exact(ROUTES_PATH, bramble, latest_routes)]
}

/// Returns the latest revision of the gateways' route table. Only an up-to-date leader knows it; other controllers respond with 404.
async fn latest_routes(bramble: Bramble, _: NodeRequest) -> Result<Vec<u8>, StatusCode> {
    // A new leader may not have applied the last deployment yet.
    if !bramble.is_leader_with_quorum() || !bramble.raft.is_latest().await {
        return Err(StatusCode::NOT_FOUND);
    }
    let revision = bramble.state().routes_revision();
    Ok(encode(&LatestRoutes { revision }))
}
