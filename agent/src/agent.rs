//! The agent, as the node's program uses it.

use std::{collections::BTreeMap, net::IpAddr, path::PathBuf, sync::Arc};

use api::{NodeId, sensors::Warning};
use futures_util::future::{BoxFuture, OptionFuture};
use gateway::Gateway;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    backup::{Lender, Sticks},
    config::{AgentConfig, EngineConfig},
    engine::{
        Engine,
        docker::{DockerConfig, DockerEngine, DockerImageBuilder, DockerImageStore},
        process::{ProcessConfig, ProcessEngine},
    },
    files::{
        secrets::{self as kept, Secrets},
        sources::{self as code, SourceCode},
    },
    images::{ImagePort, Sources, cleaner},
    leader::{counts::Counts, heartbeat::Heartbeat, members::Members, sync::Sync},
    machine::{
        health_monitor::{self, HealthMonitor},
        light::NodeLight,
        screen_message::ScreenMessage,
    },
    replicas::{callers::Callers, logs::Logs, reconciler::Reconciler, sleep},
    shared::{LeaderNotice, Report, Shared},
    updates::Updates,
};

/// A loopback address for this node, so that several on one machine have each its own port 8080.
fn loopback_of(node: NodeId) -> IpAddr {
    let number = u16::from_str_radix(&node.tail(), 16).unwrap_or_default();
    let [high, low] = number.to_be_bytes();
    IpAddr::from([127, 88, high, low])
}

/// Why an agent cannot start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// Its directory cannot be used.
    #[error("failed to use {} as this node's directory", path.display())]
    StateDir {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
}

/// Makes an agent stop all its replicas in good order, because its node leaves the bramble.
#[derive(Clone, Debug)]
pub struct LeaveHandle(Arc<Shared>);

impl LeaveHandle {
    /// From now on, runs nothing of the bramble here, whatever its leader orders; [`Agent::is_empty`] tells when that
    /// is done.
    pub fn leave(&self) {
        self.0.stop_all();
    }
}

/// The part of a node that reports, runs replicas and follows the leader's orders.
#[derive(Debug)]
pub struct Agent {
    config: Arc<AgentConfig>,
    members: Members,
    gateway: Gateway,
    client: Client,
    /// Reaches other nodes for long transfers.
    bulk: Client,
    shared: Arc<Shared>,
    counts: Counts,
    sources: Sources,
    /// Docker's images, where this node runs Docker.
    image_store: Option<DockerImageStore>,
    logs: Logs,
    callers: Callers,
    secrets: Secrets,
    source_code: SourceCode,
    light: NodeLight,
    screen_message: ScreenMessage,
    heartbeat: Heartbeat,
    updates: Option<Updates>,
    stick_lender: Lender,
}

impl Agent {
    /// Creates an agent that does nothing yet. The gateway of `members` is given routes and replicas, `client` reaches the
    /// leader, and `bulk` reaches other nodes for images and backups.
    ///
    /// # Errors
    /// [`AgentError`] where the node's directory cannot be used.
    pub fn new(
        mut config: AgentConfig,
        members: Members,
        client: Client,
        bulk: Client,
    ) -> Result<Self, AgentError> {
        let gateway = members.gateway().clone();
        let unusable = |source| AgentError::StateDir {
            path: config.state_dir.clone(),
            source,
        };
        std::fs::create_dir_all(&config.state_dir).map_err(unusable)?;
        config.state_dir = config.state_dir.canonicalize().map_err(unusable)?;
        let shared = Shared::new(config.facts().memory);
        let counts = Counts::open(config.node, gateway.clone(), &config.state_dir);
        let sources = Sources::new(
            client.clone(),
            bulk.clone(),
            gateway.clone(),
            shared.holders.subscribe(),
        );
        let secrets = Secrets::new(kept::home(config.node), client.clone(), gateway.clone());
        let source_code = SourceCode::new(code::home(config.node), client.clone(), gateway.clone());
        let image_store = match &config.engine {
            EngineConfig::Docker { place } => Some(DockerImageStore::new(place.clone())),
            EngineConfig::Process { .. } | EngineConfig::Fake(_) => None,
        };
        Ok(Self {
            stick_lender: Lender::new(&config.root),
            config: Arc::new(config),
            members,
            gateway,
            client,
            bulk,
            shared: Arc::new(shared),
            counts,
            sources,
            image_store,
            logs: Logs::default(),
            callers: Callers::default(),
            secrets,
            source_code,
            light: NodeLight::default(),
            screen_message: ScreenMessage::default(),
            heartbeat: Heartbeat::default(),
            updates: None,
        })
    }

    /// Shows the signals that the leader asks for on this light.
    #[must_use]
    pub fn with_light(self, light: NodeLight) -> Self {
        Self { light, ..self }
    }

    /// Writes the message for people in front of this Pi to this screen message.
    #[must_use]
    pub fn with_screen_message(self, screen_message: ScreenMessage) -> Self {
        Self {
            screen_message,
            ..self
        }
    }

    /// Updates this node when the leader says so.
    #[must_use]
    pub fn with_updates(self, updates: Updates) -> Self {
        self.shared.update.send_replace(updates.news());
        Self {
            updates: Some(updates),
            ..self
        }
    }

    /// Beats this heartbeat while the exchange with the leader goes on.
    #[must_use]
    pub fn with_heartbeat(self, heartbeat: Heartbeat) -> Self {
        Self { heartbeat, ..self }
    }

    /// Answers other nodes' requests about images.
    pub fn images(&self) -> ImagePort {
        let builder = |image_store| {
            let (builtin_dir, sources) = (self.config.builtin_dir.clone(), self.sources.clone());
            Arc::new(DockerImageBuilder::new(builtin_dir, image_store, sources)) as _
        };
        ImagePort::new(
            self.image_store.clone().map(|store| Arc::new(store) as _),
            self.image_store.clone().map(builder),
            Arc::clone(&self.shared),
            self.sources.clone(),
            self.gateway.clone(),
        )
    }

    /// This node's USB sticks.
    pub fn sticks(&self) -> Sticks {
        Sticks::new(
            &self.config,
            self.stick_lender.clone(),
            self.gateway.clone(),
            self.bulk.clone(),
            self.light.clone(),
            Arc::clone(&self.shared),
            self.updates.clone(),
        )
    }

    /// The logs of this node's replicas.
    pub fn logs(&self) -> Logs {
        self.logs.clone()
    }

    /// Recognises the functions that run here.
    pub fn callers(&self) -> Callers {
        self.callers.clone()
    }

    /// Takes a problem of this node that concerns neither its machine nor its engine; it is reported to the leader with
    /// the rest.
    pub fn trouble(&self) -> watch::Sender<Option<Warning>> {
        self.shared.trouble.clone()
    }

    /// What the leader reports about the bramble as a whole, now and at each change.
    pub fn leader_notice(&self) -> watch::Receiver<LeaderNotice> {
        self.shared.leader_notice.subscribe()
    }

    /// Invocation counts, to be saved at a planned stop.
    pub fn counts(&self) -> Counts {
        self.counts.clone()
    }

    /// A handle for a node that leaves its bramble by itself.
    pub fn leave(&self) -> LeaveHandle {
        LeaveHandle(Arc::clone(&self.shared))
    }

    /// Waits until the engine reports that nothing of the bramble runs here any more.
    pub fn is_empty(&self) -> impl Future<Output = ()> + use<> {
        let mut report = self.shared.report.subscribe();
        async move {
            let empty = |report: &Report| report.replicas.as_ref().is_some_and(BTreeMap::is_empty);
            // Fails only when the agent ends.
            _ = report.wait_for(empty).await;
        }
    }

    /// The address at which replicas reach this node, once it is known: the node takes HTTP there, for functions that
    /// call `http://gateway:8080`. Stays `None` where replicas have no network of their own.
    pub fn bridge_gateway(&self) -> watch::Receiver<Option<IpAddr>> {
        self.shared.bridge.subscribe()
    }

    /// Runs until `stop`. Containers are left running then, as they are when this process is killed: the next agent
    /// finds them again. Child processes end. An engine or a leader that does not answer is waited for.
    ///
    /// Boxed, so that the agent is compiled once, here, and not into each program that runs one.
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.run_on_its_engine(stop))
    }

    async fn run_on_its_engine(self, stop: CancellationToken) {
        let config = &self.config;
        match &config.engine {
            EngineConfig::Docker { place } => {
                let engine = DockerEngine::new(DockerConfig {
                    place: place.clone(),
                    node: config.node,
                    bramble: config.bramble.clone(),
                    builtin_dir: config.builtin_dir.clone(),
                    secrets_dir: kept::home(config.node),
                    sources_dir: code::home(config.node),
                    root: config.root.clone(),
                    image_store: self
                        .image_store
                        .clone()
                        .unwrap_or_else(|| DockerImageStore::new(place.clone())),
                    sources: self.sources.clone(),
                });
                self.run_with(engine, stop).await;
            }
            EngineConfig::Process { sandbox } => {
                let engine = ProcessEngine::new(ProcessConfig {
                    gateway: loopback_of(config.node),
                    builtin_dir: config.builtin_dir.clone(),
                    secrets_dir: kept::home(config.node),
                    sources_dir: code::home(config.node),
                    run_dir: config.state_dir.join("run"),
                    sandbox: sandbox.clone(),
                });
                self.run_with(engine, stop).await;
            }
            EngineConfig::Fake(engine) => {
                let engine = engine.clone();
                self.run_with(engine, stop).await;
            }
        }
    }

    /// Runs on any engine until `stop`.
    pub async fn run_with(self, engine: impl Engine, stop: CancellationToken) {
        let engine = Arc::new(engine);
        self.logs.read_from(engine.clone());
        self.callers.recognise_by(engine.clone());
        let wanted = self.shared.secrets.subscribe();
        let secrets = self.secrets.clone();
        let secrets = secrets.follow(wanted, self.shared.clone(), stop.clone());
        let wanted = self.shared.source_code.subscribe();
        let source_code = self.source_code.clone();
        let source_code = source_code.follow(wanted, self.shared.clone(), stop.clone());
        let sticks = self.sticks().run(stop.clone());
        let updating = self.updates.map(|updates| {
            let (shared, gateway) = (self.shared.clone(), self.gateway.clone());
            updates.follow(shared, self.bulk, gateway, stop.clone())
        });
        let sleeper = sleep::run(
            engine.clone(),
            self.shared.clone(),
            self.gateway.clone(),
            stop.clone(),
        );
        let reconciler = Reconciler::new(
            engine.clone(),
            self.shared.clone(),
            self.gateway,
            self.secrets,
            self.source_code,
        );
        let mut health_monitor = HealthMonitor::new(self.config.clone());
        self.shared.vitals.send_replace(health_monitor.look());
        let health_monitor = health_monitor::run(health_monitor, engine, self.shared.clone(), stop.clone());
        let sync = Sync::new(
            self.config,
            self.members,
            self.shared,
            self.counts,
            self.client,
            self.light,
            self.screen_message,
        );
        let (image_store, sources, cleaner_stop) = (self.image_store, self.sources, stop.clone());
        let cleaner = async {
            if let Some(image_store) = image_store {
                cleaner::run(&image_store, sources, cleaner_stop).await;
            }
        };
        tokio::join!(
            reconciler.run(stop.clone()),
            sync.run(self.heartbeat, stop),
            cleaner,
            sleeper,
            secrets,
            source_code,
            OptionFuture::from(updating),
            health_monitor,
            sticks
        );
    }
}
