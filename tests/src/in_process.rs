//! Runs several whole nodes in the test process, on a simulated clock.
//!
//! Files, sockets, TLS and Raft are real, while time and the engine are simulated. Each node has its own runtime with a
//! paused clock. All clocks advance together in steps of a few milliseconds, and in each step every node runs until it
//! is idle. A simulated minute takes about a second, and results do not depend on the machine's load.

mod hardware;
mod mounted;
mod program;
mod replica;
mod slots;
mod streams;

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use agent::engine::fake::{FakeEngine, SharedFakeEngine};
use api::updates::Version;
use bytes::Bytes;
use fixtures::update::PUBLIC_KEY;
use node::{ExitReason, Network};
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    runtime::Runtime,
    task::JoinHandle,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::Dispatch;

use crate::{
    http_client::{Client, TestResponse},
    inbox::Inbox,
    reserved::Reserved,
    table::PASSWORD,
};
pub use mounted::{saved_code, version_folders};
pub use program::node_config;
use program::{Log, runtime};
pub use replica::{Invocation, Received, serve_as_replica};
pub use slots::Firmware;

/// The step by which the clocks advance. A node sees another node's action in the same step or the next.
const STEP: Duration = Duration::from_millis(5);

/// The time limit for any wait, in simulated time.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A group of in-process nodes, configured as each other's peers.
#[derive(Debug)]
pub struct Nodes {
    nodes: Vec<Node>,
    /// Runs everything outside the nodes: the test's requests and the fake replicas.
    outside: Runtime,
    /// The elapsed simulated time.
    now: Duration,
    /// How long replicas take for an invocation, in milliseconds.
    latency_ms: Arc<AtomicU64>,
    received: Received,
    _folders: [tempfile::TempDir; 2],
}

#[derive(Debug)]
struct Node {
    folder: PathBuf,
    http: SocketAddr,
    node_port: SocketAddr,
    metrics: SocketAddr,
    /// The content of `bramble.toml`.
    card: String,
    serial: String,
    engine: SharedFakeEngine,
    network: Network,
    running: Option<Running>,
    /// Whether the program is paused, as if its card had stalled.
    frozen: bool,
    /// Whether the node runs as part of a demo.
    is_demo: bool,
    /// The version that the program on the card claims to have.
    flashed_version: Version,
    /// A program version that crashes at start-up on this node.
    broken_version: Option<Version>,
    /// The simulated boot firmware, if the card has two system slots (A and B).
    firmware: Option<Firmware>,
    log: Log,
    logger: Dispatch,
    _reserved: [Reserved; 3],
}

#[derive(Debug)]
struct Running {
    runtime: Runtime,
    stop: CancellationToken,
    ended: JoinHandle<anyhow::Result<ExitReason>>,
}

/// A request in flight.
#[derive(Debug)]
pub struct PendingRequest(JoinHandle<Option<TestResponse>>);

/// Clients that invoke a function in a loop.
#[derive(Debug, Default)]
pub struct Clients {
    stop: CancellationToken,
    succeeded: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
}

impl PendingRequest {
    /// Returns whether the request has completed or failed.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl Clients {
    /// Stops the clients, and returns the numbers of successful and failed invocations.
    pub fn end(self) -> (u64, u64) {
        (self.succeeded.load(Relaxed), self.failed.load(Relaxed))
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Creates the folder for the nodes' cards. It is in memory if there is room, because every disk sync stalls all nodes.
fn state_folder() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    // Nodes keep several hundred megabytes of a card free, and other tests fill the same file system.
    let has_space = disk_space::Space::at(memory).is_ok_and(|space| space.free >= 1 << 30);
    let in_memory = has_space.then(|| tempfile::tempdir_in(memory).ok()).flatten();
    in_memory.unwrap_or_else(|| tempfile::tempdir().unwrap())
}

impl Nodes {
    /// Creates `count` powered-off nodes, with `card` as their `bramble.toml`.
    pub fn new(count: usize, card: &str) -> Self {
        Self::in_groups(&[count], card)
    }

    /// Creates groups of the given sizes. Each node has only its own group as peers.
    pub fn in_groups(groups: &[usize], card: &str) -> Self {
        let (_, problems) = api::settings::file::read(card);
        assert!(problems.is_empty(), "{problems:?}");
        // This process holds both ends of every connection.
        crate::process_usage::raise_open_file_limit();
        let outside = runtime();
        let listener = outside.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let replica = listener.local_addr().unwrap();
        let latency_ms = Arc::default();
        let received = Received::default();
        outside.spawn(serve_as_replica(
            listener,
            Arc::clone(&latency_ms),
            Arc::clone(&received),
        ));
        let folder = state_folder();
        fs::write(folder.path().join("update.pub"), PUBLIC_KEY).unwrap();
        // Store program updates on disk, because `/dev/shm` may be mounted `noexec`.
        let versions = tempfile::tempdir().unwrap();
        let mut nodes = Vec::new();
        for count in groups {
            let group: Vec<_> = (0..*count).map(|_| [(); 3].map(|()| Reserved::new())).collect();
            let peers: Vec<_> = group
                .iter()
                .map(|[_, port, _]| port.address.to_string())
                .collect();
            for reserved in group {
                let (number, log) = (nodes.len(), Log::default());
                let (node, program_folder) = (number.to_string(), versions.path().join(number.to_string()));
                fs::create_dir(folder.path().join(&node)).unwrap();
                fs::create_dir(&program_folder).unwrap();
                symlink(program_folder, folder.path().join(node).join("program")).unwrap();
                nodes.push(Node {
                    folder: folder.path().join(number.to_string()),
                    http: reserved[0].address,
                    node_port: reserved[1].address,
                    metrics: reserved[2].address,
                    card: format!("peers = {}\n{card}", json!(peers)),
                    serial: format!("10000000{number:08x}"),
                    engine: SharedFakeEngine::new(FakeEngine::listening_at(replica)),
                    network: Network::partitionable(),
                    running: None,
                    frozen: false,
                    is_demo: false,
                    flashed_version: Version::current(),
                    broken_version: None,
                    firmware: None,
                    logger: log.logger(),
                    log,
                    _reserved: reserved,
                });
            }
        }
        Self {
            nodes,
            outside,
            now: Duration::ZERO,
            latency_ms,
            received,
            _folders: [folder, versions],
        }
    }

    /// Advances all clocks by one step.
    fn step(&mut self) {
        for node in &mut self.nodes {
            node.step();
        }
        self.outside.block_on(async { sleep(STEP).await });
        self.now += STEP;
    }

    /// Advances simulated time.
    pub fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        while self.now < until {
            self.step();
        }
    }

    /// Advances time until `future`, which runs outside the nodes, completes.
    pub fn run<T>(&mut self, future: impl Future<Output = T>) -> T {
        let (mut future, until) = (pin!(future), self.now + TIMEOUT);
        loop {
            assert!(self.now < until, "timed out{}", self.last_lines());
            self.nodes.iter_mut().for_each(Node::step);
            let polled = self.outside.block_on(async { timeout(STEP, &mut future).await });
            self.now += STEP;
            if let Ok(output) = polled {
                return output;
            }
        }
    }

    /// Advances time by this many seconds. In each second, every replica uses the given CPU time.
    pub fn work(&mut self, seconds: u32, busy: Duration) {
        for _ in 0..seconds {
            for node in &self.nodes {
                node.engine.lock().add_cpu_time(busy);
            }
            self.advance(Duration::from_secs(1));
        }
    }

    /// Starts a server that receives notifications. It runs on the same simulated clock as the nodes.
    pub fn inbox(&self) -> Inbox {
        let (inbox, server) = Inbox::new(std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        self.outside.spawn(server);
        inbox
    }

    /// Returns the elapsed simulated time.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Advances time until `check` returns a value.
    pub fn wait<T>(&mut self, what: &str, mut check: impl FnMut(&mut Self) -> Option<T>) -> T {
        let until = self.now + TIMEOUT;
        loop {
            if let Some(found) = check(self) {
                return found;
            }
            assert!(
                self.now < until,
                "timed out waiting for {what}{}",
                self.last_lines()
            );
            self.advance(STEP * 10);
        }
    }

    /// Waits for the effect of a schedule. Schedules follow the system clock, so this keeps simulated time from running
    /// faster than real time. Otherwise a fast computer would reach the time limit before a run is due.
    pub fn wait_for_schedule(&mut self, what: &str, mut check: impl FnMut(&mut Self) -> bool) {
        self.wait(what, |nodes| {
            std::thread::sleep(STEP * 10);
            check(nodes).then_some(())
        });
    }

    fn last_lines(&self) -> String {
        self.nodes.iter().map(Node::last_lines).collect()
    }

    /// Sends a request and advances time until the response arrives. Returns `None` if there is none.
    fn try_send(&mut self, client: &Client, method: &str, path: &str, body: &Value) -> Option<TestResponse> {
        let sent = self.send(client, method, path, body);
        self.wait_for_response(sent)
    }

    /// Starts a JSON request without advancing time.
    pub fn send(&self, client: &Client, method: &str, path: &str, body: &Value) -> PendingRequest {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        self.send_bytes(client, method, path, body)
    }

    /// Starts a request with a raw body, without advancing time.
    pub fn send_bytes(
        &self,
        client: &Client,
        method: &str,
        path: &str,
        body: impl Into<Bytes>,
    ) -> PendingRequest {
        let _outside = self.outside.enter();
        PendingRequest(self.outside.spawn(client.exchange(method, path, body.into())))
    }

    /// Advances time until a request gets its response. Returns `None` if there is none.
    pub fn wait_for_response(&mut self, PendingRequest(exchange): PendingRequest) -> Option<TestResponse> {
        let until = self.now + TIMEOUT;
        while !exchange.is_finished() {
            if self.now >= until {
                exchange.abort();
                return None;
            }
            self.step();
        }
        self.outside.block_on(exchange).unwrap()
    }

    /// Returns a node's HTTP address.
    pub fn http(&self, node: usize) -> SocketAddr {
        self.nodes[node].http
    }

    /// Returns an anonymous client for a node.
    pub fn visitor(&self, node: usize) -> Client {
        Client::new(&format!("http://{}", self.nodes[node].http))
    }

    /// Returns a client for a node, with the admin's credentials.
    pub fn admin(&self, node: usize) -> Client {
        self.visitor(node).signed_in("admin", PASSWORD)
    }

    /// Returns the address on which a node listens for other nodes.
    pub fn node_port(&self, node: usize) -> SocketAddr {
        self.nodes[node].node_port
    }

    /// Returns a client that has signed in to the portal through a node.
    pub fn signed_in(&mut self, node: usize, user: &str, password: &str) -> Client {
        let form = format!("user={user}&password={}", password.replace(' ', "+"));
        let visitor = self
            .visitor(node)
            .with("content-type", "application/x-www-form-urlencoded");
        let sent = self.send_bytes(&visitor, "POST", "/ui/sign-in", form);
        let response = self.wait_for_response(sent).expect("the portal responds");
        assert_eq!(response.status, 303, "{}", response.text());
        self.with_session(node, &response)
    }

    /// Returns a client that sends the session cookie set by `response`.
    pub fn with_session(&self, node: usize, response: &TestResponse) -> Client {
        let cookie = response.header("set-cookie").split(';').next();
        self.visitor(node)
            .with("cookie", cookie.expect("a cookie"))
            .with("sec-fetch-site", "same-origin")
    }

    /// Returns a client for a node's metrics.
    pub fn prometheus(&self, node: usize) -> Client {
        Client::new(&format!("http://{}", self.nodes[node].metrics))
    }

    /// Returns a node's Prometheus metrics.
    pub fn metrics(&mut self, node: usize) -> String {
        let prometheus = self.prometheus(node);
        self.request_as(&prometheus, "GET", "/metrics", &Value::Null)
            .text()
    }

    /// Sends a request with `client`, and advances time until the response arrives.
    pub fn request_as(&mut self, client: &Client, method: &str, path: &str, body: &Value) -> TestResponse {
        self.try_send(client, method, path, body)
            .unwrap_or_else(|| panic!("no response to {method} {path}{}", self.last_lines()))
    }

    /// Sends a request to a node as admin, and returns the response.
    pub fn request(&mut self, node: usize, method: &str, path: &str, body: &Value) -> TestResponse {
        let admin = self.admin(node);
        self.request_as(&admin, method, path, body)
    }

    /// Like [`Self::request_as`], but with a raw body.
    pub fn request_bytes(
        &mut self,
        client: &Client,
        method: &str,
        path: &str,
        body: impl Into<Bytes>,
    ) -> TestResponse {
        let sent = self.send_bytes(client, method, path, body);
        self.wait_for_response(sent).expect("the node responds")
    }

    /// Sends a GET request with `client`, and returns the response.
    pub fn get(&mut self, client: &Client, path: &str) -> TestResponse {
        self.request_as(client, "GET", path, &Value::Null)
    }

    /// Uploads a file to a node as admin, and returns the response.
    pub fn upload(&mut self, node: usize, path: &str, file: Vec<u8>) -> TestResponse {
        self.request_bytes(&self.admin(node), "POST", path, file)
    }

    /// Sends a request as admin, and asserts that it succeeds.
    pub fn change(&mut self, node: usize, method: &str, path: &str, body: &Value) {
        let response = self.request(node, method, path, body);
        assert!(
            response.status.is_success(),
            "{method} {path}: {}",
            response.text()
        );
    }

    /// Calls a function through a node's gateway, and returns whether the status is 200.
    pub fn invoke(&mut self, node: usize, function: &str) -> bool {
        let visitor = self.visitor(node);
        let response = self.try_send(&visitor, "GET", &format!("/function/{function}"), &Value::Null);
        response.is_some_and(|response| response.status == 200)
    }

    /// Returns the invocations that replicas have received.
    pub fn received(&self) -> Vec<Invocation> {
        self.received.lock().clone()
    }

    /// Sets how long each subsequent invocation takes.
    pub fn set_invocation_time(&self, time: Duration) {
        let millis = u64::try_from(time.as_millis()).unwrap();
        self.latency_ms.store(millis, Relaxed);
    }

    /// Starts `count` clients that invoke a function through a node until the returned value is dropped. Each waits for
    /// `pause` after every response.
    pub fn clients(&self, node: usize, function: &str, count: usize, pause: Duration) -> Clients {
        let (visitor, path) = (self.visitor(node), format!("/function/{function}"));
        let clients = Clients::default();
        for _ in 0..count {
            let (visitor, path) = (visitor.clone(), path.clone());
            let (succeeded, failed) = (Arc::clone(&clients.succeeded), Arc::clone(&clients.failed));
            let client = async move {
                loop {
                    let response = visitor.exchange("GET", &path, Bytes::new()).await;
                    let counter = if response.is_some_and(|response| response.status == 200) {
                        &succeeded
                    } else {
                        &failed
                    };
                    counter.fetch_add(1, Relaxed);
                    sleep(pause).await;
                }
            };
            let _outside = self.outside.enter();
            self.outside
                .spawn(clients.stop.clone().run_until_cancelled_owned(client));
        }
        clients
    }

    /// Fetches a JSON array as admin. Returns an empty list if the request fails.
    pub fn list(&mut self, node: usize, path: &str) -> Vec<Value> {
        let admin = self.admin(node);
        let response = self.try_send(&admin, "GET", path, &Value::Null);
        let list = response.filter(|response| response.status == 200);
        list.map_or_else(Vec::new, |response| {
            response.json().as_array().cloned().unwrap_or_default()
        })
    }

    /// Waits for the first-visit code in a node's log.
    pub fn code(&mut self, node: usize) -> String {
        self.wait("the first-visit code", |nodes| {
            let log = nodes.log(node);
            let (_, code) = log.rsplit_once("with the code ")?;
            Some(code.lines().next()?.trim().to_owned())
        })
    }

    /// Sets the admin password with the first-visit code.
    pub fn first_visit(&mut self, node: usize) {
        let visit = json!({"code": self.code(node), "password": PASSWORD});
        let response = self.request(node, "POST", "/api/v1/first-visit", &visit);
        assert_eq!(response.status, 204, "{}", response.text());
    }

    /// Returns the nodes that `node` reports as up.
    pub fn up(&mut self, node: usize) -> Vec<Value> {
        let mut nodes = self.list(node, "/api/v1/nodes");
        nodes.retain(|node| node["phase"] == "up");
        nodes
    }

    /// Waits until `node` reports that this many nodes are up.
    pub fn wait_for_up(&mut self, node: usize, count: usize) -> Vec<Value> {
        self.wait(&format!("{count} to be up"), |nodes| {
            let up = nodes.up(node);
            (up.len() == count).then_some(up)
        })
    }

    /// Returns the index of the node that an entry of `/api/v1/nodes` describes.
    pub fn number(&self, entry: &Value) -> usize {
        let has_address = |node: &Node| entry["address"] == node.node_port.to_string();
        self.nodes
            .iter()
            .position(has_address)
            .expect("the entry describes a test node")
    }
}
