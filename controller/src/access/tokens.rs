//! Manages the tokens that programs sign in with. Users manage their own tokens, and admins manage all.

use api::{SessionId, Timestamp, ToMessage, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    AccessAction,
    access::tokens::{self, Token},
};
use http::{HeaderMap, Method, StatusCode};

use super::{
    Access,
    auth::{Auth, new_token},
    sessions::may_see,
};
use crate::{
    http::{Allow, ApiError, Route, SignedIn, Tag, V1Error, delete, get, post, read_json},
    leader::Bramble,
};

/// The maximum length of a token name, in characters.
const MAX_NAME: usize = 63;

/// The maximum lifetime of a token, in days.
const MAX_DAYS: u32 = 3650;

/// The maximum number of functions that a restricted token can list. The list must be short, because every gateway
/// keeps a copy.
const MAX_FUNCTIONS: usize = 16;

pub(super) fn routes() -> Vec<Route<Access>> {
    vec![
        get("/api/v1/tokens", Allow::AnyUser, list)
            .doc(Tag::Users, "List your tokens. Admins see all tokens"),
        post("/api/v1/tokens", Allow::AnyUser, create)
            .doc(Tag::Users, "Create a token. It is shown only once")
            .describe(|op| op.json_body::<v1::NewToken>().status(StatusCode::CREATED)),
        delete("/api/v1/tokens/{id}", Allow::AnyUser, remove).doc(Tag::Users, "Revoke a token"),
    ]
}

/// Lists tokens without their secret values.
async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<Vec<v1::Token>> {
    let (state, now) = (bramble.state(), bramble.clock.wall());
    let tokens = state.tokens().iter();
    let tokens = tokens.filter(|(_, token)| may_see(&state, &user, &token.user));
    let tokens = tokens.map(|(id, token)| {
        let problem = tokens::check(token, now).err().map(|problem| problem.message());
        v1::Token {
            id: *id,
            user: token.user.clone(),
            name: token.name.clone(),
            created: token.created.to_rfc3339(),
            expires: token.expires.map(Timestamp::to_rfc3339),
            functions: token.functions.clone(),
            problem,
        }
    });
    Json(tokens.collect())
}

/// Creates a token. Its secret value is returned in this response, and never shown again.
async fn create(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(StatusCode, Json<v1::CreatedToken>), V1Error> {
    let v1::NewToken {
        name,
        days,
        functions,
    } = read_json(&body)?;
    if functions
        .as_ref()
        .is_some_and(|names| !(1..=MAX_FUNCTIONS).contains(&names.len()))
    {
        let reason = message!(
            "access.invalid-token-functions",
            "a token can be limited to between 1 and {max} functions; omit the list for a token with all your rights",
            max = MAX_FUNCTIONS
        );
        return Err(ApiError::bad_request(reason).into());
    }
    let name = name.trim().to_owned();
    if !(1..=MAX_NAME).contains(&name.chars().count()) || name.contains(char::is_control) {
        let reason = message!(
            "access.invalid-token-name",
            "the token needs a name of 1 to 63 characters that describes its purpose"
        );
        return Err(ApiError::bad_request(reason).into());
    }
    let created = bramble.clock.wall();
    let requested_expiry = days.map(|days| expiry_after(created, days)).transpose()?;
    // A new token must not outlive the one that created it, or a stolen token could be extended forever.
    let caller_token = auth.token_in(&headers);
    let expires = requested_expiry
        .into_iter()
        .chain(caller_token.and_then(|token| token.expires))
        .min();
    let text = new_token();
    let id = SessionId::from_token(&text);
    let token = Token {
        user: user.clone(),
        name,
        created,
        expires,
        functions: functions.unwrap_or_default(),
    };
    let _guard = auth.user_lock.lock().await;
    // The password may have changed while we waited for the lock.
    let recheck = auth.identify(&Method::GET, &headers).await;
    recheck.map_err(|error| error.for_request(&headers))?;
    let displaced = tokens::displaced(&bramble.state(), &user, created);
    if let Some(expired) = displaced {
        let ids = [expired].into();
        bramble.change(&user, AccessAction::RemoveTokens { ids }).await?;
    }
    bramble
        .change(&user, AccessAction::PutToken { id, token })
        .await?;
    let created = v1::CreatedToken {
        token: text,
        id,
        expires: expires.map(Timestamp::to_rfc3339),
    };
    Ok((StatusCode::CREATED, Json(created)))
}

fn expiry_after(now: Timestamp, days: u32) -> Result<Timestamp, ApiError> {
    if !(1..=MAX_DAYS).contains(&days) {
        return Err(ApiError::bad_request(message!(
            "access.invalid-token-days",
            "days must be a number from 1 to {max}; omit it for a token that never expires",
            max = MAX_DAYS
        )));
    }
    tokens::expiry_after(now, days).ok_or_else(|| {
        ApiError::conflict(message!(
            "access.token-clock-not-set",
            "cannot calculate the token's expiry date because the leader's clock is not set; ask an admin \
             to run `bramble clock --set`, or create a token that never expires"
        ))
    })
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<SessionId>,
) -> Result<StatusCode, V1Error> {
    let state = bramble.state();
    let token = state.tokens().get(&id);
    if !token.is_some_and(|token| may_see(&state, &user, &token.user)) {
        return Err(ApiError::not_found(message!("access.token-not-found", "token not found")).into());
    }
    drop(state);
    let ids = [id].into();
    bramble.change(&user, AccessAction::RemoveTokens { ids }).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiring_token_requires_a_valid_lifetime_and_clock() {
        let now = Timestamp::from_rfc3339("2026-12-01T12:00:00Z").unwrap();
        assert_eq!(
            expiry_after(now, 30).unwrap().to_rfc3339(),
            "2026-12-31T12:00:00Z"
        );
        let status = |now, days| expiry_after(now, days).unwrap_err().into_parts().0;
        for days in [0, MAX_DAYS + 1] {
            assert_eq!(status(now, days), StatusCode::BAD_REQUEST, "{days}");
        }
        assert_eq!(status(Timestamp::default(), 30), StatusCode::CONFLICT);
    }
}
