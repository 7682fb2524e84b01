//! Binds a session to a key that only the portal's own pages know.
//!
//! Browsers send cookies to every port of a host, so an app receives the session cookie. Local storage belongs to one port, so the
//! portal keeps a random key there and sends it with each request. A session's token ends with the hash of that key. The
//! session's id is derived from the whole token, so the hash cannot be replaced.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::HeaderMap;
use sha2::{Digest as _, Sha256};

use crate::http::SESSION_KEY;

fn hash(headers: &HeaderMap) -> Option<String> {
    let key = headers.get(SESSION_KEY).filter(|key| !key.is_empty())?;
    Some(URL_SAFE_NO_PAD.encode(Sha256::digest(key.as_bytes())))
}

/// Returns a session token that is bound to the key in `headers`, if there is one.
pub(super) fn bind(random: String, headers: &HeaderMap) -> String {
    match hash(headers) {
        Some(hash) => format!("{random}.{hash}"),
        None => random,
    }
}

/// Returns whether the session token includes the hash of a session key.
pub(super) fn is_bound(token: &str) -> bool {
    token.contains('.')
}

/// Whether the token is bound to the key in `headers`.
pub(super) fn matches(token: &str, headers: &HeaderMap) -> bool {
    let both = token.split_once('.').zip(hash(headers));
    both.is_some_and(|((_, expected), hash)| expected == hash)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::add_session_key;

    fn with_key(key: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        add_session_key(&mut headers, key);
        headers
    }

    #[test]
    fn session_token_matches_only_its_own_session_key() {
        let token = bind("random".to_owned(), &with_key("key"));
        assert!(is_bound(&token) && matches(&token, &with_key("key")));
        let (_, hash) = token.split_once('.').unwrap();
        for wrong in [HeaderMap::new(), with_key(""), with_key("other"), with_key(hash)] {
            assert!(!matches(&token, &wrong), "{wrong:?}");
        }
    }

    #[test]
    fn missing_or_empty_session_key_never_matches() {
        for headers in [HeaderMap::new(), with_key("")] {
            let token = bind("random".to_owned(), &headers);
            assert!(!is_bound(&token) && !matches(&token, &headers));
        }
    }
}
