//! The proxy setups that the benchmark compares.

use std::{net::SocketAddr, path::Path};

use anyhow::Result;
use api::NodeId;
use tempfile::TempDir;
use transport::{Authority, Identity};

use crate::{
    nginx::{self, Tls},
    process::{self, Process},
};

/// The function's root path on a gateway.
pub(crate) const HELLO: &str = "/function/hello/";

/// The same function under a protected name, and the token that may call it.
pub(crate) const PROTECTED: &str = "/function/guard/";
pub(crate) const TOKEN: &str = "bramble_0123456789012345678901234567890123456789012";

/// One proxy setup to measure.
pub(crate) struct Way {
    pub(crate) name: &'static str,
    pub(crate) address: SocketAddr,
    /// The function's root path in this setup.
    pub(crate) path: &'static str,
    /// The processes whose CPU time and memory are measured.
    pids: Vec<u32>,
}

impl Way {
    fn new(name: &'static str, address: SocketAddr, path: &'static str, through: &[&Process]) -> Self {
        Self {
            name,
            address,
            path,
            pids: through.iter().map(|process| process.0.id()).collect(),
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}{}", self.address, self.path)
    }

    pub(crate) fn ticks(&self) -> u64 {
        self.pids.iter().copied().map(process::ticks).sum()
    }

    /// Returns the memory use of the proxy processes, in kB.
    pub(crate) fn memory(&self) -> u64 {
        self.pids.iter().copied().map(process::memory).sum()
    }
}

/// All setups, and the processes that serve them.
pub(crate) struct Ways {
    pub(crate) direct: Way,
    pub(crate) nginx: Way,
    pub(crate) nginx_tls: Way,
    pub(crate) local: Way,
    pub(crate) token: Way,
    /// The gateway in a bramble with 96 nodes and 1000 functions.
    pub(crate) large: Way,
    pub(crate) hop: Way,
    _processes: Vec<Process>,
    _directory: TempDir,
}

impl Ways {
    pub(crate) fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let folder = |name: &str| directory.path().join(name);
        let (near_id, far_id) = two_nodes(directory.path())?;
        let gateway = |home: &str, replica: &str, others: &str| {
            Process::start(&["gateway", &folder(home).display().to_string(), replica, others])
        };

        let (function, at) = Process::start(&["upstream"])?;
        let upstream = at[0];
        let own = format!("{upstream},{near_id}");
        let (far, far_at) = gateway("far", &own, "0")?;
        let (large, large_at) = gateway("far", &own, "1000")?;
        let (near, near_at) = gateway("near", &format!("{far_id}@{}", far_at[1]), "0")?;
        let (plain, plain_at) = nginx::start(&folder("plain"), upstream, Tls::None)?;
        let (back, back_at) = nginx::start(&folder("back"), upstream, Tls::FromClients(&folder("far")))?;
        let (front, front_at) = nginx::start(&folder("front"), back_at, Tls::ToUpstream)?;
        Ok(Self {
            direct: Way::new("function", upstream, "/", &[]),
            nginx: Way::new("nginx", plain_at, "/", &[&plain]),
            nginx_tls: Way::new("nginx, TLS", front_at, "/", &[&front, &back]),
            local: Way::new("local", far_at[0], HELLO, &[&far]),
            token: Way::new("local, token", far_at[0], PROTECTED, &[&far]),
            large: Way::new("local, large", large_at[0], HELLO, &[&large]),
            hop: Way::new("hop", near_at[0], HELLO, &[&near, &far]),
            _processes: vec![function, far, large, near, plain, back, front],
            _directory: directory,
        })
    }
}

/// Saves two node identities in the `near` and `far` subdirectories, and returns their ids.
pub(crate) fn two_nodes(directory: &Path) -> Result<(NodeId, NodeId)> {
    let authority = Authority::create()?;
    let node = |name| {
        let identity = Identity::issued_by(&authority)?;
        identity.save(&directory.join(name))?;
        anyhow::Ok(identity.id())
    };
    Ok((node("near")?, node("far")?))
}
