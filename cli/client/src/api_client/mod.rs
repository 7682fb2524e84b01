//! The HTTP client that this program's commands use: HTTP/1.1, with TLS for `https` URLs, streaming in both
//! directions.
//!
//! A client is bound to one URL and never sends its credentials anywhere else, so it does not follow
//! redirects.
//!
//! `crate::connection` chooses the URL and the credentials, and turns status codes into messages.

mod tls;

use std::{io, time::Duration};

use api::{MessageId, v1::STALE};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::body::Incoming;
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde::{Serialize, de::DeserializeOwned};

pub(crate) use tls::Trust;

/// Maximum size of a response that is read into memory.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Response timeout. An invocation may wait a minute for its replica.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(70);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// The interval between TCP keepalive probes. Without them, a request with no timeout would wait forever for a Pi that
/// lost power.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// The `User-Agent` of this program.
const USER_AGENT: HeaderValue = HeaderValue::from_static(concat!("bramble/", env!("CARGO_PKG_VERSION")));

/// A buffered or streamed request body.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, io::Error>;

/// The reason a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The URL is invalid.
    #[error("{url} is not a valid URL")]
    InvalidUrl {
        url: String,
        #[source]
        source: http::Error,
    },
    /// The connection failed.
    #[error("cannot connect to {base}")]
    Unreachable {
        /// The bramble's base URL.
        base: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The request timed out.
    #[error("{base} did not respond within {} s", .within.as_secs())]
    Timeout {
        /// The bramble's base URL.
        base: String,
        /// The timeout.
        within: Duration,
    },
    /// The bramble responded with an error.
    #[error("{message} ({status})")]
    Refused {
        status: StatusCode,
        /// The reason given by the bramble.
        message: String,
        /// Whether the reason is who the user is, and not a limit or a rule that applies to everyone.
        is_about_user: bool,
    },
    /// The response has an unexpected format.
    #[error("{url} sent an unexpected response")]
    UnexpectedResponse {
        /// The requested URL.
        url: String,
        #[source]
        source: serde_json::Error,
    },
    /// The system's certificates cannot be used.
    #[error("no trusted certificates were found; install the ca-certificates package")]
    NoRoots,
}

/// A client for one bramble.
#[derive(Clone)]
pub struct ApiClient {
    base: String,
    authorization: Option<HeaderValue>,
    client: Client<HttpsConnector<HttpConnector>, RequestBody>,
}

impl std::fmt::Debug for ApiClient {
    /// Omits the credentials.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ApiClient")
            .field("base", &self.base)
            .finish_non_exhaustive()
    }
}

/// A response whose body has been read into memory.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    /// The HTTP status.
    pub status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// For invocations, the name of the node whose replica responded.
    pub node: Option<String>,
}

impl ApiResponse {
    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the body as JSON.
    ///
    /// # Errors
    /// [`ClientError::UnexpectedResponse`] if the body is not the expected JSON.
    pub(crate) fn json<T: DeserializeOwned>(&self, url: &str) -> Result<T, ClientError> {
        serde_json::from_slice(&self.body).map_err(|source| ClientError::UnexpectedResponse {
            url: url.to_owned(),
            source,
        })
    }

    /// If the response holds stale data because there is no leader, returns the data's age in seconds.
    pub(crate) fn stale(&self) -> Option<u64> {
        self.headers.get(STALE)?.to_str().ok()?.parse().ok()
    }

    /// Returns the error message: the response text, or the message in its JSON. HTML pages, which
    /// reverse proxies may send, are not shown.
    pub(crate) fn error_text(&self) -> String {
        let content_type = self.headers.get(header::CONTENT_TYPE);
        if content_type.is_some_and(|content_type| content_type.as_bytes().starts_with(b"text/html")) {
            return "the response is a web page; open it in a browser".to_owned();
        }
        if let Ok(error) = serde_json::from_slice::<api::v1::Error>(&self.body) {
            return error.error.into();
        }
        self.text().trim().to_owned()
    }

    /// Converts an unsuccessful response to an error.
    pub(crate) fn refusal(&self) -> ClientError {
        let in_header = || MessageId::from_header(self.headers.get(api::message::HEADER)?.as_bytes());
        let error = serde_json::from_slice::<api::v1::Error>(&self.body).ok();
        let id = error
            .and_then(|error| error.error.id().cloned())
            .or_else(in_header);
        ClientError::Refused {
            status: self.status,
            message: self.error_text(),
            is_about_user: id.is_some_and(|id| id.id.starts_with("access.")),
        }
    }
}

/// Returns the name of the node that handled an invocation.
pub(crate) fn responding_node(headers: &HeaderMap) -> Option<String> {
    headers
        .get("x-bramble-node")
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned)
}

/// Creates a body from bytes in memory.
pub(crate) fn full_body(bytes: impl Into<Bytes>) -> RequestBody {
    Full::new(bytes.into())
        .map_err(|never| match never {})
        .boxed_unsync()
}

impl ApiClient {
    /// Creates a client for the bramble at `base` (`http://host:port`), signed in as `user`.
    ///
    /// # Errors
    /// [`ClientError::NoRoots`] if TLS is needed and the system has no trusted certificates.
    pub fn new(base: &str, user: &str, password: &str) -> Result<Self, ClientError> {
        let token = STANDARD.encode(format!("{user}:{password}"));
        Self::with_token(base, Some(&token), Trust::System)
    }

    /// Creates a client for `base` that sends no credentials.
    ///
    /// # Errors
    /// The same as for [`Self::new`].
    pub fn anonymous(base: &str) -> Result<Self, ClientError> {
        Self::with_token(base, None, Trust::System)
    }

    /// Creates a client for `base`. `token` is `user:password` in base64, or `None` for anonymous requests.
    ///
    /// # Errors
    /// [`ClientError::NoRoots`] if TLS is needed and the system has no trusted certificates.
    pub(crate) fn with_token(base: &str, token: Option<&str>, trust: Trust) -> Result<Self, ClientError> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(KEEPALIVE));
        tcp.set_keepalive_interval(Some(KEEPALIVE));
        let connector = hyper_rustls::HttpsConnectorBuilder::new()
            .with_tls_config(tls::config(base.starts_with("https:"), trust)?)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp);
        let authorization = token.and_then(|token| {
            let mut value = HeaderValue::from_str(&format!("Basic {token}")).ok()?;
            value.set_sensitive(true);
            Some(value)
        });
        Ok(Self {
            base: base.trim_end_matches('/').to_owned(),
            authorization,
            client: Client::builder(TokioExecutor::new()).build(connector),
        })
    }

    /// Returns the bramble's base URL.
    pub(crate) fn base(&self) -> &str {
        &self.base
    }

    /// Whether the client sends credentials.
    pub(crate) fn has_credentials(&self) -> bool {
        self.authorization.is_some()
    }

    /// Sends a request unchanged and waits up to `timeout` for the response headers. The caller reads the body.
    ///
    /// # Errors
    /// [`ClientError`] if there is no response. A response with an HTTP error status is returned as `Ok`.
    pub(crate) async fn open(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: RequestBody,
        timeout: Option<Duration>,
    ) -> Result<Response<Incoming>, ClientError> {
        let url = format!("{}{path}", self.base);
        let request = Request::builder().method(method).uri(&url).body(body);
        let mut request = request.map_err(|source| ClientError::InvalidUrl { url, source })?;
        *request.headers_mut() = headers;
        let request_headers = request.headers_mut();
        request_headers.entry(header::USER_AGENT).or_insert(USER_AGENT);
        if let Some(authorization) = &self.authorization {
            request_headers
                .entry(header::AUTHORIZATION)
                .or_insert_with(|| authorization.clone());
        }
        let exchange = self.client.request(request);
        let result = match timeout {
            None => exchange.await,
            Some(within) => {
                tokio::time::timeout(within, exchange)
                    .await
                    .map_err(|_| ClientError::Timeout {
                        base: self.base.clone(),
                        within,
                    })?
            }
        };
        result.map_err(|source| self.unreachable(source))
    }

    fn unreachable(&self, source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> ClientError {
        ClientError::Unreachable {
            base: self.base.clone(),
            source: source.into(),
        }
    }

    /// Reads the rest of a response.
    ///
    /// # Errors
    /// [`ClientError::Unreachable`] if it is interrupted or larger than 64 MiB.
    pub(crate) async fn read(&self, response: Response<Incoming>) -> Result<ApiResponse, ClientError> {
        let (parts, body) = response.into_parts();
        let body = transport::read_body(body, MAX_RESPONSE_BYTES).await;
        Ok(ApiResponse {
            status: parts.status,
            node: responding_node(&parts.headers),
            headers: parts.headers,
            body: body.map_err(|source| self.unreachable(source))?,
        })
    }

    /// Sends `body` to `path` and returns the response, whatever its status.
    ///
    /// # Errors
    /// [`ClientError`] if there is no response.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<ApiResponse, ClientError> {
        self.send_with(method, path, HeaderMap::new(), body, RESPONSE_TIMEOUT)
            .await
    }

    /// Like [`Self::send`], with headers and a timeout for the whole exchange.
    ///
    /// # Errors
    /// [`ClientError`] if there is no response.
    pub(crate) async fn send_with(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: impl Into<Bytes>,
        within: Duration,
    ) -> Result<ApiResponse, ClientError> {
        let exchange = async {
            let response = self.open(method, path, headers, full_body(body), None).await?;
            self.read(response).await
        };
        tokio::time::timeout(within, exchange)
            .await
            .map_err(|_| ClientError::Timeout {
                base: self.base.clone(),
                within,
            })?
    }

    /// Sends `value` as JSON.
    ///
    /// # Errors
    /// [`ClientError`], with the bramble's message if the status is not a success.
    pub async fn send_json(
        &self,
        method: Method,
        path: &str,
        value: &impl Serialize,
    ) -> Result<ApiResponse, ClientError> {
        self.send_json_with_extra_time(method, path, value, Duration::ZERO)
            .await
    }

    /// Like [`Self::send_json`], but extends the response timeout by `extra`.
    ///
    /// # Errors
    /// The same as for [`Self::send_json`].
    pub(crate) async fn send_json_with_extra_time(
        &self,
        method: Method,
        path: &str,
        value: &impl Serialize,
        extra: Duration,
    ) -> Result<ApiResponse, ClientError> {
        let body = serde_json::to_vec(value).map_err(|source| ClientError::UnexpectedResponse {
            url: path.to_owned(),
            source,
        })?;
        let json = HeaderValue::from_static("application/json");
        let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, json)]);
        let response = self
            .send_with(method, path, headers, body, RESPONSE_TIMEOUT + extra)
            .await?;
        error_for_status(response)
    }

    /// Fetches `path`.
    ///
    /// # Errors
    /// [`ClientError`], with the bramble's message if the status is not a success.
    pub(crate) async fn get_response(&self, path: &str) -> Result<ApiResponse, ClientError> {
        error_for_status(self.send(Method::GET, path, Bytes::new()).await?)
    }

    /// Fetches `path` and parses the response as JSON.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails or the response is not the expected JSON.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.get_response(path)
            .await?
            .json(&format!("{}{path}", self.base))
    }
}

/// Turns an unsuccessful response into an error.
pub(crate) fn error_for_status(response: ApiResponse) -> Result<ApiResponse, ClientError> {
    if response.status.is_success() {
        return Ok(response);
    }
    Err(response.refusal())
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    #[test]
    fn stale_header_gives_the_age_of_the_data() {
        let response = |headers| ApiResponse {
            status: StatusCode::OK,
            headers,
            body: Bytes::new(),
            node: None,
        };
        let old = HeaderMap::from_iter([(HeaderName::from_static(STALE), HeaderValue::from_static("12"))]);
        assert_eq!(response(old).stale(), Some(12));
        assert_eq!(response(HeaderMap::new()).stale(), None);
    }

    #[test]
    fn only_a_missing_right_is_about_the_user() {
        for (id, expected) in [("access.denied-role", true), ("files.function-full", false)] {
            let response = ApiResponse {
                status: StatusCode::FORBIDDEN,
                headers: HeaderMap::new(),
                body: serde_json::json!({"error": "no", "error_i18n": {"id": id}})
                    .to_string()
                    .into(),
                node: None,
            };
            let refusal = response.refusal();
            assert!(
                matches!(refusal, ClientError::Refused { is_about_user, .. } if is_about_user == expected),
                "{id}"
            );
        }
    }

    #[test]
    fn error_text_extracts_the_message_and_omits_html() {
        let text = |content_type: &'static str, body: &'static str| {
            let content_type = HeaderValue::from_static(content_type);
            let response = ApiResponse {
                status: StatusCode::SERVICE_UNAVAILABLE,
                headers: HeaderMap::from_iter([(header::CONTENT_TYPE, content_type)]),
                body: Bytes::from_static(body.as_bytes()),
                node: None,
            };
            response.error_text()
        };
        assert_eq!(text("text/plain", "nobody leads yet\n"), "nobody leads yet");
        assert_eq!(
            text("application/json", r#"{"error":"no such Pi"}"#),
            "no such Pi"
        );
        let page = text("text/html; charset=utf-8", "<!doctype html><h1>Bramble</h1>");
        assert!(
            page.contains("open it in a browser") && !page.contains('<'),
            "{page}"
        );
    }
}
