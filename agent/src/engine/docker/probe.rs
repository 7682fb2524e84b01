//! Finds out, by trying, whether nodes on this machine can use a Docker Engine.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    io,
    time::Duration,
};

use bollard::{Docker, errors::Error, models::NetworkCreateRequest};
use tokio::{net::UnixStream, time::timeout};

use super::{FirewallGap, client::resolve_address, connect, network, rules::HostNetwork};

/// The time limit for the whole probe.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A Docker Engine that responds.
#[derive(Debug)]
pub struct Probed {
    /// The engine's version.
    pub version: String,
    /// The reason why most functions would not run on this engine, if there is one.
    pub flaw: Option<Flaw>,
    /// The network rules that this process could not enforce.
    pub firewall_gap: Option<FirewallGap>,
}

/// The reason why a Docker Engine that responds is not suitable.
#[derive(Debug, thiserror::Error)]
pub enum Flaw {
    /// Podman lacks mount options that source code needs, and names its bridges differently.
    #[error("Podman is not supported")]
    Podman,
    /// Nodes connect to the addresses of containers, which this Docker hides.
    #[error("Docker's networks are not on this machine, as with rootless Docker and Docker Desktop")]
    NotLocal,
    /// Every node needs a network.
    #[error("Docker cannot create a network: {0}")]
    NoNetwork(Box<Error>),
}

/// The reason why no Docker Engine responds.
#[derive(Debug, thiserror::Error)]
pub enum NoDocker {
    /// The socket belongs to a group that the user is not in.
    #[error("this user may not open Docker's socket, {0}")]
    Denied(String),
    /// Any other reason.
    #[error("Docker is not responding at {0}")]
    Silent(String),
}

/// Tries the Docker Engine at `address`; see [`connect`]. Leaves nothing behind.
///
/// # Errors
/// Fails if the engine does not respond.
pub async fn probe(address: Option<&str>) -> Result<Probed, NoDocker> {
    let address = resolve_address(address);
    let place = address.trim_start_matches("unix://").to_owned();
    let opened = UnixStream::connect(&place).await;
    if opened.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
        return Err(NoDocker::Denied(place));
    }
    let attempt = async {
        let docker = connect(Some(&address)).await.ok()?;
        let version = docker.version().await.ok()?;
        let mut components = version.components.iter().flatten();
        let flaw = if components.any(|component| component.name.starts_with("Podman")) {
            Some(Flaw::Podman)
        } else {
            try_network(&docker).await.err()
        };
        Some((version.version, flaw))
    };
    let found = timeout(TIMEOUT, attempt).await.ok().flatten();
    let (version, flaw) = found.ok_or(NoDocker::Silent(place))?;
    Ok(Probed {
        version: version.unwrap_or_else(|| "unknown version".to_owned()),
        flaw,
        firewall_gap: FirewallGap::probe().await,
    })
}

/// Checks that the bridge of a new network appears on this machine. The network is a closed one, because newer versions
/// of Docker load the kernel's bridge filter only for those.
async fn try_network(docker: &Docker) -> Result<(), Flaw> {
    let request = NetworkCreateRequest {
        name: format!("bramble-probe-{:x}", RandomState::new().hash_one(())),
        options: Some(HashMap::from([network::no_container_traffic()])),
        ..NetworkCreateRequest::default()
    };
    let created = docker.create_network(request).await;
    let id = created.map_err(|error| Flaw::NoNetwork(error.into()))?.id;
    let is_local = HostNetwork::detect(None).check_local(&network::bridge(&id));
    _ = docker.remove_network(&id).await;
    is_local.map_err(|_| Flaw::NotLocal)
}
