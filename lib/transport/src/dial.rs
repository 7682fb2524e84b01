//! Opens a connection to a peer, and describes why a peer gave no response.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use api::{Message, NodeId, ToMessage, message};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{BoxError, Identity, Network, liveness::MonitoredSocket, verify::server_name};

/// The timeout for connecting to a peer, including the TLS handshake. A running node responds within milliseconds. The
/// slowest handshake measured took half a second, on a busy Pi 2.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The delay before a peer's second address is tried. Further addresses follow at shorter intervals.
const HEAD_START: Duration = Duration::from_millis(300);
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(100);

/// A node and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The expected node id. The connection is refused if the peer presents a different key.
    pub id: NodeId,
    /// The address of the peer's node-to-node port.
    pub address: SocketAddr,
}

/// Why a peer could not be reached.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Nothing is listening at the address, or the network rejected the connection.
    #[error("failed to connect")]
    Tcp(#[source] std::io::Error),
    /// A different node responded, or the peer rejected this node.
    #[error("the TLS handshake failed")]
    Tls(#[source] std::io::Error),
    /// The HTTP connection could not be set up.
    #[error("the HTTP handshake failed")]
    Http(#[source] BoxError),
    /// The peer is blocked (see [`Client::block`](crate::Client::block)).
    #[error("the node was removed from the bramble")]
    Blocked,
    /// The connection attempt timed out.
    #[error("no response within {} s", CONNECT_TIMEOUT.as_secs())]
    TimedOut,
}

/// Why a request got no response.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum ClientError {
    /// Connecting failed, so nothing was sent.
    Connect {
        /// The peer.
        peer: Peer,
        /// The cause.
        #[source]
        source: Arc<ConnectError>,
    },
    /// The peer refused the request without processing it.
    Refused {
        /// The peer.
        peer: Peer,
        /// The cause.
        #[source]
        source: Arc<dyn std::error::Error + Send + Sync>,
    },
    /// The connection or stream failed after the request was sent, so the request may have been processed.
    Broken {
        /// The peer.
        peer: Peer,
        /// The cause.
        #[source]
        source: Arc<dyn std::error::Error + Send + Sync>,
    },
}

impl ToMessage for ClientError {
    fn message(&self) -> Message {
        match self {
            Self::Connect { peer, .. } => message!(
                "peers.unreachable",
                "failed to reach node {node} at {address}",
                node = peer.id,
                address = peer.address
            ),
            Self::Refused { peer, .. } => message!(
                "peers.request-refused",
                "node {node} at {address} did not accept the request",
                node = peer.id,
                address = peer.address
            ),
            Self::Broken { peer, .. } => message!(
                "peers.no-response",
                "node {node} at {address} did not respond",
                node = peer.id,
                address = peer.address
            ),
        }
    }
}

impl ClientError {
    /// Whether the request can safely be sent elsewhere, because the peer certainly did not process it.
    pub fn is_safe_to_retry(&self) -> bool {
        !matches!(self, Self::Broken { .. })
    }
}

/// The protocol of a connection.
#[derive(Clone, Copy)]
pub(crate) enum Alpn {
    H2,
    Http1,
    Serial,
}

/// Connects to `peer` and verifies its identity. Each alternative address is tried after a short delay, or as soon as
/// an attempt fails. Returns the first connection that passes verification.
pub(crate) async fn dial(
    identity: &Identity,
    network: &Network,
    peer: Peer,
    alternatives: Vec<SocketAddr>,
    alpn: Alpn,
) -> Result<TlsStream<MonitoredSocket>, ConnectError> {
    let first_success = async {
        let attempt = |address| dial_at(identity, network, Peer { address, ..peer }, alpn);
        let mut attempts = FuturesUnordered::from_iter([attempt(peer.address)]);
        let mut delay = HEAD_START;
        for address in alternatives {
            if let Ok(Some(Ok(stream))) = timeout(delay, attempts.next()).await {
                return Ok(stream);
            }
            attempts.push(attempt(address));
            delay = NEXT_ADDRESS_DELAY;
        }
        let mut last_error = ConnectError::TimedOut;
        while let Some(result) = attempts.next().await {
            match result {
                Ok(stream) => return Ok(stream),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    };
    timeout(CONNECT_TIMEOUT, first_success)
        .await
        .unwrap_or(Err(ConnectError::TimedOut))
}

async fn dial_at(
    identity: &Identity,
    network: &Network,
    peer: Peer,
    alpn: Alpn,
) -> Result<TlsStream<MonitoredSocket>, ConnectError> {
    let config = match alpn {
        Alpn::H2 => &identity.configs.client_h2,
        Alpn::Http1 => &identity.configs.client_http1,
        Alpn::Serial => &identity.configs.client_serial,
    };
    let socket = network.connect(peer.address).await.map_err(ConnectError::Tcp)?;
    socket.set_nodelay(true).map_err(ConnectError::Tcp)?;
    TlsConnector::from(config.clone())
        .connect(
            server_name(peer.id),
            MonitoredSocket::new(socket, network.clone(), peer.address),
        )
        .await
        .map_err(ConnectError::Tls)
}
