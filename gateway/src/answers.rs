//! Builds the responses that the gateway sends when a function's response is unavailable.

use std::time::Duration;

use api::FunctionName;
use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header::HOST};
use http1::{
    Name,
    name::{CONNECTION, CONTENT_TYPE},
    server::check_host,
};

use crate::{
    Body,
    counters::CLIENT_LEFT,
    headers::{INTERNAL, REFUSED},
};

/// A response to an invocation; in a box, since it is handed up through a dozen functions.
pub(crate) type Answer = Box<http1::Response<Body>>;

const ALLOW: Name = Name::new("allow");
const RETRY_AFTER: Name = Name::new("retry-after");

/// The message for OpenFaaS's cron connector, whose calls are not forwarded.
pub const RUNS_BY_ITSELF: &str =
    "not called: a bramble runs functions by their schedules itself, and needs no cron connector\n";

/// A plain-text response.
pub fn text_response(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    (*plain(status, text.into())).into()
}

fn plain(status: StatusCode, text: Bytes) -> Answer {
    let mut answer = Box::new(http1::Response::new(status, Body::from(text)));
    answer.headers.append(CONTENT_TYPE, "text/plain; charset=utf-8");
    answer
}

/// A plain-text response, marked as the platform's, so that it is not mistaken for the function's.
fn platform_response(status: StatusCode, text: impl Into<Bytes>) -> Answer {
    let mut answer = plain(status, text.into());
    answer.headers.append(INTERNAL, "gateway");
    answer
}

/// The client has disconnected. The status is counted, but the response is never read.
pub(crate) fn client_left() -> Answer {
    plain(
        StatusCode::from_u16(CLIENT_LEFT).expect("three digits"),
        Bytes::new(),
    )
}

/// No function can have this name.
pub(crate) fn no_such_path() -> Answer {
    platform_response(StatusCode::NOT_FOUND, "404 page not found\n")
}

/// No function has this name. OpenFaaS clients recognise the start of the message, and expect the full name.
pub(crate) fn unknown_function(function: &str) -> Answer {
    let function = function
        .parse()
        .map_or_else(|_| function.to_owned(), |name: FunctionName| name.to_string());
    let text = format!("error finding function {function}: there is no function of this name\n");
    platform_response(StatusCode::NOT_FOUND, text)
}

/// This node has not received any routes from a controller yet.
pub(crate) fn nothing_known_yet() -> Answer {
    platform_response(
        StatusCode::SERVICE_UNAVAILABLE,
        "this node does not know the functions yet: no controller leads; more than half of the controllers have to be on\n",
    )
}

/// The function is not in this node's routes, but these may be out of date.
pub(crate) fn routes_unconfirmed() -> Answer {
    let mut answer = platform_response(
        StatusCode::SERVICE_UNAVAILABLE,
        "this node does not know the function, and cannot get the current list from the leader: check the name, or try again in a moment\n",
    );
    answer.headers.append(RETRY_AFTER, "2");
    answer
}

/// The request's `Host` header is missing, repeated or malformed.
pub(crate) fn bad_host(problem: &'static str) -> Answer {
    let mut answer = platform_response(StatusCode::BAD_REQUEST, problem);
    answer.headers.append(CONNECTION, "close");
    answer
}

/// Returns the response to a request whose `Host` header is missing, repeated or malformed.
pub fn refuse_bad_host<B>(request: &Request<B>) -> Option<Response<Body>> {
    let hosts = request.headers().get_all(HOST).iter().map(HeaderValue::as_bytes);
    let problem = check_host(request.version(), hosts).err()?;
    Some((*bad_host(problem)).into())
}

/// Functions do not support this method.
pub(crate) fn method_not_allowed() -> Answer {
    let mut answer = platform_response(
        StatusCode::METHOD_NOT_ALLOWED,
        "functions do not accept this method\n",
    );
    answer
        .headers
        .append(ALLOW, "GET, POST, PUT, PATCH, DELETE, OPTIONS, HEAD");
    answer
}

/// With what a hop puts in front of it, the path is longer than any can be.
pub(crate) fn path_too_long() -> Answer {
    platform_response(
        StatusCode::URI_TOO_LONG,
        "the path and query are too long: send that much in the body\n",
    )
}

/// Functions cannot be service workers.
pub(crate) fn no_service_worker() -> Answer {
    platform_response(
        StatusCode::FORBIDDEN,
        "a function cannot be a service worker of this address\n",
    )
}

/// For OpenFaaS's cron connector ([`crate::is_cron_connector`]).
pub(crate) fn runs_by_itself() -> Answer {
    platform_response(StatusCode::OK, RUNS_BY_ITSELF)
}

/// No replica became ready in time.
pub(crate) fn no_replica(function: &str, limit: Duration) -> Answer {
    let seconds = limit.as_secs_f32();
    let text = format!("no replica of {function} became ready within {seconds} s\n");
    platform_response(StatusCode::SERVICE_UNAVAILABLE, text)
}

/// No replica is going to be ready soon.
pub(crate) fn cannot_run(function: &str, reason: &str) -> Answer {
    let text = format!("{function} cannot run. {reason}\n");
    let mut answer = platform_response(StatusCode::SERVICE_UNAVAILABLE, text);
    answer.headers.append(RETRY_AFTER, "30");
    answer
}

/// The function has as many invocations here as it may have.
pub(crate) fn too_many(function: &str, most: u32) -> Answer {
    come_back(format!(
        "{most} invocations of {function} are under way already: try again in a moment\n"
    ))
}

/// All replicas stayed busy until the time limit.
pub(crate) fn all_busy(function: &str, limit: Duration) -> Answer {
    let seconds = limit.as_secs_f32();
    come_back(format!(
        "every replica of {function} was busy for {seconds} s: try again later\n"
    ))
}

fn come_back(text: String) -> Answer {
    let mut answer = platform_response(StatusCode::TOO_MANY_REQUESTS, text);
    answer.headers.append(RETRY_AFTER, "2");
    answer
}

/// No replica could be reached. The message matches OpenFaaS.
pub(crate) fn unreachable(function: &str) -> Answer {
    platform_response(
        StatusCode::INTERNAL_SERVER_ERROR,
        format!("Can't reach service for: {function}.\n"),
    )
}

/// The replica broke off before it answered. The call may have had an effect.
pub(crate) fn broken(function: &str) -> Answer {
    let text = format!("{function} broke off before it answered: its logs may say why\n");
    platform_response(StatusCode::BAD_GATEWAY, text)
}

/// The function's response has a transfer coding that the gateway cannot pass on.
pub(crate) fn unsupported_coding() -> Answer {
    platform_response(
        StatusCode::BAD_GATEWAY,
        "the function's response has a Transfer-Encoding other than chunked: use Content-Encoding for compression\n",
    )
}

/// The function did not respond in time.
pub(crate) fn timed_out(function: &str, limit: Duration) -> Answer {
    let seconds = limit.as_secs_f32();
    let text = format!(
        "{function} did not begin to answer within {seconds} s: its variable exec_timeout gives it more time\n"
    );
    platform_response(StatusCode::GATEWAY_TIMEOUT, text)
}

/// For another gateway: the request was not processed here, try elsewhere.
pub(crate) fn refused(why: &'static str) -> Answer {
    let mut answer = platform_response(StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
    answer.headers.append(REFUSED, why);
    answer
}
