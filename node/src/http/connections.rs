//! Tracks the open connections of one HTTP listener that serves users and functions.
//!
//! Both the number of connections and the number of large buffered requests are limited. A client therefore cannot lock
//! others out by opening many connections, or by sending or reading slowly. Tracking a request only updates a few
//! counters.

use std::{
    collections::{BTreeMap, HashMap},
    net::{IpAddr, Ipv6Addr},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use gateway::Body;
use hyper::{
    Response, StatusCode,
    body::{Body as HttpBody, Frame, SizeHint},
    header::{CONNECTION, HeaderValue},
};
use parking_lot::Mutex;
use tokio::{
    io::AsyncRead,
    sync::{Notify, Semaphore},
};

use crate::http::client_stream::ClientStream;

/// The maximum number of open connections. A connection served by hyper uses about 15 kB between requests, and up to 30
/// kB while headers arrive.
const MAX_CONNECTIONS: usize = 2048;

/// The number of connections allowed beyond `MAX_CONNECTIONS` while evicted connections are still closing.
const SPARE_CONNECTIONS: usize = 512;

/// The maximum number of large ("long") requests buffered at once. Each has up to 1 MB of headers, and usually up to 1
/// MB of body.
const MAX_LONG_REQUESTS: usize = 32;

/// Up to this many connections, invocations pass through hyper in 64 KB chunks. With more connections, smaller chunks
/// are used, because chunks stay in memory while a function or client reads slowly.
const BUSY_THRESHOLD: usize = 256;
const LARGE_CHUNK: usize = 64 << 10;
const SMALL_CHUNK: usize = 4 << 10;

/// How long an invocation may continue after its connection is evicted.
const EVICTION_GRACE: Duration = Duration::from_secs(30);

/// How long connections may take to finish when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The open connections of one listener. All clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Connections(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    open: Mutex<Open>,
    /// The number of connections. It changes only while `open` is locked.
    count: AtomicUsize,
    /// Whether the listener is about to stop.
    is_draining: AtomicBool,
    /// Limits how many large requests are buffered at once.
    permits: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Open {
    /// The connections that are not closing, by source address and oldest first.
    active: HashMap<IpAddr, BTreeMap<u64, Arc<Connection>>>,
    next_id: u64,
}

/// The state of a connection's current request.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// Notified when the connection must close.
    close: Notify,
    /// Whether the request is an invocation, which is streamed through the node.
    pub(crate) is_invocation: AtomicBool,
    /// The number of buffered bytes, from headers or from a request that is not an invocation.
    pub(crate) buffered: AtomicUsize,
    /// Whether the buffered request has been read completely.
    pub(crate) is_complete: AtomicBool,
    /// The number of response bytes that are waiting to be sent.
    unsent: AtomicUsize,
    /// Resumes the response when the client has read part of it.
    response_waker: AtomicWaker,
}

impl Connection {
    /// Records that these bytes were sent to the client.
    pub(crate) fn record_sent(&self, bytes: usize) {
        let before = self.unsent.load(Relaxed);
        if before > 0 {
            // Only this connection's task changes the value. Headers are not included in the count.
            self.unsent.store(before.saturating_sub(bytes), Relaxed);
            self.response_waker.wake();
        }
    }
}

impl Default for Connections {
    fn default() -> Self {
        Self::new(MAX_LONG_REQUESTS)
    }
}

impl Connections {
    /// Creates an empty set of connections that may buffer at most `long_requests` large requests at once.
    pub(crate) fn new(long_requests: usize) -> Self {
        Self(Arc::new(Inner {
            open: Mutex::default(),
            count: AtomicUsize::new(0),
            is_draining: AtomicBool::new(false),
            permits: Arc::new(Semaphore::new(long_requests)),
        }))
    }

    /// Returns the semaphore that limits how many large requests are buffered at once.
    pub(crate) fn permits(&self) -> &Arc<Semaphore> {
        &self.0.permits
    }

    /// Returns the number of bytes that may be buffered in each direction of an invocation.
    pub(crate) fn chunk_size(&self) -> usize {
        if self.0.count.load(Relaxed) > BUSY_THRESHOLD {
            SMALL_CHUNK
        } else {
            LARGE_CHUNK
        }
    }

    /// Admits a connection from `address`. Returns `None` if the limit is reached and too many evicted connections are
    /// still open.
    pub(crate) fn admit(&self, address: IpAddr) -> Option<ConnectionSlot> {
        let from = origin(address);
        let mut open = self.0.open.lock();
        let count = self.0.count.load(Relaxed);
        if count >= MAX_CONNECTIONS {
            open.make_room();
        }
        if count >= MAX_CONNECTIONS + SPARE_CONNECTIONS {
            return None;
        }
        self.0.count.store(count + 1, Relaxed);
        let connection = Arc::<Connection>::default();
        let number = open.next_id;
        open.next_id += 1;
        let same_origin = open.active.entry(from).or_default();
        same_origin.insert(number, Arc::clone(&connection));
        Some(ConnectionSlot {
            connections: self.clone(),
            from,
            number,
            connection,
        })
    }

    /// Closes a connection to free a file descriptor.
    pub(crate) fn make_room(&self) {
        self.0.open.lock().make_room();
    }

    /// Marks every further response as the last one on its connection.
    pub(crate) fn start_draining(&self) {
        self.0.is_draining.store(true, Relaxed);
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.0.is_draining.load(Relaxed)
    }

    /// Closes all connections after their current requests.
    pub(crate) fn close_all(&self) {
        let active = std::mem::take(&mut self.0.open.lock().active);
        let all = active.values().flat_map(BTreeMap::values);
        all.for_each(|connection| connection.close.notify_one());
    }
}

impl Open {
    /// Finds the address with the most connections, and closes its oldest connection.
    fn make_room(&mut self) {
        let busiest = self
            .active
            .values_mut()
            .max_by_key(|connections| connections.len());
        if let Some((_, oldest)) = busiest.and_then(BTreeMap::pop_first) {
            oldest.close.notify_one();
        }
    }
}

/// Returns the source that `address` counts towards. A whole IPv6 /64 network is one source, because a host can use any
/// address in its network.
fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

/// Counts one connection towards the listener's limit until it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    connections: Connections,
    from: IpAddr,
    number: u64,
    connection: Arc<Connection>,
}

impl ConnectionSlot {
    /// Waits until the connection must close. May be called repeatedly.
    pub(crate) async fn close_requested(&self) {
        self.connection.close.notified().await;
        self.connection.close.notify_one();
    }

    /// Returns how long the current request may continue, or `None` if the connection must close immediately.
    pub(crate) fn grace_period(&self) -> Option<Duration> {
        let may_continue = self.connections.is_draining() || self.connection.is_invocation.load(Relaxed);
        may_continue.then(|| self.invocation_grace_period())
    }

    /// Returns how long the current request may continue if it is an invocation.
    pub(crate) fn invocation_grace_period(&self) -> Duration {
        if self.connections.is_draining() {
            DRAIN_TIMEOUT
        } else {
            EVICTION_GRACE
        }
    }

    /// Wraps `stream` so that reading from it respects the listener's memory and time limits.
    pub(crate) fn limit<S: AsyncRead>(&self, stream: S) -> ClientStream<S> {
        ClientStream::new(stream, Arc::clone(&self.connection), self.connections.clone())
    }

    /// Returns the handle for starting requests on this connection.
    pub(crate) fn requests(&self) -> Requests {
        Requests {
            connections: self.connections.clone(),
            connection: Arc::clone(&self.connection),
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self.connections.0.open.lock();
        self.connections.0.count.fetch_sub(1, Relaxed);
        if let Some(same_origin) = open.active.get_mut(&self.from) {
            same_origin.remove(&self.number);
            if same_origin.is_empty() {
                open.active.remove(&self.from);
            }
        }
    }
}

/// A handle for recording the start of each request on one connection.
#[derive(Debug)]
pub(crate) struct Requests {
    connections: Connections,
    connection: Arc<Connection>,
}

impl Requests {
    /// Records the start of a request.
    pub(crate) fn begin(&self, is_invocation: bool) -> Exchange {
        self.connection.is_invocation.store(is_invocation, Relaxed);
        self.connection.is_complete.store(false, Relaxed);
        self.connection.unsent.store(0, Relaxed);
        Exchange {
            connection: Arc::clone(&self.connection),
            is_last: self.connections.is_draining(),
            max_unsent: self.connections.chunk_size(),
        }
    }
}

/// One request and its response.
#[derive(Debug)]
pub(crate) struct Exchange {
    connection: Arc<Connection>,
    is_last: bool,
    max_unsent: usize,
}

/// A guard that marks the request as completely read when dropped.
#[derive(Debug)]
pub(crate) struct RequestInProgress(Arc<Connection>);

impl Drop for RequestInProgress {
    fn drop(&mut self) {
        self.0.is_complete.store(true, Relaxed);
    }
}

impl Exchange {
    /// Returns a guard to drop once the whole request has been read.
    pub(crate) fn in_progress(&self) -> RequestInProgress {
        RequestInProgress(Arc::clone(&self.connection))
    }

    /// Wraps `response` so that the request counts as finished when the response body is dropped.
    pub(crate) fn response(self, mut response: Response<Body>) -> Response<ResponseBody> {
        let is_tunnel = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if self.is_last && !is_tunnel {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        // An upgraded connection (tunnel) needs no guard, because its data is never buffered and the tunnel's end is
        // not tracked here.
        let exchange = (!is_tunnel).then(|| ExchangeGuard(self.connection));
        response.map(|body| ResponseBody {
            body,
            exchange,
            max_unsent: self.max_unsent,
        })
    }
}

/// Marks a request and its response as finished when dropped. Any further bytes on the connection are the headers of a
/// new request.
#[derive(Debug)]
struct ExchangeGuard(Arc<Connection>);

impl Drop for ExchangeGuard {
    fn drop(&mut self) {
        self.0.is_invocation.store(false, Relaxed);
        self.0.is_complete.store(false, Relaxed);
        self.0.buffered.store(0, Relaxed);
    }
}

/// A response body that pauses while the client is slow to read it.
#[derive(Debug)]
pub(crate) struct ResponseBody {
    body: Body,
    exchange: Option<ExchangeGuard>,
    /// The number of unsent bytes at which the body is no longer polled.
    max_unsent: usize,
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = <Body as HttpBody>::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        let Some(ExchangeGuard(connection)) = &this.exchange else {
            return Pin::new(&mut this.body).poll_frame(context);
        };
        if connection.unsent.load(Relaxed) >= this.max_unsent {
            connection.response_waker.register(context.waker());
            return Poll::Pending;
        }
        let frame = Pin::new(&mut this.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &frame {
            let bytes = frame.data_ref().map_or(0, Bytes::len);
            connection.unsent.fetch_add(bytes, Relaxed);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::{BodyExt as _, StreamBody};
    use tokio::time::timeout;

    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    async fn must_close(slot: &ConnectionSlot) -> bool {
        timeout(Duration::ZERO, slot.close_requested()).await.is_ok()
    }

    #[tokio::test]
    async fn the_oldest_connection_from_the_busiest_address_is_evicted() {
        let connections = Connections::default();
        let quiet = connections.admit(address(1)).unwrap();
        let mut many: Vec<_> = (1..MAX_CONNECTIONS)
            .map(|_| connections.admit(address(2)).unwrap())
            .collect();
        assert!(!must_close(&many[0]).await);
        let other = connections.admit(address(3)).unwrap();
        assert!(must_close(&many[0]).await && !must_close(&many[1]).await);
        assert!(!must_close(&quiet).await && !must_close(&other).await);
        assert_eq!(many[0].grace_period(), None, "no invocation is in flight");

        // Evicted connections may stay open to finish an invocation. New connections are refused only once those have
        // used up `SPARE_CONNECTIONS`.
        many.extend((1..SPARE_CONNECTIONS).map(|_| connections.admit(address(2)).unwrap()));
        assert!(connections.admit(address(3)).is_none());
        many.clear();
        assert!(connections.admit(address(3)).is_some());
        drop((quiet, other));
        assert!(connections.0.open.lock().active.is_empty());
        assert_eq!(connections.0.count.load(Relaxed), 0);
    }

    #[tokio::test]
    async fn connections_close_after_their_requests_when_the_node_stops() {
        let connections = Connections::default();
        let slot = connections.admit(address(1)).unwrap();
        let respond = |exchange: Exchange| exchange.response(Response::new(Body::empty()));
        let normal = respond(slot.requests().begin(true));
        assert!(normal.headers().is_empty());
        connections.start_draining();
        let last = respond(slot.requests().begin(true));
        assert_eq!(last.headers()["connection"], "close");
        assert!(!must_close(&slot).await);
        connections.close_all();
        assert!(must_close(&slot).await && slot.grace_period() == Some(DRAIN_TIMEOUT));
    }

    #[test]
    fn upgraded_connection_still_counts_as_an_invocation() {
        let connections = Connections::default();
        let slot = connections.admit(address(1)).unwrap();
        let is_invocation = || slot.connection.is_invocation.load(Relaxed);
        for (status, expected) in [(StatusCode::OK, false), (StatusCode::SWITCHING_PROTOCOLS, true)] {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = status;
            let response = slot.requests().begin(true).response(response);
            assert!(is_invocation());
            drop(response);
            assert_eq!(is_invocation(), expected, "{status}");
        }
    }

    #[tokio::test]
    async fn response_body_pauses_until_the_client_reads() {
        let connections = Connections::default();
        let slot = connections.admit(address(1)).unwrap();
        let chunks = (0..4).map(|_| Ok::<_, std::io::Error>(Frame::data(Bytes::from(vec![0; LARGE_CHUNK]))));
        let large_body = Body::other(StreamBody::new(futures_util::stream::iter(chunks)));
        let mut response = slot.requests().begin(true).response(Response::new(large_body));
        let body = response.body_mut();
        assert!(body.frame().await.is_some());
        let next = timeout(Duration::from_millis(50), body.frame()).await;
        assert!(next.is_err(), "the first chunk has not been read yet");
        let (next, ()) = tokio::join!(timeout(Duration::from_secs(5), body.frame()), async {
            slot.connection.record_sent(1000);
        });
        assert!(next.is_ok_and(|frame| frame.is_some()));
    }

    #[test]
    fn an_ipv6_network_is_treated_as_one_address() {
        let origin = |text: &str| origin(text.parse().unwrap());
        assert_eq!(origin("2001:db8:0:1::9"), origin("2001:db8:0:1:ffff::1"));
        assert_ne!(origin("2001:db8:0:1::9"), origin("2001:db8:0:2::9"));
        assert_eq!(origin("::ffff:10.0.0.1"), address(1));
    }
}
