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
use crate::builtin::call::Refusal;

/// An HTTP connection, which is closed on drop.
pub(super) struct Exchange {
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
    host: String,
}

impl Exchange {
    pub(super) async fn open(target: &Target, config: &Arc<ClientConfig>) -> Result<Self, Refusal> {
        let stream = target.open(config).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|why| broken(&target.host, &why))?;
        // Connection errors also reach the task that is waiting for a response.
        let driver = spawn_local(async move { _ = connection.await });
        Ok(Self {
            sender,
            driver,
            host: target.authority(),
        })
    }

    /// Returns whether the connection can take no more requests.
    pub(super) fn is_over(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends a request, and returns the response with its body unread.
    pub(super) async fn send(
        &mut self,
        method: Method,
        uri: &Uri,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<Response<Incoming>, Refusal> {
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
            .map_err(|_| Refusal::new(format!("`{uri}` is not a valid URL.")))?;
        let failed = |why| broken(&self.host, &why);
        self.sender.ready().await.map_err(failed)?;
        self.sender
            .send_request(request)
            .await
            .map_err(|why| broken(&self.host, &why))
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
pub(in crate::builtin) async fn head_of(address: &str) -> Result<Parts, Refusal> {
    let (target, uri) = Target::of(address)?;
    let mut exchange = Exchange::open(&target, &tls::careful()).await?;
    let headers = HeaderMap::new();
    let response = exchange.send(Method::GET, &uri, &headers, Bytes::new()).await?;
    let (head, mut body) = response.into_parts();
    while let Some(frame) = body.frame().await {
        frame.map_err(|why| broken(&target.host, &why))?;
    }
    Ok(head)
}

/// Sends a request and reads a response of up to `max_bytes`.
///
/// # Errors
/// If the response is missing, incomplete or too large.
pub(crate) async fn ask(
    method: Method,
    address: &str,
    headers: &HeaderMap,
    body: Bytes,
    most: usize,
) -> Result<Response<Bytes>, Refusal> {
    let (target, uri) = Target::of(address)?;
    let mut exchange = Exchange::open(&target, &tls::careful()).await?;
    let (head, body) = exchange.send(method, &uri, headers, body).await?.into_parts();
    Ok(Response::from_parts(head, whole(body, most, &target.host).await?))
}

/// Reads a response body of up to `max_bytes` from `host`.
pub(super) async fn whole(body: Incoming, most: usize, host: &str) -> Result<Bytes, Refusal> {
    let body = Limited::new(body, most).collect().await.map_err(|why| {
        let sentence = if why.is::<LengthLimitError>() {
            format!(
                "The response from {host} is larger than this function's limit of {} MiB.",
                most >> 20
            )
        } else {
            format!("The connection to {host} was interrupted: {why}.")
        };
        Refusal::with_status(502, sentence)
    })?;
    Ok(body.to_bytes())
}

pub(super) fn broken(host: &str, why: &hyper::Error) -> Refusal {
    Refusal::with_status(502, format!("The connection to {host} was interrupted: {why}."))
}
