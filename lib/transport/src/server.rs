//! The node-to-node listener.
//!
//! One task accepts connections, and each handshake and connection runs in a separate task. A connection stays open
//! only while its peer is admitted. This is checked when it opens, on every request and four times a second, so a
//! removed node can neither finish a long download nor keep using an upgraded connection.

use std::{io, pin::pin, sync::Arc, time::Duration};

use api::NodeId;
use bytes::Bytes;
use futures_util::{
    TryFutureExt as _,
    future::{self, MapOk, Ready},
};
use http::{Request, Response, StatusCode};
use http_body_util::{Either, Empty};
use hyper::{body::Incoming, service::Service};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::{conn::auto, graceful::GracefulConnection},
};
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    time::{sleep, timeout},
};
use tokio_rustls::{StartHandshake, server::TlsStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::debug;

use crate::{
    BoxError, Identity, SerialHost, SerialPeer, Stream as _,
    guarded::{Guarded, duplicate_fd},
    hello::{HANDSHAKE_TIMEOUT, HELLO_TIMEOUT, Hello},
    join::JoinHost,
    limits::{
        CONNECTION_WINDOW, MAX_FRAME_BYTES, MAX_HEADER_LIST_BYTES, SEND_BUFFER, SHUTDOWN_GRACE, STREAM_WINDOW,
    },
    pending::Pending,
    read_ahead::ReadAhead,
    serial::{self, ConnectedPeers},
    tls::{H2, SERIAL},
    verify::node_of,
};

/// The maximum number of concurrent handshakes. Further handshakes are queued. The limit matters because all nodes
/// reconnect together after a power cut, and each handshake uses about 10 kB and several milliseconds of a Pi's CPU.
const MAX_HANDSHAKES: usize = 128;

/// How often an open connection checks that its peer is still a member, so that a removed node is disconnected within a
/// second. Every request is also checked.
const ADMISSION_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum number of concurrent requests on one connection. A gateway sends at most 1,000 per function
/// (`GatewayConfig::max_calls`), so one busy function leaves room for the others.
const MAX_STREAMS: u32 = 16 << 10;

/// The maximum number of requests that a peer may cancel before this node has read them. One more closes the connection.
/// A node that stalls finds every heartbeat and call that timed out meanwhile, which soon exceeds h2's default of 20.
const MAX_CANCELLED_STREAMS: usize = 4 << 10;

/// The status returned for every request from a removed node. That node can trust the response, because mutual TLS
/// proves that a member sent it.
pub const REMOVED: StatusCode = StatusCode::GONE;

/// The header of a [`REMOVED`] response that holds the bramble's epoch. It shows a former leader that it has missed a
/// recovery.
pub const EPOCH_HEADER: &str = "x-bramble-epoch";

/// The membership status of a peer that has a valid certificate from this bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerStatus {
    /// The peer is a member.
    Member,
    /// The peer is not a known member, and is rejected without an explanation.
    Unknown,
    /// The peer was removed, and receives [`REMOVED`].
    Removed {
        /// The bramble's current epoch.
        epoch: u64,
    },
}

impl From<bool> for PeerStatus {
    fn from(admitted: bool) -> Self {
        if admitted { Self::Member } else { Self::Unknown }
    }
}

/// The authenticated sender of a request. [`serve`] adds it to the extensions of every accepted request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerId(pub NodeId);

/// The handlers for the join and serial protocols on the node-to-node port. A protocol without a handler is refused.
#[derive(Default)]
pub struct Hosts {
    /// Handles join requests from nodes outside the bramble.
    pub join: Option<JoinHost>,
    /// Handles serial connections.
    pub serial: Option<SerialHost>,
}

impl std::fmt::Debug for Hosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hosts").finish_non_exhaustive()
    }
}

/// Serves the nodes of this bramble on `listener` until `shutdown`, over HTTP/2 or HTTP/1.1 with upgrades.
///
/// A peer needs a certificate from the bramble's authority, and `admitted` must return [`PeerStatus::Member`] or `true`
/// for it. That callback runs often, so it must be fast. Requests carry their [`PeerId`]. After `shutdown`, requests in
/// progress get a few seconds to finish.
pub async fn serve<S, B, A>(
    listener: TcpListener,
    identity: Arc<Identity>,
    admitted: impl Fn(NodeId) -> A + Send + Sync + 'static,
    service: S,
    shutdown: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError> + Send,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
    A: Into<PeerStatus>,
{
    serve_with(listener, identity, admitted, service, Hosts::default(), shutdown).await;
}

/// Like [`serve`], but also passes join and serial connections to `hosts`.
pub async fn serve_with<S, B, A>(
    listener: TcpListener,
    identity: Arc<Identity>,
    admitted: impl Fn(NodeId) -> A + Send + Sync + 'static,
    service: S,
    hosts: Hosts,
    shutdown: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError> + Send,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
    A: Into<PeerStatus>,
{
    let admitted = move |node| admitted(node).into();
    listen(listener, identity, Arc::new(admitted), service, hosts, shutdown).await;
}

async fn listen<S, B>(
    listener: TcpListener,
    identity: Arc<Identity>,
    admitted: Arc<AdmissionCheck>,
    service: S,
    hosts: Hosts,
    shutdown: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError> + Send,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let (pending, handshakes) = (Pending::new(), Arc::new(Semaphore::new(MAX_HANDSHAKES)));
    let connections = TaskTracker::new();
    let peers = Arc::<ConnectedPeers>::default();
    let max_serial = hosts.serial.as_ref().map_or(0, |_| serial::MAX_CONNECTIONS);
    let serial_permits = Arc::new(Semaphore::new(max_serial));
    loop {
        let accepted = async {
            let pending_permit = pending.acquire().await;
            (listener.accept().await, pending_permit)
        };
        let (accepted, pending_permit) = tokio::select! {
            accepted = accepted => accepted,
            () = shutdown.cancelled() => break,
        };
        let (socket, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // The process has probably run out of file descriptors, so wait for a connection to close.
                debug!(%error, "failed to accept a connection");
                sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let Some(slot) = pending.register(pending_permit, from.ip()) else {
            debug!(%from, "too many idle connections");
            continue;
        };
        let handshakes = handshakes.clone();
        let (identity, admitted, service) = (identity.clone(), admitted.clone(), service.clone());
        let (join, shutdown) = (hosts.join.clone(), shutdown.clone());
        let (serial, serial_permits, peers) = (hosts.serial.clone(), serial_permits.clone(), peers.clone());
        connections.spawn(async move {
            let Ok(Ok(hello)) = timeout(HELLO_TIMEOUT, Hello::read(socket)).await else {
                debug!(%from, "the peer did not start a handshake");
                return;
            };
            drop(slot);
            let (start, _serial_slot) = match (hello, &join) {
                (Hello::Member(start), _) => (start, None),
                (Hello::Serial(start), _) => match serial_permits.try_acquire_owned() {
                    Ok(slot) => (start, Some(slot)),
                    Err(_) => return,
                },
                (Hello::Join(start), Some(join)) => {
                    tokio::select! {
                        () = join.handle_connection(start, from) => {}
                        () = shutdown.cancelled() => {}
                    }
                    return;
                }
                (Hello::Join(_), None) => return,
            };
            let permit = handshakes.acquire_owned().await.expect("never closed");
            let handshake = timeout(HANDSHAKE_TIMEOUT, complete_handshake(&identity, start)).await;
            drop(permit);
            match handshake {
                Ok(Ok((stream, peer))) => {
                    if let Some(join) = join.filter(|_| admitted(peer) != PeerStatus::Member) {
                        join.reject_non_member(from, peer);
                    }
                    if stream.get_ref().1.alpn_protocol() != Some(SERIAL) {
                        let service = PeerService {
                            service,
                            peer,
                            admitted,
                        };
                        // Boxed, so that this large future does not add to the memory of serial connections.
                        Box::pin(serve_connection(stream, service, &peers, shutdown)).await;
                    } else if let Some(host) = serial.filter(|_| admitted(peer) == PeerStatus::Member) {
                        let peer = SerialPeer { id: peer, shutdown };
                        peers.serve(Box::new(stream), peer, &host).await;
                    }
                }
                Ok(Err(error)) => {
                    debug!(%error, "refused a connection");
                    if let Some(join) = join.filter(|_| is_certificate_error(&error)) {
                        join.reject_unverified(
                            from,
                            api::message!(
                                "joining.foreign-certificate",
                                "its certificate is not from this bramble"
                            ),
                        );
                    }
                }
                Err(_) => debug!("a handshake took too long"),
            }
        });
    }
    drop(listener);
    connections.close();
    _ = timeout(SHUTDOWN_GRACE, connections.wait()).await;
}

type AdmissionCheck = dyn Fn(NodeId) -> PeerStatus + Send + Sync;

/// Completes a member's handshake, and returns the stream and the authenticated node id.
async fn complete_handshake(
    identity: &Identity,
    start: StartHandshake<ReadAhead>,
) -> io::Result<(TlsStream<ReadAhead>, NodeId)> {
    let stream = start.into_stream(identity.configs.server.clone()).await?;
    let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let certificate = certificates.first().ok_or(io::ErrorKind::PermissionDenied)?;
    let peer = node_of(certificate).map_err(io::Error::other)?;
    Ok((stream, peer))
}

/// Returns whether a handshake failed because the peer's certificate is missing or invalid.
fn is_certificate_error(error: &io::Error) -> bool {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(
        tls_error,
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented)
    )
}

/// Serves one connection until it closes, its peer is no longer admitted, or `shutdown` fires.
async fn serve_connection<S, B>(
    mut stream: TlsStream<ReadAhead>,
    service: PeerService<S>,
    peers: &ConnectedPeers,
    shutdown: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<B>> + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError> + Send,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_secs(30))
        .max_buf_size(MAX_HEADER_LIST_BYTES as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BUFFER)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_header_list_size(MAX_HEADER_LIST_BYTES)
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_CANCELLED_STREAMS)
        .keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(5));
    let (peer, admitted) = (service.peer, service.admitted.clone());
    if stream.get_ref().1.alpn_protocol() == Some(H2) {
        let connected = peers.register(peer);
        let builder = builder.http2_only();
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        drive_connection(connection, peer, &*admitted, &shutdown).await;
        if admitted(peer) != PeerStatus::Member {
            connected.close();
        }
        return;
    }
    let (stream, guard) = match duplicate_fd(stream.socket()) {
        Ok(socket) => Guarded::new(stream, socket),
        Err(error) => return debug!(%peer, %error, "failed to duplicate a connection's socket"),
    };
    let builder = builder.http1_only();
    let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    drive_connection(connection, peer, &*admitted, &shutdown).await;
    // An upgraded connection now belongs to another task.
    tokio::select! {
        () = guard.dropped() => {}
        () = until_not_admitted(peer, &*admitted) => guard.close(),
        () = shutdown.cancelled() => {}
    }
}

/// Drives a connection until it closes or its peer is no longer admitted. Closes it gracefully when `shutdown` fires.
async fn drive_connection<C>(
    connection: C,
    peer: NodeId,
    admitted: &AdmissionCheck,
    shutdown: &CancellationToken,
) where
    C: GracefulConnection<Error: std::fmt::Display>,
{
    let mut connection = pin!(connection);
    let mut not_admitted = pin!(until_not_admitted(peer, admitted));
    let mut shutting_down = false;
    loop {
        tokio::select! {
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    debug!(%peer, %error, "a connection was lost");
                }
                return;
            }
            () = not_admitted.as_mut() => return debug!(%peer, "closed a connection from a node that is not admitted"),
            () = shutdown.cancelled(), if !shutting_down => {
                shutting_down = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}

/// Returns once the peer is no longer admitted, after a delay that lets a removed node receive [`REMOVED`].
async fn until_not_admitted(peer: NodeId, admitted: &AdmissionCheck) {
    sleep(ADMISSION_CHECK_INTERVAL).await;
    let mut check = tick::every(ADMISSION_CHECK_INTERVAL);
    loop {
        check.tick().await;
        if admitted(peer) != PeerStatus::Member {
            return;
        }
    }
}

/// Adds the [`PeerId`] to every request, and rejects requests from a peer that is not admitted.
struct PeerService<S> {
    service: S,
    peer: NodeId,
    admitted: Arc<AdmissionCheck>,
}

impl<S, B> Service<Request<Incoming>> for PeerService<S>
where
    S: Service<Request<Incoming>, Response = Response<B>>,
{
    type Response = Response<Either<B, Empty<Bytes>>>;
    type Error = S::Error;
    type Future = future::Either<MapOk<S::Future, WrapResponse<B>>, Ready<Result<Self::Response, S::Error>>>;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        let membership = (self.admitted)(self.peer);
        let refused = match membership {
            PeerStatus::Member => None,
            PeerStatus::Unknown => Some(StatusCode::FORBIDDEN),
            PeerStatus::Removed { .. } => Some(REMOVED),
        };
        if let Some(status) = refused {
            let mut refusal = Response::new(Either::Right(Empty::new()));
            *refusal.status_mut() = status;
            if let PeerStatus::Removed { epoch } = membership {
                refusal.headers_mut().insert(EPOCH_HEADER, epoch.into());
            }
            return future::Either::Right(future::ready(Ok(refusal)));
        }
        request.extensions_mut().insert(PeerId(self.peer));
        let wrap: WrapResponse<B> = |response| response.map(Either::Left);
        future::Either::Left(self.service.call(request).map_ok(wrap))
    }
}

/// Converts the service's response to a type that can also hold a rejection.
type WrapResponse<B> = fn(Response<B>) -> Response<Either<B, Empty<Bytes>>>;
