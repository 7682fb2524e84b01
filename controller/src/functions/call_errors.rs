//! Looks up why a call failed. The error is in the memory of the gateway that hid it from the caller.

use std::{collections::BTreeMap, time::Duration};

use api::message;
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    access::{permissions::Permission::ViewFunctions, visibility::manages_namespace},
    nodes::NodePhase,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use gateway::{CALL_ERROR_HEADER, CALL_ERROR_PREFIX, is_call_id};
use http::{Request, Response};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::timeout;
use transport::{Client, Peer};

use super::{Functions, openfaas::existing_name};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get},
    leader::Bramble,
};

/// How long a node may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum size of an error's text from a node.
const MAX_TEXT_BYTES: usize = 64 << 10;

/// The response that the caller would have received as the function's owner.
#[derive(Debug, Serialize, JsonSchema)]
struct FailedCall {
    /// The HTTP status.
    status: u16,
    /// The headers that describe the error, such as `x-function-error`.
    headers: BTreeMap<String, String>,
    /// The start of the body.
    text: String,
}

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get(
            "/api/v1/functions/{namespace}/{name}/errors/{call}",
            ViewFunctions,
            show,
        )
        .doc(
            Tag::Functions,
            "Get the error that was hidden from a recent call, if you may change the function",
        ),
    ]
}

async fn show(
    State(bramble): State<Bramble>,
    State(client): State<Client>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name, call)): Path<(String, String, String)>,
) -> Result<Json<FailedCall>, V1Error> {
    let state = bramble.state();
    if !manages_namespace(&state, &user, &namespace) {
        return Err(ApiError::forbidden(message!(
            "call-errors.not-owner",
            "only users who can change this function can see why a call failed; send the call's id to its owner"
        ))
        .into());
    }
    let path = format!("{CALL_ERROR_PREFIX}{}/{call}", existing_name(&name, &namespace)?);
    let nodes = state.nodes().iter();
    let mut responses: FuturesUnordered<_> = nodes
        .filter(|(_, node)| node.phase == NodePhase::Up && is_call_id(&call))
        .map(|(id, node)| {
            let address = node.facts.address;
            fetch(&client, Peer { id: *id, address }, &path)
        })
        .collect();
    while let Some(response) = responses.next().await {
        if let Some(call) = response.as_ref().and_then(parse) {
            return Ok(Json(call));
        }
    }
    Err(ApiError::not_found(message!(
        "call-errors.unknown",
        "this call's error is no longer known, because a Pi keeps only a function's latest errors, and only until it \
         restarts; check the function's log, or call it again"
    ))
    .into())
}

async fn fetch(client: &Client, peer: Peer, path: &str) -> Option<Response<Bytes>> {
    let request = Request::get(path).body(Bytes::new().into()).ok()?;
    let response = timeout(RESPONSE_TIMEOUT, client.fetch(peer, request, MAX_TEXT_BYTES));
    response.await.ok()?
}

fn parse(response: &Response<Bytes>) -> Option<FailedCall> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let headers = response.headers();
    let described =
        (headers.iter()).filter(|(name, _)| name.as_str().starts_with("x-") && *name != CALL_ERROR_HEADER);
    Some(FailedCall {
        status: headers.get(CALL_ERROR_HEADER)?.to_str().ok()?.parse().ok()?,
        headers: described
            .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
            .collect(),
        text: text(response.body()),
    })
}
