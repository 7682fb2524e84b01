//! Streams data from a user to a node without storing it in between: archives of images for its engine, and update files.

use api::{
    NodeId,
    images::{LOAD_PATH, Loaded, REMOVE_PATH},
    versioned::decode,
};
use axum::body::{Body, Bytes};
use futures_util::{Stream, TryStreamExt};
use http::{Request, StatusCode, header};
use http_body::Frame;
use http_body_util::{BodyExt, Limited, StreamBody};
use transport::{BoxError, Peer};

use crate::{Controller, http::ApiError};

/// Longest answer of a node that is read.
const MAX_BYTES: usize = 1 << 20;

/// A request that sends `data`, of `length` bytes if that is known, while it arrives.
pub(crate) fn upload(
    path: &'static str,
    length: Option<u64>,
    data: impl Stream<Item = Result<Bytes, BoxError>> + Send + 'static,
) -> Request<transport::Body> {
    let data = StreamBody::new(data.map_ok(Frame::data));
    let mut request = Request::post(path)
        .body(transport::Body::other(data))
        .expect("a constant path");
    if let Some(length) = length {
        request
            .headers_mut()
            .insert(header::CONTENT_LENGTH, length.into());
    }
    request
}

impl Controller {
    /// Has `node` load the archive in `body`; returns the images that were in it.
    pub(super) async fn load_images(
        &self,
        node: NodeId,
        length: Option<u64>,
        body: Body,
    ) -> Result<Loaded, ApiError> {
        let archive = TryStreamExt::map_err(body.into_data_stream(), Into::into);
        let answer = self.ask_node(node, upload(LOAD_PATH, length, archive)).await?;
        decode(&answer).map_err(|error| ApiError::with_status(StatusCode::BAD_GATEWAY, error.to_string()))
    }

    /// Has `node` remove the image that its engine calls `id`, if Bramble brought it there.
    pub(super) async fn remove_image_on(&self, node: NodeId, id: &str) -> Result<(), ApiError> {
        let request = Request::post(format!("{REMOVE_PATH}?id={id}"))
            .body(transport::Body::empty())
            .map_err(|_| ApiError::bad_request(format!("`{id}` does not name an image")))?;
        self.ask_node(node, request).await.map(drop)
    }

    /// The answer of `node` to `request`; an error with its words if it refuses.
    pub(crate) async fn ask_node(
        &self,
        node: NodeId,
        request: Request<transport::Body>,
    ) -> Result<Bytes, ApiError> {
        let address = self.state().node(node).map(|node| node.facts.address);
        let lost = || {
            let name = self.state().node_name(node);
            let words = format!("the connection to {name} broke; try again");
            ApiError::with_status(StatusCode::BAD_GATEWAY, words)
        };
        let peer = Peer {
            id: node,
            address: address.ok_or_else(lost)?,
        };
        let answer = self.bulk.request(peer, request).await.map_err(|_| lost())?;
        let (parts, body) = answer.into_parts();
        let bytes = Limited::new(body, MAX_BYTES)
            .collect()
            .await
            .map_err(|_| lost())?;
        let bytes = bytes.to_bytes();
        match parts.status.is_success() {
            true => Ok(bytes),
            false => Err(ApiError::with_status(
                parts.status,
                String::from_utf8_lossy(&bytes).into_owned(),
            )),
        }
    }
}
