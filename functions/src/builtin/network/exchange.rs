//! A minimal HTTP/1 client.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{HOST, USER_AGENT};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::task::{JoinHandle, spawn_local};

use super::connect::Target;
use super::tls;
use crate::builtin::call::CallError;

/// An HTTP connection, which is closed on drop.
pub(super) struct Exchange {
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
    host: String,
}

impl Exchange {
    pub(super) async fn open(target: &Target, config: &Arc<ClientConfig>) -> Result<Self, CallError> {
        let stream = target.open(config).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| connection_error(&target.host, &error))?;
        // Connection errors can be ignored here, because they also reach the task that is waiting for a response.
        let driver = spawn_local(async move { _ = connection.await });
        Ok(Self {
            sender,
            driver,
            host: target.authority(),
        })
    }

    /// Returns whether the connection can take no more requests.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends a request, and returns the response with its body unread.
    pub(super) async fn send(
        &mut self,
        method: Method,
        uri: &Uri,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<Response<Incoming>, CallError> {
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder().method(method).uri(path);
        if !headers.contains_key(HOST) {
            request = request.header(HOST, &self.host);
        }
        if !headers.contains_key(USER_AGENT) {
            request = request.header(
                USER_AGENT,
                concat!("bramble-functions/", env!("CARGO_PKG_VERSION")),
            );
        }
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let request = request
            .body(Full::new(body))
            .map_err(|_| CallError::new(format!("`{uri}` is not a valid URL.")))?;
        let failed = |error| connection_error(&self.host, &error);
        self.sender.ready().await.map_err(failed)?;
        self.sender
            .send_request(request)
            .await
            .map_err(|error| connection_error(&self.host, &error))
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Fetches a page, and returns only its status and headers.
///
/// # Errors
/// If the response is missing or incomplete.
pub(in crate::builtin) async fn fetch_head(address: &str) -> Result<Parts, CallError> {
    let (target, uri) = Target::parse(address)?;
    let mut exchange = Exchange::open(&target, &tls::verifying_config()).await?;
    let headers = HeaderMap::new();
    let response = exchange.send(Method::GET, &uri, &headers, Bytes::new()).await?;
    let (head, mut body) = response.into_parts();
    while let Some(frame) = body.frame().await {
        frame.map_err(|error| connection_error(&target.host, &error))?;
    }
    Ok(head)
}

/// Sends a request and reads a response of up to `max_bytes`.
///
/// # Errors
/// If the response is missing, incomplete or too large.
pub(crate) async fn send_request(
    method: Method,
    address: &str,
    headers: &HeaderMap,
    body: Bytes,
    max_bytes: usize,
) -> Result<Response<Bytes>, CallError> {
    let (target, uri) = Target::parse(address)?;
    let mut exchange = Exchange::open(&target, &tls::verifying_config()).await?;
    let (head, body) = exchange.send(method, &uri, headers, body).await?.into_parts();
    Ok(Response::from_parts(
        head,
        read_body(body, max_bytes, &target.host).await?,
    ))
}

/// Reads a response body of up to `max_bytes` from `host`.
pub(super) async fn read_body(body: Incoming, max_bytes: usize, host: &str) -> Result<Bytes, CallError> {
    let body = Limited::new(body, max_bytes).collect().await.map_err(|error| {
        let sentence = if error.is::<LengthLimitError>() {
            format!(
                "The response from {host} is larger than this function's limit of {} MiB.",
                max_bytes >> 20
            )
        } else {
            format!("The connection to {host} was interrupted: {error}.")
        };
        CallError::with_status(502, sentence)
    })?;
    Ok(body.to_bytes())
}

pub(super) fn connection_error(host: &str, error: &hyper::Error) -> CallError {
    CallError::with_status(502, format!("The connection to {host} was interrupted: {error}."))
}
