//! The routes for Prometheus service discovery, and for scraping nodes whose metrics port is closed.

use std::time::Duration;

use api::{leader::sync::METRICS_PATH, message, text::metrics::CONTENT_TYPE};
use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, State},
    response::{IntoResponse as _, Response},
};
use cluster::access::{permissions::Permission::ViewNodes, visibility::is_limited};
use http::{Request, header};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::timeout;
use transport::Peer;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get},
    leader::Bramble,
    nodes::node_by_name,
    views::Views,
};

/// The port on which nodes serve Prometheus metrics without a password.
pub const PORT: u16 = 8082;

/// The time limit for a node's response. It is below Prometheus's default of ten seconds.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(8);

pub(crate) fn routes() -> Vec<Route<Views>> {
    vec![
        get("/api/v1/metrics/targets", ViewNodes, targets).doc(
            Tag::Nodes,
            "List the metrics endpoints for Prometheus service discovery",
        ),
        get("/api/v1/nodes/{name}/metrics", ViewNodes, node_metrics)
            .doc(Tag::Nodes, "Get a node's metrics in Prometheus's format")
            .describe(|op| op.returns_text("text/plain")),
    ]
}

async fn node_metrics(
    State(views): State<Views>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<Response, V1Error> {
    if is_limited(&views.bramble.state(), &user) {
        return Err(ApiError::forbidden(message!(
            "metrics.denied-limited",
            "a node's metrics cover all namespaces, and you are limited to some; use an account with the role viewer"
        ))
        .into());
    }
    let id = node_by_name(&views.bramble.state(), &name)?;
    let scrape = async {
        let address = views.bramble.address(id)?;
        let request = Request::get(METRICS_PATH).body(transport::Body::empty()).ok()?;
        let response = views.bulk.request(Peer { id, address }, request).await.ok()?;
        response.status().is_success().then_some(response)
    };
    let response = timeout(SCRAPE_TIMEOUT, scrape)
        .await
        .ok()
        .flatten()
        .ok_or_else(|| {
            ApiError::conflict(message!(
                "metrics.node-unavailable",
                "{name} did not send its metrics; check that it is online",
                name
            ))
        })?;
    Ok((
        [(header::CONTENT_TYPE, CONTENT_TYPE)],
        Body::new(response.into_body()),
    )
        .into_response())
}

/// A target group for Prometheus HTTP service discovery.
#[derive(Debug, Serialize, JsonSchema)]
struct TargetGroup {
    /// The address and port of the node's metrics endpoint.
    targets: [String; 1],
    labels: Labels,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Labels {
    /// The node's name, which Prometheus shows instead of the address.
    instance: String,
}

async fn targets(State(bramble): State<Bramble>) -> Json<Vec<TargetGroup>> {
    let state = bramble.state();
    let nodes = state.nodes().values();
    let groups = nodes.map(|node| {
        let mut address = node.facts.address;
        address.set_port(PORT);
        TargetGroup {
            targets: [address.to_string()],
            labels: Labels {
                instance: node.facts.name.clone(),
            },
        }
    });
    Json(groups.collect())
}
