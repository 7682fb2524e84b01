//! Gateways on loopback, and the routes that a leader would send them.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use api::{
    FunctionName, Generation, NodeId, ReplicaId,
    encoding::versioned::encode,
    leader::sync::{
        FunctionCounters, FunctionRoute, LatestRoute, LatestRoutes, PROBLEM_PREFIX, ROUTES_PATH, Routes,
    },
};
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::FutureExt as _;
use gateway::{Gateway, GatewayConfig, LATEST_SUFFIX, Threads};
use http::{Request, Response, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpListener, runtime::Handle};
use tokio_util::sync::CancellationToken;
use transport::{Authority, Client, Hosts, Identity, Network, PeerId};

use super::{FullResponse, fetch, listener};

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
    /// The leader's explanation of why a latest version cannot run.
    pub(crate) latest_problem: Arc<ArcSwapOption<&'static str>>,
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
            latest_problem: Arc::default(),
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
            let (latest, problem) = (bramble.latest.clone(), bramble.latest_problem.clone());
            let hops = service_fn(move |request: Request<Incoming>| {
                hyper_requests.fetch_add(1, Ordering::SeqCst);
                let (gateway, latest, problem) = (gateway.clone(), latest.load_full(), problem.load_full());
                async move {
                    let asked = request.uri().path().strip_prefix(PROBLEM_PREFIX);
                    if let Some(problem) = problem
                        && asked.is_some_and(|asked| asked.ends_with(LATEST_SUFFIX))
                    {
                        return Ok(gateway::text_response(StatusCode::OK, *problem));
                    }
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

    /// Sends the calls for version `since` of `function` to these replicas, each with its id, node and address.
    pub(crate) fn set_latest(
        &mut self,
        function: &str,
        since: u64,
        placed: &[(u64, usize, Option<SocketAddr>)],
    ) {
        let mut replicas = BTreeMap::new();
        for &(id, node, address) in placed {
            replicas.insert(ReplicaId(id), self.nodes[node].id);
            self.local[node].insert(ReplicaId(id), address);
        }
        let route = self.routes.functions.get_mut(&name(function)).unwrap();
        route.latest = Some(LatestRoute { since, replicas });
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

pub(crate) fn short_timeouts() -> GatewayConfig {
    GatewayConfig {
        invoke_limit: Duration::from_millis(300),
        wait_limit: Duration::from_millis(300),
        ..GatewayConfig::default()
    }
}

/// Serves one connection with `respond` on the test's own runtime, and returns the address to connect to.
pub(crate) async fn serve_once<F>(
    respond: impl Fn(Request<Incoming>, SocketAddr) -> F + Send + 'static,
) -> SocketAddr
where
    F: Future<Output = Response<gateway::Body>> + Send,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (socket, client) = listener.accept().await.unwrap();
        let service = service_fn(move |request| respond(request, client).map(Ok::<_, Infallible>));
        http1::Builder::new()
            .serve_connection(TokioIo::new(socket), service)
            .await
    });
    address
}

/// Sends `request` to `node` as if another gateway had forwarded it.
pub(crate) async fn hop_to(bramble: &Bramble, node: usize, request: Request<Bytes>) -> (StatusCode, String) {
    let (gateway, peer) = (bramble.nodes[node].gateway.clone(), bramble.nodes[0].id);
    let address = serve_once(move |request, _| {
        let gateway = gateway.clone();
        async move { gateway.invoke_hop(peer, request).await }
    });
    let response = fetch(address.await, request).await;
    (response.status, response.text())
}
