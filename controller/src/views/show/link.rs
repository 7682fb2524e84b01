//! Manages the projector's read-only link. A bramble has at most one, and visitors need only its code.

use axum::{Extension, Json, extract::State};
use cluster::{SettingsAction, access::permissions::Permission::Teach};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use crate::{
    access::{Visitor, is_same_code, random_code},
    http::{Route, SignedIn, Tag, V1Error, delete, get, post},
    leader::Bramble,
    views::{Views, live::Live},
};

/// The projector's read-only link: `/ui/show?code=CODE`.
#[derive(Serialize, JsonSchema)]
struct ShowLink {
    /// The link's code. Omitted if there is no link.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
}

pub(crate) fn routes() -> Vec<Route<Views>> {
    vec![
        get("/api/v1/show-link", Teach, show)
            .doc(Tag::Nodes, "Get the code of the projector's read-only link"),
        post("/api/v1/show-link", Teach, create)
            .doc(Tag::Nodes, "Create a read-only link, replacing the previous one"),
        delete("/api/v1/show-link", Teach, revoke).doc(Tag::Nodes, "Revoke the read-only link"),
    ]
}

async fn show(State(bramble): State<Bramble>) -> Json<ShowLink> {
    let code = bramble.state().show_code().map(str::to_owned);
    Json(ShowLink { code })
}

async fn create(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<Json<ShowLink>, V1Error> {
    let code = random_code()?;
    let code = Some(code);
    bramble
        .change(&user, SettingsAction::SetShowCode { code: code.clone() })
        .await?;
    Ok(Json(ShowLink { code }))
}

/// Revokes the link, which also ends its streams.
async fn revoke(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    bramble
        .change(&user, SettingsAction::SetShowCode { code: None })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

fn has_code(state: &cluster::State, code: &str) -> bool {
    state
        .show_code()
        .is_some_and(|correct| is_same_code(code, correct))
}

/// Checks the code of a visitor of the read-only link.
///
/// # Errors
/// 403 if it is wrong, 429 after too many wrong ones from there.
pub(crate) fn check_show_code(
    bramble: &Bramble,
    live: &Live,
    from: Visitor,
    code: &str,
) -> Result<(), StatusCode> {
    let is_right = has_code(&bramble.state(), code);
    match live.guest_tries().lets_enter(from, Instant::now(), is_right) {
        false => Err(StatusCode::TOO_MANY_REQUESTS),
        true if is_right => Ok(()),
        true => Err(StatusCode::FORBIDDEN),
    }
}

/// Waits until `code` is no longer the link's code.
pub(crate) async fn until_revoked(bramble: &Bramble, code: &str) {
    // This fails only when the controller stops.
    _ = bramble
        .raft
        .watch()
        .wait_for(|state| !has_code(state, code))
        .await;
}
