//! Handles plain HTTP when HTTPS is required: redirects browsers, refuses other programs, and allows requests that
//! never leave this machine.

use std::net::IpAddr;

use agent::engine::GATEWAY_NAMES;
use api::{gateway::GatewaySettings, message, settings::https::PORT};
use gateway::{Body, line_response};
use http::{
    Method, Request, Response, StatusCode,
    header::{ACCEPT, CACHE_CONTROL, HOST, HeaderValue, LOCATION},
    uri::{Authority, PathAndQuery},
};

use crate::http::proxy::is_forwarded_https;

/// Returns the redirect or refusal for a plain HTTP `request` when HTTPS is on `port`, or `None` if the request is
/// allowed.
///
/// The `Host` header is trusted, because HTTPS-only mode only prevents users from accidentally sending a password in
/// the clear. The mode is not an access control.
pub(crate) fn redirect_or_refuse<B>(
    request: &Request<B>,
    client: IpAddr,
    port: u16,
    settings: &GatewaySettings,
) -> Option<Response<Body>> {
    let headers = request.headers();
    let authority = headers
        .get(HOST)
        .and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = authority.as_ref().map(Authority::host);
    let is_inside = host.is_some_and(|host| {
        GATEWAY_NAMES.contains(&host) || (is_loopback(host) && client.to_canonical().is_loopback())
    });
    let was_encrypted = settings.trusts(client) && is_forwarded_https(headers);
    if is_inside || was_encrypted || request.uri().path() == "/healthz" {
        return None;
    }
    let origin = match (host.unwrap_or("bramble.local"), port) {
        (host, PORT) => format!("https://{host}"),
        (host, port) => format!("https://{host}:{port}"),
    };
    let message = message!(
        "http.https-only",
        "this bramble serves only HTTPS: use {origin}",
        origin
    );
    let mut response = line_response(StatusCode::FORBIDDEN, &message);
    // Redirect only browsers. A program would follow the redirect silently, and keep sending its password over plain
    // HTTP first.
    let opens_page = request.method() == Method::GET
        && headers
            .get(ACCEPT)
            .is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    let path = request.uri().path_and_query().map_or("/", PathAndQuery::as_str);
    if opens_page && let Ok(location) = HeaderValue::try_from(format!("{origin}{path}").into_bytes()) {
        // Browsers must not cache the redirect, because HTTPS-only mode can be turned off again.
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(LOCATION, location);
        response
            .headers_mut()
            .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    Some(response)
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status and location of the response to a request with these headers.
    fn response_to(client: &str, path: &str, headers: &[(&str, &str)]) -> Option<(u16, String)> {
        let settings = GatewaySettings {
            trusted_proxies: ["10.0.0.1".parse().unwrap()].into(),
            ..GatewaySettings::default()
        };
        let request = headers.iter().fold(Request::get(path), |request, (name, value)| {
            request.header(*name, *value)
        });
        let response = redirect_or_refuse(
            &request.body(()).unwrap(),
            client.parse().unwrap(),
            443,
            &settings,
        )?;
        let location = response
            .headers()
            .get(LOCATION)
            .map_or("", |to| to.to_str().unwrap());
        Some((response.status().as_u16(), location.to_owned()))
    }

    #[test]
    fn browsers_are_redirected_and_programs_are_refused() {
        for (host, to) in [
            ("class-4b.local:8080", "class-4b.local"),
            ("[fd00::7]", "[fd00::7]"),
        ] {
            let page = response_to(
                "10.0.0.9",
                "/ui/store?q=a",
                &[("host", host), ("accept", "text/html,*/*")],
            );
            assert_eq!(page, Some((307, format!("https://{to}/ui/store?q=a"))));
        }
        for headers in [
            &[][..],
            &[("host", "localhost")],
            &[("x-forwarded-proto", "https")],
        ] {
            assert_eq!(
                response_to("10.0.0.9", "/function/env", headers),
                Some((403, String::new())),
                "{headers:?}"
            );
        }
        assert!(response_to("10.0.0.1", "/function/env", &[("x-forwarded-proto", "http")]).is_some());
    }

    #[test]
    fn plain_http_stays_allowed_for_exempt_clients() {
        for (client, path, header) in [
            ("172.20.0.5", "/function/env", ("host", "gateway:8080")),
            ("172.20.0.5", "/kv/a", ("host", "gateway.openfaas:8080")),
            (
                "::ffff:127.0.0.1",
                "/system/functions",
                ("host", "127.3.2.1:8080"),
            ),
            ("::1", "/ui/", ("host", "[::1]")),
            ("10.0.0.9", "/healthz", ("host", "10.0.0.5")),
            ("10.0.0.1", "/ui/", ("x-forwarded-proto", "https")),
        ] {
            assert_eq!(response_to(client, path, &[header]), None, "{header:?}");
        }
    }
}
