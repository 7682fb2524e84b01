//! Runs the listeners for users and functions: plain HTTP, HTTPS, the container network and the public port.
//!
//! A connection stays on a dedicated invocation thread as long as it carries only function calls that the gateway's
//! fast path can handle. TLS handshakes, and connections that have carried any other request, run on the node's main
//! runtime.

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use api::FunctionName;
use futures_util::future::BoxFuture;
use gateway::{Admission, Caller, IDLE_TIMEOUT};
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    runtime::{self, Handle},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::{
    sync::CancellationToken,
    task::{AbortOnDropHandle, TaskTracker},
};
use tracing::{debug, info, warn};
use transport::Stream;

use crate::http::{
    apps::AppSession,
    connections::{ConnectionSlot, Connections},
    router::{ListenerKind, RequestRouter},
};

/// The maximum size of a request's headers: OpenFaaS's limit, plus its allowance for the request line.
const MAX_HEADER_BYTES: usize = (1 << 20) + 4096;

/// The maximum number of headers per request. OpenFaaS has no limit, and hyper's default is 100.
const MAX_HEADERS: usize = 1024;

/// The time for which a stopping node still accepts requests. Its responses ask clients to close the connection.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(250);

/// The delay before retrying an HTTPS or public port that another program was using.
const PORT_RETRY: Duration = Duration::from_secs(10);

/// The port on which functions reach the gateway from inside their network (docs/reference/openfaas.md).
const INSIDE_PORT: u16 = 8080;

/// Serves `router` on `listener` until `stop`, then lets connections finish.
pub(crate) async fn serve(
    listener: TcpListener,
    router: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    // WebSockets to apps have no idle timeout, so use TCP keepalive to detect dead peers.
    agent::apps::enable_keepalive(&listener);
    let (listener, invocations) = (listener.into_std()?, router.invocations().first().clone());
    let shared = Arc::new(Shared {
        router,
        connections: Connections::default(),
        serving: TaskTracker::new(),
        main_runtime: Handle::current(),
    });
    AbortOnDropHandle::new(invocations.spawn(shared.listen(listener, stop))).await?
}

/// The state that the connections of one listener share.
struct Shared {
    router: RequestRouter,
    connections: Connections,
    serving: TaskTracker,
    /// The runtime for all requests except function calls on the gateway's fast path.
    main_runtime: Handle,
}

/// One connection of a listener.
struct Accepted {
    listener: Arc<Shared>,
    client: SocketAddr,
    slot: ConnectionSlot,
    accepted_at: Instant,
}

impl Shared {
    async fn listen(self: Arc<Self>, listener: std::net::TcpListener, stop: CancellationToken) -> Result<()> {
        let listener = TcpListener::from_std(listener)?;
        stop.run_until_cancelled(self.accept(&listener)).await;
        self.connections.start_draining();
        _ = timeout(SHUTDOWN_GRACE, self.accept(&listener)).await;
        drop(listener);
        self.connections.close_all();
        self.serving.close();
        self.serving.wait().await;
        Ok(())
    }

    /// Accepts connections, and never returns.
    async fn accept(self: &Arc<Self>, listener: &TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, client)) => {
                    let Some(slot) = self.connections.admit(client.ip()) else {
                        continue;
                    };
                    _ = stream.set_nodelay(true);
                    let accepted = Accepted {
                        listener: Arc::clone(self),
                        client,
                        slot,
                        accepted_at: Instant::now(),
                    };
                    match self.router.listener_kind() {
                        ListenerKind::Encrypted => {
                            _ = self
                                .serving
                                .spawn_on(accepted.handshake(stream), &self.main_runtime)
                        }
                        ListenerKind::Plain | ListenerKind::Public => accepted.start(Box::new(stream)),
                    }
                }
                Err(error) => {
                    // Keep accepting. Either file descriptors ran out or the client disconnected, and both problems are
                    // temporary.
                    debug!(%error, "failed to accept a connection");
                    self.connections.make_room();
                    sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

impl Accepted {
    async fn handshake(self, mut stream: TcpStream) {
        let listener = Arc::clone(&self.listener);
        stream.move_to_current_runtime();
        let handshake = async {
            stream.readable().await.ok()?;
            listener.router.https().accept(stream).await
        };
        let stream = tokio::select! {
            result = timeout(IDLE_TIMEOUT, handshake) => result.ok().flatten(),
            () = self.slot.close_requested() => None,
        };
        if let Some(stream) = stream {
            self.start(Box::new(stream));
        }
    }

    fn start(self, stream: Box<dyn Stream>) {
        let listener = Arc::clone(&self.listener);
        let serve = listener
            .serving
            .track_future(self.serve(stream, Handle::current().id()));
        listener.router.invocations().spawn(serve);
    }

    /// Serves function calls on the gateway's fast path, and hands the stream to the main runtime when any other
    /// request arrives. `from` is the runtime that the stream currently belongs to.
    async fn serve(self, mut stream: Box<dyn Stream>, from: runtime::Id) {
        if from != Handle::current().id() {
            stream.move_to_current_runtime();
        }
        let listener = Arc::clone(&self.listener);
        let kind = listener.router.listener_kind();
        let caller =
            Caller::new(self.client, kind == ListenerKind::Encrypted).outside(kind == ListenerKind::Public);
        if let Some(mut rest) = listener.router.gateway().serve(stream, &caller, &self).await {
            let serve = async move {
                rest.get_mut().move_to_current_runtime();
                let router = self
                    .listener
                    .router
                    .for_connection(rest.get_mut().socket(), self.accepted_at);
                serve_requests(rest, self.client, self.slot, router).await;
            };
            listener.serving.spawn_on(serve, &listener.main_runtime);
        }
    }
}

impl Admission for Accepted {
    fn accepts(&self, path: &str) -> bool {
        self.listener.router.invokes_directly(path)
    }

    fn accepts_host(&self, host: &[u8]) -> bool {
        let apps = self.listener.router.apps();
        apps.is_none_or(|apps| apps.find(host).is_none())
    }

    fn function(&self) -> Option<FunctionName> {
        self.listener
            .router
            .callers()
            .function_since(self.client.ip(), self.accepted_at)
    }

    fn is_closing(&self) -> bool {
        self.listener.connections.is_draining()
    }

    fn wait_for_shutdown(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async {
            self.slot.close_requested().await;
            self.slot.invocation_grace_period()
        })
    }
}

/// Serves all kinds of requests with hyper.
async fn serve_requests<S>(stream: S, client: SocketAddr, slot: ConnectionSlot, router: RequestRouter)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let requests = slot.requests();
    let session = Arc::new(AppSession::default());
    let service = service_fn(move |request: Request<Incoming>| {
        let app = router.apps().and_then(|apps| apps.find_for_request(&request));
        let app = app.map(|named| (named, Arc::clone(&session)));
        // A request to an app is streamed, like an invocation.
        let is_invocation = app.is_some() || router.is_invocation(request.uri().path());
        let exchange = requests.begin(is_invocation);
        let in_progress = (!is_invocation).then(|| exchange.in_progress());
        let response = router.clone().handle(request, client, app, in_progress);
        async move { Ok::<_, Infallible>(exchange.response(response.await)) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_header_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(slot.limit(stream)), service)
        .with_upgrades();
    let mut connection = pin!(connection);
    tokio::select! {
        // Poll the connection first, so that a pending request is read before the connection is closed.
        biased;
        // Ignore connection errors, because it is normal for clients to disconnect early.
        _ = connection.as_mut() => {}
        () = slot.close_requested() => if let Some(grace_period) = slot.grace_period() {
            connection.as_mut().graceful_shutdown();
            _ = timeout(grace_period, connection).await;
        }
    }
}

/// Serves `router` inside the node's container network, at the address in `bridge`, so that functions reach
/// `http://gateway:8080`.
pub(crate) async fn serve_container_network(
    mut bridge: watch::Receiver<Option<IpAddr>>,
    router: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    while !stop.is_cancelled() {
        let address = *bridge.borrow_and_update();
        let mut listeners = Vec::new();
        if let Some(address) = address {
            match dns::listen(Some((address, INSIDE_PORT).into()), INSIDE_PORT) {
                Ok(listener) => {
                    info!(%address, "listening for functions on the container network");
                    listeners.push(listener);
                }
                // This failure is expected on a Pi, where the node's own listener is already bound to this port on all
                // addresses.
                Err(error) => debug!(%address, %error, "failed to listen on the container network"),
            }
        }
        let changed = async {
            if bridge.changed().await.is_err() {
                stop.cancelled().await;
            }
        };
        serve_until(changed, listeners, &router, &stop).await;
    }
    Ok(())
}

/// Serves HTTPS on `port` at `address`, or on all addresses if that is `None`. The node runs without HTTPS while the
/// port is unavailable.
pub(crate) async fn serve_https(
    address: Option<IpAddr>,
    port: u16,
    router: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    let mut has_warned = false;
    while !stop.is_cancelled() {
        match bind(address.map(|address| SocketAddr::new(address, port)), port) {
            Ok(listener) => {
                router.https().set_port(port);
                return serve(listener, router.for_listener(ListenerKind::Encrypted), stop).await;
            }
            // Logged only once, to limit writes to the SD card.
            Err(error) if !std::mem::replace(&mut has_warned, true) => {
                warn!(port, cause = %error.root_cause(), "HTTPS is unavailable; free the port, or set https_port in bramble.toml");
            }
            Err(_) => {}
        }
        stop.run_until_cancelled(sleep(PORT_RETRY)).await;
    }
    Ok(())
}

/// Serves public functions on the bramble's public port, if it has one. Listens at `address`, or on all addresses if
/// that is `None`.
pub(crate) async fn serve_public(
    address: Option<IpAddr>,
    router: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    let router = router.for_listener(ListenerKind::Public);
    let mut changes = router.gateway().changes();
    let wanted = || router.gateway().routes().gateway.public_port;
    // Remembers a port that another program is using, so that the conflict is logged only once. This limits writes to
    // the SD card.
    let mut port_in_use = None;
    while !stop.is_cancelled() {
        changes.mark_unchanged();
        let port = wanted();
        let listener = match port {
            Some(port) => match bind(address.map(|address| SocketAddr::new(address, port)), port) {
                Ok(listener) => Some(listener),
                Err(error) => {
                    if port_in_use != Some(port) {
                        warn!(
                            error = format!("{error:#}"),
                            "the port for public functions is unavailable"
                        );
                    }
                    port_in_use = Some(port);
                    None
                }
            },
            None => None,
        };
        let retry_delay = match (port, &listener) {
            (Some(_), None) => PORT_RETRY,
            _ => Duration::MAX,
        };
        let changed = async { while wanted() == port && changes.changed().await.is_ok() {} };
        let changed = async { _ = timeout(retry_delay, changed).await };
        serve_until(changed, listener.into_iter().collect(), &router, &stop).await;
    }
    Ok(())
}

/// Serves `router` on `listeners` until `changed` completes, or until `stop`; then lets connections finish.
async fn serve_until(
    changed: impl Future<Output = ()>,
    listeners: Vec<TcpListener>,
    router: &RequestRouter,
    stop: &CancellationToken,
) {
    let stop_listeners = stop.child_token();
    let mut serving = JoinSet::new();
    for listener in listeners {
        serving.spawn(serve(listener, router.clone(), stop_listeners.clone()));
    }
    stop.run_until_cancelled(changed).await;
    stop_listeners.cancel();
    while serving.join_next().await.is_some() {}
}

/// Listens at the given address, or else on `port` on all addresses, including IPv6 if available.
pub(crate) fn bind(address: Option<SocketAddr>, port: u16) -> Result<TcpListener> {
    let result = dns::listen(address, port);
    let endpoint = address.map_or_else(|| format!("port {port}"), |address| address.to_string());
    result
        .with_context(|| format!("failed to listen on {endpoint}: is another node running on this machine?"))
}
