//! A simulated user's laptop on the hosts' network. It resolves names by multicast DNS. It also proxies connections to
//! each host's HTTP port, because the test program runs in a different network namespace.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    sync::{Arc, Weak},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use simple_dns::{CLASS, Name, Packet, QTYPE, Question, TYPE, rdata::RData};
use tokio::{
    net::TcpStream,
    sync::mpsc::{UnboundedSender, unbounded_channel},
};

use super::{
    Resolver,
    machine::{Machine, enter},
};

/// The multicast DNS group address.
const GROUP: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);
const PORT: u16 = 5353;

/// How long to wait for responses: a little over a second, because a record is multicast at most once a second.
const RESPONSE_WINDOW: Duration = Duration::from_millis(1600);

const HTTP_PORT: u16 = 8080;

/// A host's address, which may change.
pub(super) type Lease = Arc<Mutex<Ipv4Addr>>;

/// How long the proxy keeps retrying if the name does not resolve to a running host, like a user who reloads the page.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Where the laptop forwards connections to.
#[derive(Clone)]
pub(super) enum Destination {
    /// A specific host, at its current address.
    Host(Lease),
    /// `bramble.local`, which this resolver looks up for each connection.
    Name(Weak<Resolver>),
}

impl Destination {
    async fn connect(self) -> Option<TcpStream> {
        let resolver = match self {
            Self::Host(lease) => {
                let address = IpAddr::from(*lease.lock());
                return TcpStream::connect((address, HTTP_PORT)).await.ok();
            }
            Self::Name(resolver) => resolver,
        };
        let started = Instant::now();
        while started.elapsed() < RESOLVE_TIMEOUT {
            let resolver = resolver.upgrade()?;
            let address = tokio::task::spawn_blocking(move || resolver.resolve("bramble.local")).await;
            if let Ok(Some(address)) = address
                && let Ok(stream) = TcpStream::connect((address, HTTP_PORT)).await
            {
                return Some(stream);
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        None
    }
}

/// An A record from a multicast DNS response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressRecord {
    /// The responder's address.
    pub from: Ipv4Addr,
    /// The address that the name resolves to.
    pub address: Ipv4Addr,
    /// The time to live, in seconds.
    pub ttl_s: u32,
}

/// A user's computer.
#[derive(Debug)]
pub(super) struct Laptop {
    pub(super) machine: Machine,
    address: Ipv4Addr,
    proxy_sender: Option<UnboundedSender<(TcpListener, Destination)>>,
    proxy_thread: Option<JoinHandle<()>>,
}

impl Laptop {
    /// Starts the laptop's proxy thread. The caller must assign `address` to the machine.
    pub(super) fn new(machine: Machine, address: Ipv4Addr) -> Self {
        let (proxy_sender, mut proxy_receiver) = unbounded_channel::<(TcpListener, Destination)>();
        let network = machine.network();
        let proxy_thread = thread::spawn(move || {
            enter(&network);
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime can be made");
            // All running tasks stop with the runtime.
            runtime.block_on(async {
                while let Some((listener, to)) = proxy_receiver.recv().await {
                    tokio::spawn(forward(listener, to));
                }
            });
        });
        Self {
            machine,
            address,
            proxy_sender: Some(proxy_sender),
            proxy_thread: Some(proxy_thread),
        }
    }

    /// Returns an address at which the test program reaches `destination`.
    pub(super) fn proxy_to(&self, destination: Destination) -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("there is a free port");
        let address = listener.local_addr().expect("bound above");
        listener
            .set_nonblocking(true)
            .expect("the socket can be made non-blocking");
        let sender = self.proxy_sender.as_ref().expect("taken only on drop");
        sender
            .send((listener, destination))
            .expect("the proxy thread is running");
        address
    }

    /// Sends a multicast query for `name`, and returns all address records received.
    pub(super) fn resolve(&self, name: &str) -> BTreeSet<AddressRecord> {
        let question = Question::new(
            Name::new(name).expect("a valid DNS name").into_owned(),
            QTYPE::TYPE(TYPE::A),
            CLASS::IN.into(),
            false,
        );
        let mut query = Packet::new_query(0);
        query.questions.push(question);
        let query = query.build_bytes_vec().expect("the query can be encoded");
        self.machine.inside(|| {
            // Retry, because the port may still be in use. If another thread is spawning a process, that process
            // briefly holds a duplicate of the previous socket.
            let socket = wait::until("the mDNS port", || {
                UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).ok()
            });
            socket
                .join_multicast_v4(&GROUP, &self.address)
                .expect("the computer is plugged in");
            socket.set_multicast_ttl_v4(255).expect("the TTL can be set");
            socket
                .send_to(&query, (GROUP, PORT))
                .expect("the computer is plugged in");
            let (started, mut received) = (Instant::now(), BTreeSet::new());
            let mut bytes = [0; 9000];
            while let Some(remaining) = RESPONSE_WINDOW
                .checked_sub(started.elapsed())
                .filter(|remaining| !remaining.is_zero())
            {
                socket
                    .set_read_timeout(Some(remaining))
                    .expect("the timeout is not zero");
                if let Ok((length, SocketAddr::V4(from))) = socket.recv_from(&mut bytes) {
                    received.extend(records(&bytes[..length], name, *from.ip()));
                }
            }
            received
        })
    }
}

/// Returns the addresses of `name` in a packet. A record with a TTL of zero withdraws an address.
fn records(packet: &[u8], name: &str, from: Ipv4Addr) -> Vec<AddressRecord> {
    let Ok(packet) = Packet::parse(packet) else {
        return Vec::new();
    };
    let all = packet.answers.iter().chain(&packet.additional_records);
    all.filter(|record| record.ttl > 0 && record.name.to_string().eq_ignore_ascii_case(name))
        .filter_map(|record| match &record.rdata {
            RData::A(a) => Some(AddressRecord {
                from,
                address: a.address.into(),
                ttl_s: record.ttl,
            }),
            _ => None,
        })
        .collect()
}

/// Forwards each accepted connection to the destination.
async fn forward(listener: TcpListener, to: Destination) {
    let listener = tokio::net::TcpListener::from_std(listener).expect("within a runtime");
    while let Ok((mut client, _)) = listener.accept().await {
        let to = to.clone();
        tokio::spawn(async move {
            // If the host does not respond, the client is disconnected.
            if let Some(mut upstream) = to.connect().await {
                _ = tokio::io::copy_bidirectional(&mut client, &mut upstream).await;
            }
        });
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        drop(self.proxy_sender.take());
        if let Some(proxy_thread) = self.proxy_thread.take() {
            _ = proxy_thread.join();
        }
    }
}
