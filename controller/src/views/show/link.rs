//! `/api/v1/show-link`: the projector's read-only link. A bramble has at most one; its code is all that a visitor needs.

use axum::{Extension, Json, extract::State};
use cluster::SettingsAction;
use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;
use subtle::ConstantTimeEq as _;
use tokio::time::Instant;

use crate::{
    Controller, Visitor,
    access::auth::SignedIn,
    http::{ApiError, V1Error},
    nodes::founding::{plain, random_code},
};

/// The read-only link of the projector: `/ui/show?code=CODE`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShowLink {
    /// Its code; absent while there is no link.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
}

/// GET `/api/v1/show-link`.
pub(crate) async fn show(State(controller): State<Controller>) -> Json<ShowLink> {
    let code = controller.state().show_code().map(str::to_owned);
    Json(ShowLink { code })
}

/// POST `/api/v1/show-link`: makes a link, in place of the one before.
pub(crate) async fn make(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<Json<ShowLink>, V1Error> {
    let code = random_code().map_err(|error| ApiError::unavailable(error.to_string()))?;
    let code = Some(code);
    controller
        .change(&user, SettingsAction::SetShowCode { code: code.clone() })
        .await?;
    Ok(Json(ShowLink { code }))
}

/// DELETE `/api/v1/show-link`: withdraws the link, which ends its streams.
pub(crate) async fn withdraw(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    controller
        .change(&user, SettingsAction::SetShowCode { code: None })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

fn has_code(state: &cluster::State, code: &str) -> bool {
    let is_it = |right: &str| plain(right).as_bytes().ct_eq(plain(code).as_bytes()).into();
    state.show_code().is_some_and(is_it)
}

impl Controller {
    /// Checks the code of a visitor of the read-only link.
    ///
    /// # Errors
    /// 403 if it is wrong, 429 after too many wrong ones from there.
    pub fn check_show_code(&self, from: Visitor, code: &str) -> Result<(), StatusCode> {
        let is_right = has_code(&self.state(), code);
        match self.live.guest_tries().lets_enter(from, Instant::now(), is_right) {
            false => Err(StatusCode::TOO_MANY_REQUESTS),
            true if is_right => Ok(()),
            true => Err(StatusCode::FORBIDDEN),
        }
    }

    /// Returns when `code` is not that of the link any more.
    pub(crate) async fn until_withdrawn(&self, code: &str) {
        // Fails only when the controller ends.
        _ = self.raft.watch().wait_for(|state| !has_code(state, code)).await;
    }
}
