//! The client side: requests to other nodes over pooled connections.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use api::NodeId;
use http::{Request, Response, Uri, uri::Scheme};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::{
    Body, ClientError, ConnectError, Identity, Network, Peer, ResponseBody, Stream,
    dial::{Alpn, CONNECT_TIMEOUT, dial},
    guarded::{Guarded, duplicate_fd},
    peers::PeerPool,
    serial,
    verify::san_of,
};

/// The maximum number of discovered addresses that are tried for one peer.
const MAX_DISCOVERED_ADDRESSES: usize = 8;

/// The timeout for checking that a peer is alive.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The path for liveness probes. No node serves it, but even an error response proves that the peer is alive.
const PROBE_PATH: &str = "/v1/there";

/// The number of HTTP/2 connections per peer for small calls. Each runs as one task at either end, so two connections
/// can use two cores. The second opens only when the first is busy.
const CALL_CONNECTIONS: usize = 2;

/// Sends requests to other nodes. Cheap to clone; clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    identity: Arc<Identity>,
    network: Network,
    pools: Arc<RwLock<Pools>>,
    connections_per_peer: usize,
    runtime: Option<Handle>,
    /// Limits the number of serial connections, which carry one request at a time.
    serial_permits: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Pools {
    open: HashMap<NodeId, Arc<PeerPool>>,
    /// The nodes that this client refuses to contact. None of them has an open connection pool.
    blocked: BTreeSet<NodeId>,
    /// The addresses at which this node discovered each peer, best first.
    discovered: HashMap<NodeId, Vec<SocketAddr>>,
}

impl Pools {
    fn discovered(&self, node: NodeId) -> &[SocketAddr] {
        self.discovered.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Replaces the peer's address with the locally discovered address, if there is one. The reported address is less
    /// reliable, because a node on two networks is reported with only one of its addresses.
    fn with_best_address(&self, peer: Peer) -> Peer {
        let address = self.discovered(peer.id).first().copied().unwrap_or(peer.address);
        Peer { address, ..peer }
    }
}

impl Client {
    /// Creates a client for calls and other small requests. The client has its own connection pool.
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            identity,
            network: Network::default(),
            pools: Arc::default(),
            connections_per_peer: CALL_CONNECTIONS,
            runtime: None,
            serial_permits: Arc::new(Semaphore::new(serial::MAX_CONNECTIONS)),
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

    /// Sets the network to connect over.
    #[must_use]
    pub fn with_network(self, network: &Network) -> Self {
        Self {
            network: network.clone(),
            ..self
        }
    }

    /// Runs handshakes and HTTP/2 connections on `runtime`, regardless of which runtime sends the requests.
    #[must_use]
    pub fn with_runtime(self, runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..self
        }
    }

    /// Returns the local node's id.
    pub fn id(&self) -> NodeId {
        self.identity.id()
    }

    /// Blocks `nodes` and unblocks all others. Connections to a blocked node are closed immediately, even if they are
    /// in use, and new requests to it fail.
    pub fn block(&self, nodes: &BTreeSet<NodeId>) {
        let mut pools = self.pools.write();
        if pools.blocked == *nodes {
            return;
        }
        pools.blocked.clone_from(nodes);
        for node in nodes {
            if let Some(pool) = pools.open.remove(node) {
                pool.cancel.cancel();
            }
        }
    }

    /// Unblocks `node`.
    pub fn unblock(&self, node: NodeId) {
        let mut pools = self.pools.write();
        pools.blocked.remove(&node);
    }

    /// Sets the addresses at which `node` was discovered. The first one takes priority over the address that callers
    /// pass with a request.
    pub fn set_discovered_addresses(&self, node: NodeId, addresses: &[SocketAddr]) {
        let addresses = &addresses[..addresses.len().min(MAX_DISCOVERED_ADDRESSES)];
        let mut pools = self.pools.write();
        if let Some(pool) = pools.open.get(&node) {
            pool.set_discovered(addresses);
        }
        if addresses.is_empty() {
            pools.discovered.remove(&node);
        } else {
            pools.discovered.insert(node, addresses.to_vec());
        }
    }

    /// Sends `request` to `peer`. The URI must be a plain path, such as `/v1/sync`. There is no response timeout, but a
    /// dead peer is detected within seconds.
    ///
    /// # Errors
    /// [`ClientError`]; see [`ClientError::is_safe_to_retry`].
    pub async fn request(
        &self,
        peer: Peer,
        mut request: Request<Body>,
    ) -> Result<Response<ResponseBody>, ClientError> {
        let pool = self.pool(peer)?;
        let mut parts = std::mem::take(request.uri_mut()).into_parts();
        parts.scheme = Some(Scheme::HTTPS);
        parts.authority = Some(pool.authority.clone());
        *request.uri_mut() = Uri::from_parts(parts).expect("scheme, authority and path are an address");
        pool.send(&self.identity, request).await
    }

    /// Returns whether `peer` responds to a probe within 1.5 seconds.
    pub async fn is_reachable(&self, peer: Peer) -> bool {
        let request = Request::get(PROBE_PATH).body(Body::empty());
        let response = self.request(peer, request.expect("a constant path"));
        matches!(timeout(PROBE_TIMEOUT, response).await, Ok(Ok(_)))
    }

    /// Returns the port of `peer`'s portal, unless it is unreachable.
    pub async fn http_port(&self, peer: Peer) -> Option<u16> {
        use api::leader::sync::{HTTP_PORT_HEADER, KNOWN_ROUTES_PATH};

        let request = Request::get(KNOWN_ROUTES_PATH).body(Body::empty()).ok()?;
        let response = timeout(PROBE_TIMEOUT, self.request(peer, request))
            .await
            .ok()?
            .ok()?;
        response
            .headers()
            .get(HTTP_PORT_HEADER)?
            .to_str()
            .ok()?
            .parse()
            .ok()
    }

    /// Opens a serial (one request at a time) connection to `peer`. Returns `None` if the peer does not accept serial
    /// connections, or if either node already has the maximum number. Reads fail within seconds if the peer dies, and
    /// immediately if this node blocks the peer.
    pub async fn open_serial(&self, peer: Peer) -> Option<Box<dyn Stream>> {
        let permit = self.serial_permits.clone().try_acquire_owned().ok()?;
        let opened = self.pool(peer).ok()?.open_serial(&self.identity, permit).await;
        opened
            .inspect_err(|error| debug!(error, "no serial connection"))
            .ok()
    }

    /// Sends an upgrade request to `peer` over a separate HTTP/1.1 connection. After a 101,
    /// `hyper::upgrade::on(response)` returns that connection.
    ///
    /// # Errors
    /// [`ClientError`]; see [`ClientError::is_safe_to_retry`].
    pub async fn upgrade(
        &self,
        peer: Peer,
        mut request: Request<Body>,
    ) -> Result<Response<ResponseBody>, ClientError> {
        let pool = self.pool(peer)?;
        let (peer, cancel) = (pool.peer, pool.cancel.clone());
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
            let socket = duplicate_fd(stream.socket()).map_err(ConnectError::Tcp)?;
            let (stream, guard) = Guarded::new(stream, socket);
            tokio::spawn(async move {
                tokio::select! {
                    () = guard.dropped() => {}
                    () = cancel.cancelled() => guard.close(),
                }
            });
            let (sender, connection) = http1::handshake(TokioIo::new(stream))
                .await
                .map_err(|error| ConnectError::Http(error.into()))?;
            Ok((sender, connection))
        };
        let (mut sender, connection) = timeout(CONNECT_TIMEOUT, connect)
            .await
            .unwrap_or(Err(ConnectError::TimedOut))
            .map_err(unreachable)?;
        // The task exits when the connection is closed or upgraded.
        tokio::spawn(connection.with_upgrades());
        let name = san_of(peer.id)
            .try_into()
            .expect("a node's name is a header's value");
        request.headers_mut().insert(http::header::HOST, name);
        let response = sender.send_request(request).await;
        response
            .map(|response| response.map(ResponseBody::http1))
            .map_err(|source| ClientError::Broken {
                peer,
                source: Arc::new(source),
            })
    }

    /// Returns the connection pool for `peer`, replacing it if the peer's address has changed.
    fn pool(&self, peer: Peer) -> Result<Arc<PeerPool>, ClientError> {
        {
            let pools = self.pools.read();
            let resolved = pools.with_best_address(peer);
            if let Some(pool) = pools.open.get(&peer.id).filter(|pool| pool.peer == resolved) {
                pool.set_reported(peer.address);
                return Ok(pool.clone());
            }
        }
        let mut pools = self.pools.write();
        let reported = peer.address;
        let peer = pools.with_best_address(peer);
        if pools.blocked.contains(&peer.id) {
            return Err(unreachable(peer, ConnectError::Blocked));
        }
        let cancel = match pools.open.get(&peer.id) {
            Some(pool) if pool.peer == peer => return Ok(pool.clone()),
            // Reuse the old pool's cancellation token, so that blocking the peer also aborts requests to its old
            // address.
            Some(pool) => pool.cancel.clone(),
            None => CancellationToken::new(),
        };
        let pool = Arc::new(PeerPool::new(
            peer,
            self.network.clone(),
            self.runtime.clone(),
            self.connections_per_peer,
            cancel,
        ));
        pool.set_reported(reported);
        pool.set_discovered(pools.discovered(peer.id));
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
