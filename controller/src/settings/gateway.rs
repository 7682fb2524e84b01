//! `/api/v1/gateway`: settings of all gateways.

use api::gateway::GatewaySettings;
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
};
use http::StatusCode;

use super::Settings;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Settings>> {
    vec![
        get("/api/v1/gateway", ViewNodes, show).doc(
            Tag::Nodes,
            "Get the gateway's timeouts and external access settings",
        ),
        put("/api/v1/gateway", ChangeNodes, change)
            .doc(
                Tag::Nodes,
                "Set the gateway's timeouts and external access settings",
            )
            .describe(|op| op.json_body::<GatewaySettings>()),
    ]
}

/// GET `/api/v1/gateway`: the settings.
async fn show(State(bramble): State<Bramble>) -> Json<GatewaySettings> {
    Json(bramble.state().gateway().clone())
}

/// PUT `/api/v1/gateway`: changes the settings, all of them: one that is absent is as if it was never set.
async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let settings: GatewaySettings = read_json(&body)?;
    settings
        .check()
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    bramble
        .change(&user, SettingsAction::SetGateway { settings })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
