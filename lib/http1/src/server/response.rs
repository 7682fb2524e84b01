//! Sends a response. The head and any available body data go in one write, and the rest is streamed.

use std::{
    future::poll_fn,
    io::Write as _,
    pin::Pin,
    task::{Context, Poll},
    time::SystemTime,
};

use bytes::Bytes;
use http::StatusCode;
use http_body::Body;
use hyper::ext::ReasonPhrase;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::yield_now,
};

use super::client::Client;
use crate::{
    Response,
    headers::write_line,
    name::{CONNECTION, CONTENT_LENGTH, DATE, TRANSFER_ENCODING},
};

/// Available chunks are combined up to this size, which is cheaper than writing each separately.
const MAX_BATCH_BYTES: usize = 32 << 10;

/// Extra capacity for the status line, added headers and a short body.
const SPARE_BYTES: usize = 256;

/// The unsent part of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Remaining {
    /// The response has no body, regardless of its headers.
    Nothing,
    Bytes(u64),
    Chunks,
}

/// Sends a response, omitting the body if `is_head` is set. Returns `None` if it could not be sent completely.
pub(super) async fn send<S, B>(
    client: &mut Client<S>,
    response: Response<B>,
    is_head: bool,
    is_last: bool,
) -> Option<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
    B: Body<Data = Bytes> + Unpin,
{
    let (mut out, mut remaining, mut body) = encode_head(response, is_head, is_last);
    // A large chunk is written after `out` instead of being copied into it.
    let mut large_chunk = Bytes::new();
    let mut is_complete = true;
    while remaining != Remaining::Nothing && !body.is_end_stream() {
        if !large_chunk.is_empty() {
            client
                .send(&std::mem::take(&mut out), &std::mem::take(&mut large_chunk))
                .await?;
            remaining.end_chunk(&mut out);
            // Yield, so that a long response does not starve other connections.
            yield_now().await;
        }
        let chunk = match poll_fn(|context| Poll::Ready(poll_chunk(&mut body, context))).await {
            Poll::Ready(chunk) => chunk,
            Poll::Pending => {
                client.send(&std::mem::take(&mut out), &[]).await?;
                let chunk = poll_fn(|context| poll_chunk(&mut body, context));
                client.until_disconnected(chunk).await?
            }
        };
        match chunk {
            Chunk::Data(data) if data.is_empty() => {}
            Chunk::Data(data) if remaining.start_chunk(data.len(), &mut out) => {
                if out.len() + data.len() > MAX_BATCH_BYTES {
                    large_chunk = data;
                } else {
                    out.extend_from_slice(&data);
                    remaining.end_chunk(&mut out);
                }
            }
            Chunk::End => break,
            Chunk::Data(_) | Chunk::Failed => {
                is_complete = false;
                break;
            }
        }
    }
    // Drop the body before the last write, so that any clean-up on drop is finished before the client sees the end of
    // the response.
    drop(body);
    if !large_chunk.is_empty() {
        client.send(&std::mem::take(&mut out), &large_chunk).await?;
        remaining.end_chunk(&mut out);
    }
    is_complete = is_complete && remaining.end(&mut out);
    client.send(&out, &[]).await.filter(|()| is_complete)
}

/// An item that a body yields.
enum Chunk {
    Data(Bytes),
    End,
    Failed,
}

fn poll_chunk<B: Body<Data = Bytes> + Unpin>(body: &mut B, context: &mut Context<'_>) -> Poll<Chunk> {
    Pin::new(body).poll_frame(context).map(|frame| match frame {
        // Trailers are not forwarded.
        Some(Ok(frame)) => frame.into_data().map_or(Chunk::End, Chunk::Data),
        Some(Err(_)) => Chunk::Failed,
        None => Chunk::End,
    })
}

/// Serialises the response head. Returns the head's bytes, the body's framing and the body.
fn encode_head<B: Body>(response: Response<B>, is_head: bool, is_last: bool) -> (Vec<u8>, Remaining, B) {
    let Response {
        status,
        headers,
        extensions,
        body,
    } = response;
    let mut out = Vec::with_capacity(headers.bytes() + SPARE_BYTES);
    let default_reason = || status.canonical_reason().unwrap_or("<none>").as_bytes();
    let reason = extensions
        .get()
        .map_or_else(default_reason, ReasonPhrase::as_bytes);
    out.extend_from_slice(b"HTTP/1.1 ");
    out.extend_from_slice(status.as_str().as_bytes());
    out.push(b' ');
    out.extend_from_slice(reason);
    out.extend_from_slice(b"\r\n");
    headers.write(&[CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING], &mut out);

    let has_no_body =
        status.is_informational() || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    let exact_size = if body.is_end_stream() {
        Some(0)
    } else {
        body.size_hint().exact()
    };
    let length = if is_head {
        headers
            .content_length()
            .or(exact_size.filter(|length| *length > 0))
    } else if has_no_body {
        None
    } else {
        exact_size.or_else(|| headers.content_length())
    };
    let remaining = match length {
        _ if is_head || has_no_body => Remaining::Nothing,
        Some(length) => Remaining::Bytes(length),
        None => Remaining::Chunks,
    };
    if let Some(length) = length {
        write_line(
            CONTENT_LENGTH,
            itoa::Buffer::new().format(length).as_bytes(),
            &mut out,
        );
    } else if remaining == Remaining::Chunks {
        write_line(TRANSFER_ENCODING, b"chunked", &mut out);
    }
    if is_last {
        write_line(CONNECTION, b"close", &mut out);
    }
    if !headers.contains(DATE) {
        let now = SystemTime::now().max(SystemTime::UNIX_EPOCH);
        write_line(DATE, httpdate::fmt_http_date(now).as_bytes(), &mut out);
    }
    out.extend_from_slice(b"\r\n");
    (out, remaining, body)
}

impl Remaining {
    /// Appends the prefix for a chunk of length `bytes` to `out`. Returns `false` if the chunk exceeds the declared
    /// length.
    fn start_chunk(&mut self, bytes: usize, out: &mut Vec<u8>) -> bool {
        match self {
            Self::Bytes(left) if *left >= bytes as u64 => *left -= bytes as u64,
            Self::Chunks => _ = write!(out, "{bytes:x}\r\n"),
            Self::Bytes(_) | Self::Nothing => return false,
        }
        true
    }

    fn end_chunk(self, out: &mut Vec<u8>) {
        if self == Self::Chunks {
            out.extend_from_slice(b"\r\n");
        }
    }

    /// Appends the body terminator to `out`. Returns `false` if the body was shorter than declared.
    fn end(self, out: &mut Vec<u8>) -> bool {
        if self == Self::Chunks {
            out.extend_from_slice(b"0\r\n\r\n");
        }
        !matches!(self, Self::Bytes(1..))
    }
}
