//! Runs a node's main loop. The node joins a bramble if necessary, runs as a member, and looks for another bramble if
//! it leaves.

mod member;

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use agent::{
    AgentConfig, Heartbeat, NodeLight, OwnAddress, RejectedPeers, ScreenMessage, Stage,
    discovery::Interfaces, updates::Updates,
};
use anyhow::{Context, Result};
use api::{
    Cpu, Memory,
    nodes::{join::BrambleId, power::PowerAction},
    settings::file::{DEFAULT_NAME, NODE_PORT},
};
use futures_util::future::BoxFuture;
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::{NodeKey, join::JoinSecret};

use crate::{
    NodeConfig,
    card::{self, home::NodeDirectory},
    http::{listener::bind, meanwhile},
    lifecycle::member::MemberExit,
    machine::{
        lights::{self, Lights},
        systemd,
    },
    membership::{
        candidate::{Candidate, timings},
        discovery::DiscoveryConfig,
        search::Search,
    },
    traces,
};

/// The default HTTP port.
const HTTP_PORT: u16 = 8080;

/// The reason why a node stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// The node was asked to stop.
    Requested,
    /// The machine must shut down or reboot. The caller and the process supervisor are responsible for doing that.
    Power(PowerAction),
    /// Another version must start in place of this one (`agent::updates`).
    VersionChange,
}

/// Runs a node until `stop` is cancelled, the machine must shut down, or another version must start.
///
/// The future is boxed so that the node is compiled once, not into every program that uses it.
///
/// # Errors
/// Fails if the node's directory or ports cannot be used, or if one of its tasks fails.
pub fn run(config: NodeConfig, stop: CancellationToken) -> BoxFuture<'static, Result<ExitReason>> {
    Box::pin(run_prepared(config, stop))
}

async fn run_prepared(config: NodeConfig, stop: CancellationToken) -> Result<ExitReason> {
    let mut node = Node::prepare(config, stop.child_token()).await?;
    let (updates, stop_requested) = (node.updates.clone(), stop.clone());
    tokio::spawn(stop.run_until_cancelled_owned(updates.clone().watch_trial()));
    let wanted = lights::select(&node.config.lights, &node.config.settings.lights);
    let lights = Lights::start(wanted, &node.config.root);
    node.light = lights.light();
    let outcome = node.run().await;
    if matches!(outcome, Ok(Some(PowerAction::Reboot))) {
        updates.prepare_reboot().await;
    }
    lights.turn_off().await;
    outcome.map(|power| match power {
        Some(action) => ExitReason::Power(action),
        // A request to stop takes precedence over starting another version.
        None if stop_requested.is_cancelled() => ExitReason::Requested,
        None if updates.needs_reboot() => ExitReason::Power(PowerAction::Reboot),
        None if updates.needs_restart() => ExitReason::VersionChange,
        None => ExitReason::Requested,
    })
}

/// The part of a node's state that is independent of which bramble the node belongs to.
struct Node {
    config: NodeConfig,
    home: NodeDirectory,
    key: Arc<NodeKey>,
    secret: Option<Arc<JoinSecret>>,
    name: String,
    address: OwnAddress,
    discovery_config: DiscoveryConfig,
    http_port: u16,
    light: NodeLight,
    /// The message on this Pi's screen.
    screen_message: ScreenMessage,
    /// Publishes the bramble's current name and any notes about that name. The Pi's screen, status file and Wi-Fi
    /// access point use them.
    name_message: ScreenMessage,
    /// The peers that this node rejected.
    rejected_peers: RejectedPeers,
    /// Signals to a supervisor that this program is alive.
    heartbeat: Heartbeat,
    /// Cancelled when the node is asked to stop.
    shutdown: CancellationToken,
    updates: Updates,
}

impl Node {
    async fn prepare(config: NodeConfig, shutdown: CancellationToken) -> Result<Self> {
        let settings = config.settings.clone();
        let secret = tokio::task::spawn_blocking(move || card::join_secret(&settings)).await?;
        let home = NodeDirectory::open(&config.state)?;
        let key = Arc::new(home.key()?);
        let short = match &config.virtual_board {
            Some(board) => board.short.clone(),
            None => hardware::board::read(&config.root).short,
        };
        let settings = &config.settings;
        let name = settings.node_name.clone();
        let name = name.unwrap_or_else(|| format!("{short}-{}", key.id().tail()));
        let interfaces = Interfaces {
            only: settings
                .interfaces
                .iter()
                .map(|interface| interface.text.clone())
                .collect(),
            loopback: false,
        };
        let port = config.node_port.map_or(NODE_PORT, |address| address.port());
        let address = match config.node_port {
            Some(address) if !address.ip().is_unspecified() => OwnAddress::Fixed(address),
            _ => OwnAddress::Dynamic(interfaces.clone(), port),
        };
        card::check_interfaces(settings);
        let peers = settings.peers.iter().chain(&config.peers).cloned().collect();
        let discovery_config = DiscoveryConfig {
            multicast: config.multicast.then_some(interfaces),
            peers,
            name: name.clone(),
            port,
        };
        let screen_message = ScreenMessage::new(config.screen_message.clone());
        let name_file = config
            .screen_message
            .as_ref()
            .map(|file| file.with_extension("name"));
        let http_port = config.http.first().map_or(HTTP_PORT, SocketAddr::port);
        info!(name, id = %key.id(), version = %config.program.version, "starts");
        // A virtual Pi must not update the system of its host.
        let is_own_machine = config.virtual_board.is_none() || config.root != std::path::Path::new("/");
        let root = is_own_machine.then_some(config.root.as_path());
        let updates = Updates::new(home.path(), root, config.program.clone(), shutdown.clone());
        Ok(Self {
            config,
            home,
            key,
            secret,
            name,
            address,
            discovery_config,
            http_port,
            light: NodeLight::default(),
            screen_message,
            name_message: ScreenMessage::new(name_file),
            rejected_peers: RejectedPeers::default(),
            heartbeat: systemd::heartbeat(),
            shutdown,
            updates,
        })
    }

    /// Joins a bramble if necessary and runs as a member. Starts over whenever the node leaves its bramble.
    async fn run(self) -> Result<Option<PowerAction>> {
        let mut previous_bramble = None;
        loop {
            if let Err(error) = self.home.save_host_name(&self.name) {
                warn!(error = %format!("{error:#}"), "failed to save the system host name");
            }
            let mut listener = bind(self.config.node_port, NODE_PORT)?;
            let config = self.agent_config();
            let is_new = self.home.membership()?.is_none();
            if is_new {
                let joined = tokio::select! {
                    joined = self.become_member(listener, &config, previous_bramble) => joined?,
                    () = self.shutdown.cancelled() => None,
                };
                let Some(same_listener) = joined else {
                    return Ok(None);
                };
                listener = same_listener;
            }
            let (identity, membership) = self.home.membership()?.context(
                "the node's certificate is missing; check whether its state directory was modified",
            )?;
            previous_bramble = Some(BrambleId::from_authority(identity.authority()));
            match self
                .run_member(listener, Arc::new(identity), &membership, is_new, config)
                .await?
            {
                MemberExit::Requested => return Ok(None),
                MemberExit::Power(action) => return Ok(Some(action)),
                MemberExit::Left => {
                    // Delete the cached secrets and source code, because the next bramble may have different code under
                    // the same function name and version number.
                    traces::forget_secrets(self.key.id());
                    self.home.leave()?;
                }
            }
        }
    }

    /// Joins or founds a bramble, and returns the listener. Returns `None` if the node was asked to stop first.
    async fn become_member(
        &self,
        listener: TcpListener,
        config: &AgentConfig,
        previous_bramble: Option<BrambleId>,
    ) -> Result<Option<TcpListener>> {
        let stop = CancellationToken::new();
        let _stop_when_dropped = stop.clone().drop_guard();
        self.name_message.show(None);
        let removed_from = self.home.removed_from();
        let search = Search::new(
            self.config.settings.bramble.as_deref().unwrap_or(DEFAULT_NAME),
            timings(self.config.fast_start),
            self.screen_message.clone(),
        );
        if let Some(bramble) = &removed_from {
            search.removed_from(bramble);
        }
        let stop_progress_page = stop.child_token();
        self.light.set_stage(Stage::Looking);
        let mut progress_servers = JoinSet::new();
        for listener in self.http_listeners()? {
            progress_servers.spawn(meanwhile::show(
                listener,
                search.clone(),
                stop_progress_page.clone(),
            ));
        }
        let candidate = Candidate {
            home: &self.home,
            key: Arc::clone(&self.key),
            secret: self.secret.clone(),
            discovery_config: &self.discovery_config,
            config,
            fast_start: self.config.fast_start,
            search,
            light: self.light.clone(),
            rejected_peers: self.rejected_peers.clone(),
            heartbeat: self.heartbeat.clone(),
            previous_bramble,
            was_removed: removed_from.is_some(),
        };
        let listener = candidate.run(listener, stop.child_token()).await;
        stop_progress_page.cancel();
        while progress_servers.join_next().await.is_some() {}
        listener
    }

    fn http_listeners(&self) -> Result<Vec<TcpListener>> {
        let mut listeners = Vec::new();
        if self.config.http.is_empty() {
            listeners.push(bind(None, HTTP_PORT)?);
        }
        for address in &self.config.http {
            listeners.push(bind(Some(*address), HTTP_PORT)?);
        }
        systemd::ready();
        Ok(listeners)
    }

    /// Returns the IP addresses that serve HTTP. `None` means all addresses.
    fn http_addresses(&self) -> BTreeSet<Option<IpAddr>> {
        let configured = self.config.http.iter();
        let configured: BTreeSet<_> = configured.map(|address| Some(address.ip())).collect();
        if configured.is_empty() {
            [None].into()
        } else {
            configured
        }
    }

    /// Binds the listener for Prometheus. It needs no sign-in, so by default only this machine can reach it. The node
    /// runs without it if the port is in use.
    fn metrics_listener(&self) -> Option<TcpListener> {
        if self.config.metrics.is_none() && !self.config.http.is_empty() {
            return None;
        }
        let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, controller::METRICS_PORT));
        let listener = bind(self.config.metrics.or(Some(loopback)), loopback.port());
        let log_error =
            |error: &anyhow::Error| warn!(error = format!("{error:#}"), "Prometheus metrics are unavailable");
        listener.inspect_err(log_error).ok()
    }

    fn agent_config(&self) -> AgentConfig {
        let board = self.config.virtual_board.as_ref();
        AgentConfig {
            node: self.key.id(),
            name: self.name.clone(),
            bramble: String::new(),
            version: self.config.program.version.to_string(),
            address: self.address.clone(),
            state_dir: self.home.path().to_owned(),
            root: self.config.root.clone(),
            builtin_dir: self.config.builtin_dir.clone(),
            engine: self.config.engine.clone(),
            rejected_peers: self.rejected_peers.clone(),
            virtual_board: board.map(|board| agent::VirtualBoard {
                board: board.model.clone(),
                memory: Memory::from_bytes(board.memory_bytes),
                cpu: Cpu::from_cores(board.cores),
                serial: board.serial.clone(),
            }),
        }
    }
}
