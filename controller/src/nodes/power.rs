//! `/api/v1/`: draining nodes, and shutting down or rebooting their machines.

use std::time::Duration;

use api::{NodeId, v1};
use axum::{
    Extension,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    NodeAction,
    nodes::power::{CannotOrder, order},
};
use http::StatusCode;
use raft::ProposeError;
use tokio::time::{Instant, sleep};

use crate::{Controller, access::auth::SignedIn};
use crate::{
    http::{ApiError, V1Error, read},
    nodes::http::node,
};

/// How long an order for all nodes waits for those that a new leader has not heard yet: by then they have reported, or are down.
const PATIENCE: Duration = Duration::from_secs(10);

/// Time between two looks meanwhile.
const LOOK: Duration = Duration::from_millis(250);

/// POST `/api/v1/nodes/{name}/drain`: moves the replicas of a node to others, and places no new ones there.
pub(crate) async fn drain(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let id = node(&controller, &name)?;
    controller.change(&user, NodeAction::DrainNode { id }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// POST `/api/v1/nodes/{name}/power`: shuts down or reboots the machine of a node.
pub(crate) async fn one(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let id = node(&controller, &name)?;
    Ok(tell(&controller, &user, Some(id), &body).await?)
}

/// POST `/api/v1/power`: shuts down or reboots all machines.
pub(crate) async fn all(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    Ok(tell(&controller, &user, None, &body).await?)
}

async fn tell(
    controller: &Controller,
    user: &str,
    node: Option<NodeId>,
    body: &[u8],
) -> Result<StatusCode, ApiError> {
    let v1::Power { action } = read(body)?;
    let deadline = Instant::now() + PATIENCE;
    let told = loop {
        // Only a leader has heard from the nodes.
        if !controller.is_followed() {
            return Err(ProposeError::NoLeader.into());
        }
        let told = order(
            &controller.state(),
            &controller.sync_server.memory().reports,
            node,
            action,
        );
        match told {
            Err(CannotOrder::Silent(_)) if node.is_none() && Instant::now() < deadline => sleep(LOOK).await,
            told => break told.map_err(|problem| ApiError::conflict(problem.to_string()))?,
        }
    };
    controller.change(user, told).await?;
    Ok(StatusCode::ACCEPTED)
}
