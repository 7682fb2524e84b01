//! Test fixtures: gateways on loopback, a function with configurable responses, and an HTTP client.

#![allow(dead_code, reason = "each test file uses a part of it")]

mod listener;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use api::{
    FunctionName, Generation, NodeId, ReplicaId,
    encoding::versioned::encode,
    leader::sync::{FunctionCounters, FunctionRoute, LatestRoutes, ROUTES_PATH, Routes},
};
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use gateway::{Gateway, GatewayConfig, Threads};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, combinators::UnsyncBoxBody};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::Notify,
};
use tokio_util::sync::CancellationToken;
use transport::{Authority, BoxError, Client, Hosts, Identity, Network, PeerId};

/// One node: a gateway with a public and a node-to-node listener.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) gateway: Gateway,
    pub(crate) public: SocketAddr,
    pub(crate) address: SocketAddr,
    pub(crate) client: Client,
    pub(crate) network: Network,
    /// Whether other nodes count as members.
    pub(crate) admits: Arc<AtomicBool>,
    /// The number of requests from other nodes that arrived on non-serial connections.
    pub(crate) hyper_requests: Arc<AtomicU32>,
    pub(crate) stop: CancellationToken,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// The nodes of one test.
pub(crate) struct Bramble {
    pub(crate) nodes: Vec<Node>,
    routes: Routes,
    local: Vec<BTreeMap<ReplicaId, Option<SocketAddr>>>,
    /// The version of the leader's routes, if there is a leader.
    latest: Arc<ArcSwapOption<Generation>>,
}

impl Bramble {
    pub(crate) async fn start(count: usize) -> Self {
        Self::with_config(count, GatewayConfig::default()).await
    }

    pub(crate) async fn with_config(count: usize, config: GatewayConfig) -> Self {
        let mut bramble = Self::without_routes(count, config).await;
        bramble.publish_routes();
        bramble
    }

    /// Starts nodes that have not received any routes yet.
    pub(crate) async fn without_routes(count: usize, config: GatewayConfig) -> Self {
        let authority = Authority::create().unwrap();
        let mut bramble = Self {
            nodes: Vec::new(),
            routes: Routes::default(),
            local: vec![BTreeMap::new(); count],
            latest: Arc::default(),
        };
        let threads = Threads::start().unwrap();
        for number in 0..count {
            let identity = Arc::new(Identity::issued_by(&authority).unwrap());
            let config = GatewayConfig {
                node: identity.id(),
                name: format!("pi-{number}"),
                version: "test".to_owned(),
                ..config.clone()
            };
            let network = Network::partitionable();
            let client = Client::new(identity.clone()).with_network(&network);
            let gateway = Gateway::new(config, client.clone());
            let public = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let node = Node {
                id: identity.id(),
                gateway: gateway.clone(),
                public: public.local_addr().unwrap(),
                address: listener.local_addr().unwrap(),
                client,
                network,
                admits: Arc::new(true.into()),
                hyper_requests: Arc::default(),
                stop: CancellationToken::new(),
            };
            bramble.routes.nodes.insert(node.id, node.address);
            let clients = listener::serve(public, gateway.clone(), threads.clone(), Handle::current());
            tokio::spawn(node.stop.clone().run_until_cancelled_owned(clients));
            let hosts = Hosts {
                join: None,
                serial: Some(gateway.serial_host(threads.clone())),
            };
            let (admits, hyper_requests) = (node.admits.clone(), node.hyper_requests.clone());
            let latest = bramble.latest.clone();
            let hops = service_fn(move |request: Request<Incoming>| {
                hyper_requests.fetch_add(1, Ordering::SeqCst);
                let (gateway, latest) = (gateway.clone(), latest.load_full());
                async move {
                    if request.uri().path() == ROUTES_PATH {
                        let latest = latest.map(|revision| encode(&LatestRoutes { revision: *revision }));
                        let status = latest.as_ref().map_or(StatusCode::NOT_FOUND, |_| StatusCode::OK);
                        let mut response =
                            Response::new(gateway::Body::from(Bytes::from(latest.unwrap_or_default())));
                        *response.status_mut() = status;
                        return Ok(response);
                    }
                    let PeerId(peer) = *request.extensions().get().unwrap();
                    Ok::<_, Infallible>(gateway.invoke_hop(peer, request).await)
                }
            });
            tokio::spawn(transport::serve_with(
                listener,
                identity,
                move |_| admits.load(Ordering::SeqCst),
                hops,
                hosts,
                node.stop.clone(),
            ));
            bramble.nodes.push(node);
        }
        bramble
    }

    /// Makes the last node the leader, which reports the latest revision of the routes.
    pub(crate) fn elect(&mut self) {
        self.routes.leader = self.nodes.last().map(|node| node.id);
        self.publish_routes();
        self.latest.store(Some(Arc::new(self.routes.revision)));
    }

    /// Makes the last node the leader, while the routes still name a former leader that does not respond.
    pub(crate) fn elect_unnoticed(&mut self) {
        self.routes.controllers = self.nodes.last().iter().map(|node| node.id).collect();
        self.routes.leader = Some(NodeId::from_number(1));
        self.publish_routes();
        self.latest.store(Some(Arc::new(self.routes.revision)));
    }

    /// Leaves the bramble without a leader; the routes do not change.
    pub(crate) fn lose_leader(&self) {
        self.latest.store(None);
    }

    /// Gives the leader newer routes, which the other nodes have not received yet.
    pub(crate) fn advance_leader_routes(&self) {
        let number = self.routes.revision.number + 1;
        self.latest.store(Some(Arc::new(Generation { epoch: 1, number })));
    }

    /// Adds `function` to the routes, without replicas.
    pub(crate) fn deploy(&mut self, function: &str) {
        self.routes.functions.entry(name(function)).or_default();
        self.publish_routes();
    }

    /// Adds replica `id` of `function`, ready on node `node` at `address`.
    pub(crate) fn place(&mut self, function: &str, id: u64, node: usize, address: SocketAddr) {
        self.route(function, id, node);
        self.local[node].insert(ReplicaId(id), Some(address));
        self.publish_routes();
    }

    /// Marks replica `id` on `node` as stopped until it is placed again.
    pub(crate) fn stop(&mut self, id: u64, node: usize) {
        self.local[node].insert(ReplicaId(id), None);
        self.publish_routes();
    }

    /// Adds a route to replica `id` on node `node`.
    pub(crate) fn route(&mut self, function: &str, id: u64, node: usize) {
        let route: &mut FunctionRoute = self.routes.functions.entry(name(function)).or_default();
        route.ready.insert(ReplicaId(id), self.nodes[node].id);
        self.publish_routes();
    }

    /// Limits the concurrent calls of replica `id` of `function`.
    pub(crate) fn limit(&mut self, function: &str, id: u64, max_calls: u32) {
        let route = self.routes.functions.get_mut(&name(function)).unwrap();
        route.limits.insert(ReplicaId(id), max_calls);
        self.publish_routes();
    }

    /// Sets the time limit of `function`, in seconds.
    pub(crate) fn set_function_timeout(&mut self, function: &str, seconds: u32) {
        let route = self.routes.functions.get_mut(&name(function)).unwrap();
        route.limit_s = Some(seconds);
        self.publish_routes();
    }

    /// Sets the time limit for all functions.
    pub(crate) fn set_timeout(&mut self, seconds: u32) {
        self.routes.gateway.upstream_timeout_s = Some(seconds);
        self.publish_routes();
    }

    /// Removes the route to replica `id` of `function`.
    pub(crate) fn unroute(&mut self, function: &str, id: u64) {
        let route = self.routes.functions.get_mut(&name(function)).unwrap();
        route.ready.remove(&ReplicaId(id));
        self.publish_routes();
    }

    pub(crate) fn remove(&mut self, function: &str) {
        self.routes.functions.remove(&name(function));
        self.publish_routes();
    }

    fn publish_routes(&mut self) {
        let number = self.routes.revision.number + 1;
        self.routes.revision = Generation { epoch: 1, number };
        for (node, local) in self.nodes.iter().zip(&self.local) {
            node.gateway.set_local(local);
            node.gateway.set_routes(self.routes.clone());
        }
    }

    /// Returns the counters for `function` on `node`.
    pub(crate) fn counters(&self, node: usize, function: &str) -> Option<FunctionCounters> {
        let all = self.nodes[node].gateway.counters();
        all.into_iter()
            .find(|counters| counters.function == name(function))
    }

    pub(crate) async fn fetch(&self, node: usize, request: Request<Bytes>) -> FullResponse {
        fetch(self.nodes[node].public, request).await
    }

    pub(crate) async fn get(&self, node: usize, path: &str) -> FullResponse {
        self.fetch(node, Request::get(path).body(Bytes::new()).unwrap())
            .await
    }
}

pub(crate) fn name(function: &str) -> FunctionName {
    function.parse().unwrap()
}

/// A complete response.
#[derive(Debug)]
pub(crate) struct FullResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl FullResponse {
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.body.to_vec()).unwrap()
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// Sends one request on a new connection.
pub(crate) async fn fetch(address: SocketAddr, request: Request<Bytes>) -> FullResponse {
    let response = send(address, request.map(Full::new)).await;
    let (parts, body) = response.into_parts();
    FullResponse {
        status: parts.status,
        headers: parts.headers,
        body: body.collect().await.unwrap().to_bytes(),
    }
}

/// Sends one request on a new connection, and returns before the response body has arrived.
pub(crate) async fn send<B>(address: SocketAddr, mut request: Request<B>) -> Response<Incoming>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let socket = TcpStream::connect(address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::Builder::new()
        .max_headers(2048)
        .handshake(TokioIo::new(socket))
        .await
        .unwrap();
    tokio::spawn(connection.with_upgrades());
    if !request.headers().contains_key("host") {
        request
            .headers_mut()
            .insert("host", "bramble.local:8080".parse().unwrap());
    }
    sender.send_request(request).await.unwrap()
}

/// A replica of a function whose behaviour depends on the path.
pub(crate) struct Replica {
    pub(crate) address: SocketAddr,
    pub(crate) calls: Arc<AtomicU32>,
    pub(crate) connections: Arc<AtomicU32>,
    /// The number of open connections.
    pub(crate) open: Arc<AtomicU32>,
    /// The number of calls in flight.
    pub(crate) busy: Arc<AtomicU32>,
    /// The number of bytes sent in responses to `/endless`.
    pub(crate) sent: Arc<AtomicU64>,
    released: Arc<Notify>,
    stop: CancellationToken,
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Decrements the count when dropped.
struct CountGuard(Arc<AtomicU32>);

impl Drop for CountGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Replica {
    pub(crate) async fn start(name: &'static str) -> Self {
        Self::start_at(name, SocketAddr::from(([127, 0, 0, 1], 0))).await
    }

    pub(crate) async fn start_at(name: &'static str, address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let replica = Self {
            address: listener.local_addr().unwrap(),
            calls: Arc::default(),
            connections: Arc::default(),
            open: Arc::default(),
            busy: Arc::default(),
            sent: Arc::default(),
            released: Arc::default(),
            stop: CancellationToken::new(),
        };
        let (calls, busy, sent) = (replica.calls.clone(), replica.busy.clone(), replica.sent.clone());
        let (stop, connections) = (replica.stop.clone(), replica.connections.clone());
        let (open, released) = (replica.open.clone(), replica.released.clone());
        tokio::spawn(async move {
            loop {
                let (socket, _) = tokio::select! {
                    accepted = listener.accept() => accepted.unwrap(),
                    () = stop.cancelled() => return,
                };
                connections.fetch_add(1, Ordering::SeqCst);
                open.fetch_add(1, Ordering::SeqCst);
                let open_guard = CountGuard(open.clone());
                let (calls, busy, sent, stop) = (calls.clone(), busy.clone(), sent.clone(), stop.clone());
                let released = released.clone();
                let service = service_fn(move |request| {
                    let released = released.clone();
                    calls.fetch_add(1, Ordering::SeqCst);
                    busy.fetch_add(1, Ordering::SeqCst);
                    let (guard, sent, calls) = (CountGuard(busy.clone()), sent.clone(), calls.clone());
                    async move {
                        let response = function(name, request, sent, calls, released).await;
                        Ok::<_, Infallible>(response.map(|body| Guarded(body, guard)))
                    }
                });
                tokio::spawn(async move {
                    let _open_guard = open_guard;
                    let connection = hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(socket), service)
                        .with_upgrades();
                    tokio::select! {
                        _ = connection => {}
                        () = stop.cancelled() => {}
                    }
                });
            }
        });
        replica
    }

    pub(crate) fn calls(&self) -> u32 {
        self.calls.load(Ordering::SeqCst)
    }

    /// Waits until this many calls are in flight.
    pub(crate) async fn until_busy(&self, calls: u32) {
        let description = format!("{calls} calls at the replica");
        wait::until_async(&description, async || self.busy.load(Ordering::SeqCst) == calls).await;
    }

    /// Waits until the responses to `/endless` have filled every buffer along the path. Panics if that takes
    /// `max_bytes` or more.
    pub(crate) async fn until_stalled(&self, max_bytes: u64) {
        wait::until_async("the replica to stop sending", async || {
            let before = self.sent.load(Ordering::SeqCst);
            assert!(before < max_bytes, "{before} bytes are buffered on the way");
            tokio::time::sleep(Duration::from_millis(300)).await;
            self.sent.load(Ordering::SeqCst) == before
        })
        .await;
    }

    /// Lets one response to `/held` or `/timeout` finish.
    pub(crate) fn release(&self) {
        self.released.notify_one();
    }
}

/// Waits until nothing listens at `address`.
pub(crate) async fn until_closed(address: SocketAddr) {
    wait::until_async("the listener to close", async || {
        TcpStream::connect(address).await.is_err()
    })
    .await;
}

struct Guarded(UnsyncBoxBody<Bytes, BoxError>, CountGuard);

impl http_body::Body for Guarded {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<Bytes>, BoxError>>> {
        std::pin::Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.0.size_hint()
    }
}

pub(crate) fn full(text: impl Into<Bytes>) -> UnsyncBoxBody<Bytes, BoxError> {
    Full::new(text.into())
        .map_err(|never| match never {})
        .boxed_unsync()
}

/// A body that is fed by a channel.
pub(crate) struct ChannelBody(pub(crate) parking_lot::Mutex<tokio::sync::mpsc::Receiver<Bytes>>);

impl ChannelBody {
    pub(crate) fn new() -> (tokio::sync::mpsc::Sender<Bytes>, Self) {
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        (sender, Self(parking_lot::Mutex::new(receiver)))
    }
}

impl http_body::Body for ChannelBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<Bytes>, BoxError>>> {
        let next = self.0.lock().poll_recv(context);
        next.map(|bytes| bytes.map(|bytes| Ok(http_body::Frame::data(bytes))))
    }
}

async fn function(
    name: &'static str,
    mut request: Request<Incoming>,
    sent: Arc<AtomicU64>,
    calls: Arc<AtomicU32>,
    released: Arc<Notify>,
) -> Response<UnsyncBoxBody<Bytes, BoxError>> {
    let path = request.uri().path().to_owned();
    let mut response = Response::new(full(""));
    // Each `h=NAME:VALUE` in the query adds a response header, with `~` standing for a space.
    for pair in request.uri().query().unwrap_or_default().split('&') {
        if let Some((header, value)) = pair.strip_prefix("h=").and_then(|pair| pair.split_once(':')) {
            let header: http::HeaderName = header.parse().unwrap();
            response
                .headers_mut()
                .append(header, value.replace('~', " ").parse().unwrap());
        }
    }
    match path.as_str() {
        "/echo" => *response.body_mut() = request.into_body().map_err(Into::into).boxed_unsync(),
        "/hang" => std::future::pending().await,
        "/timeout" => {
            released.notified().await;
            *response.status_mut() = StatusCode::GATEWAY_TIMEOUT;
            *response.body_mut() = full("Check for an infinite loop.");
        }
        "/slow" => {
            tokio::time::sleep(Duration::from_millis(50)).await;
            *response.body_mut() = full(name);
        }
        "/redirect" => {
            *response.status_mut() = StatusCode::FOUND;
            response
                .headers_mut()
                .insert("location", "http://elsewhere.example/".parse().unwrap());
        }
        "/drip" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                for chunk in ["one", "two", "three"] {
                    if sender.send(Bytes::from(chunk)).await.is_err() {
                        return;
                    }
                    tokio::time::sleep(Duration::from_millis(300)).await;
                }
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/held" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                _ = sender.send(Bytes::from("one")).await;
                released.notified().await;
                _ = sender.send(Bytes::from("two")).await;
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/endless" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                let chunk = Bytes::from(vec![7; 64 << 10]);
                while sender.send(chunk.clone()).await.is_ok() {
                    sent.fetch_add(chunk.len() as u64, Ordering::SeqCst);
                }
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/socket" => {
            tokio::spawn(async move {
                let mut socket = TokioIo::new(hyper::upgrade::on(&mut request).await.unwrap());
                let mut word = [0; 4];
                while socket.read_exact(&mut word).await.is_ok() {
                    word.reverse();
                    socket.write_all(&word).await.unwrap();
                }
            });
            *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
            response
                .headers_mut()
                .insert("connection", "Upgrade".parse().unwrap());
            response
                .headers_mut()
                .insert("upgrade", "websocket".parse().unwrap());
        }
        // Holds all responses until this many requests have arrived.
        path if path.starts_with("/together/") => {
            let expected = path["/together/".len()..].parse().unwrap();
            while calls.load(Ordering::SeqCst) < expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        path if path.starts_with("/status/") => {
            *response.status_mut() = path["/status/".len()..].parse().unwrap();
            *response.body_mut() = full("as you wish");
        }
        "/name" => *response.body_mut() = full(name),
        // The named replica responds as if it had reached its watchdog's concurrency limit.
        path if path.strip_prefix("/busy/") == Some(name) => {
            *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
            let limiter = "faas-middleware".parse().unwrap();
            response.headers_mut().insert("x-openfaas-internal", limiter);
        }
        path if path.starts_with("/busy/") => *response.body_mut() = full(name),
        // Any other path echoes the request as text.
        _ => {
            let mut text = format!("{} {}\n", request.method(), request.uri());
            for (header, value) in request.headers() {
                text += &format!("{header}: {}\n", String::from_utf8_lossy(value.as_bytes()));
            }
            let body = request.into_body().collect().await.unwrap().to_bytes();
            text += &format!("body: {}\n", String::from_utf8_lossy(&body));
            *response.body_mut() = full(text);
        }
    }
    response
}
