//! `/api/v1/sleep`: whether functions sleep whose labels do not say so.

use api::v1;
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::SettingsAction;
use http::StatusCode;

use crate::{Controller, access::auth::SignedIn};
use crate::{
    http::{ApiError, V1Error},
    nodes::http::read,
};

/// GET `/api/v1/sleep`: the setting.
pub(crate) async fn show(State(controller): State<Controller>) -> Json<v1::Sleep> {
    let after_seconds = controller.state().sleep_after_s();
    Json(v1::Sleep { after_seconds })
}

/// PUT `/api/v1/sleep`: changes the setting.
pub(crate) async fn change(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::Sleep { after_seconds } = read(&body)?;
    if after_seconds == Some(0) {
        return Err(ApiError::bad_request(
            "after_seconds must be 1 or more, or absent so that only functions with a label for it sleep",
        )
        .into());
    }
    let after_s = after_seconds;
    controller
        .change(&user, SettingsAction::SetSleep { after_s })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
