//! The server's side, for ordinary requests.
//!
//! A request is *ordinary* if it is HTTP/1.1 with a usual method and a path, has at most 64 headers, none of them `Expect`, `Upgrade`
//! or `Transfer-Encoding`, is at most 16 KiB long with its body, and comes whole within 100 ms. Nothing is refused here: at the first
//! request that is not ordinary, be it ever so wrong, [`serve`] returns the connection with that request unread.

mod client;
mod escaping;
mod host;
mod request;
mod response;
mod rewound;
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
pub(crate) use request::{LONGEST, MOST_HEADERS};
pub use rewound::Rewound;

/// Handles the ordinary requests of one connection.
pub trait Service {
    /// The body of its responses. One that fails cuts the connection.
    type Body: Body<Data = Bytes> + Unpin;

    /// Whether it takes an ordinary request for `path`; any other counts as not ordinary.
    fn takes(&self, path: &str) -> bool;

    /// Whether it takes such a request with these headers.
    fn takes_headers(&self, _headers: &Headers) -> bool {
        true
    }

    /// Answers a request that it takes. The future, or the body, is dropped when the client leaves.
    fn answer(&self, request: Request) -> impl Future<Output = Response<Self::Body>>;

    /// Whether the next response is to say that it is the last one of its connection.
    fn is_leaving(&self) -> bool;
}

/// Serves ordinary requests on `stream`; returns it if another one comes.
///
/// The connection ends when no request has come for `idle_limit`, and when `ends` returns: at once if it is idle, else after the
/// present request or the time that `ends` returns; if that request is another one, to end it is up to the caller. It is shut down in order (with TLS: `close_notify`) only if every request that
/// was given to the service has had all of its response.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    service: impl Service,
    idle_limit: Option<Duration>,
    ends: impl Future<Output = Duration>,
) -> Option<Rewound<S>> {
    let mut client = Client::new(stream, idle_limit);
    let mut ends = pin!(ends);
    let is_ending = AtomicBool::new(false);
    let takes = |path: &str, headers: &Headers| service.takes(path) && service.takes_headers(headers);
    loop {
        let mut patience = None;
        let next = tokio::select! {
            biased;
            next = client.next(takes) => next,
            left = &mut ends => if client.has_begun() {
                patience = Some(left);
                client.next(takes).await
            } else {
                Next::Nothing
            },
        };
        let request = match next {
            Next::Ordinary(request) => request,
            Next::Other => return Some(client.rewind()),
            Next::Nothing => break,
        };
        let mut exchange = pin!(exchange(&mut client, &service, request, &is_ending));
        let patience = match patience {
            Some(patience) => patience,
            None => tokio::select! {
                biased;
                is_last = &mut exchange => if is_last? { break } else { continue },
                patience = &mut ends => patience,
            },
        };
        is_ending.store(true, Relaxed);
        Box::pin(timeout(patience, exchange)).await.ok()??;
        break;
    }
    Box::pin(client.close()).await;
    None
}

/// Answers one request; returns whether that was the last one, or `None` if the connection broke.
async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    service: &impl Service,
    request: Request,
    is_ending: &AtomicBool,
) -> Option<bool> {
    let is_head = request.method == Method::HEAD;
    let closes = request.headers.has_word(CONNECTION, "close");
    let response = client.unless_it_leaves(pin!(service.answer(request))).await?;
    let is_last = closes
        || is_ending.load(Relaxed)
        || service.is_leaving()
        || response.headers.has_word(CONNECTION, "close");
    response::send(client, response, is_head, is_last).await?;
    Some(is_last)
}
