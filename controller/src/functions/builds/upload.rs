//! Receives build requests into memory, within a budget that suits a small Pi.

use std::time::Duration;

use api::message;
use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, StatusCode, header};
use http_body_util::BodyExt;
use tokio::time::timeout;

use crate::{
    access::{Permit, Permits},
    http::ApiError,
};

/// The maximum size of a request.
const MAX_BYTES: usize = 64 << 20;

/// The memory for one user's requests, from their arrival until the nodes have them. It fits the largest request and a
/// few ordinary ones.
const USER_BYTES: usize = MAX_BYTES + (32 << 20);

/// The memory for all users' requests. It leaves room for ordinary requests even if one user takes their full share.
const ROOM_BYTES: usize = USER_BYTES + (32 << 20);

/// The time limit for an upload, which allows for a slow wireless network.
const UPLOAD_LIMIT: Duration = Duration::from_secs(300);

/// The memory budget for build requests, with one permit per byte.
#[derive(Clone, Debug)]
pub(crate) struct UploadRoom(Permits);

impl Default for UploadRoom {
    fn default() -> Self {
        Self(Permits::new(ROOM_BYTES))
    }
}

/// A request body and its memory reservation, which lasts until the last slice of the body is dropped.
struct Upload {
    bytes: BytesMut,
    _room: Permit,
}

impl AsRef<[u8]> for Upload {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl UploadRoom {
    /// Receives a request body. Fails immediately if the body does not fit in the remaining budget.
    pub(super) async fn receive(
        &self,
        user: &str,
        headers: &HeaderMap,
        mut body: Body,
    ) -> Result<Bytes, ApiError> {
        let too_long = || {
            let message = message!(
                "builds.folder-too-large",
                "the function's folder is larger than {size} MB: leave out anything that the build can download, such as node_modules",
                size = MAX_BYTES >> 20
            );
            ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, message)
        };
        let length = headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
        let most = length.unwrap_or(MAX_BYTES);
        if most > MAX_BYTES {
            return Err(too_long());
        }
        let mut room = self.0.take(user, most, USER_BYTES).ok_or_else(|| {
            ApiError::with_status(
                StatusCode::TOO_MANY_REQUESTS,
                message!(
                    "builds.memory-in-use",
                    "other builds are using the memory that this one needs: try again in a few minutes"
                ),
            )
        })?;
        let mut bytes = BytesMut::with_capacity(length.unwrap_or_default());
        let all = async {
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|_| {
                    ApiError::bad_request(message!(
                        "builds.upload-interrupted",
                        "the upload was interrupted"
                    ))
                })?;
                let piece = frame.into_data().unwrap_or_default();
                if bytes.len() + piece.len() > most {
                    return Err(too_long());
                }
                bytes.extend_from_slice(&piece);
            }
            Ok(())
        };
        let slow = || {
            ApiError::with_status(
                StatusCode::REQUEST_TIMEOUT,
                message!("builds.upload-timed-out", "the upload took too long"),
            )
        };
        timeout(UPLOAD_LIMIT, all).await.map_err(|_| slow())??;
        // A request of unknown length reserved memory for the maximum size.
        room.shrink_to(bytes.len());
        Ok(Bytes::from_owner(Upload { bytes, _room: room }))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::{FutureExt, stream};

    use super::*;

    fn of_length(bytes: usize) -> HeaderMap {
        HeaderMap::from_iter([(header::CONTENT_LENGTH, bytes.into())])
    }

    fn status(received: Result<Bytes, ApiError>) -> StatusCode {
        received.unwrap_err().into_parts().0
    }

    #[tokio::test]
    async fn large_upload_blocks_other_large_uploads_but_not_small_ones() {
        let room = UploadRoom::default();
        let long = of_length(MAX_BYTES);
        let endless = Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
        let mut arriving = Box::pin(room.receive("ada", &long, endless));
        assert!(arriving.as_mut().now_or_never().is_none());

        let ordinary = room
            .receive("ada", &of_length(5), Body::from("hello"))
            .await
            .unwrap();
        assert_eq!(ordinary, "hello");
        let refused = room.receive("ada", &long, Body::from("hello")).await;
        assert_eq!(status(refused), StatusCode::TOO_MANY_REQUESTS);

        drop(arriving);
        assert!(room.receive("ada", &long, Body::from("hello")).await.is_ok());
    }

    #[tokio::test]
    async fn upload_reserves_its_size_until_the_last_slice_is_dropped() {
        let room = UploadRoom::default();
        let of_unknown_length = room.receive("ada", &HeaderMap::new(), Body::from("hello")).await;
        let piece = of_unknown_length.unwrap().slice(1..2);
        let has_room = |bytes| room.0.take("ada", bytes, USER_BYTES).is_some();
        assert!(has_room(USER_BYTES - 5) && !has_room(USER_BYTES - 4));
        drop(piece);
        assert!(has_room(USER_BYTES));
    }

    #[tokio::test]
    async fn one_users_uploads_leave_room_for_another_user() {
        let room = UploadRoom::default();
        let _all = room.0.take("ada", USER_BYTES, USER_BYTES).unwrap();
        let refused = room.receive("ada", &of_length(5), Body::from("hello")).await;
        assert_eq!(status(refused), StatusCode::TOO_MANY_REQUESTS);
        assert!(
            room.receive("ben", &of_length(5), Body::from("hello"))
                .await
                .is_ok()
        );
    }

    #[tokio::test]
    async fn oversized_upload_is_rejected_before_the_body_is_read() {
        let endless = Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
        let refused = UploadRoom::default()
            .receive("ada", &of_length(MAX_BYTES + 1), endless)
            .await;
        assert_eq!(status(refused), StatusCode::PAYLOAD_TOO_LARGE);
    }
}
