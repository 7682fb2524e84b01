//! A node's life: joins a bramble, unless it is part of one, takes part in it, and joins the next one where that ends.

mod member;

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use agent::{
    AgentConfig, Heartbeat, NodeLight, OwnAddress, RejectedPeers, ScreenMessage, Stage,
    discovery::Interfaces, updates::Updates,
};
use anyhow::{Context, Result};
use api::{
    Cpu, Memory,
    join::BrambleId,
    power::PowerAction,
    settings::{DEFAULT_NAME, NODE_PORT},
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
    lifecycle::member::Ended,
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

/// The port on which people reach a node.
const HTTP_PORT: u16 = 8080;

/// Why a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It was asked to.
    Asked,
    /// Its machine has to do this now: that is up to the caller, and to whoever started this program.
    Power(PowerAction),
    /// Another version of this program is to run it from now on (`agent::updates`).
    ForAnotherVersion,
}

/// Runs a node until `stop`, or until its machine is to be switched off, or another version of this program to run it.
///
/// # Errors
/// Where its directory or its ports cannot be used, or a part of it breaks down.
///
/// Boxed, so that a node is compiled once, here, and not into each program that runs one.
pub fn run(config: NodeConfig, stop: CancellationToken) -> BoxFuture<'static, Result<End>> {
    Box::pin(run_prepared(config, stop))
}

async fn run_prepared(config: NodeConfig, stop: CancellationToken) -> Result<End> {
    let mut node = Node::prepare(config, stop.child_token()).await?;
    let (updates, asked) = (node.updates.clone(), stop.clone());
    tokio::spawn(stop.run_until_cancelled_owned(updates.clone().watch_trial()));
    let wanted = lights::wanted(&node.config.lights, &node.config.settings.lights);
    let lights = Lights::start(wanted, &node.config.root);
    node.light = lights.light();
    let outcome = node.run().await;
    lights.go_dark().await;
    outcome.map(|power| match power {
        Some(action) => End::Power(action),
        // Whoever asks it to end at the same moment wants no other version to go on.
        None if updates.is_due() && !asked.is_cancelled() => End::ForAnotherVersion,
        None => End::Asked,
    })
}

/// A node with its settings, before it is known whether it is part of a bramble.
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
    /// The message for people in front of this Pi.
    screen_message: ScreenMessage,
    /// The peers that this node rejected.
    rejected_peers: RejectedPeers,
    /// Shows a supervisor that this program is alive.
    heartbeat: Heartbeat,
    /// Cancelled when the node is asked to end.
    asked_to_end: CancellationToken,
    updates: Updates,
}

impl Node {
    async fn prepare(config: NodeConfig, asked_to_end: CancellationToken) -> Result<Self> {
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
            only: settings.interfaces.iter().map(|one| one.text.clone()).collect(),
            loopback: false,
        };
        let port = config.node_port.map_or(NODE_PORT, |address| address.port());
        let address = match config.node_port {
            Some(address) if !address.ip().is_unspecified() => OwnAddress::Fixed(address),
            _ => OwnAddress::Of(interfaces.clone(), port),
        };
        card::check_interfaces(settings);
        let peers = settings.peers.iter().chain(&config.peers).cloned().collect();
        let discovery_config = DiscoveryConfig {
            multicast: config.multicast.then_some(interfaces),
            peers,
            name: name.clone(),
            port,
            own_network: config
                .own_network
                .clone()
                .filter(|interface| !interface.is_empty()),
            secret: secret.clone(),
        };
        let screen_message = ScreenMessage::new(config.screen_message.clone());
        let http_port = config.http.first().map_or(HTTP_PORT, SocketAddr::port);
        info!(name, id = %key.id(), version = %config.program.version, "starts");
        let updates = Updates::new(home.path(), config.program.clone(), asked_to_end.clone());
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
            rejected_peers: RejectedPeers::default(),
            heartbeat: systemd::heartbeat(),
            asked_to_end,
            updates,
        })
    }

    /// Joins a bramble, if the node is not yet part of one, and takes part in it; then in the next one, where that one
    /// ends.
    async fn run(self) -> Result<Option<PowerAction>> {
        let mut formerly = None;
        loop {
            if let Err(error) = self.home.save_host_name(&self.name) {
                warn!(error = %format!("{error:#}"), "failed to save the host name for the system");
            }
            let mut listener = bind(self.config.node_port, NODE_PORT)?;
            let config = self.agent_config();
            if self.home.membership()?.is_none() {
                let joined = tokio::select! {
                    joined = self.become_member(listener, &config, formerly) => joined?,
                    () = self.asked_to_end.cancelled() => None,
                };
                let Some(kept) = joined else { return Ok(None) };
                listener = kept;
            }
            let (identity, membership) = self
                .home
                .membership()?
                .context("the node's certificate is gone: was its folder changed?")?;
            formerly = Some(BrambleId::from_authority(identity.authority()));
            match self
                .run_member(listener, Arc::new(identity), &membership, config)
                .await?
            {
                Ended::AskedTo => return Ok(None),
                Ended::Power(action) => return Ok(Some(action)),
                Ended::Left => {
                    // The next bramble may have a function of the same name, with other code in a version of the same number.
                    traces::forget_secrets(self.key.id());
                    self.home.leave()?;
                }
            }
        }
    }

    /// Returns the listener; `None` where the node was asked to end before.
    async fn become_member(
        &self,
        listener: TcpListener,
        config: &AgentConfig,
        formerly: Option<BrambleId>,
    ) -> Result<Option<TcpListener>> {
        let stop = CancellationToken::new();
        let _stop_when_dropped = stop.clone().drop_guard();
        let removed_from = self.home.removed_from();
        let search = Search::new(
            self.config.settings.bramble.as_deref().unwrap_or(DEFAULT_NAME),
            timings(self.config.fast_start),
            self.screen_message.clone(),
        );
        if let Some(bramble) = &removed_from {
            search.removed_from(bramble);
        }
        let stop_showing = stop.child_token();
        self.light.stage(Stage::Looking);
        let mut showing = JoinSet::new();
        for listener in self.http_listeners()? {
            showing.spawn(meanwhile::show(listener, search.clone(), stop_showing.clone()));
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
            formerly,
            was_removed: removed_from.is_some(),
        };
        let listener = candidate.run(listener, stop.child_token()).await;
        stop_showing.cancel();
        while showing.join_next().await.is_some() {}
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

    /// The IP addresses at which people reach this node; `None` is all that it has.
    fn http_addresses(&self) -> BTreeSet<Option<IpAddr>> {
        let configured = self.config.http.iter();
        let configured: BTreeSet<_> = configured.map(|address| Some(address.ip())).collect();
        match configured.is_empty() {
            true => [None].into(),
            false => configured,
        }
    }

    /// The listener for Prometheus. The node does without it where another program has its port.
    fn metrics_listener(&self) -> Option<TcpListener> {
        if self.config.metrics.is_none() && !self.config.http.is_empty() {
            return None;
        }
        let listener = bind(self.config.metrics, controller::METRICS_PORT);
        let complain =
            |error: &anyhow::Error| warn!(error = format!("{error:#}"), "no metrics for Prometheus");
        listener.inspect_err(complain).ok()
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
