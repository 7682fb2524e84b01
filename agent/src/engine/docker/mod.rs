//! Runs replicas as containers on Docker Engine 20.10 to 29.
//!
//! The engine touches only objects with this node's label, and holds no state that it cannot read again from Docker or
//! the kernel.
//!
//! | Modules | Purpose |
//! | --- | --- |
//! | `client`, `events` | connection, error messages and change notifications |
//! | `start`, `containers`, `listing` | starting, listing, stopping and removing containers |
//! | `sandboxes`, `turns` | pre-started containers, and the order of starts |
//! | `create`, `program`, `labels`, `devices` | container configuration |
//! | `images` | finding, pulling, copying, building and repairing images |
//! | `network`, `rules`, `firewall`, `netlink` | open and closed networks |
//! | `host_firewall` | other programs' rules that block the gateway |
//! | `sleep`, `freezer` | idle containers |
//! | `health_check`, `upstream` | an image's `HEALTHCHECK`, and the server behind its watchdog |
//! | `logs`, `output`, `log_shares` | reading, keeping and throttling container output |
//! | `usage`, `ending`, `callers` | resource usage, exit reasons and caller identity |
//! | `cgroups` | the location of containers' control groups |
//! | `apps` | the containers of apps |
//! | `self_test` | the self-test's containers |
//! | `probe` | whether this machine's Docker suits a node |
//! | `host` | cleanup after a node has stopped |

pub(crate) mod apps;
mod callers;
mod cgroups;
mod client;
mod command;
mod containers;
mod create;
mod devices;
mod ending;
mod events;
mod firewall;
mod freezer;
mod health_check;
mod host;
mod host_firewall;
mod images;
mod kills;
pub mod labels;
mod listing;
mod log_shares;
mod logs;
mod netlink;
mod network;
mod output;
mod peaks;
mod priority;
mod probe;
mod program;
mod rules;
mod sandboxes;
pub(crate) mod self_test;
mod sleep;
mod start;
mod turns;
mod upstream;
mod usage;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

use api::{
    FunctionName, Memory, Message, NodeId, Platform, ReplicaId,
    access::namespaces::Egress,
    functions::images::HeldImage,
    leader::sync::DesiredReplica,
    message,
    nodes::{facts::memory_for_replicas, sensors::Warning},
};
use bollard::{
    Docker,
    errors::Error,
    models::{ContainerCreateBody, SystemInfoCgroupDriverEnum},
    query_parameters::{ContainerArchiveInfoOptionsBuilder, CreateContainerOptionsBuilder},
};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, Notify, OnceCell};
use tokio_util::sync::CancellationToken;

use super::{
    CallerIdentity, Engine, EngineError, EngineFacts, HealthCheck, LogSelection, Measured, ObservedReplica,
    OutputLine, Progress, SandboxStock, StartPolicy, Step, Upstream,
    cpu_group::{CGROUPS, CpuGroup},
    platforms::node_platforms,
};
use crate::{images::Sources, logs::Tails};
use callers::Callers;
use cgroups::Cgroups;
pub use client::connect;
use client::{is_unreachable, unreachable};
use create::Capabilities;
use ending::ExitCache;
pub use firewall::FirewallGap;
use freezer::Freezer;
pub use host::{DockerHost, LeftoversError, remove_leftovers};
use host_firewall::HostFirewall;
use images::Images;
pub(crate) use images::build::DockerImageBuilder;
pub use images::{damage::skip_first_check, image_store::DockerImageStore};
use listing::Listing;
use log_shares::LogShares;
use logs::{FoundStopped, LogReader};
use network::{ClosedInterfaces, Networks};
use output::Feeds;
pub use probe::{Flaw, NoDocker, Probed, probe};
use program::ReplacedWatchdogs;
use sandboxes::Sandboxes;
pub(crate) use sandboxes::write_through;
use turns::StartQueue;
use upstream::Upstreams;

/// The port that every function listens on (docs/reference/openfaas.md).
const FUNCTION_PORT: u16 = 8080;

/// The configuration of the Docker engine.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Docker's address; see [`connect`].
    pub address: Option<String>,
    /// The node that owns these containers.
    pub node: NodeId,
    /// The id of the bramble.
    pub bramble: String,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// The directory for secrets, with one subdirectory per version of a function.
    pub secrets_dir: PathBuf,
    /// The directory for source code, with one subdirectory per version of a function.
    pub sources_dir: PathBuf,
    /// The directory for sandboxes, on the same file system as those for secrets and source code.
    pub sandboxes_dir: PathBuf,
    /// The directory of unpacked Python wheels.
    pub packages_dir: PathBuf,
    /// The directory for the saved logs of app containers that have been replaced.
    pub app_logs_dir: PathBuf,
    /// The root of the file system in which devices for containers are found, normally `/`.
    pub root: PathBuf,
    /// Whether this is a virtual Pi. gpiozero then simulates its pins, and restricted functions run with a warning if
    /// the firewall cannot be used.
    pub is_virtual: bool,
    /// Docker's local image store.
    pub image_store: DockerImageStore,
    /// The other sources of images.
    pub sources: Sources,
}

/// Runs replicas as containers.
#[derive(Debug)]
pub struct DockerEngine {
    config: DockerConfig,
    connection: Mutex<Option<Connection>>,
    images: Images,
    listing: Listing,
    exits: ExitCache,
    peaks: peaks::PeakLog,
    kills: kills::KillLog,
    app_kills: apps::KillCache,
    upstreams: Upstreams,
    replaced_watchdogs: ReplacedWatchdogs,
    start_queue: StartQueue,
    sandboxes: Sandboxes,
    cgroups: Cgroups,
    freezer: Freezer,
    /// The ids of the containers that this engine froze. Caching the ids makes resuming faster, which matters because a
    /// call is waiting.
    frozen: Mutex<BTreeMap<ReplicaId, String>>,
    callers: Callers,
    log_shares: LogShares,
    output: Feeds,
    found_stopped: OnceCell<FoundStopped>,
    networks: AsyncMutex<Networks>,
    closed_interfaces: ClosedInterfaces,
    host_firewall: AsyncMutex<HostFirewall>,
    changed: Arc<Notify>,
    images_changed: Arc<Notify>,
}

/// A connection to Docker, and the capabilities detected when it was opened.
#[derive(Clone, Debug)]
struct Connection {
    docker: Docker,
    logs: LogReader,
    capabilities: Arc<Capabilities>,
    platform: Arc<str>,
    /// The platforms that this node supports, best first.
    platforms: Arc<[Platform]>,
    /// The event listener, which stops when the last clone is dropped.
    events: Arc<events::Listener>,
}

impl Connection {
    /// Creates a container, and returns its id.
    async fn create_container(&self, name: &str, body: ContainerCreateBody) -> Result<String, Error> {
        let options = CreateContainerOptionsBuilder::new().name(name).build();
        let body = create::unlabelled(body, self.capabilities.selinux);
        Ok(self.docker.create_container(Some(options), body).await?.id)
    }
}

impl DockerEngine {
    /// Creates an engine that is not connected yet.
    pub fn new(config: DockerConfig) -> Self {
        let closed = ClosedInterfaces::default();
        let changed = Arc::<Notify>::default();
        let group = CpuGroup::of(config.node);
        let cgroups = Cgroups {
            parent: group.cap().map(|_| group.name().to_owned()),
            ..Cgroups::new(Path::new(CGROUPS))
        };
        Self {
            images: Images::new(
                config.builtin_dir.clone(),
                config.image_store.clone(),
                config.sources.clone(),
            )
            .for_system(&config.root),
            networks: AsyncMutex::new(Networks::new(config.node, &config.bramble, closed.clone())),
            sandboxes: Sandboxes::new(config.sandboxes_dir.clone(), changed.clone()),
            closed_interfaces: closed,
            host_firewall: AsyncMutex::default(),
            config,
            connection: Mutex::default(),
            listing: Listing::default(),
            exits: ExitCache::default(),
            peaks: peaks::PeakLog::new(cgroups.clone()),
            kills: kills::KillLog::new(cgroups.clone()),
            app_kills: apps::KillCache::default(),
            upstreams: Upstreams::default(),
            replaced_watchdogs: ReplacedWatchdogs::default(),
            start_queue: StartQueue::new(),
            freezer: Freezer::new(cgroups.clone()),
            frozen: Mutex::default(),
            callers: Callers::new(cgroups.clone()),
            cgroups,
            log_shares: LogShares::default(),
            output: Feeds::default(),
            found_stopped: OnceCell::new(),
            changed,
            images_changed: Arc::default(),
        }
    }

    /// Copies the output of replicas into `tails`.
    #[must_use]
    pub fn with_tails(mut self, tails: Tails) -> Self {
        self.output.tails = tails;
        self
    }

    fn connection(&self) -> Result<Connection, EngineError> {
        let connection = self.connection.lock().clone();
        let address = || client::resolve_address(self.config.address.as_deref());
        connection.ok_or_else(|| unreachable(&address(), Error::SocketNotFoundError(address())))
    }

    /// Converts a Docker error, and drops the connection if it was lost.
    fn convert_error(&self, what: Message, error: Error) -> EngineError {
        if is_unreachable(&error) {
            *self.connection.lock() = None;
            return unreachable(&client::resolve_address(self.config.address.as_deref()), error);
        }
        EngineError::Failed {
            what,
            source: Box::new(error),
        }
    }
}

impl Engine for DockerEngine {
    async fn open(&self) -> Result<EngineFacts, EngineError> {
        let docker = connect(self.config.address.as_deref()).await?;
        let failed = |error| {
            self.convert_error(
                message!("engine.read-capabilities", "failed to read Docker's capabilities"),
                error,
            )
        };
        let version = docker.version().await.map_err(failed)?;
        let info = docker.info().await.map_err(failed)?;
        let platform = Platform::new(
            version.os.as_deref().unwrap_or("linux"),
            version.arch.as_deref().unwrap_or_default(),
            "",
        );
        let selinux = create::uses_selinux(&info);
        let log_drivers = info.plugins.and_then(|plugins| plugins.log).unwrap_or_default();
        let capabilities = Capabilities {
            log_local: log_drivers.iter().any(|driver| driver == "local"),
            cpu_quota: info.cpu_cfs_quota != Some(false),
            cgroup_parent: self.cgroups.parent.as_ref().map(|name| match info.cgroup_driver {
                Some(SystemInfoCgroupDriverEnum::SYSTEMD) => name.clone(),
                _ => format!("/{name}"),
            }),
            cpu_cap: CpuGroup::of(self.config.node).cap(),
            cores: info.ncpu.and_then(|n| u32::try_from(n).ok()).unwrap_or(1),
            memory: info
                .mem_total
                .and_then(|bytes| u64::try_from(bytes).ok())
                .filter(|_| info.memory_limit != Some(false))
                .map(|bytes| memory_for_replicas(Memory::from_bytes(bytes)))
                .filter(|memory| *memory > Memory::ZERO),
            selinux,
        };
        let mut limitations = BTreeSet::new();
        if info.memory_limit == Some(false) {
            limitations.insert(message!(
                "engine.no-memory-limits",
                "limits.memory has no effect: this kernel does not limit memory; add cgroup_enable=memory to \
                 cmdline.txt and restart"
            ));
        }
        if !capabilities.cpu_quota {
            limitations.insert(message!(
                "engine.no-cpu-limits",
                "limits.cpu has no effect: this kernel does not limit CPU time"
            ));
        }
        if self.config.is_virtual {
            let gap = FirewallGap::probe().await;
            limitations.extend(gap.as_ref().map(FirewallGap::warning));
            self.networks.lock().await.tolerate(gap);
        }
        let found_stopped = self.found_stopped.get_or_try_init(|| logs::find_stopped(&docker));
        let logs = LogReader::new(&docker, found_stopped.await.map_err(failed)?.clone());
        self.config.image_store.arrivals.recover(&docker).await;
        self.remove_foreign_containers(&docker).await?;
        let gateway = self.ensure_network(&docker, &Egress::ALL).await?;
        let adopted = self.networks.lock().await.adopt(&docker).await;
        adopted.map_err(|error| {
            self.convert_error(
                message!("engine.list-networks", "failed to list this node's networks"),
                error,
            )
        })?;
        let events = events::Listener::new(
            docker.clone(),
            self.config.node,
            self.listing.clone(),
            self.changed.clone(),
            self.images_changed.clone(),
        );
        self.start_queue.reset();
        *self.connection.lock() = Some(Connection {
            docker,
            logs,
            capabilities: Arc::new(capabilities),
            platform: platform.to_string().into(),
            platforms: node_platforms(std::slice::from_ref(&platform)).into(),
            events: Arc::new(events),
        });
        Ok(EngineFacts {
            platforms: vec![platform],
            limitations,
            gateway,
            is_open: false,
        })
    }

    async fn list(&self) -> Result<BTreeMap<ReplicaId, ObservedReplica>, EngineError> {
        let connection = self.connection()?;
        let mut list = BTreeMap::new();
        let containers = if self.sandboxes.has_just_changed() {
            self.recent_containers(&connection.docker).await?
        } else {
            self.containers(&connection.docker, None).await?
        };
        if connection.events.has_ended() {
            let closed = std::io::Error::other("Docker restarted");
            return Err(self.convert_error(
                message!("engine.list-containers", "failed to list the containers"),
                closed.into(),
            ));
        }
        self.exits.keep_only(&containers);
        self.peaks.keep_only(&containers);
        self.kills.update(Instant::now());
        self.upstreams.keep_only(&containers);
        self.sandboxes.observe(&containers);
        self.log_shares.watch(&connection.docker, &containers);
        self.output
            .watch(&connection.logs, &containers, &self.config.bramble);
        for container in containers {
            // The previous agent may have abandoned an exited container beside the replica's current one.
            if let Some((replica, seen)) = self.observe_replica(&connection, &container).await?
                && (containers::is_alive(&container) || !list.contains_key(&replica))
            {
                list.insert(replica, seen);
            }
        }
        self.callers.update(&list);
        self.maintain_networks(&connection.docker, &list).await;
        Ok(list)
    }

    async fn run(&self, step: &Step, progress: &Progress) -> Result<(), EngineError> {
        let connection = self.connection();
        match step {
            Step::Start {
                replica,
                desired,
                generation,
                allows_init,
            } => {
                let labels = labels::Labels::new(*replica, desired, *generation);
                self.start(&connection?, labels, desired, *allows_init, progress)
                    .await
            }
            Step::Stop { replica, grace } => self.stop(&connection?, *replica, *grace).await,
            Step::Freeze { replica } => self.freeze(&connection?, *replica).await,
            Step::Thaw { replica } => self.thaw(connection, *replica).await,
            Step::Unload { replica } => self.unload(&connection?, *replica).await,
        }
    }

    fn set_start_policy(&self, policy: StartPolicy) {
        self.start_queue.set_urgent(&policy.urgent);
        self.sandboxes.set_policy(policy);
    }

    fn sandboxes(&self) -> SandboxStock {
        self.sandboxes.stock()
    }

    async fn ping(&self) -> Result<(), EngineError> {
        let docker = self.connection()?.docker;
        match docker.ping().await {
            // A refusal also shows that Docker responds.
            Err(error) if client::status(&error).is_none() => Err(unreachable(
                &client::resolve_address(self.config.address.as_deref()),
                error,
            )),
            _ => Ok(()),
        }
    }

    async fn warnings(&self) -> Vec<Warning> {
        let is_blocked = Box::pin(self.check_host_firewall()).await;
        Vec::from_iter(is_blocked.then(hardware::doctor::gateway_blocked))
    }

    fn address_reused_at(&self, address: IpAddr) -> Option<Instant> {
        self.callers.reused_at(address)
    }

    fn starts_hang(&self) -> bool {
        self.start_queue.starts_hang()
    }

    async fn maintain(&self, stop: CancellationToken) {
        let trials = async { tokio::join!(Box::pin(self.keep_trying_starts()), self.watch_starts()) };
        tokio::join!(
            self.maintain_sandboxes(stop.clone()),
            stop.run_until_cancelled(trials)
        );
    }

    async fn prepare_renewal(
        &self,
        replica: ReplicaId,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let connection = self.connection()?;
        let name = replica.to_string();
        let is_own = |container: &&_| containers::label(container, labels::REPLICA) == Some(&name);
        match self
            .recent_containers(&connection.docker)
            .await?
            .iter()
            .find(is_own)
        {
            Some(container) => self.prepare_replacement(&connection, container, desired).await,
            None => Ok(false),
        }
    }

    async fn images(&self) -> Result<Vec<HeldImage>, EngineError> {
        let docker = self.connection()?.docker;
        let store = &self.config.image_store;
        let mut images = store.image_index.list(&docker).await.map_err(|error| {
            self.convert_error(message!("engine.list-images", "failed to list the images"), error)
        })?;
        images.retain(|image| !store.damage.is_known(&image.id));
        Ok(images)
    }

    async fn images_changed(&self) {
        self.images_changed.notified().await;
    }

    async fn logs(
        &self,
        replica: ReplicaId,
        selection: LogSelection,
    ) -> Result<BoxStream<'static, OutputLine>, EngineError> {
        let connection = self.connection()?;
        let containers = self.containers(&connection.docker, Some(replica)).await?;
        let read = |container| {
            let tag = containers::label(container, labels::TAG).map(String::as_str);
            let lines = connection.logs.read(container.id.as_ref()?, tag, selection);
            let vacated = self.sandboxes.vacated(container)?;
            Some(lines.take_until(vacated.cancelled_owned()).boxed())
        };
        let lines: Vec<_> = containers.iter().filter_map(read).collect();
        Ok(stream::select_all(lines).boxed())
    }

    fn log_notice(&self, namespace: &str) -> Option<String> {
        self.log_shares.notice(namespace)
    }

    async fn has_lock_file(&self, replica: ReplicaId) -> bool {
        let Ok(connection) = self.connection() else {
            return false;
        };
        let Ok(containers) = self.containers(&connection.docker, Some(replica)).await else {
            return false;
        };
        let Some(id) = containers.into_iter().next().and_then(|c| c.id) else {
            return false;
        };
        let options = ContainerArchiveInfoOptionsBuilder::default()
            .path("/tmp/.lock")
            .build();
        connection
            .docker
            .get_container_archive_info(&id, Some(options))
            .await
            .is_ok()
    }

    async fn upstream(&self, run: &str) -> Result<Option<Upstream>, EngineError> {
        self.observe_upstream(run).await
    }

    async fn health_check(&self, run: &str) -> Result<Option<HealthCheck>, EngineError> {
        self.read_health_check(run).await
    }

    async fn run_health_check(&self, run: &str, check: &HealthCheck) -> Option<Result<(), Message>> {
        self.exec_health_check(run, check).await
    }

    async fn changed(&self) {
        self.changed.notified().await;
    }

    fn caller(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        match identity {
            CallerIdentity::Address(address) => self.callers.function_at(address),
            CallerIdentity::Token(_) => None,
        }
    }

    fn is_on_closed_network(&self, address: IpAddr) -> bool {
        self.closed_interfaces.contains(address)
    }

    fn set_low_priority(&self, run: &str, is_low: bool) {
        if let Err(error) = priority::set(&self.cgroups, run, is_low)
            && is_low
        {
            tracing::warn!(%error, "failed to lower the CPU priority of a console run");
        }
    }

    fn measure(&self, runs: &BTreeMap<ReplicaId, String>) -> BTreeMap<ReplicaId, Measured> {
        self.kills.update(Instant::now());
        let traffic = self.peaks.disk_traffic();
        let measured = |(replica, run): (&ReplicaId, &String)| {
            let mut measured = usage::of(&self.cgroups, run)?;
            measured.cpu_time = measured
                .cpu_time
                .saturating_sub(self.sandboxes.earlier_cpu_time(run)?);
            let container = run.split(' ').next()?;
            (measured.peak, measured.was_killed) = self.peaks.measure(container, traffic);
            Some((*replica, measured))
        };
        runs.iter().filter_map(measured).collect()
    }
}
