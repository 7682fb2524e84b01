//! Configures the status lights, and blinks a light to identify its node.

use std::time::Duration;

use api::{NodeId, message, nodes::light::LightSettings, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    NodeAction, SettingsAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
    leader::lights::MAX_IDENTIFY_DURATION,
    nodes::NodePhase,
};
use http::StatusCode;

use super::{Nodes, WaitingNodes, list::find_node};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, put, read_json},
    leader::Bramble,
};

/// How long a node blinks its light by default.
const DEFAULT_DURATION: Duration = Duration::from_secs(60);

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        post("/api/v1/nodes/{name}/identify", ChangeNodes, identify)
            .doc(Tag::Nodes, "Blink a node's status light")
            .describe(|op| op.json_body::<v1::Identify>().optional_body()),
        get("/api/v1/lights", ViewNodes, show).doc(Tag::Nodes, "Get the status light settings"),
        put("/api/v1/lights", ChangeNodes, change)
            .doc(
                Tag::Nodes,
                "Set the brightness and quiet hours of all status lights",
            )
            .describe(|op| op.json_body::<v1::NewLights>()),
        post("/api/v1/waiting/{id}/identify", ChangeNodes, identify_waiting)
            .doc(Tag::Nodes, "Blink a waiting node's status light")
            .describe(|op| op.json_body::<v1::Identify>().optional_body()),
    ]
}

async fn identify(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let duration = read_duration(&body)?;
    let id = find_node(&bramble, &name)?;
    let is_down = |state: &cluster::State| {
        let node = state.nodes().get(&id);
        node.is_some_and(|node| node.phase == NodePhase::Down)
    };
    if !duration.is_zero() && is_down(&bramble.state()) {
        return Err(ApiError::conflict(message!("nodes.identify-unreachable", "{name} is not responding, so its status light cannot blink; check that it is plugged in and on this \
             network", name))
        .into());
    }
    let until = (!duration.is_zero()).then(|| bramble.clock.wall().after(duration));
    bramble.change(&user, NodeAction::Identify { id, until }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Reads the duration from the body.
fn read_duration(body: &[u8]) -> Result<Duration, ApiError> {
    let request: v1::Identify = if body.is_empty() {
        v1::Identify::default()
    } else {
        read_json(body)?
    };
    let duration = request
        .seconds
        .map_or(DEFAULT_DURATION, |seconds| Duration::from_secs(seconds.into()));
    if duration > MAX_IDENTIFY_DURATION {
        Err(ApiError::bad_request(message!(
            "nodes.identify-too-long",
            "a status light can blink for at most 3600 seconds"
        )))
    } else {
        Ok(duration)
    }
}

async fn identify_waiting(
    State(waiting_nodes): State<WaitingNodes>,
    Path(id): Path<NodeId>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    waiting_nodes.identify(id, read_duration(&body)?)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn show(State(bramble): State<Bramble>) -> Json<LightSettings> {
    Json(bramble.state().lights())
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let settings: LightSettings = read_json::<v1::NewLights>(&body)?.into();
    if settings.brightness > 100 {
        return Err(ApiError::bad_request(message!(
            "nodes.invalid-brightness",
            "brightness must be a percentage from 0 (off) to 100"
        ))
        .into());
    }
    bramble
        .change(&user, SettingsAction::SetLights { settings })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
