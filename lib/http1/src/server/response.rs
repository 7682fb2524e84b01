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
const GATHERED: usize = 32 << 10;

/// Extra capacity for the status line, added headers and a short body.
const ROOM: usize = 256;

/// The unsent part of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Left {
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
    let (mut out, mut left, mut body) = begin(response, is_head, is_last);
    // A large chunk is written after `out` instead of being copied into it.
    let mut long = Bytes::new();
    let mut is_whole = true;
    while left != Left::Nothing && !body.is_end_stream() {
        if !long.is_empty() {
            client
                .send(&std::mem::take(&mut out), &std::mem::take(&mut long))
                .await?;
            left.end_piece(&mut out);
            // Yield, so that a long response does not starve other connections.
            yield_now().await;
        }
        let piece = match poll_fn(|context| Poll::Ready(poll_piece(&mut body, context))).await {
            Poll::Ready(piece) => piece,
            Poll::Pending => {
                client.send(&std::mem::take(&mut out), &[]).await?;
                let piece = poll_fn(|context| poll_piece(&mut body, context));
                client.unless_it_leaves(piece).await?
            }
        };
        match piece {
            Piece::Data(data) if data.is_empty() => {}
            Piece::Data(data) if left.begin_piece(data.len(), &mut out) => {
                if out.len() + data.len() > GATHERED {
                    long = data;
                } else {
                    out.extend_from_slice(&data);
                    left.end_piece(&mut out);
                }
            }
            Piece::End => break,
            Piece::Data(_) | Piece::Failed => {
                is_whole = false;
                break;
            }
        }
    }
    // Drop the body first, so that the work it represents is finished before the client sees the end.
    drop(body);
    if !long.is_empty() {
        client.send(&std::mem::take(&mut out), &long).await?;
        left.end_piece(&mut out);
    }
    is_whole = is_whole && left.end(&mut out);
    client.send(&out, &[]).await.filter(|()| is_whole)
}

/// An item that a body yields.
enum Piece {
    Data(Bytes),
    End,
    Failed,
}

fn poll_piece<B: Body<Data = Bytes> + Unpin>(body: &mut B, context: &mut Context<'_>) -> Poll<Piece> {
    Pin::new(body).poll_frame(context).map(|frame| match frame {
        // Trailers are not forwarded.
        Some(Ok(frame)) => frame.into_data().map_or(Piece::End, Piece::Data),
        Some(Err(_)) => Piece::Failed,
        None => Piece::End,
    })
}

/// Serialises the response head. Returns it with the body's framing and the body itself.
fn begin<B: Body>(response: Response<B>, is_head: bool, is_last: bool) -> (Vec<u8>, Left, B) {
    let Response {
        status,
        headers,
        extensions,
        body,
    } = response;
    let mut out = Vec::with_capacity(headers.bytes() + ROOM);
    let usual = || status.canonical_reason().unwrap_or("<none>").as_bytes();
    let reason = extensions.get().map_or_else(usual, ReasonPhrase::as_bytes);
    out.extend_from_slice(b"HTTP/1.1 ");
    out.extend_from_slice(status.as_str().as_bytes());
    out.push(b' ');
    out.extend_from_slice(reason);
    out.extend_from_slice(b"\r\n");
    headers.write(&[CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING], &mut out);

    let has_no_body =
        status.is_informational() || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    let known = if body.is_end_stream() {
        Some(0)
    } else {
        body.size_hint().exact()
    };
    let length = match is_head {
        true => headers.content_length().or(known.filter(|length| *length > 0)),
        false if has_no_body => None,
        false => known.or_else(|| headers.content_length()),
    };
    let left = match length {
        _ if is_head || has_no_body => Left::Nothing,
        Some(length) => Left::Bytes(length),
        None => Left::Chunks,
    };
    if let Some(length) = length {
        write_line(
            CONTENT_LENGTH,
            itoa::Buffer::new().format(length).as_bytes(),
            &mut out,
        );
    } else if left == Left::Chunks {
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
    (out, left, body)
}

impl Left {
    /// Appends the prefix for a chunk of length `bytes` to `out`. Returns `false` if the chunk exceeds the declared
    /// length.
    fn begin_piece(&mut self, bytes: usize, out: &mut Vec<u8>) -> bool {
        match self {
            Self::Bytes(left) if *left >= bytes as u64 => *left -= bytes as u64,
            Self::Chunks => _ = write!(out, "{bytes:x}\r\n"),
            Self::Bytes(_) | Self::Nothing => return false,
        }
        true
    }

    fn end_piece(self, out: &mut Vec<u8>) {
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
