//! The listeners for people and functions: on the node's addresses, plain and with TLS, inside its container network, and for public
//! functions alone.

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    pin::pin,
    time::Duration,
};

use anyhow::Result;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{debug, info, warn};

use crate::{
    connections::{Connections, Place},
    http::{Door, HEADER_PATIENCE, RequestRouter},
    node::bind,
};

/// Largest size of a request's headers: OpenFaaS' own limit, and its slack for the first line.
const MAX_HEADER_BYTES: usize = (1 << 20) + 4096;

/// Most headers of one request. OpenFaaS has no limit; hyper's default is 100.
const MAX_HEADERS: usize = 1024;

/// How long requests are still taken when the node stops: the answers tell clients to use other connections.
const LEAVING: Duration = Duration::from_millis(250);

/// Time until a port for HTTPS or public functions is tried again that another program had.
const PORT_RETRY: Duration = Duration::from_secs(10);

/// The port on which functions reach the gateway from inside their network (docs/openfaas.md).
const INSIDE_PORT: u16 = 8080;

/// Serves `front` on `listener` until `stop`, then lets connections finish.
pub(crate) async fn serve(
    listener: TcpListener,
    front: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    let (connections, serving) = (Connections::default(), TaskTracker::new());
    stop.run_until_cancelled(accept(&listener, &connections, &serving, &front))
        .await;
    connections.leave();
    _ = timeout(LEAVING, accept(&listener, &connections, &serving, &front)).await;
    drop(listener);
    connections.end();
    serving.close();
    serving.wait().await;
    Ok(())
}

/// Takes in connections, and never returns.
async fn accept(
    listener: &TcpListener,
    connections: &Connections,
    serving: &TaskTracker,
    front: &RequestRouter,
) {
    loop {
        match listener.accept().await {
            Ok((stream, client)) => {
                let Some(place) = connections.admit(client.ip()) else {
                    continue;
                };
                _ = stream.set_nodelay(true);
                // Apart, so that plain connections do not take the memory of TLS.
                match front.door() {
                    Door::Encrypted => serving.spawn(serve_encrypted(stream, client, place, front.clone())),
                    Door::Plain | Door::Public => {
                        serving.spawn(serve_plain(stream, client, place, front.clone()))
                    }
                };
            }
            Err(error) => {
                // Out of file descriptors, or the client is gone: the next connection may work.
                debug!(%error, "failed to accept a connection");
                connections.make_room();
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

async fn serve_encrypted(stream: TcpStream, client: SocketAddr, place: Place, front: RequestRouter) {
    let handshake = async {
        stream.readable().await.ok()?;
        front.https().accept(stream).await
    };
    let stream = tokio::select! {
        made = timeout(HEADER_PATIENCE, handshake) => made.ok().flatten(),
        () = place.ends() => None,
    };
    if let Some(stream) = stream {
        serve_requests(stream, client, place, front).await;
    }
}

async fn serve_plain(stream: TcpStream, client: SocketAddr, place: Place, front: RequestRouter) {
    // A client that asks for nothing takes no buffers.
    tokio::select! {
        asks = timeout(HEADER_PATIENCE, stream.readable()) => if asks.is_err() {
            return;
        },
        () = place.ends() => return,
    }
    serve_requests(stream, client, place, front).await;
}

async fn serve_requests<S>(stream: S, client: SocketAddr, place: Place, front: RequestRouter)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let requests = place.requests();
    let service = service_fn(move |request: Request<Incoming>| {
        let is_invocation = front.is_invocation(request.uri().path());
        let exchange = requests.begin(is_invocation);
        let coming = (!is_invocation).then(|| exchange.coming());
        let answer = front.clone().answer(request, client, coming);
        async move { Ok::<_, Infallible>(exchange.answer(answer.await)) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_PATIENCE)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_header_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(place.limit(stream)), service)
        .with_upgrades();
    let mut connection = pin!(connection);
    tokio::select! {
        // A client that disconnects early is nothing unusual.
        _ = connection.as_mut() => {}
        () = place.ends() => if let Some(patience) = place.patience() {
            connection.as_mut().graceful_shutdown();
            _ = timeout(patience, connection).await;
        }
    }
}

/// Serves `front` inside the node's container network, at the address in `bridge`, so that functions reach
/// `http://gateway:8080`.
pub(crate) async fn serve_inside(
    mut bridge: watch::Receiver<Option<IpAddr>>,
    front: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    while !stop.is_cancelled() {
        let address = *bridge.borrow_and_update();
        let mut listeners = Vec::new();
        if let Some(address) = address {
            match names::listen(Some((address, INSIDE_PORT).into()), INSIDE_PORT) {
                Ok(listener) => {
                    info!(%address, "functions reach the gateway");
                    listeners.push(listener);
                }
                // On a Pi the node's own listener has this port on all addresses already.
                Err(error) => debug!(%address, %error, "no listener of its own inside the container network"),
            }
        }
        let changed = async {
            if bridge.changed().await.is_err() {
                stop.cancelled().await;
            }
        };
        serve_during(changed, listeners, &front, &stop).await;
    }
    Ok(())
}

/// Serves HTTPS on `port` at `address`; `None` is all addresses. The node does without it as long as it cannot have that port.
pub(crate) async fn serve_https(
    address: Option<IpAddr>,
    port: u16,
    front: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    let mut is_told = false;
    while !stop.is_cancelled() {
        match bind(address.map(|address| SocketAddr::new(address, port)), port) {
            Ok(listener) => {
                front.https().listens_on(port);
                return serve(listener, front.at(Door::Encrypted), stop).await;
            }
            // Told once, since logs are written to the card.
            Err(error) if !std::mem::replace(&mut is_told, true) => {
                warn!(port, cause = %error.root_cause(), "no HTTPS here: free the port, or set https_port in bramble.toml");
            }
            Err(_) => {}
        }
        stop.run_until_cancelled(sleep(PORT_RETRY)).await;
    }
    Ok(())
}

/// Serves public functions at the port that the bramble has for them, if it has one, at `address`; `None` is all addresses.
pub(crate) async fn serve_public(
    address: Option<IpAddr>,
    front: RequestRouter,
    stop: CancellationToken,
) -> Result<()> {
    let front = front.at(Door::Public);
    let mut changes = front.gateway().changes();
    let wanted = || front.gateway().routes().gateway.public_port;
    // The port that another program was found to have: told once, since logs are written to the card.
    let mut taken = None;
    while !stop.is_cancelled() {
        changes.mark_unchanged();
        let port = wanted();
        let listener = match port {
            Some(port) => match bind(address.map(|address| SocketAddr::new(address, port)), port) {
                Ok(listener) => Some(listener),
                Err(error) => {
                    if taken != Some(port) {
                        warn!(error = format!("{error:#}"), "public functions have no port here");
                    }
                    taken = Some(port);
                    None
                }
            },
            None => None,
        };
        let patience = match (port, &listener) {
            (Some(_), None) => PORT_RETRY,
            _ => Duration::MAX,
        };
        let changed = async { while wanted() == port && changes.changed().await.is_ok() {} };
        let changed = async { _ = timeout(patience, changed).await };
        serve_during(changed, listener.into_iter().collect(), &front, &stop).await;
    }
    Ok(())
}

/// Serves `front` on `listeners` until `changed` completes, or until `stop`; then lets connections finish.
async fn serve_during(
    changed: impl Future<Output = ()>,
    listeners: Vec<TcpListener>,
    front: &RequestRouter,
    stop: &CancellationToken,
) {
    let stop_these = stop.child_token();
    let mut serving = JoinSet::new();
    for listener in listeners {
        serving.spawn(serve(listener, front.clone(), stop_these.clone()));
    }
    stop.run_until_cancelled(changed).await;
    stop_these.cancel();
    while serving.join_next().await.is_some() {}
}
