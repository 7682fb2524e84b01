//! Calls other controllers through [`Peers`].

use std::{future::Future, io, pin::Pin, sync::Arc, time::Duration};

use api::{
    NodeId,
    encoding::versioned::{self, Versioned},
};
use bytes::Bytes;
use openraft::error::{NetworkError, RPCError, Unreachable};
use tokio::time::timeout;

use super::messages::call;
use crate::types::{Machine, Types};

/// The time limit for a peer to store a few entries. It is long, because an SD card can stall for seconds and a retry
/// would write the same entries again. Dead peers are detected by heartbeats instead.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The lowest network or SD card throughput that is assumed when computing time limits.
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;

/// Returns the time limit for sending `bytes` to a peer and storing them there.
pub(crate) fn timeout_for(bytes: u64) -> Duration {
    APPEND_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)
}

/// A future that trait objects can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Makes calls between controllers, over the transport's mutual-TLS client or a simulated network.
pub trait Peers: Send + Sync + 'static {
    /// Sends the RPC named `rpc` (see [`call`]) to node `to`, and returns the response from that node's
    /// [`RaftHandle::handle`](crate::RaftHandle::handle). The caller applies the timeout.
    ///
    /// An error means that no response arrived. [`io::ErrorKind::NotConnected`] and
    /// [`io::ErrorKind::ConnectionRefused`] both mean that the node certainly did not receive the request.
    /// `ConnectionRefused` additionally means that nothing is listening on the node's port.
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>>;
}

/// A client for sending RPCs to one other controller.
pub(crate) struct Peer {
    peers: Arc<dyn Peers>,
    to: NodeId,
}

impl Peer {
    pub(crate) fn new(peers: Arc<dyn Peers>, to: NodeId) -> Self {
        Self { peers, to }
    }

    pub(super) fn id(&self) -> NodeId {
        self.to
    }

    /// Returns whether the peer's machine refuses the connection within `time_limit`.
    pub(crate) async fn refuses_connection(&self, time_limit: Duration) -> bool {
        let response = timeout(time_limit, self.peers.call(self.to, call::PING, Bytes::new())).await;
        matches!(response, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Makes a call, waits up to `time_limit`, and decodes the response.
    pub(crate) async fn request<Q: Versioned, A: Versioned>(
        &self,
        rpc: &'static str,
        request: &Q,
        time_limit: Duration,
    ) -> Result<A, RequestError> {
        self.send(rpc, versioned::encode(request).into(), time_limit)
            .await
    }

    /// Like [`Self::request`], but with a body that is already encoded.
    pub(crate) async fn send<A: Versioned>(
        &self,
        rpc: &'static str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<A, RequestError> {
        let response = timeout(time_limit, self.peers.call(self.to, rpc, body)).await;
        let response = response.map_err(|_| RequestError::TimedOut {
            peer: self.to,
            patience: time_limit,
        })?;
        let response = response.map_err(|source| RequestError::Unreachable {
            peer: self.to,
            source,
        })?;
        versioned::decode(&response).map_err(|source| RequestError::Unreadable {
            peer: self.to,
            source,
        })
    }
}

/// Why a peer gave no usable response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The peer was unreachable or refused the call.
    #[error("controller {peer} cannot be reached")]
    Unreachable {
        peer: NodeId,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The peer did not respond in time.
    #[error("controller {peer} did not respond within {patience:?}")]
    TimedOut {
        peer: NodeId,
        /// The time limit.
        patience: Duration,
    },
    /// The response is corrupt or from another version.
    #[error("failed to read the response from controller {peer}")]
    Unreadable {
        peer: NodeId,
        /// The cause.
        #[source]
        source: versioned::DecodeError,
    },
}

impl<M: Machine> From<RequestError> for RPCError<Types<M>> {
    fn from(error: RequestError) -> Self {
        match error {
            // openraft backs off before it retries an unreachable peer.
            RequestError::Unreachable { .. } => Self::Unreachable(Unreachable::new(&error)),
            RequestError::TimedOut { .. } | RequestError::Unreadable { .. } => {
                Self::Network(NetworkError::new(&error))
            }
        }
    }
}

impl RequestError {
    /// Whether the peer certainly did not receive the request. If so, a retry cannot cause it to be handled twice.
    pub(crate) fn was_not_delivered(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if
            matches!(source.kind(), io::ErrorKind::NotConnected | io::ErrorKind::ConnectionRefused))
    }
}
