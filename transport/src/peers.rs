//! The pool of HTTP/2 connections to one peer.
//!
//! Each slot holds at most one connection. A request uses the least busy connection, and another is opened only when
//! all are busy. Concurrent requests share a single connection attempt, so with an unplugged peer they time out
//! together instead of one after another.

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
    Answer, Body, BoxError, ClientError, ConnectError, Identity, Network, Peer, Stream,
    client::{Alpn, dial},
    exchange::{Unanswered, exchange},
    liveness::{Anchor, until_silent},
    server::{CONNECTION_WINDOW, FRAME, MAX_HEADER_LIST_BYTES, SEND_BUFFER, SHUTDOWN_GRACE, STREAM_WINDOW},
    verify::san_of,
};

/// The number of pending requests on a connection at which another connection is opened.
const BUSY: u32 = 8;

/// Idle connections are closed after this long, because each uses about 50 kB at both ends.
const IDLE_LIMIT: Duration = Duration::from_secs(90);

/// The connections to one peer.
#[derive(Debug)]
pub(crate) struct PeerPool {
    pub(crate) peer: Peer,
    /// The URI authority for requests to this peer.
    pub(crate) authority: Authority,
    /// Permanently cancels all traffic to this peer.
    pub(crate) cut: CancellationToken,
    pub(crate) network: Network,
    /// The runtime for handshakes and connection tasks, or `None` to use the caller's runtime.
    runtime: Option<Handle>,
    /// The address reported by other nodes, if it differs from `peer.address`.
    told: Mutex<Option<SocketAddr>>,
    /// The addresses at which this node has discovered the peer.
    seen: Mutex<Vec<SocketAddr>>,
    slots: Vec<Slot>,
}

#[derive(Debug, Default)]
struct Slot {
    open: Mutex<Option<Arc<Connection>>>,
    opening: AsyncMutex<()>,
    /// The number of completed connection attempts.
    attempts: AtomicU64,
    failure: Mutex<Option<ClientError>>,
}

struct Connection {
    sender: SendRequest<Bytes>,
    /// The number of requests that are waiting for response headers.
    busy: AtomicU32,
    /// Whether a request was made since the last check.
    used: AtomicBool,
    /// Shared with serial connections. Also records whether this connection has closed.
    anchor: Arc<Anchor>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("busy", &self.busy)
            .finish_non_exhaustive()
    }
}

/// Counts a request as pending on its connection until dropped.
struct Busy(Arc<Connection>);

impl Busy {
    fn on(connection: Arc<Connection>) -> Self {
        connection.busy.fetch_add(1, Ordering::Relaxed);
        connection.used.store(true, Ordering::Relaxed);
        Self(connection)
    }
}

impl Drop for Busy {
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
        cut: CancellationToken,
    ) -> Self {
        Self {
            peer,
            authority: san_of(peer.id).parse().expect("a node's name is an authority"),
            cut,
            network,
            runtime,
            told: Mutex::default(),
            seen: Mutex::default(),
            slots: std::iter::repeat_with(Slot::default).take(connections).collect(),
        }
    }

    /// Stores the address reported by another node.
    pub(crate) fn tell(&self, address: SocketAddr) {
        if address != self.peer.address {
            *self.told.lock() = Some(address);
        }
    }

    pub(crate) fn set_seen(&self, addresses: &[SocketAddr]) {
        *self.seen.lock() = addresses.to_vec();
    }

    /// Returns the other addresses where the peer may be. The reported one comes first, so that forged discoveries cannot
    /// delay it.
    pub(crate) fn alternatives(&self) -> Vec<SocketAddr> {
        let told = *self.told.lock();
        let seen = self.seen.lock();
        let is_other = |address: &SocketAddr| *address != self.peer.address && Some(*address) != told;
        told.into_iter()
            .chain(seen.iter().copied().filter(is_other))
            .collect()
    }

    /// Sends `request`. Retries once if the connection turns out to be closed before anything is sent.
    pub(crate) async fn send(
        self: &Arc<Self>,
        identity: &Arc<Identity>,
        mut request: Request<Body>,
    ) -> Result<Response<Answer>, ClientError> {
        let peer = self.peer;
        let mut ended_before = false;
        loop {
            let connection = Busy::on(self.connection(identity).await?);
            let source: BoxError = match exchange(connection.0.sender.clone(), request).await {
                Ok(answer) => return Ok(answer.map(Answer::http2)),
                Err(Unanswered::Untouched(untouched, _)) if !ended_before => {
                    self.forget(&connection.0);
                    ended_before = true;
                    request = *untouched;
                    continue;
                }
                Err(Unanswered::Broken(source)) => {
                    let source = source.into();
                    return Err(ClientError::Broken { peer, source });
                }
                Err(Unanswered::Untouched(_, error) | Unanswered::NotTaken(error)) => error.into(),
            };
            let source = source.into();
            return Err(ClientError::NotTaken { peer, source });
        }
    }

    /// Opens a serial connection that holds `permit` and is linked to one of the pool's HTTP/2 connections.
    pub(crate) async fn serial(
        self: &Arc<Self>,
        identity: &Arc<Identity>,
        place: OwnedSemaphorePermit,
    ) -> Result<Box<dyn Stream>, BoxError> {
        let connection = self.connection(identity).await?;
        let (this, identity) = (self.clone(), identity.clone());
        let dialled = async move {
            dial(
                &identity,
                &this.network,
                this.peer,
                this.alternatives(),
                Alpn::Serial,
            )
            .await
        };
        let mut stream = self.on_its_runtime(dialled).await?;
        stream
            .get_mut()
            .0
            .tie(connection.anchor.clone(), (connection, place));
        Ok(Box::new(stream))
    }

    async fn on_its_runtime<T: Send + 'static>(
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
            (Some(best), Some(_)) if best.busy.load(Ordering::Relaxed) < BUSY => Ok(best),
            // Another request is opening the second connection, so use the first instead of waiting.
            (Some(best), Some(slot)) if slot.opening.try_lock().is_err() => Ok(best),
            // Boxed, because it is rare and would make every request's future four times as large.
            (Some(best), Some(slot)) => Ok(Box::pin(self.open(slot, identity)).await.unwrap_or(best)),
            (None, Some(slot)) => Box::pin(self.open(slot, identity)).await,
            (None, None) => unreachable!("a slot is open or vacant"),
        }
    }

    /// Opens `slot`, or waits for the attempt that is already in progress.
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
            && let Some(error) = slot.failure.lock().clone()
        {
            return Err(error);
        }
        let opened = self
            .on_its_runtime(self.clone().connect(identity.clone()))
            .await
            .map_err(|source| ClientError::Connect {
                peer: self.peer,
                source: Arc::new(source),
            });
        *slot.failure.lock() = opened.as_ref().err().cloned();
        slot.attempts.fetch_add(1, Ordering::Release);
        let connection = opened?;
        *slot.open.lock() = Some(connection.clone());
        Ok(connection)
    }

    async fn connect(self: Arc<Self>, identity: Arc<Identity>) -> Result<Arc<Connection>, ConnectError> {
        let stream = tokio::select! {
            () = self.cut.cancelled() => return Err(ConnectError::Blocked),
            stream = dial(&identity, &self.network, self.peer, self.alternatives(), Alpn::H2) => stream?,
        };
        let anchor = Arc::new(Anchor {
            arrived: stream.get_ref().0.arrived(),
            has_ended: AtomicBool::new(false),
            cut: self.cut.child_token(),
        });
        let (sender, mut driver) = h2::client::Builder::new()
            .enable_push(false)
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_send_buffer_size(SEND_BUFFER)
            .max_frame_size(FRAME)
            .max_header_list_size(MAX_HEADER_LIST_BYTES)
            .handshake::<_, Bytes>(stream)
            .await
            .map_err(|error| ConnectError::Http(error.into()))?;
        let pings = driver.ping_pong().expect("it is requested only once");
        let connection = Arc::new(Connection {
            sender,
            busy: AtomicU32::new(0),
            used: AtomicBool::new(true),
            anchor: anchor.clone(),
        });
        let (pool, weak, cut) = (
            Arc::downgrade(&self),
            Arc::downgrade(&connection),
            self.cut.clone(),
        );
        let peer = self.peer.id;
        tokio::spawn(async move {
            let mut driver = Box::pin(driver);
            let mut silent = Box::pin(until_silent(&anchor.arrived, pings));
            let mut look = interval(IDLE_LIMIT);
            look.set_missed_tick_behavior(MissedTickBehavior::Delay);
            look.tick().await;
            let may_be_stopping = loop {
                tokio::select! {
                    ended = driver.as_mut() => {
                        if let Err(error) = ended {
                            debug!(%peer, %error, "a connection was lost");
                        }
                        break true;
                    }
                    () = cut.cancelled() => {
                        debug!(%peer, "closed a connection to a blocked node");
                        break false;
                    }
                    () = silent.as_mut() => {
                        debug!(%peer, "a connection timed out");
                        break false;
                    }
                    // After removal from the pool, the connection closes when its last request and serial connection
                    // finish.
                    _ = look.tick() => {
                        if weak.upgrade().is_none_or(|connection| connection.is_idle()) {
                            forget_weak(&pool, &weak);
                        }
                    }
                }
            };
            anchor.has_ended.store(true, Ordering::Release);
            forget_weak(&pool, &weak);
            drop((driver, silent));
            if may_be_stopping {
                // Give a peer that is shutting down time to finish the calls on its serial connections.
                sleep(SHUTDOWN_GRACE).await;
            }
            anchor.cut.cancel();
        });
        Ok(connection)
    }

    /// Removes `connection` from the pool, so that the next request opens a new one.
    fn forget(&self, connection: &Arc<Connection>) {
        for slot in &self.slots {
            let mut open = slot.open.lock();
            if open.as_ref().is_some_and(|open| Arc::ptr_eq(open, connection)) {
                *open = None;
            }
        }
    }
}

fn forget_weak(pool: &Weak<PeerPool>, connection: &Weak<Connection>) {
    if let (Some(pool), Some(connection)) = (pool.upgrade(), connection.upgrade()) {
        pool.forget(&connection);
    }
}

impl Slot {
    fn open(&self) -> Option<Arc<Connection>> {
        let open = self.open.lock();
        open.as_ref()
            .filter(|connection| !connection.anchor.has_ended.load(Ordering::Acquire))
            .cloned()
    }
}

impl Connection {
    /// Whether there was no request since the last check and none is in progress.
    fn is_idle(&self) -> bool {
        !self.used.swap(false, Ordering::Relaxed) && self.busy.load(Ordering::Relaxed) == 0
    }
}
