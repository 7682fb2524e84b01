//! Prepares the virtual Pis before they start: keys, names, addresses, a join key and an admin password. The
//! nodes then form the bramble themselves.
//!
//! Everything is created once and stored in the demo's folder. An address is replaced only if another program
//! has taken it in the meantime.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
};

use anyhow::{Context, Result};
use api::{NodeId, nodes::facts::EngineKind};
use base64::Engine as _;
use serde::{Deserialize, Serialize};
use tokio::net::TcpSocket;
use transport::NodeKey;

use super::{boards, layout::Layout, supervisor::VirtualPi};
use node::VirtualBoard;

/// The addresses of a virtual Pi, which persist across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Addresses {
    http: SocketAddr,
    node_port: SocketAddr,
    /// Assigned at the next start if the file lacks it.
    metrics: Option<SocketAddr>,
    /// Assigned at the next start if the file lacks it.
    https: Option<SocketAddr>,
}

/// Returns the admin password: `BRAMBLE_ADMIN_PASSWORD` if set, otherwise the one stored in this folder,
/// otherwise a random one.
pub(super) fn password(layout: &Layout) -> Result<String> {
    if let Ok(chosen) = std::env::var("BRAMBLE_ADMIN_PASSWORD")
        && !chosen.is_empty()
    {
        layout.write_private("password", &chosen)?;
        return Ok(chosen);
    }
    if let Ok(stored) = fs::read_to_string(layout.file("password")) {
        return Ok(stored);
    }
    let password = random_secret()?;
    layout.write_private("password", &password)?;
    Ok(password)
}

/// Loads or creates the join key that all nodes share.
fn join_key(layout: &Layout) -> Result<String> {
    if let Ok(stored) = fs::read_to_string(layout.file("join-key")) {
        return Ok(stored);
    }
    let key = random_secret()?;
    layout.write_private("join-key", &key)?;
    Ok(key)
}

fn random_secret() -> Result<String> {
    let mut bytes = [0; 12];
    getrandom::fill(&mut bytes).map_err(|error| anyhow::anyhow!("failed to generate a password: {error}"))?;
    Ok(base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes))
}

/// Creates nodes until there are `count`, and writes their shared settings. Surplus nodes from an earlier run stay in
/// the folder but are not started. The addresses are reserved until the returned guards are dropped.
pub(super) fn nodes(
    layout: &Layout,
    count: usize,
    engine: EngineKind,
    docker: Option<&str>,
) -> Result<(Vec<VirtualPi>, Vec<Reserved>)> {
    let mut names = layout.node_names()?;
    while names.len() < count {
        names.push(create_node(layout, names.len())?);
    }
    layout.set_node_names(&names)?;
    names.truncate(count);

    let (mut assigned, mut reserved) = (Vec::new(), Vec::new());
    for name in names {
        let folder = layout.node(&name);
        let key = NodeKey::load(&folder.file("identity"))
            .with_context(|| format!("failed to read the key of {name}"))?;
        let stored: Option<Addresses> = fs::read_to_string(folder.file("addresses.toml"))
            .ok()
            .and_then(|text| toml::from_str(&text).ok());
        let (http, http_guard) = Reserved::address(stored.map(|stored| stored.http))?;
        let (node_port, node_port_guard) = Reserved::address(stored.map(|stored| stored.node_port))?;
        let (metrics, metrics_guard) = Reserved::address(stored.and_then(|stored| stored.metrics))?;
        let (https, https_guard) = Reserved::address(stored.and_then(|stored| stored.https))?;
        reserved.extend([http_guard, node_port_guard, metrics_guard, https_guard]);
        let addresses = Addresses {
            http,
            node_port,
            metrics: Some(metrics),
            https: Some(https),
        };
        let text = toml::to_string(&addresses).context("failed to write addresses as TOML")?;
        fs::write(folder.file("addresses.toml"), text).context("failed to save a node's addresses")?;
        assigned.push((name, key.id(), folder, addresses));
    }

    let peers: Vec<String> = assigned
        .iter()
        .map(|(.., addresses)| addresses.node_port.to_string())
        .collect();
    let settings = CardSettings {
        join_key: join_key(layout)?,
        peers,
        engine,
        docker: docker.map(str::to_owned),
    };
    let settings = toml::to_string(&settings).context("failed to write settings as TOML")?;
    layout.write_private(api::settings::file::FILE_NAME, &settings)?;
    let virtual_pi = |(index, (name, id, folder, addresses)): (usize, (String, NodeId, _, Addresses))| {
        let board = boards::for_index(index);
        VirtualPi {
            name,
            id,
            http: addresses.http,
            node_port: addresses.node_port,
            metrics: addresses.metrics,
            https: addresses.https,
            settings: layout.file(api::settings::file::FILE_NAME),
            board: VirtualBoard {
                short: board.short.to_owned(),
                model: board.model.to_owned(),
                memory_bytes: board.memory.bytes(),
                cores: board.cores,
                serial: None,
            },
            folder,
        }
    };
    Ok((
        assigned.into_iter().enumerate().map(virtual_pi).collect(),
        reserved,
    ))
}

/// The contents of the bramble.toml that all virtual Pis share.
#[derive(Serialize)]
struct CardSettings {
    join_key: String,
    peers: Vec<String>,
    engine: EngineKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    docker: Option<String>,
}

/// Generates a node's key and returns the node's name, which is the board's short name followed by the end of the node
/// id.
fn create_node(layout: &Layout, index: usize) -> Result<String> {
    let key = NodeKey::generate().context("failed to generate a node's key")?;
    let name = node_name(index, key.id());
    key.save(&layout.node(&name).file("identity"))
        .context("failed to save a node's key")?;
    // The demo shares this computer's Docker, whose images no power cut on a Pi has touched.
    agent::engine::docker::skip_first_check(&layout.node(&name).file(""))
        .context("failed to prepare a node's folder")?;
    Ok(name)
}

fn node_name(index: usize, id: NodeId) -> String {
    format!("{}-{}", boards::for_index(index).short, id.tail())
}

/// Reserves an address by binding it without listening. The node can still bind it and listen.
pub(super) struct Reserved(#[expect(dead_code, reason = "held, and never used")] TcpSocket);

impl Reserved {
    /// Reserves `preferred` if it is still free, and otherwise any free loopback address.
    fn address(preferred: Option<SocketAddr>) -> Result<(SocketAddr, Self)> {
        let bind = |address| {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            Ok::<_, io::Error>((socket.local_addr()?, Self(socket)))
        };
        if let Some(preferred) = preferred
            && let Ok(reserved) = bind(preferred)
        {
            return Ok(reserved);
        }
        bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).context("failed to find a free port on loopback")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn restarted_demo_keeps_its_node_names_keys_and_password() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        let start = |count| {
            let (nodes, _) = nodes(&layout, count, EngineKind::Process, None).unwrap();
            nodes
                .into_iter()
                .map(|node| (node.name, node.id))
                .collect::<Vec<_>>()
        };
        let first = start(4);
        assert!(
            first[0].0.starts_with("pi-3b-plus-") && first[3].0.starts_with("pi-2b-"),
            "{first:?}"
        );
        assert!(first.iter().all(|(name, id)| name.ends_with(&id.tail())));
        assert_eq!(start(4), first);
        assert_eq!(start(2), first[..2]);
        assert_eq!(start(6)[..4], first);
        assert_eq!(password(&layout).unwrap(), password(&layout).unwrap());
    }

    #[tokio::test]
    async fn all_nodes_share_one_valid_settings_file() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        let (nodes, _) = nodes(&layout, 3, EngineKind::Process, None).unwrap();
        let (settings, problems) =
            api::settings::file::read(&fs::read_to_string(&nodes[0].settings).unwrap());
        assert_eq!(problems, []);
        assert_eq!(settings.peers.len(), 3);
        assert!(settings.join_key.unwrap().len() >= 16);
        assert!(nodes.iter().all(|node| node.settings == nodes[0].settings));
    }
}
