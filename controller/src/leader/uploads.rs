//! Streams uploads, such as image archives and update files, to a node without storing them on the way.

use api::{Message, MessageId, NodeId, message};
use axum::body::Bytes;
use futures_util::{Stream, TryStreamExt as _};
use http::{Request, StatusCode, header};
use http_body::Frame;
use http_body_util::StreamBody;
use transport::{BoxError, Client, Peer, read_body};

use super::Bramble;
use crate::http::ApiError;

/// The size limit for a node's response.
const MAX_BYTES: usize = 1 << 20;

/// Builds a request that streams `data` as it arrives. `length` is its size in bytes, if known.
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

/// Sends `request` to `node` and returns the response body. If the node refuses the request, the error contains the
/// node's message.
pub(crate) async fn send_to_node(
    bramble: &Bramble,
    bulk: &Client,
    node: NodeId,
    request: Request<transport::Body>,
) -> Result<Bytes, ApiError> {
    let address = bramble.state().node(node).map(|node| node.facts.address);
    let lost = || {
        let name = bramble.state().node_name(node);
        ApiError::with_status(
            StatusCode::BAD_GATEWAY,
            message!(
                "leader.connection-lost",
                "the connection to {name} was lost; try again",
                name
            ),
        )
    };
    let peer = Peer {
        id: node,
        address: address.ok_or_else(lost)?,
    };
    let response = bulk.request(peer, request).await.map_err(|_| lost())?;
    let (parts, body) = response.into_parts();
    let bytes = read_body(body, MAX_BYTES).await.map_err(|_| lost())?;
    if parts.status.is_success() {
        Ok(bytes)
    } else {
        let id = parts
            .headers
            .get(message::HEADER)
            .and_then(|id| MessageId::from_header(id.as_bytes()));
        let error = Message::from_parts(String::from_utf8_lossy(&bytes), id);
        Err(ApiError::with_status(parts.status, error))
    }
}
