//! Prevents a function's response from acting as the portal, which has the same origin.
//!
//! A function can return anything, and browsers give all content the privileges of its origin. Every response therefore
//! carries a Content-Security-Policy with `sandbox`: scripts and forms work, but in a separate origin without access to
//! the portal or its cookies. Other clients ignore the header. A policy that the function sets is preserved, and
//! browsers apply both.
//!
//! There are no exceptions by status, content type or kind of request. Browsers have their own rules for detecting a
//! response's type, and the headers of a 304 or 206 replace those of a cached page.
//!
//! Functions also cannot affect the whole origin: they may not set the portal's cookies, register a service worker, or
//! send headers that change or clear the browser's data for the origin.

use http::{HeaderMap, HeaderValue, header};
use http1::{Headers, Name};

const CONTENT_SECURITY_POLICY: Name = Name::new("content-security-policy");
const COOKIE: Name = Name::new("cookie");
const SERVICE_WORKER: Name = Name::new("service-worker");
const SET_COOKIE: Name = Name::new("set-cookie");

/// The most permissive sandbox that gives no access to the portal. It must never include `allow-same-origin`.
const SANDBOX: &str = "sandbox allow-downloads allow-forms allow-modals allow-orientation-lock allow-pointer-lock allow-popups \
     allow-popups-to-escape-sandbox allow-presentation allow-scripts";

/// Prefix of the names of Bramble's own cookies.
const RESERVED_PREFIX: &str = "bramble";

/// The portal's session cookie, which is never passed to a function.
pub const SESSION_COOKIE: &str = "bramble_session";

/// Cookie name prefixes that browsers use to bind a cookie to its origin.
const COOKIE_PREFIXES: [&str; 2] = ["__host-", "__secure-"];

/// Headers that affect the whole origin.
const ORIGIN_WIDE_HEADERS: [Name; 7] = [
    Name::new("accept-ch"),
    Name::new("alt-svc"),
    Name::new("clear-site-data"),
    // These two would make the browser report the portal's request URLs to an arbitrary server.
    Name::new("nel"),
    Name::new("report-to"),
    Name::new("service-worker-allowed"),
    Name::new("strict-transport-security"),
];

/// Returns whether a browser is requesting a service worker script. Functions must not provide one, because it could
/// intercept the portal's requests.
pub(crate) fn wants_service_worker(request: &Headers) -> bool {
    request.contains(SERVICE_WORKER)
}

/// Restricts what a browser may do with a function's response.
pub(crate) fn confine_response(response: &mut Headers) {
    response.append(CONTENT_SECURITY_POLICY, SANDBOX);
    response.remove(&ORIGIN_WIDE_HEADERS);
    response.remove_if(SET_COOKIE, sets_reserved);
}

/// Confines one of Bramble's own responses that may contain a function's data. An existing Content-Security-Policy is
/// left unchanged.
pub fn confine_data(response: &mut HeaderMap) {
    let policy = response.entry(header::CONTENT_SECURITY_POLICY);
    policy.or_insert(HeaderValue::from_static("sandbox allow-downloads"));
    response.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
}

/// Returns whether a `Set-Cookie` value uses one of Bramble's reserved names.
///
/// Leading `=` and whitespace are ignored. Browsers send a nameless cookie as its bare value, so `=bramble_session=x`
/// would come back as the portal's cookie.
fn sets_reserved(cookie: &[u8]) -> bool {
    let start = cookie
        .iter()
        .position(|byte| !matches!(byte, b'=' | b' ' | b'\t'));
    let mut name = &cookie[start.unwrap_or(cookie.len())..];
    for prefix in COOKIE_PREFIXES {
        name = strip_prefix_ignore_case(name, prefix).unwrap_or(name);
    }
    strip_prefix_ignore_case(name, RESERVED_PREFIX).is_some()
}

fn strip_prefix_ignore_case<'a>(text: &'a [u8], prefix: &str) -> Option<&'a [u8]> {
    let (head, rest) = text.split_at_checked(prefix.len())?;
    head.eq_ignore_ascii_case(prefix.as_bytes()).then_some(rest)
}

/// Returns whether a `name=value` pair from a `Cookie` header is the portal's session.
fn is_session(cookie: &[u8]) -> bool {
    let end = cookie
        .iter()
        .position(|byte| *byte == b'=')
        .unwrap_or(cookie.len());
    let mut name = cookie[..end].trim_ascii();
    for prefix in COOKIE_PREFIXES {
        name = strip_prefix_ignore_case(name, prefix).unwrap_or(name);
    }
    name.eq_ignore_ascii_case(SESSION_COOKIE.as_bytes())
}

/// Removes the portal's session cookie from a request, and leaves the other cookies unchanged. Also merges multiple
/// `Cookie` headers, which HTTP/2 clients may send, because functions use HTTP/1.1.
pub(crate) fn hide_session(request: &mut Headers) {
    let mut cookies = request.get_all(COOKIE);
    let Some(first) = cookies.next() else { return };
    let has_several = cookies.next().is_some();
    drop(cookies);
    let contains_session = |header: &[u8]| header.split(|byte| *byte == b';').any(is_session);
    if !has_several && !contains_session(first) {
        return;
    }
    let mut remaining: Vec<u8> = Vec::new();
    for header in request.get_all(COOKIE) {
        for cookie in header.split(|byte| *byte == b';') {
            let cookie = cookie.trim_ascii();
            if !cookie.is_empty() && !is_session(cookie) {
                if !remaining.is_empty() {
                    remaining.extend(b"; ");
                }
                remaining.extend(cookie);
            }
        }
    }
    request.remove(&[COOKIE]);
    if !remaining.is_empty() {
        request.append(COOKIE, remaining);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn confined(headers: &[(&'static str, &str)]) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        let mut headers = Headers::from(&map);
        confine_response(&mut headers);
        headers.into()
    }

    #[test]
    fn sandbox_forbids_same_origin_access_and_top_navigation() {
        assert!(!SANDBOX.contains("allow-same-origin"));
        assert!(!SANDBOX.contains("allow-top-navigation"));
    }

    #[test]
    fn sandbox_is_added_alongside_an_existing_content_security_policy() {
        let map = confined(&[
            ("content-type", "text/html"),
            ("content-security-policy", "default-src 'self'"),
        ]);
        let policies: Vec<_> = map.get_all(CONTENT_SECURITY_POLICY.as_str()).iter().collect();
        assert_eq!(policies, ["default-src 'self'", SANDBOX]);
    }

    #[test]
    fn only_reserved_cookies_are_removed_from_responses() {
        let headers = confined(&[
            ("set-cookie", "bramble_session=evil; Path=/"),
            ("set-cookie", "mine=1"),
            ("set-cookie", "=bramble_session=evil"),
            ("set-cookie", " BRAMBLE_session=evil"),
            ("set-cookie", "__Host-bramble_session=evil"),
            ("set-cookie", "not_bramble=2; HttpOnly"),
        ]);
        assert_eq!(
            headers.get_all("set-cookie").iter().collect::<Vec<_>>(),
            ["mine=1", "not_bramble=2; HttpOnly"]
        );
    }

    #[test]
    fn origin_wide_headers_are_removed() {
        let map = confined(&[
            ("clear-site-data", "\"cookies\""),
            ("service-worker-allowed", "/"),
            ("strict-transport-security", "max-age=1"),
            ("alt-svc", "h3=\":443\""),
            ("nel", "{}"),
            ("report-to", "{}"),
            ("accept-ch", "Sec-CH-UA-Model"),
            ("x-mine", "1"),
            ("content-type", "text/plain"),
        ]);
        assert_eq!(map.len(), 3, "the last two, and the sandbox");
    }

    #[test]
    fn only_the_session_cookie_is_hidden_from_functions() {
        let visible = |cookies: &[&str]| {
            let mut map = Headers::default();
            for cookie in cookies {
                map.append(COOKIE, cookie);
            }
            hide_session(&mut map);
            map.get_all(COOKIE)
                .map(|value| String::from_utf8_lossy(value).into_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(visible(&["a=1; bramble_session=secret; b=2"]), ["a=1; b=2"]);
        assert_eq!(visible(&["bramble_session=secret"]), Vec::<String>::new());
        assert_eq!(visible(&["__Host-bramble_session=secret;c"]), ["c"]);
        assert_eq!(visible(&["a=1;b=bramble_session"]), ["a=1;b=bramble_session"]);
        assert_eq!(visible(&["a=1", "b=2"]), ["a=1; b=2"]);
        assert_eq!(visible(&[]), Vec::<String>::new());
    }
}
