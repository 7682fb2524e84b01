//! `/api/v1/gateway`: settings of all gateways.

use api::gateway::GatewaySettings;
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::SettingsAction;
use http::StatusCode;

use crate::{Controller, access::auth::SignedIn};
use crate::{
    http::{ApiError, V1Error},
    nodes::http::read,
};

/// GET `/api/v1/gateway`: the settings.
pub(crate) async fn show(State(controller): State<Controller>) -> Json<GatewaySettings> {
    Json(controller.state().gateway().clone())
}

/// PUT `/api/v1/gateway`: changes the settings, all of them: one that is absent is as if it was never set.
pub(crate) async fn change(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let settings: GatewaySettings = read(&body)?;
    settings
        .check()
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    controller
        .change(&user, SettingsAction::SetGateway { settings })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
