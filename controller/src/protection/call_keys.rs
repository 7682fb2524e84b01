//! Issues the keys with which the portal and `bramble invoke` call a protected function.
//!
//! A key contains the requesting user's encrypted credentials, and is valid for only one function. Nothing is stored,
//! and the key stops working as soon as those credentials do.

use api::{
    FunctionName, Timestamp,
    protection::{CALL_KEYS_PATH, CallKey, Denial, NewCallKey},
};
use axum::{Json, body::Bytes, extract::State};
use cluster::sealed::Sealed;
use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{AUTHORIZATION, COOKIE},
};
use serde_json::json;
use zeroize::Zeroizing;

use super::Protection;
use crate::{
    access::auth::cookies,
    http::{Allow, Route, SESSION_COOKIE, SESSION_KEY, Tag, V1Error, post, read_json},
};

/// How long a key is valid. Clients request a new one for each call.
const LIFETIME_MS: u64 = 5 * 60_000;

/// The credential headers that are stored in a call key.
const HEADERS: [HeaderName; 3] = [AUTHORIZATION, COOKIE, SESSION_KEY];

pub(super) fn routes() -> Vec<Route<Protection>> {
    vec![
        post(CALL_KEYS_PATH, Allow::AnyUser, issue)
            .works_without_leader()
            .doc(
                Tag::Invocations,
                "Get a short-lived key for calling a protected function",
            )
            .describe(|op| op.json_body::<NewCallKey>()),
    ]
}

fn purpose(function: &FunctionName) -> String {
    format!("a call of {function}")
}

async fn issue(
    State(protection): State<Protection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<CallKey>, V1Error> {
    let NewCallKey { function } = read_json(&body)?;
    let state = protection.bramble.state();
    if state.policy(&function).is_none() {
        return Ok(Json(CallKey { key: None }));
    }
    let values = HEADERS.map(|name| {
        if name == COOKIE {
            cookies(&headers).find(|cookie| cookie.split('=').next() == Some(SESSION_COOKIE))
        } else {
            headers.get(name)?.to_str().ok()
        }
    });
    let content = Zeroizing::new(json!([protection.bramble.clock.wall(), values]).to_string());
    let key = protection
        .vault
        .seal_for(&state, &purpose(&function), content.as_bytes())?;
    Ok(Json(CallKey { key: Some(key.0) }))
}

impl Protection {
    /// Decrypts a call key that was issued for `function`, and returns the credential headers in it. The key does not
    /// expire for a call that `is_ongoing`.
    pub(super) fn open_key(
        &self,
        function: &FunctionName,
        key: &HeaderValue,
        is_ongoing: bool,
    ) -> Result<HeaderMap, Denial> {
        let key = Sealed(key.to_str().unwrap_or_default().to_owned());
        let content = self
            .vault
            .open_for(&self.bramble.state(), &purpose(function), &key);
        let content = content
            .ok()
            .and_then(|content| serde_json::from_slice(&content).ok());
        let (issued, values): (Timestamp, [Option<String>; 3]) = content.ok_or(Denial::InvalidCredentials)?;
        if !is_ongoing && self.bramble.clock.wall().millis().abs_diff(issued.millis()) > LIFETIME_MS {
            return Err(Denial::InvalidCredentials);
        }
        let headers = HEADERS.into_iter().zip(values);
        Ok(headers
            .filter_map(|(name, value)| Some((name, HeaderValue::from_bytes(value?.as_bytes()).ok()?)))
            .collect())
    }
}
