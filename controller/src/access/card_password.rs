//! A new admin password from a card, for people who forgot theirs.
//!
//! Every node sends the line `admin_password` of its `bramble.toml` to the leader when it starts. Any member may: whoever can write
//! on its card has the join key as well. Each password counts once, and the state remembers which ones have.

use api::NodeId;
use axum::{
    body::{Body, to_bytes},
    response::{IntoResponse, Response},
};
use cluster::{
    AccessAction,
    state::versions::{Release, controllers_before},
};
use http::StatusCode;
use sha2::{Digest as _, Sha256};

use crate::{Controller, nodes::founding::ADMIN};

/// The path of the request on the node-to-node port; the body is the password. The answer is 201 if it counts from now on, 200 if it
/// has counted before, and 400 with the reason if it can never count.
pub const CARD_PASSWORD_PATH: &str = "/v1/admin-password";

pub(crate) async fn answer(controller: &Controller, from: NodeId, body: Body) -> Response {
    let answer = take(controller, from, body).await;
    answer.map_or_else(IntoResponse::into_response, IntoResponse::into_response)
}

async fn take(controller: &Controller, from: NodeId, body: Body) -> Result<StatusCode, (StatusCode, String)> {
    let not_now = |words: String| (StatusCode::SERVICE_UNAVAILABLE, words);
    if !controller.is_followed() {
        return Err((StatusCode::MISDIRECTED_REQUEST, String::new()));
    }
    let state = controller.state();
    let outdated = controllers_before(&state, Release::V0_6).join(", ");
    if !outdated.is_empty() {
        return Err(not_now(format!(
            "these controllers have to be updated first: {outdated}"
        )));
    }
    // It comes last when a bramble is founded.
    let Some(authority) = state.authority() else {
        return Err(not_now("the bramble is being founded".to_owned()));
    };
    // Equal passwords have equal hashes in one bramble, so that one that has counted is recognised.
    let salt = Sha256::digest(&authority.certificate);
    drop(state);
    let body = to_bytes(body, 4 * password::LONGEST).await.unwrap_or_default();
    let password = String::from_utf8_lossy(&body).into_owned();
    password::check(&password).map_err(|refusal| (StatusCode::BAD_REQUEST, refusal.to_string()))?;
    let hash = controller.auth.hash_with_salt(password, salt.into()).await;
    let password_hash = hash.map_err(|error| not_now(error.to_string()))?;
    let _no_other_change = controller.auth.changing.lock().await;
    if controller.state().has_taken(&password_hash) {
        return Ok(StatusCode::OK);
    }
    let action = AccessAction::TakeCardPassword {
        node: from,
        name: ADMIN.to_owned(),
        password_hash,
    };
    let taken = controller.raft.propose(controller.command(action)).await;
    taken.map_err(|error| not_now(error.to_string()))?;
    Ok(StatusCode::CREATED)
}
