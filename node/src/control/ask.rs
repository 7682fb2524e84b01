//! Sends a node-to-node request to a controller, which may be local or remote.

use bytes::Bytes;
use gateway::Body;
use http::{Request, Response};
use transport::{Client, Peer};

use crate::control::supervisor::LocalController;

/// Sends `request` to the controller on `peer`. Returns `None` if there is no response.
pub(crate) async fn controller(
    peer: Peer,
    request: Request<Bytes>,
    client: &Client,
    local_controller: &LocalController,
) -> Option<Response<Body>> {
    if peer.id == client.id() {
        let controller = local_controller.controller()?;
        let response = controller.node_request(peer.id, request.map(axum::body::Body::from));
        return Some(response.await.map(Body::other));
    }
    let response = client.request(peer, request.map(transport::Body::from));
    Some(response.await.ok()?.map(Body::from))
}
