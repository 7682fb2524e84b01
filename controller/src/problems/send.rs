//! Validates notification and heartbeat addresses, and sends requests to them.
//!
//! Any part of an address can be a credential. Errors therefore quote neither the address nor the response's body, and
//! redirects are not followed.

use std::{net::SocketAddr, time::Duration};

use api::{Message, ToMessage, message};
use bytes::Bytes;
use cluster::{apps::names::portal_url, sealed::Sealed};
use http::{HeaderMap, Method, Uri};
use tokio::time::timeout;
use transport::{Peer, read_body};

use super::{Problems, payload::Notification};

/// The associated data for encrypting notification and heartbeat addresses.
pub(crate) const URL_PURPOSE: &str = "an address for notifications";

const MAX_URL_BYTES: usize = 2048;
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// Healthchecks.io sends this body with status 200 if no check has the address.
const UNKNOWN_CHECK: &[u8] = b"OK (not found)";

/// Why a request was not accepted.
#[derive(Debug)]
pub(super) struct SendError {
    pub(super) reason: Message,
    pub(super) retry_after: Option<Duration>,
}

impl From<Message> for SendError {
    fn from(reason: Message) -> Self {
        Self {
            reason,
            retry_after: None,
        }
    }
}

/// Parses an HTTP or HTTPS address.
pub(super) fn parse_url(text: &str) -> Result<Uri, Message> {
    let is_valid = |url: &Uri| {
        let host = url.host().unwrap_or_default();
        // Check the port explicitly, because `Uri` silently ignores an invalid port.
        let has_valid_port =
            url.port_u16().is_some() || outbound::origin(url).ends_with(&format!("//{host}"));
        matches!(url.scheme_str(), Some("http" | "https")) && !host.is_empty() && has_valid_port
    };
    let url = text
        .trim()
        .parse()
        .ok()
        .filter(|url| text.len() <= MAX_URL_BYTES && is_valid(url));
    url.ok_or_else(|| {
        message!(
            "problems.invalid-url",
            "invalid address: use a URL that starts with https:// or http:// and has at most {max} characters",
            max = MAX_URL_BYTES
        )
    })
}

fn no_address() -> Message {
    message!("problems.no-address", "no address is set; enter one first")
}

impl Problems {
    pub(super) fn decrypt(&self, url: &Sealed) -> Result<Uri, Message> {
        let url = self.vault.open_for(&self.bramble.state(), URL_PURPOSE, url);
        parse_url(&String::from_utf8_lossy(&url.map_err(|error| error.message())?))
    }

    /// Sends one notification to the configured address.
    pub(super) async fn notify(&self, notification: &Notification<'_>) -> Result<(), SendError> {
        let receiver = self
            .bramble
            .state()
            .problems()
            .receiver
            .clone()
            .ok_or_else(no_address)?;
        let portal = self.portal().await;
        let (headers, body) = notification.render(
            receiver.format,
            self.bramble.state().shown_name(),
            portal.as_deref(),
        );
        request(Method::POST, self.decrypt(&receiver.url)?, headers, body.into()).await
    }

    /// Returns the portal's URL. Only a leader learns the `.local` name, so this falls back to the node's address.
    async fn portal(&self) -> Option<String> {
        let (id, state) = (self.bramble.id, self.bramble.state());
        let by_name = portal_url(self.bramble.memory().nodes(&state));
        if by_name.is_some() {
            return by_name;
        }
        let address = self.bramble.address(id)?;
        let port = self.bulk.http_port(Peer { id, address }).await?;
        Some(format!("http://{}", SocketAddr::new(address.ip(), port)))
    }

    /// Sends one heartbeat. It uses GET, because older versions of Uptime Kuma accept nothing else.
    pub(super) async fn send_heartbeat(&self) -> Result<(), SendError> {
        let url = self
            .bramble
            .state()
            .problems()
            .heartbeat
            .clone()
            .ok_or_else(no_address)?;
        request(Method::GET, self.decrypt(&url)?, HeaderMap::new(), Bytes::new()).await
    }
}

async fn request(method: Method, url: Uri, headers: HeaderMap, body: Bytes) -> Result<(), SendError> {
    let response = match timeout(TIME_LIMIT, Box::pin(outbound::open(&method, &url, headers, body))).await {
        Ok(Ok(response)) => response,
        Ok(Err(reason)) => {
            return Err(message!(
                "problems.unreachable",
                "the server cannot be reached: {reason}",
                reason
            )
            .into());
        }
        Err(_) => {
            return Err(message!("problems.timeout", "the server did not respond in time").into());
        }
    };
    let status = response.status();
    let retry_after = outbound::retry_after(response.headers());
    let reason = match status.as_u16() {
        200..300 => {
            let body = timeout(TIME_LIMIT, read_body(response.into_body(), 64)).await;
            let body = body.ok().and_then(Result::ok);
            if body.is_none_or(|body| body.trim_ascii() != UNKNOWN_CHECK) {
                return Ok(());
            }
            message!(
                "problems.unknown-check",
                "the server has no check with this address; copy the check's ping URL again"
            )
        }
        300..400 => message!(
            "problems.redirected",
            "the server returned {status}; enter the address that it redirects to",
            status
        ),
        429 | 500.. => message!("problems.server-error", "the server returned {status}", status),
        _ => message!(
            "problems.refused",
            "the server returned {status}; check the address and any password or token in it",
            status
        ),
    };
    Err(SendError { reason, retry_after })
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn heartbeat_for_an_unknown_check_fails_despite_status_200() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = axum::Router::new()
            .route("/known", axum::routing::get(|| async { "OK" }))
            .route("/long", axum::routing::get(|| async { "OK".repeat(1000) }))
            .fallback(|| async { "OK (not found)" });
        tokio::spawn(async move { axum::serve(listener, server).await });
        for (path, is_accepted) in [("known", true), ("long", true), ("unknown", false)] {
            let url = format!("http://{address}/{path}").parse().unwrap();
            let result = request(Method::GET, url, HeaderMap::new(), Bytes::new()).await;
            assert_eq!(result.is_ok(), is_accepted, "{path}: {result:?}");
        }
    }

    #[test]
    fn invalid_address_error_does_not_quote_the_address() {
        for valid in [
            " https://:tk_secret@example.org/topic\n",
            "http://[::1]:81/?a=b",
            "http://[::1]",
        ] {
            assert!(parse_url(valid).is_ok(), "{valid}");
        }
        let long = format!("http://example.org/{}", "secret".repeat(400));
        for invalid in [
            "",
            "secret",
            "ftp://secret",
            "http://:80/secret",
            "http://secret:99999/",
            "http://a/se cret",
            &long,
        ] {
            assert!(!parse_url(invalid).expect_err(invalid).contains("secret"));
        }
    }
}
