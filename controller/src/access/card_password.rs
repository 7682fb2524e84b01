//! Resets a forgotten admin password from a node's card.
//!
//! At startup, each node sends the `admin_password` from its `bramble.toml` to the leader. Any member may do this, because anyone
//! who can write to its card also has the join key. Each password works only once, and the state records which have been used.

use api::{ToMessage, message};
use cluster::AccessAction;
use http::StatusCode;
use sha2::{Digest as _, Sha256};

use super::{auth::Auth, first_visit::ADMIN};
use crate::{
    http::{ApiError, NodeRequest},
    leader::Bramble,
};

/// The URL path for resetting the admin password, on the node-to-node port. The request body is the password. The
/// response is 201 if the password was set, 200 if it has been used before, and 400 with the reason if it is invalid.
pub const CARD_PASSWORD_PATH: &str = "/v1/admin-password";

/// Sets the admin password from a node's card, unless that password has been used before.
pub(super) async fn receive(
    (bramble, auth): (Bramble, Auth),
    request: NodeRequest,
) -> Result<StatusCode, ApiError> {
    if !bramble.is_leader_with_quorum() {
        return Err(ApiError::with_status(StatusCode::MISDIRECTED_REQUEST, ""));
    }
    let state = bramble.state();
    // Refuse until the bramble is fully set up. Storing the certificate authority is the last step of the setup.
    let Some(authority) = state.authority() else {
        return Err(ApiError::unavailable(message!(
            "access.still-founding",
            "the bramble is still being set up"
        )));
    };
    // Use one fixed salt per bramble, so that a previously used password can be recognised by its hash.
    let salt = Sha256::digest(&authority.certificate);
    drop(state);
    let from = request.from;
    let body = request.bytes(4 * password::MAX_LENGTH).await.unwrap_or_default();
    let password = String::from_utf8_lossy(&body).into_owned();
    password::check(&password).map_err(|refusal| ApiError::bad_request(refusal.message()))?;
    let hash = auth.hash_with_salt(password, salt.into()).await;
    let password_hash = hash.map_err(|error| ApiError::unavailable(error.message()))?;
    let _guard = auth.user_lock.lock().await;
    if bramble.state().is_card_password_used(&password_hash) {
        return Ok(StatusCode::OK);
    }
    let action = AccessAction::TakeCardPassword {
        node: from,
        name: ADMIN.to_owned(),
        password_hash,
    };
    let result = bramble.propose(action).await;
    result.map_err(|error| ApiError::unavailable(error.message()))?;
    Ok(StatusCode::CREATED)
}
