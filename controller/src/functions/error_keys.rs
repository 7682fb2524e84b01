//! Issues and checks error keys. An error key lets a user who may change a namespace's functions see why calls to them
//! fail (`gateway::accept::private_errors`).
//!
//! A key is the encrypted fingerprint of the session, token or password that requested it. Nothing has to be stored,
//! and the key stops working as soon as that credential does, or its user loses the right to the namespace.

use api::{FunctionName, SessionId, Timestamp};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{
    access::{
        permissions::{Permission::ViewFunctions, may_use_tokens},
        tokens,
        visibility::manages_namespace,
    },
    sealed::Sealed,
};
use http::{HeaderMap, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;

use super::Functions;
use crate::{
    access::auth::Auth,
    http::{NodeRequest, Route, SignedIn, Tag, V1Error, get},
    leader::{Bramble, Vault},
};

/// The length of a fingerprint, in hexadecimal digits. A longer one would make the key too long for gateways.
const FINGERPRINT_DIGITS: usize = 20;

/// The key that reveals the errors of a namespace's functions.
#[derive(Debug, Serialize, JsonSchema)]
struct ErrorKey {
    /// The value for the `X-Bramble-Error-Key` header of a call. It is null unless you may change the namespace's
    /// functions, and is valid for as long as that right and the credentials of this request.
    key: Option<String>,
}

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/api/v1/namespaces/{name}/error-key", ViewFunctions, issue).doc(
            Tag::Namespaces,
            "Get the key with which calls to a namespace's functions return their errors",
        ),
    ]
}

fn purpose(namespace: &str) -> String {
    format!("the errors of {namespace}")
}

fn fingerprint(id: SessionId) -> Vec<u8> {
    id.to_string().bytes().take(FINGERPRINT_DIGITS).collect()
}

/// Identifies a user's current password. Returns `None` for a pupil, who has none.
fn password_id(state: &cluster::State, user: &str) -> Option<SessionId> {
    let account = state.users().get(user).filter(|account| !account.is_pupil())?;
    Some(SessionId::from_token(&format!(
        "{user}:{}",
        account.password_hash
    )))
}

/// Returns the user whose valid session, token or password has this fingerprint.
fn holder<'a>(state: &'a cluster::State, wanted: &[u8], now: Timestamp) -> Option<&'a String> {
    let sessions = state.sessions().iter().map(|(id, session)| (*id, &session.user));
    let tokens = (state.tokens().iter())
        .filter(|(_, token)| tokens::check(token, now).is_ok() && may_use_tokens(state, &token.user))
        .map(|(id, token)| (*id, &token.user));
    let passwords = (state.users().keys()).filter_map(|user| Some((password_id(state, user)?, user)));
    let mut all = sessions.chain(tokens).chain(passwords);
    all.find_map(|(id, user)| (fingerprint(id) == wanted).then_some(user))
}

async fn issue(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(vault): State<Vault>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<ErrorKey>, V1Error> {
    let state = bramble.state();
    // A session that was opened without a leader is not in the state, so its password is used instead.
    let session = (auth.session_in(&headers)).filter(|id| state.sessions().contains_key(id));
    let token = auth.token_in(&headers).and_then(|used| {
        let mut all = state.tokens().iter();
        all.find_map(|(id, token)| (*token == used).then_some(*id))
    });
    let credential = session.or(token).or_else(|| password_id(&state, &user));
    let key = credential
        .filter(|_| manages_namespace(&state, &user, &name))
        .map(|id| vault.seal_for(&state, &purpose(&name), &fingerprint(id)));
    Ok(Json(ErrorKey {
        key: key.transpose()?.map(|key| key.0),
    }))
}

/// Handles a gateway's request to check whether a key is valid for a function.
pub(super) async fn check((bramble, vault): (Bramble, Vault), request: NodeRequest) -> StatusCode {
    let state = bramble.state();
    let accepted = request.rest.split_once('/').and_then(|(function, key)| {
        let function: FunctionName = function.parse().ok()?;
        let (namespace, key) = (function.namespace(), Sealed(key.to_owned()));
        let fingerprint = vault.open_for(&state, &purpose(namespace), &key).ok()?;
        let user = holder(&state, &fingerprint, bramble.clock.wall())?;
        manages_namespace(&state, user, namespace).then_some(StatusCode::OK)
    });
    accepted.unwrap_or(StatusCode::FORBIDDEN)
}
