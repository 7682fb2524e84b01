//! Lets tests simulate network partitions.

use std::{collections::BTreeSet, future::pending, io, net::SocketAddr, sync::Arc};

use parking_lot::RwLock;
use tokio::net::TcpStream;

use crate::reach;

/// The network that a node connects over. Every address is reachable unless a test cuts it off.
#[derive(Clone, Debug, Default)]
pub struct Network(Option<Arc<RwLock<BTreeSet<SocketAddr>>>>);

impl Network {
    /// Creates a network that tests can partition with [`cut_off`](Self::cut_off).
    pub fn partitionable() -> Self {
        Self(Some(Arc::default()))
    }

    /// Drops all traffic to and from `addresses`, and makes all other addresses reachable again.
    pub fn cut_off(&self, addresses: BTreeSet<SocketAddr>) {
        if let Some(blocked) = &self.0 {
            *blocked.write() = addresses;
        }
    }

    pub(crate) fn can_reach(&self, address: SocketAddr) -> bool {
        let blocked = self.0.as_ref();
        blocked.is_none_or(|blocked| !blocked.read().contains(&address))
    }

    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        if !self.can_reach(address) {
            pending::<()>().await;
        }
        reach::connect(address).await
    }
}
