//! Adds and removes request and response headers, without I/O.

use std::{str::FromStr, time::Duration};

use http::{HeaderMap, HeaderValue, StatusCode};
use http1::{
    Headers, Name,
    name::{CONNECTION, UPGRADE},
};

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

/// The header that gives the file and line of an error in a function's source code.
pub(crate) const FUNCTION_ERROR: Name = Name::new("x-function-error");

/// The header with the message id of an error explanation from a runtime or watchdog.
pub(crate) const FUNCTION_ERROR_I18N: Name = Name::new("x-function-error-i18n");
/// The header that names the type of an exception in a function's source code.
pub(crate) const FUNCTION_ERROR_TYPE: Name = Name::new("x-function-error-type");
/// The header that marks a response as Bramble's explanation of a failure, which is only for the function's owners.
pub const FAILED_HEADER: &str = "x-function-failed";
pub(crate) const FAILED: Name = Name::new(FAILED_HEADER);
/// The W3C Trace Context header, which a client sends to request a timeline.
pub(crate) const TRACEPARENT: Name = Name::new("traceparent");
/// The header with which one gateway requests, and another returns, the timeline of a forwarded call. Clients and
/// functions cannot set it.
pub(crate) const TIMELINE: Name = Name::new("x-bramble-timeline");

/// The headers that mark a request as one item of a job. Clients cannot set them.
pub(crate) const JOB: Name = Name::new(api::jobs::JOB_HEADER);
pub(crate) const TASK: Name = Name::new(api::jobs::TASK_HEADER);
/// The header with the lowest version of the source code that may process a call, or the exact one for a job item.
pub(crate) const VERSION: Name = Name::new("x-function-version");
/// Passes a non-default job time limit to the watchdog. Clients cannot set it.
pub(crate) const JOB_LIMIT: Name = Name::new("x-bramble-job-limit");
pub(crate) const TIME_LEFT: Name = Name::new(api::jobs::TIME_LEFT_HEADER);
/// The name of the OpenFaaS connector that sent the request.
const CONNECTOR: Name = Name::new("x-connector");

pub(crate) const FORWARDED_FOR: Name = Name::new("x-forwarded-for");
pub(crate) const FORWARDED_HOST: Name = Name::new("x-forwarded-host");
pub(crate) const FORWARDED_PROTO: Name = Name::new("x-forwarded-proto");

/// The headers with which a proxy describes the original request.
pub(crate) const FORWARDED: [Name; 5] = [
    FORWARDED_FOR,
    FORWARDED_HOST,
    Name::new("x-forwarded-port"),
    Name::new("x-forwarded-prefix"),
    FORWARDED_PROTO,
];

/// Returns whether a runtime, a watchdog or the leader wrote this response to explain a failure. The previous release's
/// runtimes do not send [`FAILED`].
pub(crate) fn is_explained(status: StatusCode, headers: &Headers) -> bool {
    let marks = [FAILED, FUNCTION_ERROR, FUNCTION_ERROR_I18N, FUNCTION_ERROR_TYPE];
    status.as_u16() > 200 && marks.into_iter().any(|name| headers.contains(name))
}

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

/// Converts a node's name or the program's version to a header value.
pub(crate) fn printable(text: &str) -> HeaderValue {
    HeaderValue::from_bytes(text.as_bytes()).expect("names and versions are printable")
}

/// Returns the value of a header that holds a number.
pub(crate) fn number<T: FromStr>(headers: &Headers, name: Name) -> Option<T> {
    str::from_utf8(headers.get(name)?).ok()?.parse().ok()
}

/// Returns the version of the source code that a call asks for. A job item has none, because its replica has been chosen.
#[inline]
pub(crate) fn requested_version(headers: &Headers) -> Option<u64> {
    number(headers, VERSION).filter(|_| !headers.contains(JOB))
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

/// Removes the forwarding headers, which only trusted proxies may set.
pub fn remove_forwarded(headers: &mut HeaderMap) {
    for name in FORWARDED {
        headers.remove(name.as_str());
    }
}

/// Marks the call id and start time as sensitive, so that HTTP/2 does not add them to its compression tables. Indexing
/// them would waste time, because they differ in every call.
pub(crate) fn never_index(headers: &mut HeaderMap) {
    for (name, value) in headers {
        value.set_sensitive(name == CALL_ID.as_str() || name == START_TIME.as_str());
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn map(headers: &[(&'static str, &str)]) -> HeaderMap {
        headers
            .iter()
            .map(|(name, value)| (http::HeaderName::from_static(name), value.parse().unwrap()))
            .collect()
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
