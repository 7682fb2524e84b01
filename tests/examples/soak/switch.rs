//! The simulated network, which proxies every connection between nodes.
//!
//! As with TCP, bytes arrive in order or not at all, but there is no ordering between connections. Data sent during a
//! partition arrives when the partition heals, no matter how long that takes.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use api::settings::file::NODE_PORT;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    time::sleep,
};

/// The port to which `preload/simulated.c` redirects connections.
const PORT: u16 = 7444;

/// The maximum delay before lost bytes are retransmitted.
const MAX_RETRANSMIT_DELAY: Duration = Duration::from_millis(800);

/// The current network faults.
#[derive(Default)]
pub(crate) struct Links {
    /// Blocked links, as `(source, destination)`.
    pub(crate) cut: Vec<(IpAddr, IpAddr)>,
    /// The maximum delay of each slow node's traffic, in both directions.
    pub(crate) slow: BTreeMap<IpAddr, Duration>,
    /// Nodes without power. Their connections hang instead of closing.
    pub(crate) off: BTreeSet<IpAddr>,
}

/// A handle to the network. Clones share its state.
#[derive(Clone, Default)]
pub(crate) struct Switch(Arc<Mutex<Links>>);

impl Switch {
    pub(crate) fn links(&self) -> MutexGuard<'_, Links> {
        self.0.lock()
    }

    pub(crate) async fn run(self) {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await.unwrap();
        loop {
            let (client, from) = listener.accept().await.unwrap();
            tokio::spawn(self.clone().connect(client, from.ip()));
        }
    }

    async fn connect(self, mut client: TcpStream, from: IpAddr) {
        let to = client.local_addr().unwrap().ip();
        self.wait_for_delivery(from, to).await;
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        let Ok(mut server) = socket.connect((to, NODE_PORT).into()).await else {
            return;
        };
        let (client, server) = (client.split(), server.split());
        tokio::join!(
            self.forward(client.0, server.1, from, to),
            self.forward(server.0, client.1, to, from)
        );
    }

    async fn forward(&self, mut sender: ReadHalf<'_>, mut receiver: WriteHalf<'_>, from: IpAddr, to: IpAddr) {
        let mut bytes = Vec::with_capacity(64 << 10);
        loop {
            bytes.clear();
            _ = sender.read_buf(&mut bytes).await;
            self.wait_for_delivery(from, to).await;
            if bytes.is_empty() || receiver.write_all(&bytes).await.is_err() {
                _ = receiver.shutdown().await;
                return;
            }
        }
    }

    /// Waits for the link's delay, and then for any partition to heal.
    async fn wait_for_delivery(&self, from: IpAddr, to: IpAddr) {
        if from == to {
            return;
        }
        if let Some(max_delay) = self.delay(from).max(self.delay(to)) {
            sleep(max_delay.mul_f64(fastrand::f64())).await;
        }
        while self.is_cut(from, to) {
            sleep(MAX_RETRANSMIT_DELAY.mul_f64(fastrand::f64())).await;
        }
    }

    fn delay(&self, node: IpAddr) -> Option<Duration> {
        self.links().slow.get(&node).copied()
    }

    fn is_cut(&self, from: IpAddr, to: IpAddr) -> bool {
        let links = self.links();
        links.cut.contains(&(from, to)) || links.off.contains(&from) || links.off.contains(&to)
    }
}
