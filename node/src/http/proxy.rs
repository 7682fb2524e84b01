//! Adapts management API and portal requests that arrive through a reverse proxy or over HTTPS.
//!
//! Forwarding headers are accepted only from trusted proxies. A proxy may serve the bramble under a base path, which
//! this module removes from requests and adds to responses, so that other code can ignore it.

use std::net::IpAddr;

use api::gateway::{GatewaySettings, OWN_PATHS};
use bytes::Bytes;
use controller::SESSION_COOKIE;
use gateway::{Body, OverHttps, remove_forwarded};
use http_body_util::{BodyExt as _, Limited};
use hyper::{
    HeaderMap, Request, Response, StatusCode, Uri,
    header::{
        ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, LOCATION,
        SET_COOKIE,
    },
};

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
/// The header that passes the base path to code that generates absolute URLs.
const FORWARDED_PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");

/// The prefix of the session cookie over HTTPS. The cookie needs a separate name, because browsers do not let plain
/// HTTP replace a `Secure` cookie, which would make signing in over HTTP impossible.
const SECURE: &str = "__Secure-";

/// The maximum size of a page or module, far above any in the portal.
const MAX_PAGE_BYTES: usize = 4 << 20;

/// Strips the base path from a request's URI. Returns `None` if the URI does not start with it.
pub(crate) fn without_base_path(uri: &Uri, settings: &GatewaySettings) -> Option<Uri> {
    settings
        .below_base_path(uri.path_and_query()?.as_str())?
        .parse()
        .ok()
}

/// Returns whether a proxy reports that its client used HTTPS.
pub(crate) fn says_https(headers: &HeaderMap) -> bool {
    headers.get(FORWARDED_PROTO).is_some_and(|kind| kind == "https")
}

/// Retains only the session cookie from HTTPS, under the name that controllers expect.
fn take_secure_session(headers: &mut HeaderMap) {
    let others = controller::cookies(headers).filter(|cookie| !cookie.starts_with(SESSION_COOKIE));
    let renamed = others.map(|cookie| {
        let session = cookie
            .strip_prefix(SECURE)
            .filter(|rest| rest.starts_with(SESSION_COOKIE));
        session.unwrap_or(cookie)
    });
    let cookies = renamed.collect::<Vec<_>>().join("; ");
    match HeaderValue::try_from(cookies) {
        Ok(cookies) if !cookies.is_empty() => headers.insert(COOKIE, cookies),
        _ => headers.remove(COOKIE),
    };
}

/// The properties of a request that are needed to adapt its response.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Way {
    /// The base path, or an empty string if there is none.
    base: String,
    is_https: bool,
    /// Whether HTTPS is provided by this node rather than a proxy.
    is_own_https: bool,
}

impl Way {
    /// Normalises the headers of a request from `client`, and also returns the original visitor's address.
    pub(crate) fn of<B>(
        request: &mut Request<B>,
        client: IpAddr,
        settings: &GatewaySettings,
    ) -> (Self, IpAddr) {
        let own_https = request.extensions().get::<OverHttps>().is_some();
        let headers = request.headers_mut();
        let mut way = Self::default();
        let mut visitor = client;
        if settings.trusts(client) {
            let said = headers.get_all(FORWARDED_FOR).iter();
            let said: Vec<_> = said
                .map(|value| String::from_utf8_lossy(value.as_bytes()))
                .collect();
            visitor = settings.visitor(client, &said.join(","));
            way.is_https = says_https(headers);
            // The host that the browser used, which is needed to detect cross-origin requests.
            if let Some(host) = headers.get(FORWARDED_HOST).cloned() {
                headers.insert(HOST, host);
            }
        } else {
            remove_forwarded(headers);
        }
        if own_https && !headers.contains_key(FORWARDED_PROTO) {
            headers.insert(FORWARDED_PROTO, HeaderValue::from_static("https"));
            take_secure_session(headers);
            (way.is_https, way.is_own_https) = (true, true);
        }
        headers.remove(FORWARDED_PREFIX);
        if let Some(base) = &settings.base_path
            && let Ok(prefix) = HeaderValue::from_str(base)
        {
            way.base.clone_from(base);
            headers.insert(FORWARDED_PREFIX, prefix);
            // A compressed page could not be rewritten.
            headers.remove(ACCEPT_ENCODING);
        }
        (way, visitor)
    }

    /// Adds the base path to a response's links, redirects and cookies, and restricts cookies from HTTPS to HTTPS.
    pub(crate) async fn back(self, mut answer: Response<Body>) -> Response<Body> {
        self.correct(answer.headers_mut());
        let kind = answer.headers().get(CONTENT_TYPE);
        let has_links = kind.is_some_and(|kind| {
            let kind = kind.as_bytes();
            kind.starts_with(b"text/html") || kind.starts_with(b"text/javascript")
        });
        if self.base.is_empty() || !has_links {
            return answer;
        }
        let (mut parts, body) = answer.into_parts();
        let Ok(page) = Limited::new(body, MAX_PAGE_BYTES).collect().await else {
            parts.status = StatusCode::BAD_GATEWAY;
            return Response::from_parts(parts, Body::empty());
        };
        let page = String::from_utf8_lossy(&page.to_bytes()).into_owned();
        parts.headers.remove(CONTENT_LENGTH);
        Response::from_parts(parts, Body::from(Bytes::from(self.place_links(&page))))
    }

    fn correct(&self, headers: &mut HeaderMap) {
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

    /// Adds the base path to each of the bramble's own URLs in a page or module. These are always in quotes.
    fn place_links(&self, page: &str) -> String {
        let mut placed = String::with_capacity(page.len() + 4096);
        let mut rest = page;
        while let Some((before, after)) = rest.split_once('/') {
            placed.push_str(before);
            // A form value is not a link.
            let is_quoted = before.ends_with(['"', '\'', '`']) && !before.ends_with("value=\"");
            if is_quoted && is_own(after) {
                placed.push_str(&self.base);
            }
            placed.push('/');
            rest = after;
        }
        placed + rest
    }
}

/// Whether a path, after its first slash, is one of the bramble's own.
fn is_own(path: &str) -> bool {
    let ends = |rest: &str| !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-');
    // `map` is not in the list, because earlier releases accept it as a base path.
    OWN_PATHS
        .iter()
        .chain(&["map"])
        .any(|own| path.strip_prefix(own).is_some_and(ends))
}

#[cfg(test)]
mod tests {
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
    fn forwarding_headers_are_accepted_only_from_trusted_proxies() {
        let mut asked = request();
        let (way, visitor) = Way::of(&mut asked, "10.0.0.1".parse().unwrap(), &settings());
        assert_eq!(visitor.to_string(), "203.0.113.7");
        assert!(way.is_https);
        assert_eq!(asked.headers()["host"], "home.example");
        assert_eq!(asked.headers()["x-forwarded-prefix"], "/bramble");

        let mut asked = request();
        let (way, visitor) = Way::of(
            &mut asked,
            "10.0.0.2".parse().unwrap(),
            &GatewaySettings::default(),
        );
        assert_eq!(visitor.to_string(), "10.0.0.2");
        assert_eq!(way, Way::default());
        assert_eq!(asked.headers().len(), 1, "{:?}", asked.headers());
        assert_eq!(asked.headers()["host"], "10.0.0.5:8080");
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
        let way = || Way {
            base: "/bramble".to_owned(),
            is_https: true,
            is_own_https: false,
        };
        let mut answer = Response::new(Body::empty());
        let headers = answer.headers_mut();
        headers.insert("location", "/ui/store".parse().unwrap());
        headers.append(
            "set-cookie",
            "bramble_session=a; Path=/; HttpOnly".parse().unwrap(),
        );
        let answer = way().back(answer).await;
        assert_eq!(answer.headers()["location"], "/bramble/ui/store");
        assert_eq!(
            answer.headers()["set-cookie"],
            "bramble_session=a; Path=/bramble; HttpOnly; Secure"
        );

        let page = r#"<a href="/ui/">a</a><input name="to" value="/ui/store"><b>/ui/ "/uid" '/other'</b>"#;
        let placed = page.replace("href=\"/ui/", "href=\"/bramble/ui/");
        let mut answer = Response::new(Body::from(Bytes::from(page)));
        let html = "text/html; charset=utf-8".parse().unwrap();
        answer.headers_mut().insert("content-type", html);
        let body = way().back(answer).await.into_body().collect().await.unwrap();
        assert_eq!(body.to_bytes(), placed);

        let module = "get(`/api/v1/nodes/${name}`); get(\"/store.json\"); import \"./dom.js\"; a / b";
        assert_eq!(
            way().place_links(module),
            "get(`/bramble/api/v1/nodes/${name}`); get(\"/bramble/store.json\"); import \"./dom.js\"; a / b"
        );
    }
}
