//! The network as a node sees it.

use std::{collections::BTreeSet, future::pending, io, net::SocketAddr, sync::Arc};

use parking_lot::RwLock;
use tokio::net::TcpStream;

use crate::reach;

/// The addresses that a node can reach. This is all of them, unless a test cuts some off.
#[derive(Clone, Debug, Default)]
pub struct Network(Option<Arc<RwLock<BTreeSet<SocketAddr>>>>);

impl Network {
    /// A network that can be cut.
    pub fn to_cut() -> Self {
        Self(Some(Arc::default()))
    }

    /// Loses all that is sent to these addresses or comes from there, and nothing else, from now on.
    pub fn cut_off(&self, addresses: BTreeSet<SocketAddr>) {
        if let Some(lost) = &self.0 {
            *lost.write() = addresses;
        }
    }

    pub(crate) fn reaches(&self, address: SocketAddr) -> bool {
        let lost = self.0.as_ref();
        lost.is_none_or(|lost| !lost.read().contains(&address))
    }

    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        if !self.reaches(address) {
            pending::<()>().await;
        }
        reach::connect(address).await
    }
}
