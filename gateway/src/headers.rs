//! Adds and removes request and response headers, without I/O.

use std::{
    net::{IpAddr, SocketAddr},
    str::FromStr,
    time::Duration,
};

use http::{HeaderMap, HeaderValue, StatusCode};
use http1::{
    Headers, Name,
    name::{CONNECTION, CONTENT_TYPE, HOST, UPGRADE, USER_AGENT},
};

use crate::responses::BoxedResponse;

/// Identifies the call in all logs and traces.
pub(crate) const CALL_ID: Name = Name::new("x-call-id");
/// When the gateway received the call, in nanoseconds since 1970.
pub(crate) const START_TIME: Name = Name::new("x-start-time");
/// The program that received the call.
pub(crate) const SERVED_BY: Name = Name::new("x-served-by");
/// The name of the node whose replica responded.
pub(crate) const NODE: Name = Name::new("x-bramble-node");
/// Signals to another gateway that this node did not process the call.
pub(crate) const REFUSED: Name = Name::new("x-bramble-refused");
/// Marks a response that comes from the platform, not the function.
pub(crate) const INTERNAL: Name = Name::new("x-openfaas-internal");
/// The message id of an error response from the platform. Functions cannot set it.
pub(crate) const I18N: Name = Name::new(api::message::HEADER);
/// The W3C Trace Context header, which a client sends to request a timeline.
pub(crate) const TRACEPARENT: Name = Name::new("traceparent");
/// The header with which one gateway requests, and another returns, the timeline of a forwarded call. Clients and
/// functions cannot set it.
pub(crate) const TIMELINE: Name = Name::new("x-bramble-timeline");

/// The headers that mark a request as one item of a job. Clients cannot set them.
pub(crate) const JOB: Name = Name::new(api::jobs::JOB_HEADER);
pub(crate) const TASK: Name = Name::new(api::jobs::TASK_HEADER);
/// The header that names the source code version that must process a job item.
pub(crate) const VERSION: Name = Name::new("x-function-version");
/// Passes a non-default job time limit to the watchdog. Clients cannot set it.
pub(crate) const JOB_LIMIT: Name = Name::new("x-bramble-job-limit");
pub(crate) const TIME_LEFT: Name = Name::new(api::jobs::TIME_LEFT_HEADER);
/// The name of the OpenFaaS connector that sent the request.
const CONNECTOR: Name = Name::new("x-connector");

/// The value of the [`INTERNAL`] header when a watchdog responds with status 429.
const LIMITER: &[u8] = b"faas-middleware";

pub(crate) const FORWARDED_FOR: Name = Name::new("x-forwarded-for");
pub(crate) const FORWARDED_HOST: Name = Name::new("x-forwarded-host");
const FORWARDED_PROTO: Name = Name::new("x-forwarded-proto");

/// The headers with which a proxy describes the original request.
const FORWARDED: [Name; 5] = [
    FORWARDED_FOR,
    FORWARDED_HOST,
    Name::new("x-forwarded-port"),
    Name::new("x-forwarded-prefix"),
    FORWARDED_PROTO,
];

/// Removes hop-by-hop headers, including those listed in `Connection`.
pub fn remove_hop_by_hop(map: &mut HeaderMap) {
    let mut headers = Headers::from(&*map);
    headers.remove_hop_by_hop();
    *map = headers.into();
}

/// Returns whether the request comes from OpenFaaS's cron connector. Such calls would duplicate the scheduled calls
/// that the leader makes.
pub fn is_cron_connector(headers: &HeaderMap) -> bool {
    is_from_cron_connector(&headers.into())
}

/// Like [`is_cron_connector`]. A request with a call id does not match, because it comes from a function that forwarded
/// its own request headers.
pub(crate) fn is_from_cron_connector(headers: &Headers) -> bool {
    headers.get_all(CONNECTOR).any(|name| name == b"cron-connector") && !headers.contains(CALL_ID)
}

/// Returns the protocol of a valid upgrade request or response. `h2c` is ignored, so such clients continue with
/// HTTP/1.1.
pub(crate) fn upgrade_protocol(headers: &Headers) -> Option<Vec<u8>> {
    let protocol = headers.get(UPGRADE)?;
    let h2c = protocol
        .get(..3)
        .is_some_and(|start| start.eq_ignore_ascii_case(b"h2c"));
    (headers.has_token(CONNECTION, "upgrade") && !h2c).then(|| protocol.to_vec())
}

/// Restores the upgrade headers after hop-by-hop headers were removed.
pub(crate) fn set_upgrade(headers: &mut Headers, protocol: &[u8]) {
    headers.insert(CONNECTION, "upgrade");
    headers.insert(UPGRADE, protocol);
}

/// Returns whether a watchdog rejected the call without processing it, because of `max_inflight`.
pub(crate) fn is_busy(response: &BoxedResponse) -> bool {
    response.status == StatusCode::TOO_MANY_REQUESTS && response.headers.get(INTERNAL) == Some(LIMITER)
}

/// Marks a 429 response as a watchdog would, so that gateways of every release try another replica if there is one.
pub(crate) fn mark_busy(response: &mut BoxedResponse) {
    response.headers.insert(INTERNAL, LIMITER);
}

/// Returns whether a watchdog rejected a job item because the replica lacks the source code version that the job needs.
pub(crate) fn lacks_version(response: &BoxedResponse) -> bool {
    response.status == StatusCode::GONE && response.headers.get(INTERNAL) == Some(LIMITER)
}

/// Returns the value of a header that holds a number.
pub(crate) fn number<T: FromStr>(headers: &Headers, name: Name) -> Option<T> {
    str::from_utf8(headers.get(name)?).ok()?.parse().ok()
}

/// Returns the time that a nested call has left.
pub(crate) fn time_left(headers: &Headers) -> Option<Duration> {
    number(headers, TIME_LEFT).map(Duration::from_millis)
}

/// Deducts `waited` from the time that a nested call has left.
pub(crate) fn deduct_time_left(headers: &mut Headers, waited: Duration) {
    if let Some(left) = time_left(headers) {
        headers.insert(TIME_LEFT, left.saturating_sub(waited).as_millis().to_string());
    }
}

/// Copies the request's content type to a response that has none, as OpenFaaS does.
pub(crate) fn set_default_content_type(request: &Headers, response: &mut Headers) {
    if !response.contains(CONTENT_TYPE) {
        response.append(CONTENT_TYPE, request.get(CONTENT_TYPE).unwrap_or(b"text/plain"));
    }
}

/// Adds the standard response headers. `request` must have been through [`prepare`], and `served_by` identifies this
/// program.
pub(crate) fn add_response_headers(request: &Headers, response: &mut Headers, served_by: &HeaderValue) {
    response.remove(&[CALL_ID, START_TIME, SERVED_BY]);
    response.append(CALL_ID, request.get(CALL_ID).unwrap_or_default());
    response.append(
        START_TIME,
        request.get_all(START_TIME).next_back().unwrap_or_default(),
    );
    response.append(SERVED_BY, served_by);
}

/// Removes the forwarding headers, which only trusted proxies may set.
pub fn remove_forwarded(headers: &mut HeaderMap) {
    for name in FORWARDED {
        headers.remove(name.as_str());
    }
}

/// A request extension that marks a request received over HTTPS.
#[derive(Clone, Copy, Debug)]
pub struct OverHttps;

/// A request extension that marks a request received on the port for public functions.
#[derive(Clone, Copy, Debug)]
pub struct FromOutside;

/// A request extension that identifies the function that made the request with `bramble.call`.
#[derive(Clone, Debug)]
pub struct FromFunction(pub api::FunctionName);

/// The client at the other end of a connection.
#[derive(Debug)]
pub struct Caller {
    pub(crate) ip: IpAddr,
    /// The value for `X-Forwarded-For`. It includes the port, as in OpenFaaS, because functions may parse it as
    /// `ip:port`.
    address: String,
    is_https: bool,
    /// Whether the client used the port for public functions. Such clients get no timelines, because a timeline would
    /// reveal private functions.
    pub(crate) is_outside: bool,
    /// The calling function, if it has used `bramble.call`.
    pub(crate) function: Option<api::FunctionName>,
}

impl Caller {
    /// Creates a caller for the client at `address`.
    pub fn new(address: SocketAddr, is_https: bool) -> Self {
        Self {
            ip: address.ip(),
            address: address.to_string(),
            is_https,
            is_outside: false,
            function: None,
        }
    }

    /// Sets whether the client has connected to the port for public functions.
    #[must_use]
    pub fn outside(self, is_outside: bool) -> Self {
        Self { is_outside, ..self }
    }
}

/// Converts a client's request headers into the headers that the function receives. `now` is the Unix time, and
/// `call_id` is used if the call has no id. Forwarding headers are trusted only if `is_proxy` is set.
pub(crate) fn prepare(
    headers: &mut Headers,
    caller: &Caller,
    is_proxy: bool,
    now: Duration,
    call_id: u128,
    user_agent: &HeaderValue,
) {
    headers.remove_hop_by_hop();
    crate::accept::confine::hide_session(headers);
    if !is_proxy {
        headers.remove(&FORWARDED);
    }
    if !headers.contains(FORWARDED_HOST) {
        headers.copy(HOST, FORWARDED_HOST);
    }
    headers.remove(&[HOST, JOB, TASK, TIMELINE]);
    if !headers.contains(FORWARDED_FOR) {
        headers.append(FORWARDED_FOR, &caller.address);
    }
    if caller.is_https && !headers.contains(FORWARDED_PROTO) {
        headers.append(FORWARDED_PROTO, "https");
    }
    if !headers.contains(USER_AGENT) {
        headers.append(USER_AGENT, user_agent);
    }
    if !headers.contains(CALL_ID) {
        let id = uuid::Builder::from_random_bytes(call_id.to_ne_bytes()).into_uuid();
        headers.append(
            CALL_ID,
            id.hyphenated().encode_lower(&mut uuid::Uuid::encode_buffer()),
        );
    }
    let nanoseconds = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
    headers.append(START_TIME, itoa::Buffer::new().format(nanoseconds));
}

/// Marks the call id and start time as sensitive, so that HTTP/2 does not add them to its compression tables. Indexing
/// them would waste time, because they differ in every call.
pub(crate) fn never_index(headers: &mut HeaderMap) {
    for (name, value) in headers {
        value.set_sensitive(name == CALL_ID.as_str() || name == START_TIME.as_str());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(headers: &[(&'static str, &str)]) -> HeaderMap {
        headers
            .iter()
            .map(|(name, value)| (http::HeaderName::from_static(name), value.parse().unwrap()))
            .collect()
    }

    /// Prepares the request headers in `map`, and returns the matching response headers.
    fn prepared(map: &mut HeaderMap) -> HeaderMap {
        prepared_from(map, false)
    }

    fn prepared_from(map: &mut HeaderMap, is_proxy: bool) -> HeaderMap {
        let caller = Caller::new("10.0.0.9:4711".parse().unwrap(), false);
        let agent = HeaderValue::from_static("bramble-gateway/1");
        let (mut request, mut response) = (Headers::from(&*map), Headers::default());
        prepare(
            &mut request,
            &caller,
            is_proxy,
            Duration::new(1_700_000_000, 1),
            5,
            &agent,
        );
        add_response_headers(&request, &mut response, &agent);
        *map = request.into();
        response.into()
    }

    #[test]
    fn function_receives_the_same_headers_as_in_openfaas() {
        let mut headers = map(&[
            ("host", "bramble.local:8080"),
            ("authorization", "Basic eA=="),
            ("accept", "*/*"),
        ]);
        let response = prepared(&mut headers);
        assert_eq!(headers["x-forwarded-host"], "bramble.local:8080");
        assert_eq!(headers["x-forwarded-for"], "10.0.0.9:4711");
        assert_eq!(headers["x-start-time"], "1700000000000000001");
        assert_eq!(headers["authorization"], "Basic eA==");
        assert_eq!(headers["user-agent"], "bramble-gateway/1");
        assert!(!headers.contains_key("host"));
        let id: uuid::Uuid = headers["x-call-id"].to_str().unwrap().parse().unwrap();
        assert_eq!(id.get_version_num(), 4);
        assert_eq!(headers["x-call-id"], response["x-call-id"]);
    }

    #[test]
    fn client_supplied_headers_are_preserved() {
        let mut headers = map(&[
            ("user-agent", "mine"),
            ("x-call-id", "my own"),
            ("x-start-time", "7"),
        ]);
        let response = prepared(&mut headers);
        assert_eq!(headers["user-agent"], "mine");
        assert_eq!(response["x-call-id"], "my own");
        assert_eq!(response["x-start-time"], "1700000000000000001");
        assert_eq!(
            headers.get_all("x-start-time").iter().collect::<Vec<_>>(),
            ["7", "1700000000000000001"]
        );
    }

    #[test]
    fn forwarded_headers_are_accepted_only_from_a_trusted_proxy() {
        let sent = [
            ("host", "a"),
            ("x-forwarded-host", "b"),
            ("x-forwarded-for", "1.2.3.4"),
            ("x-forwarded-proto", "https"),
        ];
        let mut headers = map(&sent);
        prepared_from(&mut headers, true);
        assert_eq!(headers["x-forwarded-host"], "b");
        assert_eq!(headers["x-forwarded-for"], "1.2.3.4");
        assert_eq!(headers["x-forwarded-proto"], "https");
        let mut headers = map(&sent);
        prepared_from(&mut headers, false);
        assert_eq!(headers["x-forwarded-host"], "a");
        assert_eq!(headers["x-forwarded-for"], "10.0.0.9:4711");
        assert!(!headers.contains_key("x-forwarded-proto"));
    }

    #[test]
    fn cron_connector_is_detected_by_its_header() {
        let names = [
            ("x-connector", "connector-sdk"),
            ("x-connector", "cron-connector"),
        ];
        assert!(is_cron_connector(&map(&names)));
        assert!(!is_cron_connector(&map(&names[..1])));
        let forwarded = [names[1], ("x-call-id", "1")];
        assert!(!is_cron_connector(&map(&forwarded)));
    }

    #[test]
    fn upgrade_requires_the_connection_header() {
        let is_upgrade = |headers| upgrade_protocol(&Headers::from(&map(headers))).is_some();
        assert!(is_upgrade(&[
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "websocket")
        ]));
        assert!(!is_upgrade(&[("upgrade", "websocket")]));
        assert!(!is_upgrade(&[("connection", "upgrade")]));
        assert!(!is_upgrade(&[
            ("connection", "Upgrade, HTTP2-Settings"),
            ("upgrade", "h2c")
        ]));
    }
}
