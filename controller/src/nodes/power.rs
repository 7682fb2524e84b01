//! Drains nodes, and shuts them down or reboots them.

use std::time::Duration;

use api::{NodeId, ToMessage, v1};
use axum::{
    Extension,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{NodeAction, access::permissions::Permission::ChangeNodes, nodes::power::order};
use http::StatusCode;
use raft::ProposeError;
use tokio::time::{Instant, sleep};

use super::{Nodes, list::find_node};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json},
    leader::Bramble,
};

/// How long a request to shut down or reboot all nodes waits for every node to report to a new leader. By then, any
/// node that has not reported counts as down.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval between checks while waiting.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        post("/api/v1/nodes/{name}/drain", ChangeNodes, drain)
            .doc(Tag::Nodes, "Cordon a node and move its replicas to other nodes"),
        post("/api/v1/nodes/{name}/power", ChangeNodes, power_node)
            .doc(
                Tag::Nodes,
                "Shut down or reboot a node once other nodes have taken over its work",
            )
            .describe(|op| op.json_body::<v1::Power>().status(StatusCode::ACCEPTED)),
        post("/api/v1/power", ChangeNodes, power_all)
            .doc(Tag::Nodes, "Shut down or reboot all nodes, the leader last")
            .describe(|op| op.json_body::<v1::Power>().status(StatusCode::ACCEPTED)),
    ]
}

async fn drain(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let id = find_node(&bramble, &name)?;
    bramble.change(&user, NodeAction::DrainNode { id }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn power_node(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let id = find_node(&bramble, &name)?;
    Ok(order_power_action(&bramble, &user, Some(id), &body).await?)
}

async fn power_all(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    Ok(order_power_action(&bramble, &user, None, &body).await?)
}

async fn order_power_action(
    bramble: &Bramble,
    user: &str,
    node: Option<NodeId>,
    body: &[u8],
) -> Result<StatusCode, ApiError> {
    let v1::Power { action } = read_json(body)?;
    // Save drafts and results now. The leader may be the last controller to stop, and would then lack the majority
    // needed to save them.
    bramble.flush_drafts().await;
    bramble.flush_progress().await;
    let deadline = Instant::now() + REPORT_TIMEOUT;
    let ordered = loop {
        // Only the leader has the nodes' reports.
        if !bramble.is_leader_with_quorum() {
            return Err(ProposeError::NoLeader.into());
        }
        let ordered = order(&bramble.state(), &bramble.memory().reports, node, action);
        match ordered {
            Err(_) if node.is_none() && Instant::now() < deadline => sleep(CHECK_INTERVAL).await,
            ordered => break ordered.map_err(|problem| ApiError::conflict(problem.message()))?,
        }
    };
    bramble.change(user, ordered).await?;
    Ok(StatusCode::ACCEPTED)
}
