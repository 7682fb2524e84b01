//! Shows and changes the settings that apply to all gateways.

use api::{ToMessage, gateway::GatewaySettings};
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

async fn show(State(bramble): State<Bramble>) -> Json<GatewaySettings> {
    Json(bramble.state().gateway().clone())
}

/// Replaces all settings. Omitted settings return to their defaults.
async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let settings: GatewaySettings = read_json(&body)?;
    settings
        .check()
        .map_err(|error| ApiError::bad_request(error.message()))?;
    bramble
        .change(&user, SettingsAction::SetGateway { settings })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
