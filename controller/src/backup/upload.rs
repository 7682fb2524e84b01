//! Reads an uploaded backup as it arrives.

use axum::body::Body;
use bytes::BytesMut;
use futures_util::{
    StreamExt as _,
    stream::{self, Fuse},
};

use super::file::BadBackup;

/// A request body with a small buffer.
pub(super) struct Upload {
    body: Fuse<axum::body::BodyDataStream>,
    buffer: BytesMut,
}

impl Upload {
    pub(super) fn new(body: Body) -> Self {
        Self {
            body: body.into_data_stream().fuse(),
            buffer: BytesMut::new(),
        }
    }

    /// Returns the next `length` bytes without consuming them, or fewer at the end of the file.
    pub(super) async fn peek(&mut self, length: usize) -> Result<&[u8], BadBackup> {
        while self.buffer.len() < length
            && let Some(chunk) = self.body.next().await
        {
            self.buffer
                .extend_from_slice(&chunk.map_err(|_| BadBackup::Interrupted)?);
        }
        Ok(&self.buffer[..length.min(self.buffer.len())])
    }

    /// Consumes the next `length` bytes, or fewer at the end of the file.
    pub(super) async fn take(&mut self, length: usize) -> Result<BytesMut, BadBackup> {
        let length = self.peek(length).await?.len();
        Ok(self.buffer.split_to(length))
    }

    /// Reads and discards the rest of the upload. If a response arrives before the upload has finished, browsers show a
    /// network error instead of that response.
    pub(super) async fn discard(mut self) {
        while let Some(Ok(_)) = self.body.next().await {}
    }

    /// Returns everything that has not been consumed.
    pub(super) fn into_body(self) -> Body {
        Body::from_stream(stream::iter([Ok(self.buffer.freeze())]).chain(self.body))
    }
}
