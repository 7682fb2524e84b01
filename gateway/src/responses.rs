//! Builds the responses that the gateway sends when a function's response is unavailable.

use std::time::Duration;

use api::{FunctionName, Message, MessageId, message, protection::Denial};
use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header::HOST};
use http1::{
    Name,
    name::{CONNECTION, CONTENT_TYPE},
    server::check_host,
};

use crate::{
    body::Body,
    count::counters::CLIENT_DISCONNECTED,
    delay::Delay,
    headers::{FAILED, I18N, INTERNAL, REFUSED},
    status::Status,
};

/// The response to a call. It is boxed because it is returned through a dozen functions.
pub(crate) type BoxedResponse = Box<http1::Response<Body>>;

const ALLOW: Name = Name::new("allow");
pub(crate) const RETRY_AFTER: Name = Name::new("retry-after");
const WWW_AUTHENTICATE: Name = Name::new("www-authenticate");

/// The value of the [`INTERNAL`] header when a watchdog responds with status 429.
pub(crate) const LIMITER: &[u8] = b"faas-middleware";

/// The reason for refusing a forwarded call when this node has no reachable replica of the function.
pub(crate) const REPLICA_GONE: &str = "replica-gone";

/// The reason for refusing a forwarded call when the replica is at its concurrency limit.
pub(crate) const REPLICA_BUSY: &str = "replica-busy";

/// The reason for refusing a forwarded call when the function is protected but the sending gateway has not checked the
/// caller.
pub(crate) const CALLER_UNCHECKED: &str = "caller-unchecked";

/// The message for OpenFaaS's cron connector, whose calls are not forwarded.
pub const CRON_CONNECTOR_NOTICE: &str =
    "not invoked: Bramble runs scheduled functions itself and does not need the cron connector\n";

/// Returns a plain-text response.
pub fn text_response(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    (*plain(status, text.into())).into()
}

/// Returns a plain-text response with the message as its body and the message id in a header.
pub fn message_response(status: StatusCode, message: &Message) -> Response<Body> {
    (*with_id(plain(status, message.to_string().into()), message)).into()
}

/// Like [`message_response`], but ends the body with a line break.
pub fn line_response(status: StatusCode, message: &Message) -> Response<Body> {
    (*with_id(plain(status, format!("{message}\n").into()), message)).into()
}

fn with_id(mut response: BoxedResponse, message: &Message) -> BoxedResponse {
    if let Some(id) = message.id().and_then(MessageId::to_header) {
        response.headers.append(I18N, id.as_str());
    }
    response
}

pub(crate) fn platform_error(status: StatusCode, message: &Message) -> BoxedResponse {
    with_id(platform_response(status, format!("{message}\n")), message)
}

fn plain(status: StatusCode, text: Bytes) -> BoxedResponse {
    let mut response = Box::new(http1::Response::new(status, Body::from(text)));
    response.headers.append(CONTENT_TYPE, "text/plain; charset=utf-8");
    response
}

/// Returns a plain-text response, marked by a header as coming from the gateway instead of the function.
fn platform_response(status: StatusCode, text: impl Into<Bytes>) -> BoxedResponse {
    let mut response = plain(status, text.into());
    response.headers.append(INTERNAL, "gateway");
    response
}

/// Returns whether a watchdog rejected the call without processing it, because of `max_inflight`.
pub(crate) fn is_busy(response: &BoxedResponse) -> bool {
    response.status == StatusCode::TOO_MANY_REQUESTS && response.headers.get(INTERNAL) == Some(LIMITER)
}

/// Marks a 429 response as a watchdog would, so that gateways try another replica if there is one.
pub(crate) fn mark_busy(response: &mut BoxedResponse) {
    response.headers.insert(INTERNAL, LIMITER);
}

/// Returns whether a watchdog rejected a job item because the replica lacks the source code version that the job needs.
pub(crate) fn lacks_version(response: &BoxedResponse) -> bool {
    response.status == StatusCode::GONE && response.headers.get(INTERNAL) == Some(LIMITER)
}

/// Returns 499 for a client that disconnected. The status is counted, but the response is never read.
pub(crate) fn client_disconnected() -> BoxedResponse {
    plain(
        StatusCode::from_u16(CLIENT_DISCONNECTED).expect("three digits"),
        Bytes::new(),
    )
}

/// Returns 404 for a path that contains no valid function name.
pub(crate) fn no_such_path() -> BoxedResponse {
    platform_response(StatusCode::NOT_FOUND, "404 page not found\n")
}

/// Returns 404 for an unknown function. OpenFaaS clients recognise the start of the message, and expect the full name.
pub(crate) fn unknown_function(function: &str) -> BoxedResponse {
    let function = function
        .parse()
        .map_or_else(|_| function.to_owned(), |name: FunctionName| name.to_string());
    let text = message!(
        "gateway.function-not-found",
        "error finding function {function}: the function does not exist",
        function
    );
    platform_error(StatusCode::NOT_FOUND, &text)
}

/// Returns 503 when this node has not received any routes yet.
pub(crate) fn routes_not_loaded() -> BoxedResponse {
    platform_error(
        StatusCode::SERVICE_UNAVAILABLE,
        &message!(
            "gateway.routes-not-loaded",
            "this node has no list of functions yet because there is no leader; more than half of the \
             controllers must be running"
        ),
    )
}

/// Returns 503 when the function is missing from routes that may be out of date.
pub(crate) fn routes_unconfirmed() -> BoxedResponse {
    let mut response = platform_error(
        StatusCode::SERVICE_UNAVAILABLE,
        &message!(
            "gateway.routes-unconfirmed",
            "this node does not know the function and cannot get the current list from the leader; check \
             the name, or try again in a moment"
        ),
    );
    response.headers.append(RETRY_AFTER, "2");
    response
}

/// Returns 400 for a missing, repeated or malformed `Host` header.
pub(crate) fn bad_host(problem: &'static str) -> BoxedResponse {
    let mut response = platform_response(StatusCode::BAD_REQUEST, problem);
    response.headers.append(CONNECTION, "close");
    response
}

/// Returns the response to a request whose `Host` header is missing, repeated or malformed.
pub fn refuse_bad_host<B>(request: &Request<B>) -> Option<Response<Body>> {
    let hosts = request.headers().get_all(HOST).iter().map(HeaderValue::as_bytes);
    let problem = check_host(request.version(), hosts).err()?;
    Some((*bad_host(problem)).into())
}

/// Returns the response that refuses a call of `function`.
pub fn denial_response(function: &FunctionName, denial: &Denial) -> Response<Body> {
    (*denied(function, denial)).into()
}

pub(crate) fn denied(function: &FunctionName, denial: &Denial) -> BoxedResponse {
    let status = StatusCode::from_u16(denial.status()).unwrap_or(StatusCode::FORBIDDEN);
    let mut response = platform_error(status, &denial.explain(function));
    if status == StatusCode::UNAUTHORIZED {
        // Never offer Basic authentication, because a browser would remember the password and send it for any page that
        // asks.
        response
            .headers
            .append(WWW_AUTHENTICATE, "Bearer realm=\"bramble\"");
    }
    response
}

/// Returns 405 for a method that functions do not support.
pub(crate) fn method_not_allowed() -> BoxedResponse {
    let mut response = platform_error(
        StatusCode::METHOD_NOT_ALLOWED,
        &message!(
            "gateway.method-not-allowed",
            "functions do not accept this method"
        ),
    );
    response
        .headers
        .append(ALLOW, "GET, POST, PUT, PATCH, DELETE, OPTIONS, HEAD");
    response
}

/// Returns 414 when the prefix for forwarding the call to another node would make the path too long.
pub(crate) fn path_too_long() -> BoxedResponse {
    platform_error(
        StatusCode::URI_TOO_LONG,
        &message!(
            "gateway.path-too-long",
            "the path and query are too long; send the data in the body instead"
        ),
    )
}

/// Returns 403 for an attempt to register a function as a service worker.
pub(crate) fn no_service_worker() -> BoxedResponse {
    platform_error(
        StatusCode::FORBIDDEN,
        &message!(
            "gateway.service-worker",
            "a function cannot be registered as a service worker for this address"
        ),
    )
}

/// Returns the response for OpenFaaS's cron connector (see [`crate::is_cron_connector`]).
pub(crate) fn cron_connector_notice() -> BoxedResponse {
    platform_response(StatusCode::OK, CRON_CONNECTOR_NOTICE)
}

/// Returns 503 when no replica became ready in time, with the function's `status` if that is known.
pub(crate) fn no_replica(function: &str, limit: Duration, status: Option<Status>) -> BoxedResponse {
    let seconds = limit.as_secs_f32();
    let text = message!(
        "gateway.no-replica",
        "no replica of {function} became ready within {seconds} s",
        function,
        seconds
    );
    let Some(status) = status.filter(|status| !status.text.is_empty()) else {
        return not_started(StatusCode::SERVICE_UNAVAILABLE, &text);
    };
    let text = Message::join(". ", vec![text, status.text.clone()]);
    quoting(&status, not_started(StatusCode::SERVICE_UNAVAILABLE, &text))
}

/// Marks a response that quotes `status`, if that is only for the function's owners.
fn quoting(status: &Status, mut response: BoxedResponse) -> BoxedResponse {
    if status.is_for_owners {
        response.headers.append(FAILED, "true");
    }
    response
}

/// Returns 429 when the function is unlikely to start in time. Unlike 503, this does not count as a failure of the
/// function.
pub(crate) fn too_many_starts(function: &FunctionName) -> BoxedResponse {
    let text = message!(
        "gateway.overloaded-namespace",
        "{function} cannot start in time because too many functions in {namespace} are waiting to start; try again \
         later, or add a Pi",
        function = function.name(),
        namespace = function.namespace()
    );
    not_started(StatusCode::TOO_MANY_REQUESTS, &text)
}

/// Returns 429 when a replica could not be loaded in time.
pub(crate) fn not_loaded(delay: &Delay) -> BoxedResponse {
    not_started(StatusCode::TOO_MANY_REQUESTS, &delay.message())
}

/// Returns 429 when a replica's start is still at a slow `step`.
pub(crate) fn still_preparing(delay: &Delay, step: &Message) -> BoxedResponse {
    let text = message!(
        "gateway.overloaded-preparing",
        "{node} is still preparing {function} ({step}); try again in a moment",
        node = delay.node.as_str(),
        function = delay.function.as_str(),
        step
    );
    not_started(StatusCode::TOO_MANY_REQUESTS, &text)
}

fn not_started(status: StatusCode, text: &Message) -> BoxedResponse {
    let mut response = platform_error(status, text);
    response.headers.append(RETRY_AFTER, "10");
    response
}

/// Returns 503 when no replica is expected to become ready soon.
pub(crate) fn cannot_run(function: &str, status: &Status) -> BoxedResponse {
    let text = message!(
        "gateway.cannot-run",
        "{function} cannot run. {reason}",
        function,
        reason = status.text
    );
    let mut response = platform_error(StatusCode::SERVICE_UNAVAILABLE, &text);
    response.headers.append(RETRY_AFTER, "30");
    quoting(status, response)
}

/// Returns 429 when the function has reached this node's limit on concurrent calls.
pub(crate) fn too_many_calls(function: &str, limit: u32) -> BoxedResponse {
    retry_later(&message!(
        "gateway.too-many-calls",
        [
            "one invocation of {function} is already in progress; try again in a moment",
            "{count} invocations of {function} are already in progress; try again in a moment"
        ],
        function,
        count = limit
    ))
}

/// Like [`too_many_calls`], for a caller that is part of a recursion.
pub(crate) fn too_many_recursive_calls(function: &str, limit: u32) -> BoxedResponse {
    retry_later(&message!(
        "gateway.too-many-recursive-calls",
        "{function} has reached its limit of {limit} calls at once, because a function calls itself; check that the \
         recursion ends",
        function,
        limit
    ))
}

/// Returns 429 when all replicas stayed busy until the timeout.
pub(crate) fn all_busy(function: &str, limit: Duration) -> BoxedResponse {
    let seconds = limit.as_secs_f32();
    retry_later(&message!(
        "gateway.all-busy",
        "every replica of {function} was busy for {seconds} s; try again later",
        function,
        seconds
    ))
}

fn retry_later(text: &Message) -> BoxedResponse {
    let mut response = platform_error(StatusCode::TOO_MANY_REQUESTS, text);
    response.headers.append(RETRY_AFTER, "2");
    response
}

/// Returns 500 when no replica could be reached. The message matches OpenFaaS.
pub(crate) fn unreachable(function: &str) -> BoxedResponse {
    platform_error(
        StatusCode::INTERNAL_SERVER_ERROR,
        &message!(
            "gateway.unreachable",
            "Can't reach service for: {function}.",
            function
        ),
    )
}

/// Returns 502 when the replica closed the connection before responding. The call may have had side effects.
pub(crate) fn connection_closed(function: &str) -> BoxedResponse {
    let text = message!(
        "gateway.connection-closed",
        "{function} closed the connection before responding; check its logs",
        function
    );
    platform_error(StatusCode::BAD_GATEWAY, &text)
}

/// Returns 502 when the function used a transfer coding that the gateway cannot forward.
pub(crate) fn unsupported_coding() -> BoxedResponse {
    platform_error(
        StatusCode::BAD_GATEWAY,
        &message!(
            "gateway.unsupported-coding",
            "the function's response has a Transfer-Encoding other than chunked; use Content-Encoding for \
             compression"
        ),
    )
}

/// Returns 504 when the function did not respond in time.
pub(crate) fn timed_out(function: &str, limit: Duration) -> BoxedResponse {
    let seconds = limit.as_secs_f32();
    let text = message!(
        "gateway.timed-out",
        "{function} did not start responding within {seconds} s; set its exec_timeout variable to \
         allow more time",
        function,
        seconds
    );
    platform_error(StatusCode::GATEWAY_TIMEOUT, &text)
}

/// Returns 503 to tell another gateway that the request was not processed and can be retried elsewhere.
pub(crate) fn refused(reason: &'static str) -> BoxedResponse {
    let mut response = platform_response(StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
    response.headers.append(REFUSED, reason);
    response
}
