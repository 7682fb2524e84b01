//! Connects this node's controller to the others over the node-to-node port.

use std::{io, net::SocketAddr};

use agent::Members;
use api::{NodeId, release::OLDEST_PEER};
use bytes::Bytes;
use controller::{Controller, RAFT_PREFIX};
use http::Request;
use raft::{
    BoxFuture, Peers,
    network::call::{PRE_VOTE, VOTE},
};
use transport::{Body, Client, ClientError, ConnectError, Peer, read_body};

use super::supervisor::LocalController;

/// The maximum size of a response, in bytes. Responses contain only acknowledgements and log positions.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends Raft messages to other controllers, looking up their addresses by id in the member list.
pub(crate) struct RaftPeers {
    client: Client,
    members: Members,
    own: LocalController,
}

impl RaftPeers {
    pub(crate) fn new(client: Client, members: Members, own: LocalController) -> Self {
        Self { client, members, own }
    }

    /// Returns the path for a call. Voters that are too old could not store this controller's commands, so they must
    /// not elect it. But a node may have been updated since its version was recorded, so it is asked at a path that it
    /// serves only if it has.
    fn path(&self, to: NodeId, rpc: &str) -> String {
        let is_too_old = |own: Controller| own.state().node(to).is_some_and(|node| node.facts.is_too_old());
        if matches!(rpc, VOTE | PRE_VOTE) && self.own.controller().is_some_and(is_too_old) {
            format!("{RAFT_PREFIX}{rpc}/{OLDEST_PEER}")
        } else {
            format!("{RAFT_PREFIX}{rpc}")
        }
    }

    fn address(&self, node: NodeId) -> io::Result<SocketAddr> {
        let address = self.members.address(node);
        address.ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::NotConnected,
                format!("the address of node {node} is not known"),
            )
        })
    }
}

/// Maps `error` to the error kinds that [`Peers::call`] specifies.
fn kind(error: &ClientError) -> io::ErrorKind {
    if let ClientError::Connect { source, .. } = error
        && let ConnectError::Tcp(cause) = &**source
        && cause.kind() == io::ErrorKind::ConnectionRefused
    {
        return io::ErrorKind::ConnectionRefused;
    }
    if error.is_safe_to_retry() {
        io::ErrorKind::NotConnected
    } else {
        io::ErrorKind::Other
    }
}

impl Peers for RaftPeers {
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            let peer = Peer {
                id: to,
                address: self.address(to)?,
            };
            let request = Request::post(self.path(to, rpc))
                .body(Body::from(body))
                .map_err(io::Error::other)?;
            let response = self.client.request(peer, request).await;
            let response = response.map_err(|error| io::Error::new(kind(&error), error))?;
            let status = response.status();
            let response_body = read_body(response.into_body(), MAX_RESPONSE_BYTES).await;
            let response_body = response_body.map_err(io::Error::other)?;
            if status.is_success() {
                Ok(response_body)
            } else {
                Err(io::Error::other(
                    String::from_utf8_lossy(&response_body).into_owned(),
                ))
            }
        })
    }
}
