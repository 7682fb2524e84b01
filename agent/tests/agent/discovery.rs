//! Tests discovery over real multicast, with each node in a separate network namespace on one bridge.
//!
//! The tests need root and the `ip` program, and are skipped with a notice otherwise. Each node is a copy of this test
//! program that runs in its own namespace, reads commands from standard input and prints events.

use std::{
    collections::BTreeSet,
    io::{BufRead as _, BufReader, Write as _},
    net::SocketAddr,
    process::{Child, ChildStdin, Command, Output, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
        mpsc,
    },
    time::{Duration, Instant},
};

use agent::discovery::{Discovery, Event, Interfaces, Mdns, Peers};
use api::{
    NodeId,
    nodes::join::{BrambleId, KeyTag, Role, Sighting, Standing},
};
use fixtures::announcement;
use futures_util::future::BoxFuture;
use mdns_sd::{HostnameResolutionEvent, IfKind, ServiceDaemon};
use tokio::{net::TcpListener, time::timeout};
use tokio_util::sync::CancellationToken;
use transport::{
    NodeKey,
    join::{Admission, Attempt, Decision, HostInfo, JoinHost, JoinRequest, serve_candidate},
};

const BRAMBLE: BrambleId = BrambleId::from_number(5);
const PORT: u16 = 7443;

/// The environment variable that passes the node number to a child process that acts as a node.
const NODE_VARIABLE: &str = "BRAMBLE_TEST_DISCOVERY_NODE";

fn leader(term: u64) -> Standing {
    Standing::Member {
        bramble: BRAMBLE,
        key: None,
        role: Role::Leader(term),
        modified_by_user: false,
        young: None,
    }
}

const CANDIDATE: Standing = Standing::Candidate {
    key: Some(KeyTag::from_bytes([7; 8])),
};

/// Prints one line per event, for the test that started this process.
fn print_event(line: std::fmt::Arguments<'_>) {
    let mut out = std::io::stdout().lock();
    _ = writeln!(out, "\n# {line}");
    _ = out.flush();
}

/// Not a real test. The other tests start it in a network namespace, where it acts as a node that prints discovery
/// events and executes commands.
#[test]
#[ignore = "started in a namespace by the other tests"]
fn node_in_a_namespace() {
    let Ok(number) = std::env::var(NODE_VARIABLE) else {
        return;
    };
    let number: u128 = number.parse().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let id = NodeId::from_number(number);
        let mut mdns = Mdns::start(Interfaces::default(), &format!("pi-4b-{}", id.tail()), PORT).unwrap();
        mdns.announce(&announcement(id, CANDIDATE)).unwrap();
        let (sender, mut orders) = tokio::sync::mpsc::unbounded_channel();
        std::thread::spawn(move || {
            std::io::stdin().lines().map_while(Result::ok).try_for_each(|order| sender.send(order))
        });
        loop {
            tokio::select! {
                event = mdns.next() => match event {
                    Event::Sighted(sighting) => {
                        let Sighting { announcement, addresses } = sighting;
                        print_event(format_args!("sees {} {:?} at {addresses:?}", announcement.node.tail(), announcement.standing));
                    }
                    Event::Lost(node) => print_event(format_args!("lost {}", node.tail())),
                },
                order = orders.recv() => {
                    let Some(order) = order else { return };
                    match order.split_once(' ') {
                        Some(("lead", term)) => {
                            let term = term.parse().unwrap();
                            mdns.announce(&announcement(id, leader(term))).unwrap();
                        }
                        _ if order == "step down" => {
                            mdns.announce(&announcement(id, CANDIDATE)).unwrap();
                        }
                        Some(("rename", to)) => mdns.rename(to),
                        Some(("resolve", what)) => print_event(format_args!("{what} is {:?}", resolve(what).await)),
                        _ => {
                            // Allows time for the last goodbye packet to be sent.
                            drop(mdns);
                            tokio::time::sleep(Duration::from_millis(500)).await;
                            return;
                        }
                    }
                }
            }
        }
    });
}

/// Resolves a name over the network, as any computer in the classroom would.
async fn resolve(name: &str) -> BTreeSet<String> {
    let daemon = ServiceDaemon::new().unwrap();
    daemon.disable_interface(IfKind::All).unwrap();
    daemon.enable_interface("eth0").unwrap();
    let events = daemon.resolve_hostname(&format!("{name}."), Some(2_000)).unwrap();
    let mut found = BTreeSet::new();
    while let Ok(event) = events.recv_async().await {
        match event {
            HostnameResolutionEvent::AddressesFound(_, addresses) => {
                found.extend(
                    addresses
                        .iter()
                        .filter(|address| address.is_ipv4())
                        .map(ToString::to_string),
                );
            }
            HostnameResolutionEvent::SearchTimeout(_) => break,
            _ => {}
        }
    }
    _ = daemon.shutdown();
    found
}

fn ip(arguments: &str) -> Output {
    Command::new("ip").args(arguments.split(' ')).output().unwrap()
}

fn ip_checked(arguments: &str) {
    let output = ip(arguments);
    assert!(
        output.status.success(),
        "ip {arguments}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// A network bridge and the network namespaces connected to it. All are removed on drop.
struct Lan {
    prefix: String,
    nodes: Vec<u8>,
}

impl Lan {
    /// Creates the test network, or returns the reason why this machine cannot.
    fn new() -> Result<Self, String> {
        static LANS: AtomicU8 = AtomicU8::new(0);
        let number = LANS.fetch_add(1, Ordering::Relaxed);
        let lan = Self {
            prefix: format!("bramble-{}-{number}", std::process::id()),
            nodes: Vec::new(),
        };
        let result = Command::new("ip").args(["netns", "add", &lan.name(0)]).output();
        match result {
            Err(error) => return Err(format!("the `ip` program is missing ({error})")),
            Ok(output) if !output.status.success() => {
                let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
                return Err(format!("cannot create a network namespace ({reason})"));
            }
            Ok(_) => {}
        }
        let bridge = lan.name(0);
        ip_checked(&format!("-n {bridge} link add lan type bridge mcast_snooping 0"));
        ip_checked(&format!("-n {bridge} link set lan up"));
        Ok(lan)
    }

    fn name(&self, node: u8) -> String {
        format!("{}-{node}", self.prefix)
    }

    /// Connects a simulated machine to the test network. Like any Docker host, it also has its own Docker bridge.
    fn plug_in(&mut self, node: u8) {
        let (bridge, name) = (self.name(0), self.name(node));
        ip_checked(&format!("netns add {name}"));
        self.nodes.push(node);
        ip_checked(&format!(
            "link add eth0 netns {name} type veth peer name port{node} netns {bridge}"
        ));
        ip_checked(&format!("-n {bridge} link set port{node} master lan"));
        ip_checked(&format!("-n {bridge} link set port{node} up"));
        ip_checked(&format!("-n {name} link set lo up"));
        ip_checked(&format!("-n {name} addr add 10.77.0.{node}/24 dev eth0"));
        ip_checked(&format!("-n {name} link set eth0 up"));
        ip_checked(&format!("-n {name} link add docker0 type bridge"));
        ip_checked(&format!("-n {name} addr add 172.17.0.1/16 dev docker0"));
        ip_checked(&format!("-n {name} link set docker0 up"));
    }

    fn set_link(&self, node: u8, state: &str) {
        ip_checked(&format!("-n {} link set port{node} {state}", self.name(0)));
    }

    fn start(&self, node: u8) -> Node {
        let mut process = Command::new("ip")
            .args(["netns", "exec", &self.name(node)])
            .arg(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "discovery::node_in_a_namespace",
                "--ignored",
                "--nocapture",
            ])
            .env(NODE_VARIABLE, node.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .unwrap();
        let (orders, out) = (process.stdin.take().unwrap(), process.stdout.take().unwrap());
        let (sender, seen) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                if let Some(line) = line.strip_prefix("# ") {
                    _ = sender.send(line.to_owned());
                }
            }
        });
        Node {
            process,
            orders,
            seen,
            output: Vec::new(),
        }
    }
}

impl Drop for Lan {
    fn drop(&mut self) {
        for node in self.nodes.iter().copied().chain([0]) {
            ip(&format!("netns del {}", self.name(node)));
        }
    }
}

struct Node {
    process: Child,
    orders: ChildStdin,
    seen: mpsc::Receiver<String>,
    /// Every line that the node has printed.
    output: Vec<String>,
}

impl Drop for Node {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

impl Node {
    fn order(&mut self, order: &str) {
        writeln!(self.orders, "{order}").unwrap();
    }

    /// Waits until `name` resolves to exactly these addresses.
    fn wait_until_resolves(&mut self, name: &str, addresses: &[&str]) {
        let expected = format!("{name} is {:?}", BTreeSet::from_iter(addresses));
        wait::Wait::up_to(TIMEOUT).until(&format!("`{expected}`"), || {
            self.order(&format!("resolve {name}"));
            let (line, _) = self.wait_for_line(&[&format!("{name} is ")], TIMEOUT);
            line.contains(&expected).then_some(()).ok_or(line)
        });
    }

    /// Waits for a line that contains all `patterns`. Returns the line and the time waited.
    fn wait_for_line(&mut self, patterns: &[&str], within: Duration) -> (String, Duration) {
        let started = Instant::now();
        while let Ok(line) = self.seen.recv_timeout(within.saturating_sub(started.elapsed())) {
            self.output.push(line.clone());
            if patterns.iter().all(|pattern| line.contains(pattern)) {
                return (line, started.elapsed());
            }
        }
        panic!(
            "no line with {patterns:?} within {within:?}; output: {:#?}",
            self.output
        );
    }
}

const TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the network, or prints the reason and returns `None` if that is impossible here.
fn lan() -> Option<Lan> {
    Lan::new()
        // `println!` would not work, because its output is shown only for failing tests.
        .inspect_err(|reason| _ = std::io::stderr().write_all(format!("\nnot run: {reason}\n").as_bytes()))
        .ok()
}

#[test]
fn mdns_detects_nodes_that_appear_leave_or_change_role() {
    let Some(mut lan) = lan() else { return };
    (1..=3).for_each(|node| lan.plug_in(node));
    let (mut one, mut two) = (lan.start(1), lan.start(2));

    // The nodes discover each other at addresses that other nodes can reach.
    let (line, took) = one.wait_for_line(
        &["sees 0002", "Candidate", "0707070707070707", "10.77.0.2:7443"],
        TIMEOUT,
    );
    println!("seen after {took:?}: {line}");
    // The IPv4 and IPv6 addresses may appear in either order.
    two.wait_for_line(&["sees 0001", "10.77.0.1:7443", "[fe80::"], TIMEOUT);

    // A node is plugged in after it has started.
    lan.set_link(3, "down");
    let mut three = lan.start(3);
    std::thread::sleep(Duration::from_secs(3));
    assert!(!one.seen.try_iter().any(|line| line.contains("0003")));
    lan.set_link(3, "up");
    let (_, took) = three.wait_for_line(&["sees 0001"], TIMEOUT);
    println!("seen {took:?} after the cable was plugged in");

    // The leader announces its term.
    two.order("lead 3");
    one.wait_for_line(&["sees 0002", "Leader(3)"], TIMEOUT);
    three.wait_until_resolves("pi-4b-0001.local", &["10.77.0.1"]);

    // Leadership moves from node 2 to node 1.
    two.order("step down");
    one.order("lead 4");
    three.wait_for_line(&["sees 0001", "Leader(4)"], TIMEOUT);
    one.wait_for_line(&["sees 0002", "Candidate"], TIMEOUT);

    // A renamed node withdraws its old name.
    two.order("rename window");
    three.wait_until_resolves("pi-4b-0002.local", &[]);
    three.wait_until_resolves("window.local", &["10.77.0.2"]);

    // A stopping node sends a goodbye packet.
    two.order("end");
    let (_, took) = one.wait_for_line(&["lost 0002"], TIMEOUT);
    println!("lost {took:?} after it said goodbye");
    three.wait_for_line(&["lost 0002"], TIMEOUT);

    let bridges =
        [&one, &two, &three].map(|node| node.output.iter().filter(|line| line.contains("172.17.")).count());
    assert_eq!(
        bridges,
        [0, 0, 0],
        "other nodes cannot use an address on Docker's bridge"
    );
}

/// A fake node that has not joined a bramble. The tests discover it through a list of peer addresses.
struct FakeCandidate(HostInfo);

impl Admission for FakeCandidate {
    fn host(&self) -> HostInfo {
        self.0.clone()
    }

    fn decide<'a>(&'a self, _: &'a JoinRequest) -> BoxFuture<'a, Decision> {
        Box::pin(std::future::ready(Decision::NotYet))
    }

    fn on_refused(&self, _: &Attempt) {}

    fn on_wait_ended(&self, _: NodeId) {}
}

async fn start_candidate(key: &NodeKey, address: &str) -> (SocketAddr, CancellationToken) {
    let listener = TcpListener::bind(address).await.unwrap();
    let local_address = listener.local_addr().unwrap();
    let host = HostInfo {
        announcement: announcement(key.id(), CANDIDATE),
        authority: None,
        secret: None,
    };
    let stop = CancellationToken::new();
    let host = JoinHost::for_candidate(key, Arc::new(FakeCandidate(host))).unwrap();
    tokio::spawn(serve_candidate(listener, host, stop.clone()));
    (local_address, stop)
}

#[tokio::test]
async fn peer_list_discovery_detects_nodes_that_start_or_stop() {
    let (key, other) = (
        Arc::new(NodeKey::generate().unwrap()),
        NodeKey::generate().unwrap(),
    );
    let (own_address, _stop) = start_candidate(&key, "127.0.0.1:0").await;
    let (other_address, stop) = start_candidate(&other, "127.0.0.1:0").await;
    let mut peers = Peers::start(
        key,
        [own_address.into(), other_address.into()],
        Duration::from_millis(100),
    );
    let Ok(Event::Sighted(sighting)) = timeout(TIMEOUT, peers.next()).await else {
        panic!("no node was found");
    };
    assert_eq!(sighting.announcement, announcement(other.id(), CANDIDATE));
    assert_eq!(sighting.addresses, [other_address]);
    stop.cancel();
    assert_eq!(timeout(TIMEOUT, peers.next()).await, Ok(Event::Lost(other.id())));
}

#[tokio::test]
async fn empty_peer_list_produces_no_events() {
    let key = Arc::new(NodeKey::generate().unwrap());
    let mut peers = Peers::start(key, [], Duration::from_millis(100));
    assert!(timeout(Duration::from_millis(300), peers.next()).await.is_err());
}
