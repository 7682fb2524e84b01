//! Stores the addresses of package indexes, and sends requests to the indexes. Requests use the proxy and certificate
//! authorities that are configured on the card.

use api::{Message, message};
use bytes::Bytes;
use cluster::{State, packages::Index};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use hyper::body::Incoming;
use tokio::time::timeout;
use url::Url;

use crate::{
    leader::{Vault, VaultError},
    storage::store::IDLE_TIMEOUT,
};

const PYPI: &str = "https://pypi.org/simple/";

/// An extra index that supplies wheels for 32-bit ARM, because PyPI has few of them.
const PIWHEELS: &str = "https://www.piwheels.org/simple/";

/// The associated data for encrypting the index addresses.
const PURPOSE: &str = "package index";

const MAX_INDEXES: usize = 4;

const MAX_URL_BYTES: usize = 2048;

const MAX_REDIRECTS: usize = 5;

/// Returns the default package indexes, which are used until an admin configures different ones.
pub(super) fn defaults(state: &State) -> Vec<String> {
    let mut pythons = state
        .nodes()
        .values()
        .filter_map(|node| node.facts.python.as_ref());
    let piwheels = pythons
        .any(|python| python.machine == "armv7l")
        .then_some(PIWHEELS);
    [PYPI].into_iter().chain(piwheels).map(str::to_owned).collect()
}

/// Checks the addresses that an admin has entered. The error does not quote them, because they may contain a password.
pub(super) fn validate_urls(input: &[String]) -> Result<Vec<String>, Message> {
    if input.len() > MAX_INDEXES {
        return Err(message!(
            "packages.too-many-indexes",
            "the limit is {limit} indexes; remove some",
            limit = MAX_INDEXES
        ));
    }
    let check = |input: &String| {
        let url = Url::parse(&format!("{}/", input.trim().trim_end_matches('/'))).ok();
        let url = url.filter(|url| {
            matches!(url.scheme(), "http" | "https")
                && (url.query(), url.fragment()) == (None, None)
                // An `@` in the path usually means that the password contains an unescaped slash.
                && !url.path().contains('@')
                && url.as_str().len() <= MAX_URL_BYTES
        });
        match url {
            Some(url) if url.username() == "***" => Err(message!(
                "packages.index-masked",
                "the address contains *** in place of its credentials; enter the user name and password again"
            )),
            Some(url) => Ok(url.into()),
            None => Err(message!(
                "packages.index-invalid",
                "invalid index address: use a value such as https://example.org/simple, and percent-encode special characters in a password"
            )),
        }
    };
    input.iter().map(check).collect()
}

/// Replaces the credentials in `url` with `***`. The user name is masked too, because a user name without a password is
/// often a token.
fn masked(url: &str) -> String {
    let Ok(mut url) = Url::parse(url) else {
        return String::new();
    };
    if !url.username().is_empty() || url.password().is_some() {
        _ = url.set_password(None);
        _ = url.set_username("***");
    }
    url.into()
}

/// Encrypts the index addresses, including their credentials, for storage in the state.
pub(crate) fn seal_index(vault: &Vault, state: &State, urls: &[String]) -> Result<Index, VaultError> {
    Ok(Index {
        shown: urls.iter().map(|url| masked(url)).collect(),
        urls: vault.seal_for(state, PURPOSE, urls.join("\n").as_bytes())?,
    })
}

/// Decrypts the index addresses, including their credentials.
pub(crate) fn open_index(vault: &Vault, state: &State, index: &Index) -> Result<Vec<String>, VaultError> {
    let urls = vault.open_for(state, PURPOSE, &index.urls)?;
    Ok(String::from_utf8_lossy(&urls)
        .lines()
        .map(str::to_owned)
        .collect())
}

/// The indexes to download from, with their credentials.
pub(super) struct Indexes(Vec<Url>);

impl Indexes {
    pub(super) fn load(vault: &Vault, state: &State) -> Result<Self, VaultError> {
        let urls = match &state.packages().index {
            Some(index) => open_index(vault, state, index)?,
            None => defaults(state),
        };
        Ok(Self(urls.iter().filter_map(|url| url.parse().ok()).collect()))
    }

    /// Returns the address of the page for `package` in each index, without credentials.
    pub(super) fn pages(&self, package: &str) -> Vec<Url> {
        let page = |index: &Url| {
            let mut page = index.join(&format!("./{package}/")).ok()?;
            page.set_username("").and(page.set_password(None)).ok()?;
            Some(page)
        };
        self.0.iter().filter_map(page).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds an index's credentials to `url` if the URL is on that index's server. No other server receives the
    /// credentials.
    fn authorised(&self, url: &Url) -> Url {
        let on_server = || self.0.iter().filter(|index| index.origin() == url.origin());
        let by_path = on_server().find(|index| url.path().starts_with(index.path()));
        let mut url = url.clone();
        url.set_fragment(None);
        if let Some(index) = by_path.or(self.0.iter().find(|index| index.origin() == url.origin())) {
            _ = url.set_username(index.username());
            _ = url.set_password(index.password());
        }
        url
    }

    /// Requests `url` and follows redirects. Returns the final address and the body, or `None` if the resource is not
    /// found.
    pub(super) async fn get(&self, mut url: Url) -> Result<Option<(Url, Incoming)>, Message> {
        for _ in 0..=MAX_REDIRECTS {
            let uri = self.authorised(&url).as_str().parse::<Uri>().ok();
            let uri = uri.filter(|_| matches!(url.scheme(), "http" | "https"));
            let uri = uri.ok_or_else(|| bad_link(&url))?;
            let headers =
                HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static("text/html, */*;q=0.1"))]);
            let response = match timeout(
                IDLE_TIMEOUT,
                outbound::open(&Method::GET, &uri, headers, Bytes::new()),
            )
            .await
            {
                Ok(Ok(response)) => response,
                Ok(Err(reason)) => return Err(unreachable(&url, reason)),
                _ => {
                    return Err(unreachable(
                        &url,
                        message!("packages.index-silent", "it did not respond"),
                    ));
                }
            };
            let (index, status) = (server(&url), response.status());
            match status {
                StatusCode::OK => return Ok(Some((url, response.into_body()))),
                StatusCode::NOT_FOUND | StatusCode::GONE => return Ok(None),
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                    return Err(message!(
                        "packages.index-denied",
                        "the package index {index} denied access; ask an admin to check its address and credentials",
                        index
                    ));
                }
                _ if status.is_redirection() => {}
                _ => {
                    let status = status.as_u16().to_string();
                    let reason = message!(
                        "packages.index-status",
                        "it responded with status {status}",
                        status
                    );
                    return Err(unreachable(&url, reason));
                }
            }
            let location = response.headers().get(header::LOCATION);
            let next = location.and_then(|location| url.join(location.to_str().ok()?).ok());
            let next = next.filter(|next| next.scheme() == "https" || url.scheme() == "http");
            url = next.ok_or_else(|| bad_link(&url))?;
        }
        Err(bad_link(&url))
    }
}

/// Returns the scheme, host and port. Any other part of an address may contain a secret.
pub(super) fn server(url: &Url) -> String {
    url.origin().ascii_serialization()
}

pub(super) fn unreachable(url: &Url, reason: Message) -> Message {
    message!(
        "packages.index-unreachable",
        "the package index {index} cannot be reached ({reason}); try again later, or ask an admin to upload the wheels",
        index = server(url),
        reason
    )
}

pub(super) fn bad_link(url: &Url) -> Message {
    message!(
        "packages.index-bad-link",
        "the package index {index} sent a broken or insecure link; ask an admin to check it",
        index = server(url)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_credentials_are_revealed_only_to_the_index_server() {
        let typed = [
            "https://anna:secret@a.example/simple",
            "http://token@b.example:81/",
        ];
        let urls = validate_urls(&typed.map(str::to_owned)).unwrap();
        let shown: Vec<_> = urls.iter().map(|url| masked(url)).collect();
        assert_eq!(
            shown,
            ["https://***@a.example/simple/", "http://***@b.example:81/"]
        );
        assert!(validate_urls(&shown).unwrap_err().contains("enter the user name"));

        let indexes = Indexes(urls.iter().map(|url| url.parse().unwrap()).collect());
        assert_eq!(
            indexes.pages("dice")[0].as_str(),
            "https://a.example/simple/dice/"
        );
        for (url, sent) in [
            (
                "https://a.example/files/x.whl",
                "https://anna:secret@a.example/files/x.whl",
            ),
            ("http://a.example/simple/x/", "http://a.example/simple/x/"),
            ("https://a.example:444/simple/", "https://a.example:444/simple/"),
            ("https://c.example/x.whl", "https://c.example/x.whl"),
        ] {
            assert_eq!(indexes.authorised(&url.parse().unwrap()).as_str(), sent);
        }
    }

    #[test]
    fn invalid_address_error_does_not_quote_the_address() {
        for wrong in [
            "",
            "secret.example",
            "file:///secret",
            "https://a.example/?token=secret",
            "https://anna:12/secret@a.example/",
        ] {
            let error = validate_urls(&[wrong.to_owned()]).unwrap_err();
            assert!(
                error.starts_with("invalid index") && !error.contains("secret"),
                "{wrong}"
            );
        }
    }
}
