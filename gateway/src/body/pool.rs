//! Pools idle HTTP/1.1 connections to one replica or node.

use std::{
    collections::VecDeque,
    io::ErrorKind,
    net::TcpStream,
    os::fd::AsFd as _,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http1::{
    Response,
    client::{Connection, Error, HeadLimit, RequestHead, Trust},
};
use parking_lot::Mutex;
use tokio::{
    runtime::{self, Handle},
    time::{Instant, sleep},
};
use transport::{BoxError, Stream};

use crate::body::request_body::RequestBody;

/// The number of idle connections that are retained for the full idle timeout. Each costs about 5 kB on this node and
/// 12 kB in a replica.
const BASE_IDLE_CONNECTIONS: usize = 64;

/// The shorter idle timeout for connections beyond [`BASE_IDLE_CONNECTIONS`]. They are kept briefly because calls tend
/// to arrive in waves, and each wave would otherwise have to reopen them.
const SURPLUS_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of idle connections.
const MAX_IDLE_CONNECTIONS: usize = 1024;

/// How long a connection must be idle before another Tokio runtime may take it over. The delay exists because moving a
/// connection costs more than a call.
const STEAL_AFTER: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct Pool {
    /// Idle time after which a connection is closed.
    idle_timeout: Duration,
    head_limit: HeadLimit,
    trust: Arc<Trust>,
    /// Idle connections, with the most recently used at the back.
    idle: Mutex<VecDeque<Idle>>,
    sweeping: AtomicBool,
    is_closed: AtomicBool,
    /// Counts connections by reference. The `Arc`'s strong count is the number of connections, idle or busy, plus one.
    connection_count: Arc<()>,
}

/// A pooled connection. It is always boxed, because it is moved often.
#[derive(Debug)]
pub(crate) struct Link {
    connection: Connection<Box<dyn Stream>, RequestBody>,
    /// The runtime that the socket is registered with.
    runtime: runtime::Id,
    _count_guard: Arc<()>,
}

#[derive(Debug)]
struct Idle {
    link: Box<Link>,
    since: Instant,
}

impl Link {
    /// Moves the connection to the current runtime. Returns `false` if the socket is closed or has unread data. The
    /// check is needed because the previous runtime may have been too busy to notice either.
    fn move_to(&mut self, current_runtime: runtime::Id) -> bool {
        let stream = self.connection.get_mut();
        let socket = stream.socket().as_fd().try_clone_to_owned();
        let peeked = socket.and_then(|socket| TcpStream::from(socket).peek(&mut [0]));
        let is_quiet = peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        if is_quiet {
            stream.move_to_current_runtime();
            self.runtime = current_runtime;
        }
        is_quiet
    }
}

impl Pool {
    /// Creates a pool that closes idle connections after `idle_timeout`.
    pub(crate) fn new(idle_timeout: Duration, head_limit: HeadLimit, trust: Trust) -> Arc<Self> {
        Arc::new(Self {
            idle_timeout,
            head_limit,
            trust: Arc::new(trust),
            idle: Mutex::default(),
            sweeping: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            connection_count: Arc::default(),
        })
    }

    /// Wraps `stream` as a connection of this pool. Its socket must be registered with the current runtime.
    pub(crate) fn link(&self, stream: Box<dyn Stream>) -> Box<Link> {
        Box::new(Link {
            connection: Connection::with_trust(stream, self.head_limit, self.trust.clone()),
            runtime: Handle::current().id(),
            _count_guard: self.connection_count.clone(),
        })
    }

    /// Takes a connection that has been idle for at most `max_idle`. Prefers this runtime's most recently used
    /// connection, so that the others can expire.
    pub(crate) fn take(&self, max_idle: Duration) -> Option<Box<Link>> {
        let (now, current_runtime) = (Instant::now(), Handle::current().id());
        let steal_cutoff = now.checked_sub(STEAL_AFTER);
        loop {
            let mut idle = self.idle.lock();
            // Any runtime may take the pool's only connection, because the server may be unable to serve two
            // connections at once.
            let is_only = Arc::strong_count(&self.connection_count) == 2;
            let may_move = |entry: &Idle| is_only || Some(entry.since) <= steal_cutoff;
            let index = idle
                .iter()
                .rposition(|entry| entry.link.runtime == current_runtime || may_move(entry));
            // If this connection has been idle too long, so have all earlier ones. Leave them in the pool for calls
            // with a larger `max_idle`.
            let index = index.filter(|index| now - idle[*index].since <= max_idle)?;
            let mut link = idle.remove(index)?.link;
            drop(idle);
            if link.connection.is_reusable(|stream| stream.socket())
                && (link.runtime == current_runtime || link.move_to(current_runtime))
            {
                return Some(link);
            }
        }
    }

    /// Whether the pool has several connections, and all but one are busy.
    pub(crate) fn is_down_to_last(&self) -> bool {
        Arc::strong_count(&self.connection_count) > 2 && self.idle.lock().len() == 1
    }

    /// Sends a request on `link`, which returns to the pool after the response.
    pub(crate) async fn exchange(
        self: &Arc<Self>,
        mut link: Box<Link>,
        head: &RequestHead<'_>,
        body: RequestBody,
    ) -> Result<Box<Response<super::Body>>, Error> {
        let response = link.connection.exchange(head, body).await?;
        let body = PooledBody {
            link: Some(link),
            pool: self.clone(),
        };
        Ok(Box::new(response.map(|()| body.into())))
    }

    /// Closes the idle connections now, and the others when their calls finish.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.idle.lock().clear();
    }

    /// Whether a response has shown that the server is not one of Bramble's own.
    pub(crate) fn is_foreign(&self) -> bool {
        !self.trust.is_fully_trusted()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Returns a connection to the pool.
    pub(crate) fn put(self: &Arc<Self>, link: Box<Link>) {
        let since = Instant::now();
        let mut idle = self.idle.lock();
        if self.is_closed() {
            return;
        }
        if idle.len() >= MAX_IDLE_CONNECTIONS {
            // Drop the oldest connection. Dropping the returned one instead would leave the pool full of stale
            // connections, and force every call to reconnect.
            idle.pop_front();
        }
        idle.push_back(Idle { link, since });
        drop(idle);
        if !self.sweeping.load(Ordering::Acquire) && !self.sweeping.swap(true, Ordering::AcqRel) {
            tokio::spawn(sweep(Arc::downgrade(self)));
        }
    }
}

/// Periodically closes expired idle connections, until the pool is empty.
async fn sweep(pool: Weak<Pool>) {
    loop {
        sleep(SURPLUS_IDLE_TIMEOUT).await;
        let Some(pool) = pool.upgrade() else { return };
        let mut idle = pool.idle.lock();
        let surplus = idle.len().saturating_sub(BASE_IDLE_CONNECTIONS);
        let mut position = 0;
        idle.retain_mut(|Idle { link, since }| {
            position += 1;
            let limit = if position <= surplus {
                SURPLUS_IDLE_TIMEOUT
            } else {
                pool.idle_timeout
            };
            link.connection.is_healthy() && since.elapsed() < limit
        });
        if idle.is_empty() {
            // Also free the capacity left over from the last peak.
            *idle = VecDeque::new();
            pool.sweeping.store(false, Ordering::Release);
            return;
        }
    }
}

/// A response body that drives its pooled connection.
#[derive(Debug)]
pub(crate) struct PooledBody {
    /// The connection. It is `None` only during `drop`.
    link: Option<Box<Link>>,
    pool: Arc<Pool>,
}

impl PooledBody {
    fn remaining(&self) -> Option<u64> {
        self.link.as_ref()?.connection.remaining()
    }
}

impl Body for PooledBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let Some(link) = &mut self.link else {
            return Poll::Ready(None);
        };
        let chunk = ready!(link.connection.poll_data(context))?;
        Poll::Ready(chunk.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining().map(SizeHint::with_exact).unwrap_or_default()
    }
}

impl Drop for PooledBody {
    /// Returns the connection to the pool if its response was read completely, and closes it otherwise.
    fn drop(&mut self) {
        if let Some(mut link) = self.link.take()
            && link.connection.finish()
        {
            self.pool.put(link);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn surplus_idle_connections_expire_early() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let limit = 5 * SURPLUS_IDLE_TIMEOUT;
        let pool = Pool::new(limit, crate::connections::local::HEAD_LIMIT, Trust::default());
        let mut accepted = Vec::new();
        for _ in 0..2 * BASE_IDLE_CONNECTIONS {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            stream.set_nonblocking(true).unwrap();
            accepted.push(listener.accept().unwrap());
            pool.put(pool.link(Box::new(tokio::net::TcpStream::from_std(stream).unwrap())));
        }
        let idle = || pool.idle.lock().len();

        sleep(SURPLUS_IDLE_TIMEOUT / 2).await;
        assert_eq!(idle(), 2 * BASE_IDLE_CONNECTIONS);
        sleep(SURPLUS_IDLE_TIMEOUT).await;
        assert_eq!(idle(), BASE_IDLE_CONNECTIONS);
        sleep(limit).await;
        assert_eq!(idle(), 0);
    }

    #[test]
    fn only_open_connections_move_between_tokio_runtimes() {
        for is_closed in [false, true] {
            let [other, this] = [(); 2].map(|()| Builder::new_current_thread().enable_all().build().unwrap());
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let pool = Pool::new(
                Duration::MAX,
                crate::connections::local::HEAD_LIMIT,
                Trust::default(),
            );
            other.block_on(async {
                let stream = tokio::net::TcpStream::connect(listener.local_addr().unwrap());
                pool.put(pool.link(Box::new(stream.await.unwrap())));
            });
            let accepted = listener.accept().unwrap();
            let _replica = (!is_closed).then_some(accepted);
            let taken = this.block_on(async { pool.take(Duration::MAX) });
            assert_eq!(
                taken.map(|link| link.runtime),
                (!is_closed).then(|| this.handle().id())
            );
        }
    }
}
