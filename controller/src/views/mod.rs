//! Read-only views of the bramble: live data for the portal, the projector, the activity list and metrics.

mod activity;
mod events;
mod history;
mod live;
pub(crate) mod metrics;
mod rendering;
pub(crate) mod show;

use api::{history::HISTORY_PREFIX, leader::sync::PROBLEM_PREFIX};
use axum::response::{IntoResponse, Response};
use gateway::FAILED_HEADER;
use http::StatusCode;
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    access::auth::Auth,
    http::{NodeRequest, NodeRoute, PlainText, Route, bind, provides},
    leader::Bramble,
    nodes::WaitingNodes,
};
use live::Live;

/// The shared state of the routes that serve the views.
#[derive(Clone, Debug)]
pub(crate) struct Views {
    bramble: Bramble,
    auth: Auth,
    bulk: Client,
    pub(crate) live: Live,
}

provides!(Views {
    bramble: Bramble,
    auth: Auth,
    live: Live,
});

impl Views {
    pub(crate) fn new(bramble: &Bramble, auth: &Auth, bulk: &Client, waiting_nodes: &WaitingNodes) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: auth.clone(),
            bulk: bulk.clone(),
            live: Live::new(bramble.clone(), waiting_nodes.clone()),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                activity::routes(),
                events::routes(),
                show::link::routes(),
                show::plugs::routes(),
                metrics::scraping::routes(),
            ],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![
            NodeRoute::prefix(PROBLEM_PREFIX, &self.bramble, problem),
            NodeRoute::prefix(HISTORY_PREFIX, &self.bramble, history::serve),
        ]
    }

    /// Copies the leader's graph samples to this controller until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        stop.run_until_cancelled(history::follow(&self.bramble, &self.bulk))
            .await;
    }
}

/// Explains to a gateway why a function has no ready replica, or responds with 204 if there is no known problem. Only
/// the leader has this information, so other controllers respond with 404.
async fn problem(bramble: Bramble, request: NodeRequest) -> Response {
    if !bramble.is_leader_with_quorum() {
        return StatusCode::NOT_FOUND.into_response();
    }
    let wall = bramble.clock.wall();
    let (state, memory) = (bramble.state(), bramble.memory());
    let (name, suffix) = request
        .rest
        .split_at(request.rest.find('/').unwrap_or(request.rest.len()));
    let Ok(name) = name.parse() else {
        return StatusCode::NO_CONTENT.into_response();
    };
    let status = match suffix {
        "" => cluster::views::problem(&state, &memory, &name, wall),
        gateway::LATEST_SUFFIX => cluster::views::latest_problem(&state, &memory, &name, wall),
        gateway::STATUS_SUFFIX => Some(cluster::views::status_text(&state, &memory, &name)),
        _ => None,
    };
    let Some(status) = status else {
        return StatusCode::NO_CONTENT.into_response();
    };
    match cluster::views::causes::status_for_callers(&state, &memory, &name) {
        None => PlainText(status).into_response(),
        // The gateway has stated that it hides a marked status from callers other than the owners.
        Some(_) if request.http.headers().contains_key(FAILED_HEADER) => {
            ([(FAILED_HEADER, "true")], PlainText(status)).into_response()
        }
        Some(reduced) => PlainText(reduced).into_response(),
    }
}
