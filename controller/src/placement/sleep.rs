//! Configures the default idle time before a function sleeps. A function's labels can override the default.

use api::{message, v1};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeFunctions, ViewFunctions},
};
use http::StatusCode;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Bramble>> {
    vec![
        get("/api/v1/sleep", ViewFunctions, show)
            .doc(Tag::Functions, "Get the default idle time before functions sleep"),
        put("/api/v1/sleep", ChangeFunctions, change)
            .doc(Tag::Functions, "Set the default idle time before functions sleep")
            .describe(|op| op.json_body::<v1::Sleep>()),
    ]
}

async fn show(State(bramble): State<Bramble>) -> Json<v1::Sleep> {
    let after_seconds = bramble.state().sleep_after_s();
    Json(v1::Sleep { after_seconds })
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::Sleep { after_seconds } = read_json(&body)?;
    if after_seconds == Some(0) {
        return Err(ApiError::bad_request(message!(
            "placement.sleep-time-zero",
            "after_seconds must be at least 1; omit it to let only functions with a sleep label sleep"
        ))
        .into());
    }
    let after_s = after_seconds;
    bramble
        .change(&user, SettingsAction::SetSleep { after_s })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
