//! Opens the streams of [`api::streams`], and reads and writes their frames.

use std::io;

use api::streams::{HEADER_BYTES, Kind, MAX_PAYLOAD, PROTOCOL};
use bytes::{Buf as _, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, copy_bidirectional_with_sizes};
use tokio_util::codec::{Decoder, FramedRead};

/// The buffer size for each direction of a forwarded stream.
const BUFFER_BYTES: usize = 32 << 10;

/// Returns the HTTP upgrade headers that open a stream. The request and the response use the same headers.
pub fn upgrade_headers() -> HeaderMap {
    HeaderMap::from_iter([
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::UPGRADE, HeaderValue::from_static(PROTOCOL)),
    ])
}

/// Whether `headers` ask to upgrade the connection to a stream.
pub fn is_requested(headers: &HeaderMap) -> bool {
    headers
        .get(header::UPGRADE)
        .is_some_and(|value| value == PROTOCOL)
}

/// Returns the 101 response that upgrades the connection to a stream.
pub fn accept<B>(empty: B) -> Response<B> {
    let mut response = Response::new(empty);
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    *response.headers_mut() = upgrade_headers();
    response
}

/// Copies data between two upgraded connections until both directions have ended, or either connection fails.
pub async fn splice(client: OnUpgrade, process: OnUpgrade) {
    if let (Ok(client), Ok(process)) = (client.await, process.await) {
        let (mut client, mut process) = (TokioIo::new(client), TokioIo::new(process));
        _ = copy_bidirectional_with_sizes(&mut client, &mut process, BUFFER_BYTES, BUFFER_BYTES).await;
    }
}

/// Splits bytes into frames.
#[derive(Debug)]
pub struct Codec;

impl Decoder for Codec {
    type Item = (Kind, Bytes);
    type Error = io::Error;

    fn decode(&mut self, buffer: &mut BytesMut) -> io::Result<Option<Self::Item>> {
        let Some(header) = buffer.first_chunk() else {
            return Ok(None);
        };
        let (kind, length) = Kind::parse(*header)?;
        if buffer.len() < HEADER_BYTES + length {
            buffer.reserve(HEADER_BYTES + length - buffer.len());
            return Ok(None);
        }
        buffer.advance(HEADER_BYTES);
        Ok(Some((kind, buffer.split_to(length).freeze())))
    }
}

/// The frames that arrive on a connection. Waiting for the next one can be cancelled without losing data.
pub type Frames<R> = FramedRead<R, Codec>;

/// Reads frames from `source`.
pub fn read<R: AsyncRead>(source: R) -> Frames<R> {
    FramedRead::new(source, Codec)
}

/// Sends a frame, or several if the payload is too large for one.
///
/// # Errors
/// If the connection fails.
pub async fn write(sink: &mut (impl AsyncWrite + Unpin), kind: Kind, mut payload: &[u8]) -> io::Result<()> {
    loop {
        let (chunk, rest) = payload.split_at(payload.len().min(MAX_PAYLOAD));
        let header = kind.header(chunk.len());
        sink.write_all_buf(&mut header.as_slice().chain(chunk)).await?;
        if rest.is_empty() {
            return sink.flush().await;
        }
        payload = rest;
    }
}
