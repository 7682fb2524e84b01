//! Rewrites requests to apps and their responses, as a reverse proxy does. Does no I/O.

use std::net::IpAddr;

use api::gateway::GatewaySettings;
use controller::SESSION_COOKIE;
use gateway::{OverHttps, remove_hop_by_hop};
use http::{
    HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri, Version,
    header::{CONNECTION, COOKIE, EXPECT, HOST, UPGRADE},
};

use crate::http::proxy::{SECURE, is_forwarded_https};

/// Whether the request opens a WebSocket. Other protocol upgrades are ignored, because after an upgrade to HTTP/2,
/// headers would reach the app unchecked.
pub(super) fn is_websocket<B>(request: &Request<B>) -> bool {
    let has = |name: HeaderName, word: &str| {
        let values = request.headers().get_all(name).into_iter();
        let mut words = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
        words.any(|found| found.trim().eq_ignore_ascii_case(word))
    };
    request.version() == Version::HTTP_11 && has(CONNECTION, "upgrade") && has(UPGRADE, "websocket")
}

fn keep_websocket(headers: &mut HeaderMap) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
}

/// Whether only a proxy may set this header. Spellings with `_` match too, because many frameworks treat `_` like `-`.
fn is_from_proxy(name: &HeaderName) -> bool {
    let name = name.as_str().replace('_', "-");
    name.starts_with("x-forwarded-")
        || ["forwarded", "x-real-ip", "x-bramble-escapes"].contains(&name.as_str())
}

/// Removes the portal's cookies and session key, which a browser still has if the name once led to the portal.
fn hide_session(headers: &mut HeaderMap) {
    headers.remove("x-bramble-session-key");
    let values = headers.get_all(COOKIE).into_iter();
    let cookies = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    let (hidden, kept): (Vec<&[u8]>, Vec<&[u8]>) = cookies.partition(|cookie| {
        let cookie = cookie.trim_ascii();
        let name = cookie.strip_prefix(SECURE.as_bytes()).unwrap_or(cookie);
        name.starts_with(SESSION_COOKIE.as_bytes())
    });
    if hidden.is_empty() {
        return;
    }
    let kept: Vec<u8> = kept.join(&b';');
    match HeaderValue::from_bytes(kept.trim_ascii()) {
        Ok(kept) if !kept.is_empty() => headers.insert(COOKIE, kept),
        _ => headers.remove(COOKIE),
    };
}

/// Rewrites a request from `client` for the app. Only a trusted proxy may report a different client address.
pub(super) fn prepare_request<B>(request: &mut Request<B>, client: IpAddr, settings: &GatewaySettings) {
    let (wants_websocket, is_trusted) = (is_websocket(request), settings.trusts(client));
    let headers = request.headers();
    let in_target = request.uri().authority();
    let in_target = in_target.and_then(|host| HeaderValue::from_str(host.as_str()).ok());
    let host = in_target.or_else(|| headers.get(HOST).cloned());
    let original_host = headers.get("x-forwarded-host").filter(|_| is_trusted).cloned();
    let chain = headers.get_all("x-forwarded-for").into_iter();
    let chain: Vec<_> = chain.filter_map(|value| value.to_str().ok()).collect();
    let visitor = settings.visitor(client, &chain.join(",")).to_canonical();
    let visitor = HeaderValue::try_from(visitor.to_string()).ok();
    let is_https = if is_trusted && headers.contains_key("x-forwarded-proto") {
        is_forwarded_https(headers)
    } else {
        request.extensions().get::<OverHttps>().is_some()
    };
    let scheme = HeaderValue::from_static(if is_https { "https" } else { "http" });

    let path = request.uri().path_and_query().cloned();
    *request.uri_mut() = path.map(Uri::from).unwrap_or_default();
    *request.version_mut() = Version::HTTP_11;
    let headers = request.headers_mut();
    // Remove hop-by-hop headers first. Otherwise, a client could name the headers added below in `Connection` to have
    // them removed.
    remove_hop_by_hop(headers);
    hide_session(headers);
    let claimed: Vec<_> = headers
        .keys()
        .filter(|name| is_from_proxy(name))
        .cloned()
        .collect();
    // `Expect` is removed because this node has already sent `100 Continue`.
    for name in claimed.into_iter().chain([EXPECT]) {
        headers.remove(name);
    }
    for (name, value) in [
        ("x-forwarded-host", original_host.or_else(|| host.clone())),
        ("host", host),
        ("x-forwarded-for", visitor.clone()),
        ("x-real-ip", visitor),
        ("x-forwarded-proto", Some(scheme)),
    ] {
        if let Some(value) = value {
            headers.insert(name, value);
        }
    }
    if wants_websocket {
        keep_websocket(headers);
    }
}

/// Rewrites the app's response for the client.
pub(super) fn prepare_response<B>(response: &mut Response<B>) {
    *response.version_mut() = Version::HTTP_11;
    remove_hop_by_hop(response.headers_mut());
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        keep_websocket(response.headers_mut());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sorted headers that the app receives. The proxy at 10.0.0.1 is trusted.
    fn received(client: &str, target: &str, headers: &[(&str, &str)]) -> Vec<String> {
        let settings = GatewaySettings {
            trusted_proxies: ["10.0.0.1".parse().unwrap()].into(),
            ..GatewaySettings::default()
        };
        let request = headers
            .iter()
            .fold(Request::get(target), |request, (name, value)| {
                request.header(*name, *value)
            });
        let mut request = request.body(()).unwrap();
        prepare_request(&mut request, client.parse().unwrap(), &settings);
        assert_eq!(request.uri(), "/a?b");
        let lines = request.headers().iter();
        let mut lines: Vec<_> = lines
            .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
            .collect();
        lines.sort();
        lines
    }

    const CLIENT_HEADERS: [(&str, &str); 10] = [
        ("host", "shop-home.local"),
        ("connection", "upgrade, host, x-real-ip"),
        ("upgrade", "h2c"),
        ("forwarded", "for=203.0.113.7"),
        ("x-forwarded-for", "203.0.113.7"),
        ("x_forwarded_for", "203.0.113.7"),
        ("x-forwarded-host", "shop.example"),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-user", "admin"),
        ("x-real-ip", "203.0.113.7"),
    ];

    #[test]
    fn apps_receive_x_forwarded_values_only_from_trusted_proxies() {
        let expected = |address: &str, host: &str, scheme: &str| {
            [
                "host: shop-home.local".to_owned(),
                format!("x-forwarded-for: {address}"),
                format!("x-forwarded-host: {host}"),
                format!("x-forwarded-proto: {scheme}"),
                format!("x-real-ip: {address}"),
            ]
        };
        let direct = expected("10.0.0.9", "shop-home.local", "http");
        assert_eq!(received("::ffff:10.0.0.9", "/a?b", &CLIENT_HEADERS), direct);
        assert_eq!(
            received("10.0.0.9", "http://shop-home.local/a?b", &[("host", "other")]),
            direct
        );
        assert_eq!(
            received("10.0.0.1", "/a?b", &CLIENT_HEADERS),
            expected("203.0.113.7", "shop.example", "https")
        );
    }

    #[test]
    fn apps_do_not_receive_the_portals_cookies() {
        let headers = [
            (
                "cookie",
                "bramble_session=secret; a=1; __Secure-bramble_session=secret",
            ),
            ("cookie", "bramble_session_device=secret; b=2"),
            ("x-bramble-session-key", "secret"),
        ];
        let lines = received("10.0.0.9", "/a?b", &headers);
        assert_eq!(lines[0], "cookie: a=1; b=2");
        assert!(!lines.concat().contains("secret"), "{lines:?}");
    }

    #[test]
    fn websocket_upgrade_headers_are_preserved() {
        let headers = [
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "WebSocket, h2c"),
        ];
        assert_eq!(
            received("10.0.0.9", "/a?b", &headers)[..2],
            ["connection: Upgrade", "upgrade: websocket"]
        );
    }
}
