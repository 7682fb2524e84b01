//! Turns a client's headers into those that the function receives, and adds the gateway's own to the response.

use std::time::{Duration, SystemTime};

use http::HeaderValue;
use http1::{
    Headers,
    name::{CONTENT_TYPE, HOST, USER_AGENT},
};

use crate::{
    caller::Caller,
    headers::{
        CALL_ID, FORWARDED, FORWARDED_FOR, FORWARDED_HOST, FORWARDED_PROTO, JOB, SERVED_BY, START_TIME, TASK,
        TIMELINE, printable,
    },
};

/// The values with which this program names itself in requests and responses.
#[derive(Debug)]
pub(crate) struct Stamps {
    user_agent: HeaderValue,
    served_by: HeaderValue,
}

impl Stamps {
    pub(crate) fn new(version: &str) -> Self {
        Self {
            user_agent: printable(&format!("bramble-gateway/{version}")),
            served_by: printable(&format!("bramble/{version}")),
        }
    }

    /// Calls [`prepare`] with the current time and a random call id.
    pub(crate) fn prepare(&self, request: &mut Headers, caller: &Caller, is_proxy: bool) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let (now, call_id) = (now.unwrap_or_default(), fastrand::u128(..));
        prepare(request, caller, is_proxy, now, call_id, &self.user_agent);
    }

    /// Adds the standard response headers. `request` must have been through [`prepare`].
    pub(crate) fn add_response_headers(&self, request: &Headers, response: &mut Headers) {
        response.remove(&[CALL_ID, START_TIME, SERVED_BY]);
        response.append(CALL_ID, request.get(CALL_ID).unwrap_or_default());
        response.append(
            START_TIME,
            request.get_all(START_TIME).next_back().unwrap_or_default(),
        );
        response.append(SERVED_BY, &self.served_by);
    }
}

/// Converts a client's request headers into the headers that the function receives. `now` is the Unix time, and
/// `call_id` is used if the call has no id. Forwarding headers are trusted only if `is_proxy` is set.
fn prepare(
    headers: &mut Headers,
    caller: &Caller,
    is_proxy: bool,
    now: Duration,
    call_id: u128,
    user_agent: &HeaderValue,
) {
    headers.remove_hop_by_hop();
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

/// Copies the request's content type to a response that has none, as OpenFaaS does.
pub(crate) fn set_default_content_type(request: &Headers, response: &mut Headers) {
    if !response.contains(CONTENT_TYPE) {
        response.append(CONTENT_TYPE, request.get(CONTENT_TYPE).unwrap_or(b"text/plain"));
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;
    use crate::headers::tests::map;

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
        Stamps::new("1").add_response_headers(&request, &mut response);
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
}
