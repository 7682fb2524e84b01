//! The server side of serial connections, which carry one call at a time over HTTP/1.1 at half the cost of HTTP/2.
//!
//! Serial connections have no pings. Instead, both ends keep a serial connection open only while there is a live HTTP/2
//! connection between the same two nodes. See [`Client::open_serial`](crate::Client::open_serial) for the client side.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use api::NodeId;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio_util::sync::CancellationToken;

use crate::{Stream, limits::SHUTDOWN_GRACE};

/// The maximum number of serial connections in each direction. Each uses about 12 kB at either end.
pub(crate) const MAX_CONNECTIONS: usize = 256;

/// Serves a serial connection until it ends, or the future is dropped.
pub type SerialHost = Arc<dyn Fn(Box<dyn Stream>, SerialPeer) -> BoxFuture<'static, ()> + Send + Sync>;

/// The node at the other end of a serial connection. The node was a member when the connection opened, but the
/// [`SerialHost`] must check its membership again for each request.
#[derive(Debug)]
pub struct SerialPeer {
    /// The peer's id, verified by the handshake.
    pub id: NodeId,
    pub(crate) shutdown: CancellationToken,
}

impl SerialPeer {
    /// Waits for this node to shut down, and returns the grace period for requests in progress.
    pub async fn shutdown(&self) -> Duration {
        self.shutdown.cancelled().await;
        SHUTDOWN_GRACE
    }
}

/// The peers that have HTTP/2 connections to this node.
#[derive(Debug, Default)]
pub(crate) struct ConnectedPeers(Mutex<HashMap<NodeId, Weak<Connected>>>);

/// A guard that all HTTP/2 connections from one peer share. It is dropped when the last of them closes.
#[derive(Debug, Default)]
pub(crate) struct Connected(CancellationToken);

impl Connected {
    /// Closes the peer's serial connections.
    pub(crate) fn close(&self) {
        self.0.cancel();
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.close();
    }
}

impl ConnectedPeers {
    /// Registers an HTTP/2 connection from `peer` until the returned guard is dropped.
    pub(crate) fn register(&self, peer: NodeId) -> Arc<Connected> {
        let mut peers = self.0.lock();
        peers.retain(|_, entry| entry.upgrade().is_some_and(|entry| !entry.0.is_cancelled()));
        let connected = peers.get(&peer).and_then(Weak::upgrade).unwrap_or_default();
        peers.insert(peer, Arc::downgrade(&connected));
        connected
    }

    /// Runs the handler `host` on a serial connection for as long as the peer also has an HTTP/2 connection.
    pub(crate) async fn serve(&self, mut stream: Box<dyn Stream>, peer: SerialPeer, host: &SerialHost) {
        let disconnected = {
            let peers = self.0.lock();
            peers
                .get(&peer.id)
                .and_then(Weak::upgrade)
                .map(|connected| connected.0.clone())
        };
        let Some(disconnected) = disconnected else {
            _ = stream.shutdown().await;
            return;
        };
        let shutdown = peer.shutdown.clone();
        let mut served = host(stream, peer);
        // Idle HTTP/2 connections close immediately on shutdown, but calls in progress must be allowed to finish.
        if disconnected.run_until_cancelled(&mut served).await.is_none() && shutdown.is_cancelled() {
            served.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn serial_connection_closes_with_the_peers_last_http2_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host: SerialHost = Arc::new(|_, _| Box::pin(pending()));
        let (peers, id) = (ConnectedPeers::default(), NodeId::from_number(1));
        let connect = || TcpStream::connect(listener.local_addr().unwrap());
        let serve = |stream: TcpStream| {
            let peer = SerialPeer {
                id,
                shutdown: CancellationToken::new(),
            };
            Box::pin(peers.serve(Box::new(stream), peer, &host))
        };
        let _other_peer = peers.register(NodeId::from_number(2));
        assert!(
            serve(connect().await.unwrap()).now_or_never().is_some(),
            "the peer has no HTTP/2 connection"
        );

        let (first, second) = (peers.register(id), peers.register(id));
        let mut served = serve(connect().await.unwrap());
        assert!((&mut served).now_or_never().is_none());
        drop(first);
        assert!((&mut served).now_or_never().is_none());
        drop(second);
        assert!(served.now_or_never().is_some());
    }
}
