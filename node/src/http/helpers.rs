//! Serves `bramble.call` at `/system/call?name=…` and `bramble.publish` at `/system/publish?topic=…`. A watchdog sends
//! the files that a call has written to `/system/files`.
//!
//! The calling function is identified in the same way as for the key-value store. `bramble.call` becomes a normal
//! invocation on this node, and needs the leader only to look up a name that is not in the routing table.

use std::net::IpAddr;

use api::{FunctionName, Message, jobs::TIME_LEFT_HEADER, leader::sync::Routes, message};
use bytes::Bytes;
use cluster::helpers::{DEPTH, callee, deadline::DEADLINE, next_depth, publish::MAX_BYTES};
use controller::HELPERS_PREFIX;
use gateway::{Body, DrainedBody, FromFunction, line_response};
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header::ALLOW, request::Parts};
use http_body_util::BodyExt;

use super::kv::{BodyError, KeyValueRequests, LeaderError, below, receive};

/// The path for calling a function.
pub(crate) const CALL: &str = "/system/call";

/// The path for publishing a message.
pub(crate) const PUBLISH: &str = "/system/publish";

/// The path for keeping the files of a call.
pub(crate) const FILES: &str = "/system/files";

/// The response header with the version that has those files. It is 0 if nothing had to change.
const FILES_VERSION: &str = "x-bramble-files-version";

pub(super) type Refusal = Box<Response<Body>>;

pub(super) fn refusal(status: StatusCode, message: &Message) -> Refusal {
    Box::new(line_response(status, message))
}

/// Turns a request for [`CALL`] into the invocation of the function that it names.
pub(crate) async fn resolve_call(
    store: &KeyValueRequests,
    routes: &Routes,
    parts: &mut Parts,
    client: IpAddr,
) -> Result<(), Refusal> {
    let caller = caller(store, parts, CALL, client).await?;
    let depth = next_depth(parts.headers.get(DEPTH).map(HeaderValue::as_bytes));
    let depth = depth.map_err(|error| refusal(StatusCode::LOOP_DETECTED, &error))?;
    let query = parts.uri.query().unwrap_or_default();
    let name = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == "name");
    let name = name.unwrap_or_default().1;
    let exists = |function: &FunctionName| routes.functions.contains_key(function);
    let path = match callee::by_namespace(&name, caller.namespace(), exists) {
        Some(callee) => Bytes::from(callee.path()),
        None => {
            let (lookup, ()) = Request::new(()).into_parts();
            let path = format!("{HELPERS_PREFIX}call/{caller}?{query}");
            let response = store.send_to_leader(&lookup, &path, &Bytes::new()).await;
            let response = response.map_err(leader_error_response)?;
            if !response.status().is_success() {
                return Err(Box::new(response));
            }
            let found = response.into_body().collect().await;
            found
                .map_err(|_| leader_error_response(LeaderError::NoLeader))?
                .to_bytes()
        }
    };
    parts.uri = Uri::from_maybe_shared(path).map_err(|_| {
        let message = message!(
            "gateway.path-too-long",
            "the path and query are too long; send the data in the body instead"
        );
        refusal(StatusCode::URI_TOO_LONG, &message)
    })?;
    if let Some(left) = time_left(store, &caller, parts)? {
        parts.headers.insert(TIME_LEFT_HEADER, left.into());
    }
    parts.headers.remove(DEADLINE);
    parts.headers.insert(DEPTH, u16::from(depth).into());
    parts.extensions.insert(FromFunction(caller));
    Ok(())
}

/// Returns the milliseconds left until the deadline of the calling function's own invocation, or `None` if that
/// invocation has no deadline.
pub(super) fn time_left(
    store: &KeyValueRequests,
    caller: &FunctionName,
    parts: &Parts,
) -> Result<Option<u64>, Refusal> {
    let left = store.deadlines.left(caller, &parts.headers);
    left.map_err(|error| refusal(StatusCode::GATEWAY_TIMEOUT, &error))
}

/// Handles a request for [`PUBLISH`].
pub(crate) async fn publish(
    store: &KeyValueRequests,
    request: Request<DrainedBody>,
    client: IpAddr,
) -> Result<Response<Body>, Refusal> {
    let (parts, body) = request.into_parts();
    let caller = caller(store, &parts, PUBLISH, client).await?;
    if parts.method != Method::POST {
        let message = message!("helpers.use-post", "use POST to publish a message");
        let mut refusal = refusal(StatusCode::METHOD_NOT_ALLOWED, &message);
        refusal
            .headers_mut()
            .insert(ALLOW, HeaderValue::from_static("POST"));
        return Err(refusal);
    }
    let _permit = store.acquire_permit(&caller).await;
    let body = receive(body, MAX_BYTES).await.map_err(|error| match error {
        BodyError::TooLarge => refusal(
            StatusCode::PAYLOAD_TOO_LARGE,
            &message!(
                "helpers.message-too-large",
                "the message is larger than {size} KiB; send less data",
                size = MAX_BYTES >> 10
            ),
        ),
        BodyError::Incomplete => refusal(
            StatusCode::REQUEST_TIMEOUT,
            &message!(
                "helpers.message-incomplete",
                "the message was not received in full; send it again"
            ),
        ),
    })?;
    let query = parts.uri.query().unwrap_or_default();
    let path = format!("{HELPERS_PREFIX}publish/{caller}?{query}");
    store
        .send_to_leader(&parts, &path, &body)
        .await
        .map_err(leader_error_response)
}

/// Handles a request for [`FILES`]. Its query is `failed` if the call has failed.
pub(crate) async fn keep_files(
    store: &KeyValueRequests,
    request: Request<DrainedBody>,
    client: IpAddr,
) -> Result<Response<Body>, Refusal> {
    let (parts, body) = request.into_parts();
    let caller = caller(store, &parts, FILES, client).await?;
    let _permit = store.acquire_permit(&caller).await;
    let has_failed = parts.uri.query() == Some("failed");
    let saved = store.runs.save_call_files(&caller, has_failed, body).await;
    let version = saved.map_err(|reason| refusal(StatusCode::CONFLICT, &reason))?;
    let mut response = Response::new(Body::empty());
    response
        .headers_mut()
        .insert(FILES_VERSION, version.unwrap_or_default().into());
    Ok(response)
}

/// Identifies the function that has sent a request for the path `base`.
async fn caller(
    store: &KeyValueRequests,
    parts: &Parts,
    base: &str,
    client: IpAddr,
) -> Result<FunctionName, Refusal> {
    let rest = below(parts.uri.path(), base).unwrap_or_default();
    let (function, _) = store.recognise(client, rest).await.ok_or_else(|| {
        let message = message!(
            "helpers.caller-not-a-function",
            "only functions can use {path}; call it from inside a function",
            path = base
        );
        refusal(StatusCode::FORBIDDEN, &message)
    })?;
    Ok(function)
}

pub(super) fn leader_error_response(reason: LeaderError) -> Refusal {
    match reason {
        LeaderError::NoLeader => refusal(
            StatusCode::SERVICE_UNAVAILABLE,
            &message!(
                "helpers.no-leader",
                "there is currently no leader; try again in a moment"
            ),
        ),
        LeaderError::Interrupted => refusal(
            StatusCode::SERVICE_UNAVAILABLE,
            &message!(
                "helpers.outcome-unknown",
                "the leader stopped responding, so the message may or may not have been published"
            ),
        ),
    }
}
