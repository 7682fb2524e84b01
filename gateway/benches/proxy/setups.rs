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

/// The path of a protected copy of the function, and a token that is allowed to call it.
pub(crate) const PROTECTED: &str = "/function/guard/";
pub(crate) const TOKEN: &str = "bramble_0123456789012345678901234567890123456789012";

/// One proxy setup to measure.
pub(crate) struct Setup {
    pub(crate) name: &'static str,
    pub(crate) address: SocketAddr,
    /// The function's root path in this setup.
    pub(crate) path: &'static str,
    /// The processes whose CPU time and memory are measured.
    pids: Vec<u32>,
}

impl Setup {
    fn new(name: &'static str, address: SocketAddr, path: &'static str, proxies: &[&Process]) -> Self {
        Self {
            name,
            address,
            path,
            pids: proxies.iter().map(|process| process.0.id()).collect(),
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
pub(crate) struct Setups {
    pub(crate) direct: Setup,
    pub(crate) nginx: Setup,
    pub(crate) nginx_tls: Setup,
    pub(crate) local: Setup,
    pub(crate) token: Setup,
    /// The gateway in a bramble with 96 nodes and 1000 functions.
    pub(crate) large: Setup,
    pub(crate) hop: Setup,
    _processes: Vec<Process>,
    _directory: TempDir,
}

impl Setups {
    pub(crate) fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let folder = |name: &str| directory.path().join(name);
        let (near_id, far_id) = create_identities(directory.path())?;
        let gateway = |home: &str, replica: &str, others: &str| {
            Process::start(&["gateway", &folder(home).display().to_string(), replica, others])
        };

        let (function, addresses) = Process::start(&["upstream"])?;
        let upstream = addresses[0];
        let local_replica = format!("{upstream},{near_id}");
        let (far, far_addresses) = gateway("far", &local_replica, "0")?;
        let (large, large_addresses) = gateway("far", &local_replica, "1000")?;
        let (near, near_addresses) = gateway("near", &format!("{far_id}@{}", far_addresses[1]), "0")?;
        let (plain, plain_address) = nginx::start(&folder("plain"), upstream, Tls::None)?;
        let (back, back_address) = nginx::start(&folder("back"), upstream, Tls::FromClients(&folder("far")))?;
        let (front, front_address) = nginx::start(&folder("front"), back_address, Tls::ToUpstream)?;
        Ok(Self {
            direct: Setup::new("function", upstream, "/", &[]),
            nginx: Setup::new("nginx", plain_address, "/", &[&plain]),
            nginx_tls: Setup::new("nginx, TLS", front_address, "/", &[&front, &back]),
            local: Setup::new("local", far_addresses[0], HELLO, &[&far]),
            token: Setup::new("local, token", far_addresses[0], PROTECTED, &[&far]),
            large: Setup::new("local, large", large_addresses[0], HELLO, &[&large]),
            hop: Setup::new("hop", near_addresses[0], HELLO, &[&near, &far]),
            _processes: vec![function, far, large, near, plain, back, front],
            _directory: directory,
        })
    }
}

/// Saves two node identities in the `near` and `far` subdirectories, and returns their ids.
pub(crate) fn create_identities(directory: &Path) -> Result<(NodeId, NodeId)> {
    let authority = Authority::create()?;
    let node = |name| {
        let identity = Identity::issued_by(&authority)?;
        identity.save(&directory.join(name))?;
        anyhow::Ok(identity.id())
    };
    Ok((node("near")?, node("far")?))
}
