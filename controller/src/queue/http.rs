//! The OpenFaaS API for queueing and cancelling calls. [`super::calls`] has the routes for inspecting the queue.

use std::collections::BTreeSet;

use api::{FunctionName, Message, ToMessage, message, v1::CallOrigin};
use axum::{
    Extension,
    body::Bytes,
    extract::{Path, State, rejection::BytesRejection},
    response::{IntoResponse, Response},
};
use cluster::{access::permissions::Permission::ChangeFunctions, queue::QueuedCall};
use gateway::InDemo;
use http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts};
use outbound::origin;

use super::{
    EGRESS_OWNER, Queue, callback, egress,
    intake::{QueueError, stored_id},
    requests::StoredRequest,
};
use crate::{
    access::Visitor,
    http::{Allow, ApiError, Route, SignedIn, Tag, delete, post},
    leader::{Bramble, delete_calls},
};

/// The maximum body size of a queued call.
pub(crate) const MAX_BODY_BYTES: usize = 1 << 20;

pub(super) fn routes() -> Vec<Route<Queue>> {
    vec![
        // Queueing a call is public, like invoking a function.
        post("/async-function/{*path}", Allow::Public, enqueue)
            .max_body(MAX_BODY_BYTES)
            .doc(
                Tag::Invocations,
                "Queue a call. The path is the function's name, followed by the path to pass to it",
            )
            .describe(|op| {
                op.file_body("*/*")
                    .optional_body()
                    .returns_nothing()
                    .status(StatusCode::ACCEPTED)
            }),
        delete("/async-function/{*path}", ChangeFunctions, cancel)
            .doc(Tag::Invocations, "Cancel the queued calls with this X-Call-Id")
            .describe(|op| op.status(StatusCode::ACCEPTED)),
    ]
}

/// Returns the function and its invocation path, given the part of a path after `/async-function/`.
///
/// # Errors
/// A message if the function name is invalid.
pub(super) fn target(rest: &str) -> Result<(FunctionName, String), Message> {
    let path = format!("/function/{rest}");
    let name = name_in(&path);
    match name.parse::<FunctionName>() {
        Ok(function) => Ok((function, path)),
        Err(error) => Err(message!(
            "queue.invalid-function-name",
            "invalid function name `{name}`: {error}",
            name,
            error
        )),
    }
}

/// Returns the function name in an invocation path, as the client wrote it.
pub(super) fn name_in(path: &str) -> &str {
    let rest = path.strip_prefix("/function/").unwrap_or(path);
    &rest[..rest.find(['/', '?']).unwrap_or(rest.len())]
}

/// Returns the call id from headers that the gateway has signed.
pub(super) fn call_id(headers: &HeaderMap) -> String {
    let id = headers.get("x-call-id").and_then(|id| id.to_str().ok());
    id.unwrap_or_default().to_owned()
}

async fn enqueue(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    visitor: Option<Extension<Visitor>>,
    mut parts: Parts,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ApiError> {
    let body = body.map_err(|_| {
        let reason = message!(
            "queue.body-too-large",
            "the body of a queued call is limited to {max} bytes",
            max = MAX_BODY_BYTES
        );
        ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, reason)
    })?;
    let path = parts.uri.path_and_query().map_or("", |path| path.as_str());
    let rest = path.strip_prefix("/async-function/").unwrap_or(path);
    let (function, path) = target(rest).map_err(ApiError::not_found)?;
    let callers = match queue.admit_sender(&function, &mut parts).await {
        Ok(callers) => callers,
        Err((function, denial)) => {
            return Ok(gateway::denial_response(&function, &denial).map(axum::body::Body::new));
        }
    };
    let visitor = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let mut headers = parts.headers;
    if let Some(url) = headers.get(callback::URL) {
        let url = callback::read_url(url).map_err(ApiError::bad_request)?;
        if !callback::is_gateway(&url) {
            if parts.extensions.get::<InDemo>().is_some() && visitor.address().is_loopback() {
                headers.entry(EGRESS_OWNER).or_insert(egress::DEMO_CALLER);
            }
            let refuse = |blocked: egress::Blocked| {
                ApiError::forbidden(message!(
                    "queue.callback-url-refused",
                    "X-Callback-Url {address}: {blocked}",
                    address = origin(&url),
                    blocked
                ))
            };
            let rules = egress::rules(&bramble.state(), headers.get(EGRESS_OWNER));
            rules.check(&url).map_err(refuse)?;
        }
    }
    let is_superfluous = gateway::is_cron_connector(&headers);
    // Remove this header and restore it afterwards, because `sign_queued` strips every header that is listed in
    // `Connection`.
    let caller = headers.remove(EGRESS_OWNER);
    let response_headers = queue
        .gateway
        .sign_queued(&mut headers, (visitor.address(), 0).into());
    headers.extend(caller.map(|caller| (EGRESS_OWNER, caller)));
    if is_superfluous {
        return Ok((
            StatusCode::ACCEPTED,
            response_headers,
            gateway::CRON_CONNECTOR_NOTICE,
        )
            .into_response());
    }
    let call = QueuedCall::new(call_id(&response_headers), function).with_origin(CallOrigin::Request);
    let request = StoredRequest {
        path,
        headers,
        body,
        callers,
    };
    match queue.queue_call(call, request, None).await {
        Ok(()) => Ok((StatusCode::ACCEPTED, response_headers).into_response()),
        Err(error) => Ok(error.into_response()),
    }
}

impl IntoResponse for QueueError {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Full(_) | Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        let retry_header = [(header::RETRY_AFTER, HeaderValue::from_static("10"))];
        (retry_header, ApiError::with_status(status, self.message())).into_response()
    }
}

/// Deletes the queued calls with this `X-Call-Id`. A running call is not interrupted.
async fn cancel(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
) -> Result<StatusCode, ApiError> {
    let calls: BTreeSet<u64> = {
        let state = bramble.state();
        let calls = state
            .queue()
            .calls()
            .filter(|(_, call, _)| call.id == stored_id(&id));
        calls.map(|(number, ..)| number).collect()
    };
    if calls.is_empty() {
        return Err(ApiError::not_found(message!(
            "queue.call-id-not-found",
            "no queued call has the id {id}",
            id
        )));
    }
    bramble.change(&user, delete_calls(calls)).await?;
    Ok(StatusCode::ACCEPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subpath_and_query_string_are_passed_to_the_function() {
        let (function, path) = target("env.garden/a/b?c=d").unwrap();
        assert_eq!(function.to_string(), "env.garden");
        assert_eq!(path, "/function/env.garden/a/b?c=d");
        assert_eq!(name_in("/function/env?c=d"), "env");
        assert!(target("no_such!").unwrap_err().contains("`no_such!`"));
    }

    #[test]
    fn busy_queue_returns_429_with_retry_after() {
        let response = QueueError::Busy.into_response();
        assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(response.headers()[header::RETRY_AFTER], "10");
        assert_eq!(
            QueueError::NotStored.into_response().status(),
            StatusCode::SERVICE_UNAVAILABLE
        );
    }
}
