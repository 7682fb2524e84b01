//! Reads whole bodies, with a limit on their size.

use api::encoding::versioned::{Versioned, decode};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};

use crate::{Body, BoxError, Client, Peer};

/// Reads a body of up to `limit` bytes.
///
/// # Errors
/// The body's own error, or [`http_body_util::LengthLimitError`] if it is too long.
pub async fn read_body<B: http_body::Body>(body: B, limit: usize) -> Result<Bytes, BoxError>
where
    B::Error: Into<BoxError>,
{
    Ok(Limited::new(body, limit).collect().await?.to_bytes())
}

/// Reads and decodes a body. Returns `None` if it is incomplete, invalid or longer than `limit` bytes.
pub async fn read_value<T: Versioned, B: http_body::Body>(body: B, limit: usize) -> Option<T>
where
    B::Error: Into<BoxError>,
{
    decode(&read_body(body, limit).await.ok()?).ok()
}

impl Client {
    /// Sends a request, and returns the whole response if it has status 200 and at most `limit` bytes.
    pub async fn fetch(&self, peer: Peer, request: Request<Body>, limit: usize) -> Option<Response<Bytes>> {
        let (head, body) = self.request(peer, request).await.ok()?.into_parts();
        let body = read_body(body, limit).await.ok()?;
        (head.status == StatusCode::OK).then(|| Response::from_parts(head, body))
    }
}
