//! Lets the first visitor set the admin password with the first-visit code.

use api::{ToMessage, message, v1};
use axum::{Extension, body::Bytes, extract::State};
use cluster::{AccessAction, Action, access::permissions::Role};
use http::StatusCode;
use tokio::time::Instant;

use super::{Access, CodeRateLimiter, Visitor, is_same_code};
use crate::{
    http::{Allow, ApiError, Route, Tag, V1Error, post, read_json},
    leader::Bramble,
};

/// The name of the admin user.
pub(crate) const ADMIN: &str = "admin";

pub(super) fn routes() -> Vec<Route<Access>> {
    vec![
        post("/api/v1/first-visit", Allow::Public, first_visit)
            .doc(Tag::Users, "Set the admin password with the first-visit code")
            .describe(|op| op.json_body::<v1::FirstVisit>()),
    ]
}

/// This route is public, because the first-visit code authorises the request.
async fn first_visit(
    State(bramble): State<Bramble>,
    State(limiter): State<CodeRateLimiter>,
    visitor: Option<Extension<Visitor>>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let visit: v1::FirstVisit = read_json(&body)?;
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    set_admin_password(&bramble, &limiter, from, &visit.code, &visit.password).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sets the admin password if no user exists yet and the first-visit code is correct.
pub(crate) async fn set_admin_password(
    bramble: &Bramble,
    limiter: &CodeRateLimiter,
    from: Visitor,
    code: &str,
    password: &str,
) -> Result<(), ApiError> {
    let state = bramble.state();
    let Some(expected) = state.first_visit_code().filter(|_| state.users().is_empty()) else {
        return Err(ApiError::with_status(
            StatusCode::CONFLICT,
            message!(
                "access.admin-password-set",
                "the admin password is already set; use it to sign in"
            ),
        ));
    };
    if !limiter.allow_attempt(from, Instant::now()) {
        return Err(ApiError::with_status(
            StatusCode::TOO_MANY_REQUESTS,
            message!(
                "access.too-many-codes",
                "too many attempts from your address; wait a minute and try again"
            ),
        ));
    }
    if !is_same_code(code, expected) {
        return Err(ApiError::forbidden(message!(
            "access.wrong-code",
            "wrong code; each Pi shows the first-visit code on its screen and in its log"
        )));
    }
    password::check(password).map_err(|refusal| ApiError::bad_request(refusal.message()))?;
    let password = password.to_owned();
    let hash = tokio::task::spawn_blocking(move || password::hash(&password)).await;
    let Ok(Ok(hash)) = hash else {
        return Err(ApiError::with_status(
            StatusCode::SERVICE_UNAVAILABLE,
            message!(
                "access.password-not-saved",
                "the password could not be saved; try again"
            ),
        ));
    };
    bramble.change_as(ADMIN, put_admin(hash)).await?;
    Ok(())
}

/// Returns the action that creates the admin or changes their password.
pub(crate) fn put_admin(password_hash: String) -> Action {
    Action::Access(AccessAction::PutUser {
        name: ADMIN.to_owned(),
        password_hash,
        role: Role::Admin,
    })
}
