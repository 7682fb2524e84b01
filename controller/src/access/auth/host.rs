//! Invalidates the sessions that were opened at a host name which was later given to an app.
//!
//! Hiding the cookie is not enough. The app's pages can read the session key from local storage, and its published ports
//! receive the cookie. A token therefore records its host name, as in `RANDOM~wiki~lan`. The session's id is derived
//! from the whole token, so the name cannot be replaced.

use std::collections::BTreeSet;

use api::apps::names::{extra_name, host_name};
use http::{
    HeaderMap, HeaderName,
    header::{HOST, ORIGIN},
};

/// Returns the host name that the client used, if an app could have that name. `Origin` takes precedence, because a
/// proxy may replace `Host`.
pub(crate) fn visited_host(headers: &HeaderMap) -> Option<String> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let origin = text(ORIGIN).and_then(|origin| origin.split_once("://"));
    let host = origin.map(|(_, host)| host).or_else(|| text(HOST))?;
    extra_name(&host_name(host)).ok()
}

/// Appends the host name to a new token. Dots are replaced, because a dot introduces the hash of the session key.
pub(super) fn bind(random: &str, headers: &HeaderMap) -> String {
    let host = visited_host(headers).unwrap_or_default();
    format!("{random}~{}", host.replace('.', "~"))
}

/// Whether the session may have been opened at one of `extra_names`.
pub(super) fn is_exposed(token: &str, extra_names: &BTreeSet<String>) -> bool {
    let token = token.split_once('.').map_or(token, |(token, _)| token);
    match token.split_once('~') {
        Some((_, host)) => extra_names.contains(&host.replace('~', ".")),
        // A token without a name may have been issued at any of them.
        None => !extra_names.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_is_invalid_once_an_app_has_its_host_name() {
        let names = BTreeSet::from(["wiki.lan".to_owned()]);
        for (host, origin, expected) in [
            ("Wiki.LAN.:8080", "null", true),
            ("10.0.0.1", "https://wiki.lan", true),
            ("my.wiki.lan", "http://my.wiki.lan", false),
            ("bramble.local", "null", false),
            ("[::1]:8080", "null", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, host.parse().unwrap());
            headers.insert(ORIGIN, origin.parse().unwrap());
            let token = format!("{}.hash", bind("random", &headers));
            assert_eq!(is_exposed(&token, &names), expected, "{token}");
        }
        assert!(is_exposed("older.hash", &names));
        assert!(!is_exposed("older.hash", &BTreeSet::new()));
    }
}
