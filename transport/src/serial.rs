//! Serial connections: each carries one invocation at a time, in HTTP/1.1, for half of what HTTP/2 costs.
//!
//! They have no pings. Instead, each lives only as long as an HTTP/2 connection between the same two nodes, which has them: at the
//! end that opened it ([`Client::serial`](crate::Client::serial)), and at the one that serves it, which this file is about.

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

use crate::{Stream, server::SHUTDOWN_GRACE};

/// Their protocol, by ALPN. Nodes that do not know it refuse the handshake. It promises that a connection which is closed in order instead of a
/// response has not taken the request.
pub(crate) const SERIAL: &[u8] = b"bramble-serial/1";

/// Most that a node opens, and most that it serves. Each takes some 12 kB at either end.
pub(crate) const MOST: usize = 256;

/// Serves a serial connection until it ends, or the future is dropped.
pub type SerialHost = Arc<dyn Fn(Box<dyn Stream>, SerialPeer) -> BoxFuture<'static, ()> + Send + Sync>;

/// The node at the other end of a serial connection. It was a member when the connection opened, and the host must
/// check again for each request.
#[derive(Debug)]
pub struct SerialPeer {
    /// The peer's id, verified by the handshake.
    pub id: NodeId,
    pub(crate) shutdown: CancellationToken,
}

impl SerialPeer {
    /// Returns when this node stops, with the time that a request in progress has left.
    pub async fn shutdown(&self) -> Duration {
        self.shutdown.cancelled().await;
        SHUTDOWN_GRACE
    }
}

/// The peers that have HTTP/2 connections to this node.
#[derive(Debug, Default)]
pub(crate) struct ConnectedPeers(Mutex<HashMap<NodeId, Weak<Connected>>>);

/// Shared by the HTTP/2 connections of one peer, and ends with the last of them.
#[derive(Debug, Default)]
pub(crate) struct Connected(CancellationToken);

impl Connected {
    /// Cuts the peer's serial connections.
    pub(crate) fn end(&self) {
        self.0.cancel();
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.end();
    }
}

impl ConnectedPeers {
    /// Notes an HTTP/2 connection of `peer`, until the result is dropped.
    pub(crate) fn enter(&self, peer: NodeId) -> Arc<Connected> {
        let mut all = self.0.lock();
        all.retain(|_, known| known.upgrade().is_some_and(|known| !known.0.is_cancelled()));
        let connected = all.get(&peer).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(peer, Arc::downgrade(&connected));
        connected
    }

    /// Has `host` serve a serial connection as long as its peer has one by HTTP/2.
    pub(crate) async fn serve(&self, mut stream: Box<dyn Stream>, peer: SerialPeer, host: &SerialHost) {
        let gone = {
            let all = self.0.lock();
            all.get(&peer.id).and_then(Weak::upgrade).map(|it| it.0.clone())
        };
        let Some(gone) = gone else {
            _ = stream.shutdown().await;
            return;
        };
        let shutdown = peer.shutdown.clone();
        let mut served = host(stream, peer);
        // When this node stops, idle HTTP/2 connections end at once, and calls in progress do not.
        if gone.run_until_cancelled(&mut served).await.is_none() && shutdown.is_cancelled() {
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
    async fn a_serial_connection_is_served_until_the_last_other_connection_of_its_peer_has_ended() {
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
        let _stranger = peers.enter(NodeId::from_number(2));
        assert!(
            serve(connect().await.unwrap()).now_or_never().is_some(),
            "its peer has no other"
        );

        let (first, second) = (peers.enter(id), peers.enter(id));
        let mut served = serve(connect().await.unwrap());
        assert!((&mut served).now_or_never().is_none());
        drop(first);
        assert!((&mut served).now_or_never().is_none());
        drop(second);
        assert!(served.now_or_never().is_some());
    }
}
