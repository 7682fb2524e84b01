//! Receives update files from controllers, and serves them to other nodes.

use std::{io, path::Path, time::Duration};

use api::{
    ToMessage, message,
    updates::{UPDATE_PATH, Version},
};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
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

use super::{MAX_FILE_BYTES, UpdateError, Updates};
use crate::images::{Bytestream, data_of};

/// The time after which a stalled upload fails.
const STALL: Duration = Duration::from_secs(60);

impl Updates {
    /// Handles another node's request at [`UPDATE_PATH`]. Only controllers may upload files.
    pub async fn answer<B>(&self, request: Request<B>, from_controller: bool) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        let version = request.uri().path().strip_prefix(UPDATE_PATH);
        let version = version.and_then(|rest| rest.strip_prefix('/')?.parse::<Version>().ok());
        match version {
            Some(version) => match File::open(self.0.kept.file(version)).await {
                Ok(file) => give(file).await,
                Err(_) => text_response(StatusCode::NOT_FOUND, "this node does not have the update"),
            },
            None if request.method() != Method::POST || !from_controller => {
                text_response(StatusCode::FORBIDDEN, "only a controller may send an update")
            }
            None => {
                let length = request.headers().get(header::CONTENT_LENGTH);
                let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
                told(self.take(length, data_of(request.into_body())).await)
            }
        }
    }

    /// Stores a copy of the update file at `path`.
    pub(crate) async fn copy(&self, path: &Path) -> Result<Version, UpdateError> {
        let unreadable = |error: io::Error| UpdateError::Broken(error.to_string().into());
        let file = File::open(path).await.map_err(unreadable)?;
        let length = file.metadata().await.map_err(unreadable)?.len();
        let pieces = ReaderStream::new(file).map_err(BoxError::from);
        self.take(Some(length), Box::pin(pieces)).await
    }

    /// Stores an update file as it arrives, and returns its version once it is verified. `length` is its size, if
    /// known.
    pub(super) async fn take(&self, length: Option<u64>, file: Bytestream) -> Result<Version, UpdateError> {
        let _turn = self.0.receiving.lock().await;
        let path = self.write(move |kept| kept.unfinished(length)).await?;
        let received = async {
            receive(file, &path).await?;
            let path = path.clone();
            self.write(move |kept| kept.keep(&path)).await
        };
        let version = received.await;
        match &version {
            Ok(version) => info!("received the update to version {version}"),
            Err(_) => _ = remove_file(&path).await,
        }
        version
    }
}

/// Stores a file while it arrives.
async fn receive(mut file: Bytestream, path: &Path) -> Result<(), UpdateError> {
    let mut stored = File::create(path).await?;
    let mut length = 0;
    loop {
        let Ok(piece) = timeout(STALL, file.next()).await else {
            return Err(UpdateError::Broken(message!(
                "updates.transfer-stalled",
                "no data arrived for a minute"
            )));
        };
        let Some(piece) = piece else { break };
        let piece = piece.map_err(|error| UpdateError::Broken(error.to_string().into()))?;
        length += piece.len();
        if length > MAX_FILE_BYTES {
            return Err(UpdateError::TooLong);
        }
        stored.write_all(&piece).await?;
    }
    // Flushing reports errors from the last write, which the following calls would not.
    stored.flush().await?;
    Ok(stored.sync_all().await?)
}

/// Responds with the contents of a file.
async fn give(file: File) -> Response<Body> {
    let length = file.metadata().await.map(|file| file.len());
    let data = ReaderStream::new(file).map_ok(Frame::data);
    let mut answer = Response::new(Body::other(StreamBody::new(data)));
    if let Ok(length) = length {
        answer.headers_mut().insert(header::CONTENT_LENGTH, length.into());
    }
    answer
}

/// Builds the response to a controller's request to store an update file.
pub(crate) fn told(kept: Result<Version, UpdateError>) -> Response<Body> {
    match kept {
        Ok(version) => text_response(StatusCode::OK, version.to_string()),
        Err(error) => message_response(status(&error), &error.message()),
    }
}

fn status(error: &UpdateError) -> StatusCode {
    match error {
        UpdateError::NoRoom { .. } | UpdateError::Card(_) => StatusCode::INSUFFICIENT_STORAGE,
        UpdateError::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
        _ => StatusCode::BAD_REQUEST,
    }
}
