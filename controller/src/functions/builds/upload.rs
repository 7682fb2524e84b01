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

/// The memory budget for one user's uploads, which are held until the building nodes have received them. It fits one
/// upload of the maximum size and a few of typical size.
const USER_BYTES: usize = MAX_BYTES + (32 << 20);

/// The memory budget for all users' uploads. It leaves room for uploads of typical size even if one user takes their
/// full share.
const TOTAL_BYTES: usize = USER_BYTES + (32 << 20);

/// The time limit for an upload, which allows for a slow wireless network.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// The memory budget for build requests, with one permit per byte.
#[derive(Clone, Debug)]
pub(crate) struct UploadBudget(Permits);

impl Default for UploadBudget {
    fn default() -> Self {
        Self(Permits::new(TOTAL_BYTES))
    }
}

/// A request body and its memory reservation, which lasts until the last slice of the body is dropped.
struct Upload {
    bytes: BytesMut,
    _permit: Permit,
}

impl AsRef<[u8]> for Upload {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl UploadBudget {
    /// Receives a request body. Fails immediately if the body does not fit in the remaining budget.
    pub(super) async fn receive(
        &self,
        user: &str,
        headers: &HeaderMap,
        mut body: Body,
    ) -> Result<Bytes, ApiError> {
        let too_large = || {
            let message = message!(
                "builds.folder-too-large",
                "the function's folder is larger than {size} MB: leave out anything that the build can download, such as node_modules",
                size = MAX_BYTES >> 20
            );
            ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, message)
        };
        let length = headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
        let max_length = length.unwrap_or(MAX_BYTES);
        if max_length > MAX_BYTES {
            return Err(too_large());
        }
        let mut permit = self.0.try_acquire(user, max_length, USER_BYTES).ok_or_else(|| {
            ApiError::with_status(
                StatusCode::TOO_MANY_REQUESTS,
                message!(
                    "builds.memory-in-use",
                    "other builds are using the memory that this one needs: try again in a few minutes"
                ),
            )
        })?;
        let mut bytes = BytesMut::with_capacity(length.unwrap_or_default());
        let read_body = async {
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|_| {
                    ApiError::bad_request(message!(
                        "builds.upload-interrupted",
                        "the upload was interrupted"
                    ))
                })?;
                let chunk = frame.into_data().unwrap_or_default();
                if bytes.len() + chunk.len() > max_length {
                    return Err(too_large());
                }
                bytes.extend_from_slice(&chunk);
            }
            Ok(())
        };
        let timed_out = || {
            ApiError::with_status(
                StatusCode::REQUEST_TIMEOUT,
                message!("builds.upload-timed-out", "the upload took too long"),
            )
        };
        timeout(UPLOAD_TIMEOUT, read_body)
            .await
            .map_err(|_| timed_out())??;
        // Release the unused part of the reservation. If the request's length was unknown, the maximum size was
        // reserved.
        permit.shrink_to(bytes.len());
        Ok(Bytes::from_owner(Upload {
            bytes,
            _permit: permit,
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::{FutureExt, stream};

    use super::*;

    fn content_length(bytes: usize) -> HeaderMap {
        HeaderMap::from_iter([(header::CONTENT_LENGTH, bytes.into())])
    }

    fn status(received: Result<Bytes, ApiError>) -> StatusCode {
        received.unwrap_err().into_parts().0
    }

    #[tokio::test]
    async fn large_upload_blocks_other_large_uploads_but_not_small_ones() {
        let budget = UploadBudget::default();
        let large = content_length(MAX_BYTES);
        let endless = Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
        let mut in_progress = Box::pin(budget.receive("ada", &large, endless));
        assert!(in_progress.as_mut().now_or_never().is_none());

        let ordinary = budget
            .receive("ada", &content_length(5), Body::from("hello"))
            .await
            .unwrap();
        assert_eq!(ordinary, "hello");
        let refused = budget.receive("ada", &large, Body::from("hello")).await;
        assert_eq!(status(refused), StatusCode::TOO_MANY_REQUESTS);

        drop(in_progress);
        assert!(budget.receive("ada", &large, Body::from("hello")).await.is_ok());
    }

    #[tokio::test]
    async fn upload_memory_stays_reserved_until_all_references_are_dropped() {
        let budget = UploadBudget::default();
        let received = budget
            .receive("ada", &HeaderMap::new(), Body::from("hello"))
            .await;
        let chunk = received.unwrap().slice(1..2);
        let has_room = |bytes| budget.0.try_acquire("ada", bytes, USER_BYTES).is_some();
        assert!(has_room(USER_BYTES - 5) && !has_room(USER_BYTES - 4));
        drop(chunk);
        assert!(has_room(USER_BYTES));
    }

    #[tokio::test]
    async fn single_user_cannot_exhaust_the_upload_budget() {
        let budget = UploadBudget::default();
        let _all = budget.0.try_acquire("ada", USER_BYTES, USER_BYTES).unwrap();
        let refused = budget
            .receive("ada", &content_length(5), Body::from("hello"))
            .await;
        assert_eq!(status(refused), StatusCode::TOO_MANY_REQUESTS);
        assert!(
            budget
                .receive("ben", &content_length(5), Body::from("hello"))
                .await
                .is_ok()
        );
    }

    #[tokio::test]
    async fn oversized_upload_is_rejected_before_the_body_is_read() {
        let endless = Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
        let refused = UploadBudget::default()
            .receive("ada", &content_length(MAX_BYTES + 1), endless)
            .await;
        assert_eq!(status(refused), StatusCode::PAYLOAD_TOO_LARGE);
    }
}
