//! Reads the credentials and the origin of a request.

use base64::Engine as _;
use http::{HeaderMap, HeaderName, header};

use crate::http::SESSION_COOKIE;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// The maximum size of an `Authorization` header, in bytes. It allows a kilobyte each for the user name and password.
const MAX_AUTHORIZATION_BYTES: usize = 4096;

/// The credentials in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Credentials {
    /// HTTP Basic.
    Basic {
        /// The user's name.
        user: String,
        /// The password as typed.
        password: String,
    },
    /// A token, without its user's name.
    Bearer(String),
    /// The portal's cookie.
    Session(String),
}

impl Credentials {
    /// Reads the credentials from `headers`. Basic credentials and tokens take precedence over a session cookie.
    /// `faas-cli` can send an empty `Bearer` header, which is treated as no credentials.
    pub(super) fn read(headers: &HeaderMap) -> Option<Self> {
        if let Some(value) = headers.get(header::AUTHORIZATION) {
            let text = value
                .to_str()
                .ok()
                .filter(|text| text.len() <= MAX_AUTHORIZATION_BYTES)?;
            let (scheme, rest) = text.split_once(' ')?;
            if scheme.eq_ignore_ascii_case("bearer") {
                let token = rest.trim();
                return (!token.is_empty()).then(|| Self::Bearer(token.to_owned()));
            }
            if scheme.eq_ignore_ascii_case("basic") {
                let decoded = base64::engine::general_purpose::STANDARD
                    .decode(rest.trim())
                    .ok()?;
                let decoded = String::from_utf8(decoded).ok()?;
                let (user, password) = decoded.split_once(':')?;
                return Some(Self::Basic {
                    user: user.to_owned(),
                    password: password.to_owned(),
                });
            }
            return None;
        }
        cookies(headers)
            .filter_map(|pair| pair.split_once('='))
            .find(|(name, _)| *name == SESSION_COOKIE)
            .map(|(_, token)| Self::Session(token.to_owned()))
    }
}

/// Returns the request's cookies, skipping those that are not valid UTF-8. Cookies set by functions may contain
/// arbitrary bytes.
pub fn cookies(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let values = headers.get_all(header::COOKIE).iter();
    let all = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    all.filter_map(|cookie| str::from_utf8(cookie.trim_ascii()).ok())
}

/// Returns whether the request comes from a page of the same origin, based on headers that only the browser can set.
/// Function responses are sandboxed, so their pages have the origin `null`.
pub(crate) fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name: &HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if let Some(site) = text(&SEC_FETCH_SITE) {
        return site == "same-origin";
    }
    // Browsers omit Sec-Fetch-* on plain http to hosts other than localhost; they send Origin with every POST.
    let host = text(&header::HOST);
    let origin = text(&header::ORIGIN)
        .and_then(|origin| origin.split_once("://"))
        .map(|(_, host)| host);
    host.is_some() && origin == host
}

/// Returns whether the request comes from a browser. A browser must not be asked for Basic credentials, because it
/// would remember them and also send them with requests from pages that functions serve.
pub fn is_browser(headers: &HeaderMap) -> bool {
    let has = |name: &HeaderName, part: &str| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .is_some_and(|text| text.contains(part))
    };
    headers.contains_key(SEC_FETCH_MODE)
        || has(&header::ACCEPT, "text/html")
        || has(&header::USER_AGENT, "Mozilla/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()))
            .collect()
    }

    #[test]
    fn basic_credentials_are_read() {
        let found = Credentials::read(&headers(&[("authorization", "Basic YWRtaW46YTpi")]));
        assert_eq!(
            found,
            Some(Credentials::Basic {
                user: "admin".to_owned(),
                password: "a:b".to_owned()
            })
        );
    }

    #[test]
    fn an_empty_bearer_token_is_treated_as_no_credentials() {
        assert_eq!(Credentials::read(&headers(&[("authorization", "Bearer ")])), None);
        assert_eq!(
            Credentials::read(&headers(&[("authorization", "bearer bramble_x")])),
            Some(Credentials::Bearer("bramble_x".to_owned()))
        );
        assert_eq!(
            Credentials::read(&headers(&[("authorization", "Basic !!!")])),
            None
        );
    }

    #[test]
    fn the_session_is_found_among_other_cookies() {
        let found = Credentials::read(&headers(&[("cookie", "a=b; bramble_session=tok; c=d")]));
        assert_eq!(found, Some(Credentials::Session("tok".to_owned())));
        assert_eq!(
            Credentials::read(&headers(&[("cookie", "not_bramble_session=tok")])),
            None
        );
    }

    #[test]
    fn only_portal_pages_count_as_same_origin() {
        let host = ("host", "bramble.local");
        assert!(is_same_origin(&headers(&[
            host,
            ("origin", "http://bramble.local")
        ])));
        assert!(is_same_origin(&headers(&[
            host,
            ("sec-fetch-site", "same-origin")
        ])));
        for bad in [
            ("origin", "null"),
            ("origin", "http://evil.example"),
            ("origin", "http://bramble.local:81"),
            ("sec-fetch-site", "cross-site"),
            ("accept", "*/*"),
        ] {
            assert!(!is_same_origin(&headers(&[host, bad])), "{bad:?}");
        }
    }

    #[test]
    fn browsers_are_distinguished_from_programs() {
        assert!(is_browser(&headers(&[("accept", "text/html,*/*")])));
        assert!(is_browser(&headers(&[("user-agent", "Mozilla/5.0 (X11)")])));
        assert!(!is_browser(&headers(&[
            ("user-agent", "faas-cli/0.18"),
            ("accept", "*/*")
        ])));
    }

    #[test]
    fn session_cookie_is_found_next_to_a_non_utf8_cookie() {
        let value = http::HeaderValue::from_bytes(b"name=J\xfcrgen; bramble_session=abc").unwrap();
        let headers = HeaderMap::from_iter([(header::COOKIE, value)]);
        assert!(cookies(&headers).eq(["bramble_session=abc"]));
    }
}
