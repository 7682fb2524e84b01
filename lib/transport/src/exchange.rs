//! One request and its response on an HTTP/2 connection.
//!
//! Uses the `h2` crate directly. The caller's future sends the request body and receives the response, so an exchange
//! needs no extra task, which halves the cost of a small call.

use std::{
    future::{Future as _, poll_fn},
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use h2::{Reason, RecvStream, SendStream, client::SendRequest};
use http::{HeaderValue, Request, Response, header::CONTENT_LENGTH};
use http_body::{Body as _, Frame, SizeHint};

use crate::{Body, BoxError};

/// A final chunk of up to this size is queued without waiting for flow control.
const SMALL_CHUNK_BYTES: usize = 4096;

/// Why an exchange has no response.
pub(crate) enum ExchangeError {
    /// The connection was already closed. Holds the unsent request.
    Unsent(Box<Request<Body>>, h2::Error),
    /// The peer did not process the request.
    Refused(h2::Error),
    /// The request may have been processed.
    Broken(BoxError),
}

/// Sends a request and returns once the response headers arrive. Dropping the future also cancels the request at the
/// peer.
pub(crate) async fn exchange(
    mut sender: SendRequest<Bytes>,
    mut request: Request<Body>,
) -> Result<Response<Download>, ExchangeError> {
    if let Err(error) = poll_fn(|context| sender.poll_ready(context)).await {
        return Err(ExchangeError::Unsent(Box::new(request), error));
    }
    let body = std::mem::take(request.body_mut());
    if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        let headers = request.headers_mut();
        headers
            .entry(CONTENT_LENGTH)
            .or_insert_with(|| HeaderValue::from(length));
    }
    let is_end = body.is_end_stream();
    let (mut response, send) = sender
        .send_request(request.map(drop), is_end)
        .map_err(ExchangeError::Refused)?;
    let mut upload = (!is_end).then(|| Upload {
        send,
        body,
        pending_chunk: None,
    });
    let response = poll_fn(|context| {
        if let Some(Poll::Ready(done)) = upload.as_mut().map(|upload| upload.poll(context)) {
            upload = None;
            if let Err(error) = done {
                return Poll::Ready(Err(ExchangeError::Broken(error)));
            }
        }
        Pin::new(&mut response).poll(context).map_err(|error| {
            if was_refused(&error) {
                ExchangeError::Refused(error)
            } else {
                ExchangeError::Broken(error.into())
            }
        })
    });
    let response = response.await?;
    let length = response.headers().get(CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    Ok(response.map(|receive| Download {
        receive,
        data_ended: false,
        remaining: length,
        upload,
    }))
}

/// Whether the peer reported that it did not process the request: it refused the stream, or is shutting down.
fn was_refused(error: &h2::Error) -> bool {
    let reason = error.reason();
    error.is_remote()
        && (reason == Some(Reason::REFUSED_STREAM)
            || (error.is_go_away() && reason == Some(Reason::NO_ERROR)))
}

/// Sends a request's body.
struct Upload {
    send: SendStream<Bytes>,
    body: Body,
    /// The chunk that is waiting for flow control, and whether it is the last.
    pending_chunk: Option<(Bytes, bool)>,
}

impl Upload {
    /// Sends the available data. Completes when the body is sent or the peer resets the stream, and fails if reading
    /// the body fails.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        loop {
            // A peer that responds before reading the whole request resets the stream. Its response is still valid.
            if self.send.poll_reset(context).is_ready() {
                return Poll::Ready(Ok(()));
            }
            if let Some((chunk, is_last)) = self.pending_chunk.take() {
                // A new stream has no flow-control capacity until its headers are sent. A small final chunk does not
                // wait for capacity, so that it can share a packet with the headers.
                let is_small_end = is_last && chunk.len() <= SMALL_CHUNK_BYTES;
                while !is_small_end && self.send.capacity() == 0 {
                    match self.send.poll_capacity(context) {
                        Poll::Ready(Some(Ok(_))) => {}
                        Poll::Ready(_) => return Poll::Ready(Ok(())),
                        Poll::Pending => {
                            self.pending_chunk = Some((chunk, is_last));
                            return Poll::Pending;
                        }
                    }
                }
                if self.send.send_data(chunk, is_last).is_err() || is_last {
                    return Poll::Ready(Ok(()));
                }
                continue;
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                None => {
                    // The stream may already be closed, which is fine.
                    _ = self.send.send_data(Bytes::new(), true);
                    return Poll::Ready(Ok(()));
                }
                Some(Err(error)) => {
                    self.send.send_reset(Reason::CANCEL);
                    return Poll::Ready(Err(error));
                }
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(chunk) if chunk.is_empty() => {}
                    Ok(chunk) => {
                        // Any free capacity is enough, because h2 buffers the rest of the chunk and requests more.
                        self.send.reserve_capacity(1);
                        self.pending_chunk = Some((chunk, self.body.is_end_stream()));
                    }
                    Err(frame) => {
                        if let Ok(trailers) = frame.into_trailers() {
                            // The stream may already be closed, which is fine.
                            _ = self.send.send_trailers(trailers);
                            return Poll::Ready(Ok(()));
                        }
                    }
                },
            }
        }
    }
}

/// Receives the response body while sending the rest of the request body.
pub(crate) struct Download {
    receive: RecvStream,
    data_ended: bool,
    /// The number of body bytes still to come, if the peer sent the length.
    remaining: Option<u64>,
    upload: Option<Upload>,
}

impl Download {
    pub(crate) fn poll_frame(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if let Some(Poll::Ready(done)) = self.upload.as_mut().map(|upload| upload.poll(context)) {
            self.upload = None;
            if let Err(error) = done {
                return Poll::Ready(Some(Err(error)));
            }
        }
        if !self.data_ended {
            match ready!(self.receive.poll_data(context)) {
                Some(Ok(data)) => {
                    let length = data.len();
                    // This call fails only if it releases more bytes than were received.
                    _ = self.receive.flow_control().release_capacity(length);
                    self.remaining = self.remaining.map(|bytes| bytes.saturating_sub(length as u64));
                    return Poll::Ready(Some(Ok(Frame::data(data))));
                }
                // `NO_ERROR` only means that the peer does not need the rest of the request.
                Some(Err(error)) if error.reason() == Some(Reason::NO_ERROR) => return Poll::Ready(None),
                Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                None => self.data_ended = true,
            }
        }
        match ready!(self.receive.poll_trailers(context)) {
            Ok(Some(trailers)) => Poll::Ready(Some(Ok(Frame::trailers(trailers)))),
            Ok(None) => Poll::Ready(None),
            Err(error) => Poll::Ready(Some(Err(error.into()))),
        }
    }

    pub(crate) fn is_end_stream(&self) -> bool {
        self.receive.is_end_stream()
    }

    pub(crate) fn size_hint(&self) -> SizeHint {
        self.remaining.map_or_else(SizeHint::new, SizeHint::with_exact)
    }
}
