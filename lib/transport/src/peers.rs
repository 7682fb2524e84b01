//! The pool of HTTP/2 connections to one peer.
//!
//! The pool has a fixed number of slots, each holding at most one connection. A request uses the least busy connection,
//! and a new connection is opened only when all are busy. Concurrent requests share a single connection attempt, so if
//! the peer is unplugged, they time out together instead of one after another.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use h2::client::SendRequest;
use http::{Request, Response, uri::Authority};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Mutex as AsyncMutex, OwnedSemaphorePermit},
    time::{MissedTickBehavior, interval, sleep},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::debug;

use crate::{
    Body, BoxError, ClientError, ConnectError, Identity, Network, Peer, ResponseBody, Stream,
    dial::{Alpn, dial},
    exchange::{ExchangeError, exchange},
    limits::{
        CONNECTION_WINDOW, MAX_FRAME_BYTES, MAX_HEADER_LIST_BYTES, SEND_BUFFER, SHUTDOWN_GRACE, STREAM_WINDOW,
    },
    liveness::{Liveness, until_silent},
    verify::san_of,
};

/// The pool opens another connection once every open connection has this many pending requests.
const BUSY_THRESHOLD: u32 = 8;

/// Idle connections are closed after this long, because each uses about 50 kB at both ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// The connections to one peer.
#[derive(Debug)]
pub(crate) struct PeerPool {
    pub(crate) peer: Peer,
    /// The URI authority for requests to this peer.
    pub(crate) authority: Authority,
    /// Permanently cancels all traffic to this peer.
    pub(crate) cancel: CancellationToken,
    pub(crate) network: Network,
    /// The runtime for handshakes and connection tasks, or `None` to use the caller's runtime.
    runtime: Option<Handle>,
    /// The address reported by other nodes, if it differs from `peer.address`.
    reported: Mutex<Option<SocketAddr>>,
    /// The addresses at which this node has discovered the peer.
    discovered: Mutex<Vec<SocketAddr>>,
    slots: Vec<Slot>,
}

#[derive(Debug, Default)]
struct Slot {
    open: Mutex<Option<Arc<Connection>>>,
    opening: AsyncMutex<()>,
    /// The number of completed connection attempts.
    attempts: AtomicU64,
    last_error: Mutex<Option<ClientError>>,
}

struct Connection {
    sender: SendRequest<Bytes>,
    /// The number of requests that are waiting for response headers.
    busy: AtomicU32,
    /// Whether this connection has carried a request since the last idle check.
    used: AtomicBool,
    /// The liveness state shared with linked serial connections. It also records whether this connection has closed.
    liveness: Arc<Liveness>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("busy", &self.busy)
            .finish_non_exhaustive()
    }
}

/// Counts a request as pending on its connection until dropped.
struct BusyGuard(Arc<Connection>);

impl BusyGuard {
    fn new(connection: Arc<Connection>) -> Self {
        connection.busy.fetch_add(1, Ordering::Relaxed);
        connection.used.store(true, Ordering::Relaxed);
        Self(connection)
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, Ordering::Relaxed);
    }
}

impl PeerPool {
    pub(crate) fn new(
        peer: Peer,
        network: Network,
        runtime: Option<Handle>,
        connections: usize,
        cancel: CancellationToken,
    ) -> Self {
        Self {
            peer,
            authority: san_of(peer.id).parse().expect("a node's name is an authority"),
            cancel,
            network,
            runtime,
            reported: Mutex::default(),
            discovered: Mutex::default(),
            slots: std::iter::repeat_with(Slot::default).take(connections).collect(),
        }
    }

    /// Stores the peer's address as reported by another node.
    pub(crate) fn set_reported(&self, address: SocketAddr) {
        if address != self.peer.address {
            *self.reported.lock() = Some(address);
        }
    }

    pub(crate) fn set_discovered(&self, addresses: &[SocketAddr]) {
        *self.discovered.lock() = addresses.to_vec();
    }

    /// Returns the peer's other possible addresses. The address reported by other nodes comes first, so that forged
    /// discovery announcements cannot delay connecting to it.
    pub(crate) fn alternatives(&self) -> Vec<SocketAddr> {
        let reported = *self.reported.lock();
        let discovered = self.discovered.lock();
        let is_other = |address: &SocketAddr| *address != self.peer.address && Some(*address) != reported;
        reported
            .into_iter()
            .chain(discovered.iter().copied().filter(is_other))
            .collect()
    }

    /// Sends `request`. Retries once if the connection turns out to be closed before anything is sent.
    pub(crate) async fn send(
        self: &Arc<Self>,
        identity: &Arc<Identity>,
        mut request: Request<Body>,
    ) -> Result<Response<ResponseBody>, ClientError> {
        let peer = self.peer;
        let mut retried = false;
        loop {
            let connection = BusyGuard::new(self.connection(identity).await?);
            let source: BoxError = match exchange(connection.0.sender.clone(), request).await {
                Ok(response) => return Ok(response.map(ResponseBody::http2)),
                Err(ExchangeError::Unsent(unsent, _)) if !retried => {
                    self.remove(&connection.0);
                    retried = true;
                    request = *unsent;
                    continue;
                }
                Err(ExchangeError::Broken(source)) => {
                    let source = source.into();
                    return Err(ClientError::Broken { peer, source });
                }
                Err(ExchangeError::Unsent(_, error) | ExchangeError::Refused(error)) => error.into(),
            };
            let source = source.into();
            return Err(ClientError::Refused { peer, source });
        }
    }

    /// Opens a serial connection that holds `permit` and is linked to one of the pool's HTTP/2 connections.
    pub(crate) async fn open_serial(
        self: &Arc<Self>,
        identity: &Arc<Identity>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Box<dyn Stream>, BoxError> {
        let connection = self.connection(identity).await?;
        let (this, identity) = (self.clone(), identity.clone());
        let connect = async move {
            dial(
                &identity,
                &this.network,
                this.peer,
                this.alternatives(),
                Alpn::Serial,
            )
            .await
        };
        let mut stream = self.run_on_runtime(connect).await?;
        stream
            .get_mut()
            .0
            .link(connection.liveness.clone(), (connection, permit));
        Ok(Box::new(stream))
    }

    async fn run_on_runtime<T: Send + 'static>(
        &self,
        connect: impl Future<Output = Result<T, ConnectError>> + Send + 'static,
    ) -> Result<T, ConnectError> {
        let Some(runtime) = &self.runtime else {
            return connect.await;
        };
        let connected = AbortOnDropHandle::new(runtime.spawn(connect)).await;
        connected.map_err(|error| ConnectError::Http(error.into()))?
    }

    /// Returns the least busy connection, or opens a new one.
    async fn connection(self: &Arc<Self>, identity: &Arc<Identity>) -> Result<Arc<Connection>, ClientError> {
        let mut best: Option<Arc<Connection>> = None;
        let mut vacant = None;
        for slot in &self.slots {
            match slot.open() {
                Some(connection) => {
                    let load = connection.busy.load(Ordering::Relaxed);
                    if load == 0 {
                        return Ok(connection);
                    }
                    if best
                        .as_ref()
                        .is_none_or(|best| load < best.busy.load(Ordering::Relaxed))
                    {
                        best = Some(connection);
                    }
                }
                None => vacant = vacant.or(Some(slot)),
            }
        }
        match (best, vacant) {
            (Some(best), None) => Ok(best),
            (Some(best), Some(_)) if best.busy.load(Ordering::Relaxed) < BUSY_THRESHOLD => Ok(best),
            // Another request is opening the second connection, so use the first instead of waiting.
            (Some(best), Some(slot)) if slot.opening.try_lock().is_err() => Ok(best),
            // The `open` future is boxed, because it is rarely needed and would otherwise make every request's future
            // four times as large.
            (Some(best), Some(slot)) => Ok(Box::pin(self.open(slot, identity)).await.unwrap_or(best)),
            (None, Some(slot)) => Box::pin(self.open(slot, identity)).await,
            (None, None) => unreachable!("a slot is open or vacant"),
        }
    }

    /// Opens a connection in `slot`, or waits for the connection attempt that is already in progress.
    async fn open(
        self: &Arc<Self>,
        slot: &Slot,
        identity: &Arc<Identity>,
    ) -> Result<Arc<Connection>, ClientError> {
        let attempts = slot.attempts.load(Ordering::Acquire);
        let _guard = slot.opening.lock().await;
        if let Some(connection) = slot.open() {
            return Ok(connection);
        }
        if slot.attempts.load(Ordering::Acquire) != attempts
            && let Some(error) = slot.last_error.lock().clone()
        {
            return Err(error);
        }
        let opened = self
            .run_on_runtime(self.clone().connect(identity.clone()))
            .await
            .map_err(|source| ClientError::Connect {
                peer: self.peer,
                source: Arc::new(source),
            });
        *slot.last_error.lock() = opened.as_ref().err().cloned();
        slot.attempts.fetch_add(1, Ordering::Release);
        let connection = opened?;
        *slot.open.lock() = Some(connection.clone());
        Ok(connection)
    }

    async fn connect(self: Arc<Self>, identity: Arc<Identity>) -> Result<Arc<Connection>, ConnectError> {
        let stream = tokio::select! {
            () = self.cancel.cancelled() => return Err(ConnectError::Blocked),
            stream = dial(&identity, &self.network, self.peer, self.alternatives(), Alpn::H2) => stream?,
        };
        let liveness = Arc::new(Liveness {
            activity: stream.get_ref().0.activity(),
            is_closed: AtomicBool::new(false),
            cancel: self.cancel.child_token(),
        });
        let (sender, mut driver) = h2::client::Builder::new()
            .enable_push(false)
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_send_buffer_size(SEND_BUFFER)
            .max_frame_size(MAX_FRAME_BYTES)
            .max_header_list_size(MAX_HEADER_LIST_BYTES)
            .handshake::<_, Bytes>(stream)
            .await
            .map_err(|error| ConnectError::Http(error.into()))?;
        let pings = driver.ping_pong().expect("it is requested only once");
        let connection = Arc::new(Connection {
            sender,
            busy: AtomicU32::new(0),
            used: AtomicBool::new(true),
            liveness: liveness.clone(),
        });
        let (pool, weak, cancel) = (
            Arc::downgrade(&self),
            Arc::downgrade(&connection),
            self.cancel.clone(),
        );
        let peer = self.peer.id;
        tokio::spawn(async move {
            let mut driver = Box::pin(driver);
            let mut silent = Box::pin(until_silent(&liveness.activity, pings));
            let mut idle_check = interval(IDLE_TIMEOUT);
            idle_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
            idle_check.tick().await;
            let may_be_stopping = loop {
                tokio::select! {
                    ended = driver.as_mut() => {
                        if let Err(error) = ended {
                            debug!(%peer, %error, "a connection was lost");
                        }
                        break true;
                    }
                    () = cancel.cancelled() => {
                        debug!(%peer, "closed a connection to a blocked node");
                        break false;
                    }
                    () = silent.as_mut() => {
                        debug!(%peer, "a connection timed out");
                        break false;
                    }
                    // After removal from the pool, the connection closes when its last request and serial connection
                    // finish.
                    _ = idle_check.tick() => {
                        if weak.upgrade().is_none_or(|connection| connection.is_idle()) {
                            remove_weak(&pool, &weak);
                        }
                    }
                }
            };
            liveness.is_closed.store(true, Ordering::Release);
            remove_weak(&pool, &weak);
            drop((driver, silent));
            if may_be_stopping {
                // Give a peer that is shutting down time to finish the calls on its serial connections.
                sleep(SHUTDOWN_GRACE).await;
            }
            liveness.cancel.cancel();
        });
        Ok(connection)
    }

    /// Removes `connection` from the pool, so that the next request opens a new one.
    fn remove(&self, connection: &Arc<Connection>) {
        for slot in &self.slots {
            let mut open = slot.open.lock();
            if open.as_ref().is_some_and(|open| Arc::ptr_eq(open, connection)) {
                *open = None;
            }
        }
    }
}

fn remove_weak(pool: &Weak<PeerPool>, connection: &Weak<Connection>) {
    if let (Some(pool), Some(connection)) = (pool.upgrade(), connection.upgrade()) {
        pool.remove(&connection);
    }
}

impl Slot {
    fn open(&self) -> Option<Arc<Connection>> {
        let open = self.open.lock();
        open.as_ref()
            .filter(|connection| !connection.liveness.is_closed.load(Ordering::Acquire))
            .cloned()
    }
}

impl Connection {
    /// Whether there was no request since the last check and none is in progress.
    fn is_idle(&self) -> bool {
        !self.used.swap(false, Ordering::Relaxed) && self.busy.load(Ordering::Relaxed) == 0
    }
}
