//! Parses a registry's `WWW-Authenticate` challenges and token responses, without I/O.

use serde::Deserialize;
use url::Url;

/// The authentication that a registry requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Challenge {
    /// A user name and password with every request.
    Basic,
    /// A bearer token, obtained from `realm`.
    Bearer {
        /// The address that issues tokens.
        realm: String,
        /// The query parameters of the token request: `service`, and a `scope` for each resource.
        query: Vec<(String, String)>,
    },
}

impl Challenge {
    /// Parses one header. Returns `None` if it is invalid or uses an unsupported scheme.
    pub(super) fn parse(header: &str) -> Option<Self> {
        let (scheme, rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
        if scheme.eq_ignore_ascii_case("basic") {
            return Some(Self::Basic);
        }
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }
        let mut realm = None;
        let mut query = Vec::new();
        for (name, value) in parameters(rest) {
            match name.as_str() {
                "realm" => realm = Some(value),
                "service" => query.push((name, value)),
                "scope" => query.extend(
                    value
                        .split_whitespace()
                        .map(|scope| (name.clone(), scope.to_owned())),
                ),
                _ => {}
            }
        }
        Some(Self::Bearer { realm: realm?, query })
    }
}

/// Parses `a="b c",d=e` into pairs. Commas may be inside quotes.
fn parameters(text: &str) -> Vec<(String, String)> {
    let mut pairs = Vec::new();
    let mut rest = text.trim_start();
    while let Some((name, after)) = rest.split_once('=') {
        let name = name.trim_matches([',', ' ']).to_ascii_lowercase();
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => after.split_once(',').unwrap_or((after, "")),
        };
        pairs.push((name, value.to_owned()));
        rest = after;
    }
    pairs
}

/// Returns the URL for requesting a token. The scope defaults to pulling from `repository` if the challenge has none.
pub(super) fn token_address(realm: &str, query: &[(String, String)], repository: &str) -> Option<Url> {
    let mut address = Url::parse(realm).ok()?;
    address.query_pairs_mut().extend_pairs(query);
    if query.iter().all(|(name, _)| name != "scope") {
        let scope = format!("repository:{repository}:pull");
        address.query_pairs_mut().append_pair("scope", &scope);
    }
    Some(address)
}

/// Extracts the repository name from the path of a manifest or blob.
pub(super) fn repository(path: &str) -> Option<&str> {
    let (path, _reference) = path.strip_prefix("/v2/")?.rsplit_once('/')?;
    path.strip_suffix("/manifests").or(path.strip_suffix("/blobs"))
}

/// Extracts the token from the token server's JSON response.
pub(super) fn token(json: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct TokenResponse {
        #[serde(default)]
        token: String,
        #[serde(default)]
        access_token: String,
    }
    let response: TokenResponse = serde_json::from_slice(json).ok()?;
    [response.token, response.access_token]
        .into_iter()
        .find(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_url_is_built_from_a_bearer_challenge() {
        let header =
            r#"Bearer realm="https://auth.docker.io/token",service="registry.docker.io",scope="a,b c""#;
        let Some(Challenge::Bearer { realm, query }) = Challenge::parse(header) else {
            panic!()
        };
        let address = token_address(&realm, &query, "library/figlet").unwrap();
        assert_eq!(
            address.to_string(),
            "https://auth.docker.io/token?service=registry.docker.io&scope=a%2Cb&scope=c"
        );
    }

    #[test]
    fn challenge_parser_tolerates_lower_case_and_unquoted_values() {
        assert_eq!(Challenge::parse("basic realm=\"x\""), Some(Challenge::Basic));
        assert_eq!(Challenge::parse("Basic"), Some(Challenge::Basic));
        assert_eq!(Challenge::parse("Negotiate"), None);
        assert_eq!(Challenge::parse("Bearer service=\"x\""), None);
        let bare = Challenge::parse("Bearer realm=http://127.0.0.1/token, service=my registry");
        let Some(Challenge::Bearer { realm, query }) = bare else {
            panic!()
        };
        let address = token_address(&realm, &query, "s").unwrap().to_string();
        assert_eq!(
            address,
            "http://127.0.0.1/token?service=my+registry&scope=repository%3As%3Apull"
        );
        let address = token_address("https://x/t?a=1", &[], "s").unwrap().to_string();
        assert_eq!(address, "https://x/t?a=1&scope=repository%3As%3Apull");
    }

    #[test]
    fn token_is_read_from_the_token_or_access_token_field() {
        assert_eq!(token(br#"{"token":"t"}"#).as_deref(), Some("t"));
        assert_eq!(token(br#"{"token":"","access_token":"a"}"#).as_deref(), Some("a"));
        assert_eq!(token(b"{}"), None);
        assert_eq!(token(b"no"), None);
    }
}
