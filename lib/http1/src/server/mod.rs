//! An HTTP/1.1 server that acts as a fast path for ordinary requests.
//!
//! A request is *ordinary* if it uses HTTP/1.1 with a common method and a path as its target, fits in 16 KiB including
//! its body, and arrives completely within 100 ms. It may have up to 64 headers, but not `Expect`, `Upgrade` or
//! `Transfer-Encoding`. This server never rejects a request. At the first request that is not ordinary, even a
//! malformed one, [`serve`] returns the connection to its caller with that request unread.

mod client;
mod escaping;
mod host;
mod request;
mod response;
#[cfg(test)]
mod tests;

use std::{
    pin::pin,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use http::Method;
use http_body::Body;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use crate::{Headers, Response, name::CONNECTION};
use client::{Client, Next};
pub use escaping::Escaping;
pub use host::check_host;
pub use request::Request;

/// Handles the fast-path (ordinary) requests of one connection.
pub trait Service {
    /// The response body type. A body error closes the connection.
    type Body: Body<Data = Bytes> + Unpin;

    /// Returns whether the service handles `path`. Requests for other paths fall back to hyper.
    fn accepts_path(&self, path: &str) -> bool;

    /// Returns whether the service handles a request with these headers.
    fn accepts_headers(&self, _headers: &Headers) -> bool {
        true
    }

    /// Responds to an accepted request. If the client disconnects, the server drops the returned future or the response
    /// body.
    fn respond(&self, request: Request) -> impl Future<Output = Response<Self::Body>>;

    /// Returns whether the connection should close after the next response.
    fn should_close(&self) -> bool;
}

/// Serves fast-path (ordinary) requests on `stream`, and returns the stream if any other request arrives.
///
/// The connection closes after `idle_timeout` without a request, or when `shutdown` completes. A request in progress
/// then gets the grace period that `shutdown` returns. If the fast path cannot handle that request, the caller must
/// close the connection. The stream is shut down cleanly (with `close_notify` for TLS) only if every request passed to
/// the service received its complete response.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    service: impl Service,
    idle_timeout: Option<Duration>,
    shutdown: impl Future<Output = Duration>,
) -> Option<Escaping<S>> {
    let mut client = Client::new(stream, idle_timeout);
    let mut shutdown = pin!(shutdown);
    let is_shutting_down = AtomicBool::new(false);
    let accepts =
        |path: &str, headers: &Headers| service.accepts_path(path) && service.accepts_headers(headers);
    loop {
        let mut grace = None;
        let next = tokio::select! {
            biased;
            next = client.next(accepts) => next,
            remaining = &mut shutdown => if client.has_partial_request() {
                grace = Some(remaining);
                client.next(accepts).await
            } else {
                Next::Closed
            },
        };
        let request = match next {
            Next::Ordinary(request) => request,
            Next::Other => return Some(client.rewind()),
            Next::Closed => break,
        };
        let mut exchange = pin!(exchange(&mut client, &service, request, &is_shutting_down));
        let grace = match grace {
            Some(grace) => grace,
            None => tokio::select! {
                biased;
                is_last = &mut exchange => if is_last? { break } else { continue },
                grace = &mut shutdown => grace,
            },
        };
        is_shutting_down.store(true, Relaxed);
        Box::pin(timeout(grace, exchange)).await.ok()??;
        break;
    }
    Box::pin(client.close()).await;
    None
}

/// Responds to one request. Returns whether the connection should now close, or `None` if the connection failed.
async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    service: &impl Service,
    request: Request,
    is_shutting_down: &AtomicBool,
) -> Option<bool> {
    let is_head = request.method == Method::HEAD;
    let wants_close = request.headers.has_token(CONNECTION, "close");
    let response = client.until_disconnected(pin!(service.respond(request))).await?;
    let is_last = wants_close
        || is_shutting_down.load(Relaxed)
        || service.should_close()
        || response.headers.has_token(CONNECTION, "close");
    response::send(client, response, is_head, is_last).await?;
    Some(is_last)
}
