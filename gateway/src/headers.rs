//! Adds and removes headers of requests and responses. Pure.

use std::{fmt::Write as _, net::SocketAddr};

use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{CONNECTION, CONTENT_TYPE, HOST, UPGRADE, USER_AGENT},
    uri::Authority,
};

/// Identifies the call in all logs and traces.
pub(crate) const CALL_ID: HeaderName = HeaderName::from_static("x-call-id");
/// When the gateway received the call, in nanoseconds since 1970.
pub(crate) const START_TIME: HeaderName = HeaderName::from_static("x-start-time");
/// The program that received the call.
pub(crate) const SERVED_BY: HeaderName = HeaderName::from_static("x-served-by");
/// The name of the node whose replica answered.
pub(crate) const NODE: HeaderName = HeaderName::from_static("x-bramble-node");
/// From gateway to gateway: this node did not process the call.
pub(crate) const REFUSED: HeaderName = HeaderName::from_static("x-bramble-refused");
/// Set on responses of the platform instead of the function.
pub(crate) const INTERNAL: HeaderName = HeaderName::from_static("x-openfaas-internal");

/// Set by OpenFaaS's connectors, with their names.
const CONNECTOR: HeaderName = HeaderName::from_static("x-connector");

/// The value of [`INTERNAL`] on a watchdog's 429.
const LIMITER: &str = "faas-middleware";

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Removes the headers whose names are `unwanted`. There are mostly none, and one look at each name costs less than a search for each.
pub(crate) fn remove_all(headers: &mut HeaderMap, unwanted: impl Fn(&str) -> bool) {
    while let Some(name) = headers.keys().find(|name| unwanted(name.as_str())).cloned() {
        headers.remove(name);
    }
}

/// Whether a header concerns one connection, not the request or response.
fn is_hop_by_hop(name: &str) -> bool {
    matches!(
        name,
        "connection"
            | "keep-alive"
            | "proxy-authenticate"
            | "proxy-authorization"
            | "proxy-connection"
            | "te"
            | "trailer"
            | "transfer-encoding"
            | "upgrade"
    )
}

/// Removes headers that concern the connection only, including those listed in `Connection`.
pub fn remove_hop_by_hop(headers: &mut HeaderMap) {
    if !headers.keys().any(|name| is_hop_by_hop(name.as_str())) {
        return;
    }
    let ordinary = |token: &str| {
        token.is_empty() || token.eq_ignore_ascii_case("close") || token.eq_ignore_ascii_case("keep-alive")
    };
    let named: Vec<HeaderName> = headers
        .get_all(CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .filter(|token| !ordinary(token))
        .filter_map(|token| token.parse().ok())
        .collect();
    for name in &named {
        headers.remove(name);
    }
    remove_all(headers, is_hop_by_hop);
}

/// Whether OpenFaaS's cron connector sends this request. The leader runs the same functions at the same times.
///
/// A function that hands on the headers with which it was called, for example by the leader, hands on a call id, too.
pub fn is_cron_connector(headers: &HeaderMap) -> bool {
    let mut connectors = headers.get_all(CONNECTOR).iter();
    connectors.any(|name| name == "cron-connector") && !headers.contains_key(CALL_ID)
}

/// The protocol of a valid upgrade request or response. Unencrypted HTTP/2 is excluded: a client that asks for it
/// gets HTTP/1.1, which it accepts.
pub(crate) fn upgrade_of(headers: &HeaderMap) -> Option<HeaderValue> {
    let wanted = headers.get(UPGRADE)?;
    let connection = headers.get_all(CONNECTION).iter();
    let says_so = connection
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|token| token.trim().eq_ignore_ascii_case("upgrade"));
    let h2c = wanted
        .as_bytes()
        .get(..3)
        .is_some_and(|start| start.eq_ignore_ascii_case(b"h2c"));
    (says_so && !h2c).then(|| wanted.clone())
}

/// Restores an upgrade after [`remove_hop_by_hop`].
pub(crate) fn put_upgrade(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, protocol);
}

/// Whether a watchdog says that its function has as many calls as `max_inflight` permits: it did not process this one.
pub(crate) fn is_busy<B>(answer: &Response<B>) -> bool {
    answer.status() == StatusCode::TOO_MANY_REQUESTS
        && answer.headers().get(INTERNAL).is_some_and(|by| by == LIMITER)
}

/// Headers that the gateway adds to every response to a client.
#[derive(Clone, Debug)]
pub(crate) struct Signature {
    pub(crate) call_id: HeaderValue,
    pub(crate) start_time: HeaderValue,
    /// The request's content type: also used for the response if the function sets none.
    pub(crate) content_type: Option<HeaderValue>,
}

impl Signature {
    /// Gives a response without a content type that of the request, as OpenFaaS does.
    pub(crate) fn give_type(&self, answer: &mut HeaderMap) {
        if !answer.contains_key(CONTENT_TYPE) {
            let fallback = self
                .content_type
                .clone()
                .unwrap_or(HeaderValue::from_static("text/plain"));
            answer.insert(CONTENT_TYPE, fallback);
        }
    }

    /// Adds the headers to a response; `served_by` is this program.
    pub(crate) fn sign(self, answer: &mut HeaderMap, served_by: &HeaderValue) {
        answer.insert(CALL_ID, self.call_id);
        answer.insert(START_TIME, self.start_time);
        answer.insert(SERVED_BY, served_by.clone());
    }
}

/// Removes what a client says of the request that it got from somebody else: only trusted proxies may.
pub fn remove_forwarded(headers: &mut HeaderMap) {
    remove_all(headers, |name| {
        let what = name.strip_prefix("x-forwarded-");
        matches!(what, Some("for" | "host" | "port" | "prefix" | "proto"))
    });
}

/// Marks, among its extensions, a request that came to this node over HTTPS.
#[derive(Clone, Copy, Debug)]
pub struct OverHttps;

impl OverHttps {
    /// Says so in the request's headers, unless a trusted proxy has said how its own client came.
    pub fn tell(self, headers: &mut HeaderMap) {
        headers
            .entry(FORWARDED_PROTO)
            .or_insert(HeaderValue::from_static("https"));
    }
}

/// Converts a client's headers to those for the function. `now_ns` is nanoseconds since 1970, `call_id` the id for a
/// call that has none; `authority` is the host that the client addressed, if its protocol has no Host header. `is_proxy`: what
/// the client forwards counts.
pub(crate) fn prepare(
    headers: &mut HeaderMap,
    client: SocketAddr,
    is_proxy: bool,
    authority: Option<&Authority>,
    now_ns: u128,
    call_id: u128,
    agent: &HeaderValue,
) -> Signature {
    remove_hop_by_hop(headers);
    crate::sandbox::hide_session(headers);
    if !is_proxy {
        remove_forwarded(headers);
    }
    let host = headers.remove(HOST);
    if !(is_proxy && headers.contains_key(FORWARDED_HOST)) {
        let host = host.or_else(|| HeaderValue::from_str(authority?.as_str()).ok());
        if let Some(host) = host {
            headers.insert(FORWARDED_HOST, host);
        }
    }
    // With the port, and unchanged if it is already there: unusual, but it is what functions written for OpenFaaS
    // get, and one that parses the text as `ip:port` would fail without the port.
    if !(is_proxy && headers.contains_key(FORWARDED_FOR)) {
        headers.insert(FORWARDED_FOR, text(client));
    }
    if !headers.contains_key(USER_AGENT) {
        headers.insert(USER_AGENT, agent.clone());
    }
    let call_id = match headers.get(CALL_ID) {
        Some(given) => given.clone(),
        None => {
            let id = uuid::Builder::from_random_bytes(call_id.to_ne_bytes()).into_uuid();
            let mut buffer = uuid::Uuid::encode_buffer();
            let id = id.hyphenated().encode_lower(&mut buffer);
            let mut id =
                HeaderValue::from_str(id).expect("hexadecimal digits and hyphens are a header's value");
            never_twice(&mut id);
            headers.insert(CALL_ID, id.clone());
            id
        }
    };
    let mut start_time =
        HeaderValue::from_str(itoa::Buffer::new().format(now_ns)).expect("digits are a header's value");
    never_twice(&mut start_time);
    headers.append(START_TIME, start_time.clone());
    Signature {
        call_id,
        start_time,
        content_type: headers.get(CONTENT_TYPE).cloned(),
    }
}

/// Marks a value that differs in every call as sensitive: HTTP/2 does not add such values to its header tables, which
/// costs less.
fn never_twice(value: &mut HeaderValue) {
    value.set_sensitive(true);
}

/// The header value with the text of `value`.
pub(crate) fn text(value: impl std::fmt::Display) -> HeaderValue {
    // Room for any address, so that it never grows.
    let mut text = String::with_capacity(64);
    let _infallible = write!(text, "{value}");
    HeaderValue::from_str(&text).expect("numbers and addresses are a header's value")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(headers: &[(&'static str, &str)]) -> HeaderMap {
        headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()))
            .collect()
    }

    fn prepared(headers: &mut HeaderMap) -> Signature {
        prepared_from(headers, false)
    }

    fn prepared_from(headers: &mut HeaderMap, is_proxy: bool) -> Signature {
        let client = "10.0.0.9:4711".parse().unwrap();
        prepare(
            headers,
            client,
            is_proxy,
            None,
            1_700_000_000_000_000_001,
            5,
            &HeaderValue::from_static("bramble-gateway/1"),
        )
    }

    #[test]
    fn a_function_gets_what_openfaas_gives_it() {
        let mut headers = map(&[
            ("host", "bramble.local:8080"),
            ("authorization", "Basic eA=="),
            ("accept", "*/*"),
        ]);
        let signature = prepared(&mut headers);
        assert_eq!(headers["x-forwarded-host"], "bramble.local:8080");
        assert_eq!(headers["x-forwarded-for"], "10.0.0.9:4711");
        assert_eq!(headers["x-start-time"], "1700000000000000001");
        assert_eq!(headers["authorization"], "Basic eA==");
        assert_eq!(headers["user-agent"], "bramble-gateway/1");
        assert!(!headers.contains_key("host"));
        let id: uuid::Uuid = headers["x-call-id"].to_str().unwrap().parse().unwrap();
        assert_eq!(id.get_version_num(), 4);
        assert_eq!(headers["x-call-id"], signature.call_id);
    }

    #[test]
    fn what_the_client_says_of_itself_is_kept() {
        let mut headers = map(&[
            ("user-agent", "mine"),
            ("x-call-id", "my own"),
            ("x-start-time", "7"),
        ]);
        let signature = prepared(&mut headers);
        assert_eq!(headers["user-agent"], "mine");
        assert_eq!(signature.call_id, "my own");
        assert_eq!(
            headers.get_all("x-start-time").iter().collect::<Vec<_>>(),
            ["7", "1700000000000000001"]
        );
    }

    #[test]
    fn what_a_client_forwards_counts_only_if_it_is_a_trusted_proxy() {
        let said = [
            ("host", "a"),
            ("x-forwarded-host", "b"),
            ("x-forwarded-for", "1.2.3.4"),
            ("x-forwarded-proto", "https"),
        ];
        let mut headers = map(&said);
        prepared_from(&mut headers, true);
        assert_eq!(headers["x-forwarded-host"], "b");
        assert_eq!(headers["x-forwarded-for"], "1.2.3.4");
        assert_eq!(headers["x-forwarded-proto"], "https");
        let mut headers = map(&said);
        prepared_from(&mut headers, false);
        assert_eq!(headers["x-forwarded-host"], "a");
        assert_eq!(headers["x-forwarded-for"], "10.0.0.9:4711");
        assert!(!headers.contains_key("x-forwarded-proto"));
    }

    #[test]
    fn the_cron_connector_is_known_by_its_name_among_others() {
        let names = [
            ("x-connector", "connector-sdk"),
            ("x-connector", "cron-connector"),
        ];
        assert!(is_cron_connector(&map(&names)));
        assert!(!is_cron_connector(&map(&names[..1])));
        let handed_on = [names[1], ("x-call-id", "1")];
        assert!(!is_cron_connector(&map(&handed_on)));
    }

    #[test]
    fn headers_of_the_connection_stay_on_it() {
        let mut headers = map(&[
            ("connection", "keep-alive, X-Mine"),
            ("x-mine", "1"),
            ("keep-alive", "timeout=5"),
            ("proxy-connection", "keep-alive"),
            ("proxy-authorization", "x"),
            ("te", "trailers"),
            ("trailer", "x-sum"),
            ("transfer-encoding", "chunked"),
            ("upgrade", "websocket"),
            ("content-length", "5"),
        ]);
        remove_hop_by_hop(&mut headers);
        assert_eq!(headers.keys().collect::<Vec<_>>(), ["content-length"]);
    }

    #[test]
    fn an_upgrade_counts_only_if_the_connection_says_so() {
        let wants = |headers| upgrade_of(&map(headers)).is_some();
        assert!(wants(&[
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "websocket")
        ]));
        assert!(!wants(&[("upgrade", "websocket")]));
        assert!(!wants(&[("connection", "upgrade")]));
        assert!(!wants(&[
            ("connection", "Upgrade, HTTP2-Settings"),
            ("upgrade", "h2c")
        ]));
    }

    #[test]
    fn an_answer_without_a_content_type_has_the_requests_or_is_plain_text() {
        let sign = |request: &[(&'static str, &str)], answer: &[(&'static str, &str)]| {
            let mut answer = map(answer);
            prepared(&mut map(request)).give_type(&mut answer);
            answer["content-type"].to_str().unwrap().to_owned()
        };
        assert_eq!(
            sign(&[("content-type", "a/b")], &[("content-type", "c/d")]),
            "c/d"
        );
        assert_eq!(sign(&[("content-type", "a/b")], &[]), "a/b");
        assert_eq!(sign(&[], &[]), "text/plain");
    }
}
