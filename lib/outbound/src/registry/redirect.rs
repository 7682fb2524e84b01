//! Decides which redirects an image lookup may follow, and where a registry password may be sent. Does no I/O.

use url::{Host, Url};

/// Resolves a redirect's `location` relative to the URL `from`. Returns `None` if the location is invalid, or would
/// downgrade to an unencrypted connection.
pub(super) fn target(from: &Url, location: &str) -> Option<Url> {
    from.join(location).ok().filter(|to| is_allowed(from, to))
}

/// Returns whether the URL `from` may redirect the client to the URL `to`.
pub(super) fn is_allowed(from: &Url, to: &Url) -> bool {
    matches!((from.scheme(), to.scheme()), (_, "https") | ("http", "http"))
}

/// Whether requests to `url` are hidden from others on the network.
pub(super) fn is_confidential(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || is_loopback
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_may_be_relative_but_never_drops_encryption() {
        let from = Url::parse("https://a.example/v2/x/blobs/1").unwrap();
        for (location, expected) in [
            ("/y", Some("https://a.example/y")),
            ("../y?z", Some("https://a.example/v2/x/y?z")),
            ("//b.example/y", Some("https://b.example/y")),
            ("http://a.example/y", None),
            ("http://127.0.0.1/y", None),
            ("ftp://a.example/y", None),
        ] {
            let target = target(&from, location);
            assert_eq!(target.as_ref().map(Url::as_str), expected, "{location}");
        }
    }

    #[test]
    fn only_https_and_loopback_urls_are_safe_for_passwords() {
        for (url, expected) in [
            ("https://a.example", true),
            ("http://localhost:5000", true),
            ("http://[::1]", true),
            ("http://localhost.example", false),
            ("http://192.0.2.1", false),
        ] {
            assert_eq!(is_confidential(&Url::parse(url).unwrap()), expected, "{url}");
        }
    }
}
