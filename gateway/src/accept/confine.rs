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
//! Functions also cannot affect the whole origin: they may not register a service worker, or send headers that change
//! or clear the browser's data for the origin. `cookies` deals with their cookies.

use http::{HeaderMap, HeaderValue, header};
use http1::{Headers, Name};

const CONTENT_SECURITY_POLICY: Name = Name::new("content-security-policy");
const SERVICE_WORKER: Name = Name::new("service-worker");

/// The most permissive sandbox that gives no access to the portal. It must never include `allow-same-origin`.
const SANDBOX: &str = "sandbox allow-downloads allow-forms allow-modals allow-orientation-lock allow-pointer-lock allow-popups \
     allow-popups-to-escape-sandbox allow-presentation allow-scripts";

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
}
