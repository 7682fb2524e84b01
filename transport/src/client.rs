//! The client side: requests to other nodes over pooled connections.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use api::{Message, NodeId, ToMessage, message};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::{Request, Response, Uri, uri::Scheme};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::{
    Answer, Body, BoxError, Identity, Network, Stream,
    guarded::{Guarded, hold},
    liveness::Watched,
    peers::PeerPool,
    serial,
    verify::{san_of, server_name},
};

/// Time limit for connecting to a peer, TCP and TLS together. A node that is up answers within milliseconds; the
/// worst case seen is half a second of handshake on a busy Pi 2.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// How long a peer's first address is tried alone, and the delay before each further one.
const HEAD_START: Duration = Duration::from_millis(300);
const NEXT_ADDRESS: Duration = Duration::from_millis(100);

/// The maximum number of discovered addresses that are tried for one peer.
const MAX_SEEN: usize = 8;

/// The timeout for checking that a peer is alive.
const THERE_LIMIT: Duration = Duration::from_millis(1500);

/// A path that no node serves. Any response proves that the peer is alive.
const NOWHERE: &str = "/v1/there";

/// HTTP/2 connections to one peer for small calls. Each is one task at either end, so that two keep two cores busy;
/// the second opens only when the first is busy enough.
const CALL_CONNECTIONS: usize = 2;

/// A node and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The expected node: the connection is refused if another key answers.
    pub id: NodeId,
    /// The address of its node-to-node port.
    pub address: SocketAddr,
}

/// Why a peer could not be reached.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Nothing listens there, or the network rejects the connection.
    #[error("failed to connect")]
    Tcp(#[source] std::io::Error),
    /// Another node answers, or we are rejected.
    #[error("the TLS handshake failed")]
    Tls(#[source] std::io::Error),
    /// The HTTP connection could not be set up.
    #[error("the HTTP handshake failed")]
    Http(#[source] BoxError),
    /// It is blocked ([`Client::block`]).
    #[error("the node was removed from the bramble")]
    Blocked,
    /// The time limit is over.
    #[error("no response within {} s", CONNECT_LIMIT.as_secs())]
    TimedOut,
}

/// Why a request got no response.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum ClientError {
    /// No connection: nothing was sent.
    Connect {
        /// The peer.
        peer: Peer,
        /// The cause.
        #[source]
        source: Arc<ConnectError>,
    },
    /// The peer refused the request without processing it.
    NotTaken {
        /// The peer.
        peer: Peer,
        /// The cause.
        #[source]
        source: Arc<dyn std::error::Error + Send + Sync>,
    },
    /// The connection broke, or the peer gave up, after the request was sent: it may have been processed.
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
            Self::NotTaken { peer, .. } => message!(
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
    /// Whether the peer certainly did not process the request, so that it may be sent elsewhere.
    pub fn nothing_was_begun(&self) -> bool {
        !matches!(self, Self::Broken { .. })
    }
}

/// Sends requests to other nodes. Cheap to clone; clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    identity: Arc<Identity>,
    network: Network,
    pools: Arc<RwLock<Pools>>,
    connections_per_peer: usize,
    runtime: Option<Handle>,
    /// Places for serial connections.
    serial: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Pools {
    open: HashMap<NodeId, Arc<PeerPool>>,
    /// Blocked nodes. None of them has an open pool.
    blocked: BTreeSet<NodeId>,
    /// The addresses at which this node saw others, the best first.
    seen: HashMap<NodeId, Vec<SocketAddr>>,
}

impl Pools {
    fn seen(&self, node: NodeId) -> &[SocketAddr] {
        self.seen.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Replaces the peer's address by the one seen from here, if any, which is more reliable: a node on two networks
    /// is reported with one address only.
    fn placed(&self, peer: Peer) -> Peer {
        let address = self.seen(peer.id).first().copied().unwrap_or(peer.address);
        Peer { address, ..peer }
    }
}

impl Client {
    /// Creates a client for calls, with a separate connection pool.
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            identity,
            network: Network::default(),
            pools: Arc::default(),
            connections_per_peer: CALL_CONNECTIONS,
            runtime: None,
            serial: Arc::new(Semaphore::new(serial::MOST)),
        }
    }

    /// Creates a client for bulk transfers (images, snapshots). It has a separate connection to each peer, so that it
    /// does not delay calls and heartbeats.
    pub fn bulk(identity: Arc<Identity>) -> Self {
        Self {
            connections_per_peer: 1,
            ..Self::new(identity)
        }
    }

    /// Uses this network.
    #[must_use]
    pub fn over(self, network: &Network) -> Self {
        Self {
            network: network.clone(),
            ..self
        }
    }

    /// Makes its handshakes and drives its HTTP/2 connections on `runtime`, on whichever its requests are made.
    #[must_use]
    pub fn driven_by(self, runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..self
        }
    }

    /// The id of this node, which sends the requests.
    pub fn id(&self) -> NodeId {
        self.identity.id()
    }

    /// Blocks these nodes and unblocks all others: open connections to blocked nodes are cut at once, whatever they
    /// carry, and requests to them fail.
    pub fn block(&self, nodes: &BTreeSet<NodeId>) {
        let mut pools = self.pools.write();
        if pools.blocked == *nodes {
            return;
        }
        pools.blocked.clone_from(nodes);
        for node in nodes {
            if let Some(pool) = pools.open.remove(node) {
                pool.cut.cancel();
            }
        }
    }

    /// Unblocks this node.
    pub fn unblock(&self, node: NodeId) {
        let mut pools = self.pools.write();
        pools.blocked.remove(&node);
    }

    /// Tries `node` at these addresses first from now on, and then at the address in the request.
    pub fn seen_at(&self, node: NodeId, addresses: &[SocketAddr]) {
        let addresses = &addresses[..addresses.len().min(MAX_SEEN)];
        let mut pools = self.pools.write();
        if let Some(pool) = pools.open.get(&node) {
            pool.set_seen(addresses);
        }
        if addresses.is_empty() {
            pools.seen.remove(&node);
        } else {
            pools.seen.insert(node, addresses.to_vec());
        }
    }

    /// Sends `request`, whose URI is a plain path such as `/v1/sync`, to `peer`. There is no time limit for an
    /// answer; a dead peer is noticed within seconds.
    ///
    /// # Errors
    /// [`ClientError`]; see [`ClientError::nothing_was_begun`].
    pub async fn request(
        &self,
        peer: Peer,
        mut request: Request<Body>,
    ) -> Result<Response<Answer>, ClientError> {
        let pool = self.pool(peer)?;
        let mut parts = std::mem::take(request.uri_mut()).into_parts();
        parts.scheme = Some(Scheme::HTTPS);
        parts.authority = Some(pool.authority.clone());
        *request.uri_mut() = Uri::from_parts(parts).expect("scheme, authority and path are an address");
        pool.send(&self.identity, request).await
    }

    /// Whether `peer` answers anything at all within a moment.
    pub async fn is_there(&self, peer: Peer) -> bool {
        let request = Request::get(NOWHERE).body(Body::empty());
        let answer = self.request(peer, request.expect("a constant path"));
        matches!(timeout(THERE_LIMIT, answer).await, Ok(Ok(_)))
    }

    /// Opens a serial connection to `peer`; `None` if it takes none, or one of the two has as many as it may. Reading it fails
    /// within seconds when the peer is dead, and at once when it is blocked.
    pub async fn serial(&self, peer: Peer) -> Option<Box<dyn Stream>> {
        let place = self.serial.clone().try_acquire_owned().ok()?;
        let opened = self.pool(peer).ok()?.serial(&self.identity, place).await;
        opened
            .inspect_err(|error| debug!(error, "no serial connection"))
            .ok()
    }

    /// Sends `request`, which asks for an upgrade, to `peer`: over a separate HTTP/1.1 connection. After a 101,
    /// `hyper::upgrade::on(answer)` returns that connection.
    ///
    /// # Errors
    /// [`ClientError`]; see [`ClientError::nothing_was_begun`].
    pub async fn upgrade(
        &self,
        peer: Peer,
        mut request: Request<Body>,
    ) -> Result<Response<Answer>, ClientError> {
        let pool = self.pool(peer)?;
        let (peer, cut) = (pool.peer, pool.cut.clone());
        let unreachable = |source| unreachable(peer, source);
        let connect = async {
            let mut stream = dial(
                &self.identity,
                &pool.network,
                peer,
                pool.alternatives(),
                Alpn::Http1,
            )
            .await?;
            let socket = hold(stream.socket()).map_err(ConnectError::Tcp)?;
            let (stream, guard) = Guarded::new(stream, socket);
            tokio::spawn(async move {
                tokio::select! {
                    () = guard.gone() => {}
                    () = cut.cancelled() => guard.cut(),
                }
            });
            let (sender, connection) = http1::handshake(TokioIo::new(stream))
                .await
                .map_err(|error| ConnectError::Http(error.into()))?;
            Ok((sender, connection))
        };
        let (mut sender, connection) = timeout(CONNECT_LIMIT, connect)
            .await
            .unwrap_or(Err(ConnectError::TimedOut))
            .map_err(unreachable)?;
        // Ends with the connection, or once it is handed over.
        tokio::spawn(connection.with_upgrades());
        let name = san_of(peer.id)
            .try_into()
            .expect("a node's name is a header's value");
        request.headers_mut().insert(http::header::HOST, name);
        let answer = sender.send_request(request).await;
        answer
            .map(|answer| answer.map(Answer::http1))
            .map_err(|source| ClientError::Broken {
                peer,
                source: Arc::new(source),
            })
    }

    /// The connections to `peer`; new ones if its address changed.
    fn pool(&self, peer: Peer) -> Result<Arc<PeerPool>, ClientError> {
        {
            let pools = self.pools.read();
            let placed = pools.placed(peer);
            if let Some(pool) = pools.open.get(&peer.id).filter(|pool| pool.peer == placed) {
                pool.tell(peer.address);
                return Ok(pool.clone());
            }
        }
        let mut pools = self.pools.write();
        let told = peer.address;
        let peer = pools.placed(peer);
        if pools.blocked.contains(&peer.id) {
            return Err(unreachable(peer, ConnectError::Blocked));
        }
        let cut = match pools.open.get(&peer.id) {
            Some(pool) if pool.peer == peer => return Ok(pool.clone()),
            // Requests still in progress to the old address are cut along with the rest.
            Some(pool) => pool.cut.clone(),
            None => CancellationToken::new(),
        };
        let pool = Arc::new(PeerPool::new(
            peer,
            self.network.clone(),
            self.runtime.clone(),
            self.connections_per_peer,
            cut,
        ));
        pool.tell(told);
        pool.set_seen(pools.seen(peer.id));
        pools.open.insert(peer.id, pool.clone());
        Ok(pool)
    }
}

fn unreachable(peer: Peer, source: ConnectError) -> ClientError {
    ClientError::Connect {
        peer,
        source: Arc::new(source),
    }
}

/// The protocol of a connection.
#[derive(Clone, Copy)]
pub(crate) enum Alpn {
    H2,
    Http1,
    Serial,
}

/// Connects to `peer` and verifies its identity. Each alternative address is tried after a moment, or as soon as an attempt
/// fails. The first one that proves to be the peer is used.
pub(crate) async fn dial(
    identity: &Identity,
    network: &Network,
    peer: Peer,
    alternatives: Vec<SocketAddr>,
    alpn: Alpn,
) -> Result<TlsStream<Watched>, ConnectError> {
    let any = async {
        let attempt = |address| dial_at(identity, network, Peer { address, ..peer }, alpn);
        let mut attempts = FuturesUnordered::from_iter([attempt(peer.address)]);
        let mut delay = HEAD_START;
        for address in alternatives {
            if let Ok(Some(Ok(stream))) = timeout(delay, attempts.next()).await {
                return Ok(stream);
            }
            attempts.push(attempt(address));
            delay = NEXT_ADDRESS;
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
    timeout(CONNECT_LIMIT, any)
        .await
        .unwrap_or(Err(ConnectError::TimedOut))
}

async fn dial_at(
    identity: &Identity,
    network: &Network,
    peer: Peer,
    alpn: Alpn,
) -> Result<TlsStream<Watched>, ConnectError> {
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
            Watched::new(socket, network.clone(), peer.address),
        )
        .await
        .map_err(ConnectError::Tls)
}
