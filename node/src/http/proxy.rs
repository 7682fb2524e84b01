//! Adapts management API and portal requests that arrive through a reverse proxy or over HTTPS.
//!
//! Forwarding headers are accepted only from trusted proxies. A proxy may serve the bramble under a base path, which
//! this module removes from requests and adds to responses, so that other code can ignore it.

use std::net::IpAddr;

use api::gateway::{GatewaySettings, OWN_PATHS};
use bytes::Bytes;
use controller::SESSION_COOKIE;
use gateway::{Body, OverHttps, remove_forwarded};
use hyper::{
    HeaderMap, Request, Response, StatusCode, Uri,
    header::{
        ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, LOCATION,
        SET_COOKIE,
    },
};
use transport::read_body;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
/// The header that passes the base path to code that generates absolute URLs.
const FORWARDED_PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");

/// The prefix of the session cookie's name over HTTPS. Browsers do not let plain HTTP replace a `Secure` cookie, so
/// using one name for both would make signing in over HTTP impossible.
pub(super) const SECURE: &str = "__Secure-";

/// The maximum size of a page or JavaScript module whose links are rewritten. All portal files are far smaller.
const MAX_PAGE_BYTES: usize = 4 << 20;

/// Strips the base path from a request's URI. Returns `None` if the URI does not start with it.
pub(crate) fn without_base_path(uri: &Uri, settings: &GatewaySettings) -> Option<Uri> {
    settings
        .strip_base_path(uri.path_and_query()?.as_str())?
        .parse()
        .ok()
}

/// Returns whether a proxy reports that its client used HTTPS.
pub(crate) fn is_forwarded_https(headers: &HeaderMap) -> bool {
    headers.get(FORWARDED_PROTO).is_some_and(|kind| kind == "https")
}

/// Drops the plain HTTP session cookie, and renames the HTTPS session cookie to the name that controllers expect.
fn take_secure_session(headers: &mut HeaderMap) {
    let others = controller::cookies(headers).filter(|cookie| !cookie.starts_with(SESSION_COOKIE));
    let renamed = others.map(|cookie| {
        let session = cookie
            .strip_prefix(SECURE)
            .filter(|rest| rest.starts_with(SESSION_COOKIE));
        session.unwrap_or(cookie)
    });
    let cookies = renamed.collect::<Vec<_>>().join("; ");
    match HeaderValue::from_bytes(cookies.as_bytes()) {
        Ok(cookies) if !cookies.is_empty() => headers.insert(COOKIE, cookies),
        _ => headers.remove(COOKIE),
    };
}

/// The properties of a request that are needed to adapt its response.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyContext {
    /// The base path, or an empty string if there is none.
    base: String,
    is_https: bool,
    /// Whether HTTPS is provided by this node rather than a proxy.
    is_own_https: bool,
}

impl ProxyContext {
    /// Normalises the headers of a request from `client`, and also returns the original visitor's address.
    pub(crate) fn from_request<B>(
        request: &mut Request<B>,
        client: IpAddr,
        settings: &GatewaySettings,
    ) -> (Self, IpAddr) {
        let own_https = request.extensions().get::<OverHttps>().is_some();
        let headers = request.headers_mut();
        let mut context = Self::default();
        let mut visitor = client;
        if settings.trusts(client) {
            let forwarded_for = headers.get_all(FORWARDED_FOR).iter();
            let forwarded_for: Vec<_> = forwarded_for
                .map(|value| String::from_utf8_lossy(value.as_bytes()))
                .collect();
            visitor = settings.visitor(client, &forwarded_for.join(","));
            context.is_https = is_forwarded_https(headers);
            // Restore the host name that the browser used, because it is needed to detect cross-origin requests.
            if let Some(host) = headers.get(FORWARDED_HOST).cloned() {
                headers.insert(HOST, host);
            }
        } else {
            remove_forwarded(headers);
        }
        if own_https && !headers.contains_key(FORWARDED_PROTO) {
            headers.insert(FORWARDED_PROTO, HeaderValue::from_static("https"));
            take_secure_session(headers);
            (context.is_https, context.is_own_https) = (true, true);
        }
        headers.remove(FORWARDED_PREFIX);
        if let Some(base) = &settings.base_path
            && let Ok(prefix) = HeaderValue::from_str(base)
        {
            context.base.clone_from(base);
            headers.insert(FORWARDED_PREFIX, prefix);
            // Disable compression, because the links in a compressed page could not be rewritten.
            headers.remove(ACCEPT_ENCODING);
        }
        (context, visitor)
    }

    /// Adds the base path to a response's links, redirects and cookies. Cookies that are set over HTTPS are also marked
    /// `Secure`.
    pub(crate) async fn adapt_response(self, mut response: Response<Body>) -> Response<Body> {
        self.rewrite_headers(response.headers_mut());
        let content_type = response.headers().get(CONTENT_TYPE);
        let has_links = content_type.is_some_and(|content_type| {
            let content_type = content_type.as_bytes();
            content_type.starts_with(b"text/html") || content_type.starts_with(b"text/javascript")
        });
        if self.base.is_empty() || !has_links {
            return response;
        }
        let (mut parts, body) = response.into_parts();
        let Ok(page) = read_body(body, MAX_PAGE_BYTES).await else {
            parts.status = StatusCode::BAD_GATEWAY;
            return Response::from_parts(parts, Body::empty());
        };
        let page = String::from_utf8_lossy(&page).into_owned();
        parts.headers.remove(CONTENT_LENGTH);
        Response::from_parts(parts, Body::from(Bytes::from(self.rewrite_links(&page))))
    }

    fn rewrite_headers(&self, headers: &mut HeaderMap) {
        let text = |value: &HeaderValue| value.to_str().unwrap_or_default().to_owned();
        let location = headers.get(LOCATION).map(text);
        if let Some(path) = location.filter(|path| path.starts_with('/') && !path.starts_with("//"))
            && let Ok(path) = HeaderValue::try_from(format!("{}{path}", self.base))
        {
            headers.insert(LOCATION, path);
        }
        let cookies: Vec<String> = headers.get_all(SET_COOKIE).iter().map(text).collect();
        headers.remove(SET_COOKIE);
        for cookie in cookies {
            if let Ok(cookie) = HeaderValue::try_from(self.cookie(&cookie)) {
                headers.append(SET_COOKIE, cookie);
            }
        }
    }

    fn cookie(&self, cookie: &str) -> String {
        let parts = cookie.split("; ").map(|part| match part {
            "Path=/" if !self.base.is_empty() => format!("Path={}", self.base),
            part if part.starts_with("Path=/api/") => part.replacen('=', &format!("={}", self.base), 1),
            part if self.is_own_https && part.starts_with(SESSION_COOKIE) => format!("{SECURE}{part}"),
            part => part.to_owned(),
        });
        let secure = self.is_https.then(|| "Secure".to_owned());
        parts.chain(secure).collect::<Vec<_>>().join("; ")
    }

    /// Adds the base path to each of the bramble's own URLs in a page or JavaScript module. Such URLs always appear in
    /// quotes.
    fn rewrite_links(&self, page: &str) -> String {
        let mut output = String::with_capacity(page.len() + 4096);
        let mut rest = page;
        while let Some((before, after)) = rest.split_once('/') {
            output.push_str(before);
            // A form value is not a link.
            let is_quoted = before.ends_with(['"', '\'', '`']) && !before.ends_with("value=\"");
            if is_quoted && is_own_path(after) {
                output.push_str(&self.base);
            }
            output.push('/');
            rest = after;
        }
        output + rest
    }
}

/// Whether `path`, given without its leading slash, is a path that Bramble itself serves.
fn is_own_path(path: &str) -> bool {
    let is_boundary =
        |rest: &str| !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-');
    // `map` is added here instead of to `OWN_PATHS`, because a stored app may have it as its base path.
    OWN_PATHS
        .iter()
        .chain(&["map"])
        .any(|own| path.strip_prefix(own).is_some_and(is_boundary))
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    fn settings() -> GatewaySettings {
        GatewaySettings {
            trusted_proxies: ["10.0.0.1".parse().unwrap()].into(),
            base_path: Some("/bramble".to_owned()),
            ..GatewaySettings::default()
        }
    }

    fn request() -> Request<()> {
        Request::get("/bramble/ui/")
            .header("host", "10.0.0.5:8080")
            .header("x-forwarded-host", "home.example")
            .header("x-forwarded-proto", "https")
            .header("x-forwarded-for", "203.0.113.7")
            .header("x-forwarded-prefix", "/evil")
            .body(())
            .unwrap()
    }

    #[test]
    fn secure_session_survives_beside_a_cookie_that_is_not_ascii() {
        let sent = format!("name=Zoë; {SECURE}{SESSION_COOKIE}=a");
        let mut headers = HeaderMap::from_iter([(COOKIE, sent.into_bytes().try_into().unwrap())]);
        take_secure_session(&mut headers);
        assert_eq!(headers[COOKIE], format!("name=Zoë; {SESSION_COOKIE}=a"));
    }

    #[test]
    fn forwarding_headers_are_accepted_only_from_trusted_proxies() {
        let mut incoming = request();
        let (context, visitor) =
            ProxyContext::from_request(&mut incoming, "10.0.0.1".parse().unwrap(), &settings());
        assert_eq!(visitor.to_string(), "203.0.113.7");
        assert!(context.is_https);
        assert_eq!(incoming.headers()["host"], "home.example");
        assert_eq!(incoming.headers()["x-forwarded-prefix"], "/bramble");

        let mut incoming = request();
        let (context, visitor) = ProxyContext::from_request(
            &mut incoming,
            "10.0.0.2".parse().unwrap(),
            &GatewaySettings::default(),
        );
        assert_eq!(visitor.to_string(), "10.0.0.2");
        assert_eq!(context, ProxyContext::default());
        assert_eq!(incoming.headers().len(), 1, "{:?}", incoming.headers());
        assert_eq!(incoming.headers()["host"], "10.0.0.5:8080");
    }

    #[test]
    fn the_base_path_is_stripped_from_uris() {
        let without = |path: &str| {
            let uri = without_base_path(&path.parse().unwrap(), &settings());
            uri.map(|uri| uri.to_string())
        };
        assert_eq!(
            without("/bramble/function/env/a%2Fb?c=/d"),
            Some("/function/env/a%2Fb?c=/d".to_owned())
        );
        assert_eq!(without("/bramble"), Some("/".to_owned()));
        assert_eq!(without("/ui/"), None);
    }

    #[tokio::test]
    async fn the_base_path_is_added_to_links_redirects_and_cookies() {
        let context = || ProxyContext {
            base: "/bramble".to_owned(),
            is_https: true,
            is_own_https: false,
        };
        let mut response = Response::new(Body::empty());
        let headers = response.headers_mut();
        headers.insert("location", "/ui/store".parse().unwrap());
        headers.append(
            "set-cookie",
            "bramble_session=a; Path=/; HttpOnly".parse().unwrap(),
        );
        let response = context().adapt_response(response).await;
        assert_eq!(response.headers()["location"], "/bramble/ui/store");
        assert_eq!(
            response.headers()["set-cookie"],
            "bramble_session=a; Path=/bramble; HttpOnly; Secure"
        );

        let page = r#"<a href="/ui/">a</a><input name="to" value="/ui/store"><b>/ui/ "/uid" '/other'</b>"#;
        let expected = page.replace("href=\"/ui/", "href=\"/bramble/ui/");
        let mut response = Response::new(Body::from(Bytes::from(page)));
        let html = "text/html; charset=utf-8".parse().unwrap();
        response.headers_mut().insert("content-type", html);
        let body = context()
            .adapt_response(response)
            .await
            .into_body()
            .collect()
            .await
            .unwrap();
        assert_eq!(body.to_bytes(), expected);

        let module = "get(`/api/v1/nodes/${name}`); get(\"/store.json\"); import \"./dom.js\"; a / b";
        assert_eq!(
            context().rewrite_links(module),
            "get(`/bramble/api/v1/nodes/${name}`); get(\"/bramble/store.json\"); import \"./dom.js\"; a / b"
        );
    }
}
