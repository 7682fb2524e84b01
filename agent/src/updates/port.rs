//! Receives update files from controllers, and serves them to other nodes.

use std::{io, path::Path, time::Duration};

use api::{
    ToMessage, message,
    updates::{UPDATE_PATH, UpdateId},
};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use gateway::{Body, message_response, text_response};
use http::{Method, Request, Response, StatusCode, header};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::{
    fs::{File, remove_file},
    io::AsyncWriteExt as _,
    time::timeout,
};
use tokio_util::io::ReaderStream;
use tracing::info;
use transport::BoxError;
use update::file::{HEAD_BYTES, SYNC_BYTES, max_file_bytes, peek};

use super::{UpdateError, Updates};
use crate::images::{Bytestream, body_stream};

/// The time after which a stalled upload fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The chunk size for reading files.
const CHUNK_BYTES: usize = 128 << 10;

impl Updates {
    /// Handles another node's request at [`UPDATE_PATH`]. Only controllers may upload files.
    pub async fn respond<B>(&self, request: Request<B>, from_controller: bool) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        let id = request.uri().path().strip_prefix(UPDATE_PATH);
        match id.and_then(|rest| rest.strip_prefix('/')?.parse::<UpdateId>().ok()) {
            Some(id) => match File::open(self.0.store.file(id)).await {
                Ok(file) => file_response(file).await,
                Err(_) => text_response(StatusCode::NOT_FOUND, "this node does not have the update"),
            },
            None if request.method() != Method::POST || !from_controller => {
                text_response(StatusCode::FORBIDDEN, "only a controller may send an update")
            }
            None => {
                let length = request.headers().get(header::CONTENT_LENGTH);
                let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
                upload_response(self.store_file(length, body_stream(request.into_body())).await)
            }
        }
    }

    /// Stores a copy of the update file at `path`.
    pub(crate) async fn copy(&self, path: &Path) -> Result<UpdateId, UpdateError> {
        let unreadable = |error: io::Error| UpdateError::TransferFailed(error.to_string().into());
        let file = File::open(path).await.map_err(unreadable)?;
        let length = file.metadata().await.map_err(unreadable)?.len();
        let chunks = ReaderStream::with_capacity(file, CHUNK_BYTES).map_err(BoxError::from);
        self.store_file(Some(length), Box::pin(chunks)).await
    }

    /// Stores an update file as it arrives, and returns its id once it is verified. `length` is its size, if known.
    pub(super) async fn store_file(
        &self,
        length: Option<u64>,
        mut file: Bytestream,
    ) -> Result<UpdateId, UpdateError> {
        let _guard = self.0.receiving.lock().await;
        let mut head = Vec::new();
        while head.len() < HEAD_BYTES
            && let Some(chunk) = next_chunk(&mut file).await?
        {
            head.extend_from_slice(&chunk);
        }
        let is_system = peek(&head).is_some_and(|id| id.system.is_some());
        let file = Box::pin(stream::iter([Ok(Bytes::from(head))]).chain(file));
        let path = self
            .write(move |store| store.prepare_download(length, is_system))
            .await?;
        let received = async {
            receive(file, &path, max_file_bytes(is_system)).await?;
            let path = path.clone();
            self.write(move |store| store.add_file(&path)).await
        };
        let id = received.await;
        match &id {
            Ok(id) => info!("received the update to version {id}"),
            Err(_) => _ = remove_file(&path).await,
        }
        id
    }
}

/// Waits for the next chunk of a file. Returns `None` at the end of the file.
async fn next_chunk(file: &mut Bytestream) -> Result<Option<Bytes>, UpdateError> {
    let Ok(chunk) = timeout(STALL_TIMEOUT, file.next()).await else {
        return Err(UpdateError::TransferFailed(message!(
            "updates.transfer-stalled",
            "no data arrived for a minute"
        )));
    };
    chunk
        .transpose()
        .map_err(|error| UpdateError::TransferFailed(error.to_string().into()))
}

/// Streams a file of up to `limit` bytes to `path`.
async fn receive(mut file: Bytestream, path: &Path, limit: u64) -> Result<(), UpdateError> {
    let mut stored = File::create(path).await?;
    let (mut length, mut unsynced) = (0, 0);
    while let Some(chunk) = next_chunk(&mut file).await? {
        length += chunk.len() as u64;
        if length > limit {
            return Err(UpdateError::TooLarge {
                limit_mb: limit >> 20,
            });
        }
        stored.write_all(&chunk).await?;
        unsynced += chunk.len();
        if unsynced >= SYNC_BYTES {
            stored.flush().await?;
            stored.sync_data().await?;
            unsynced = 0;
        }
    }
    // Flush first, because `sync_all` would not report an error from the last write.
    stored.flush().await?;
    Ok(stored.sync_all().await?)
}

/// Responds with the contents of a file.
async fn file_response(file: File) -> Response<Body> {
    let length = file.metadata().await.map(|file| file.len());
    let data = ReaderStream::with_capacity(file, CHUNK_BYTES).map_ok(Frame::data);
    let mut response = Response::new(Body::other(StreamBody::new(data)));
    if let Ok(length) = length {
        response
            .headers_mut()
            .insert(header::CONTENT_LENGTH, length.into());
    }
    response
}

/// Builds the response to a controller's request to store an update file.
pub(crate) fn upload_response(result: Result<UpdateId, UpdateError>) -> Response<Body> {
    match result {
        Ok(id) => text_response(StatusCode::OK, id.to_string()),
        Err(error) => message_response(status(&error), &error.message()),
    }
}

fn status(error: &UpdateError) -> StatusCode {
    match error {
        UpdateError::NoSpace { .. } | UpdateError::Card(_) => StatusCode::INSUFFICIENT_STORAGE,
        UpdateError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        _ => StatusCode::BAD_REQUEST,
    }
}
