//! Runs replicas as containers on Docker Engine 20.10 to 29.
//!
//! The engine touches only objects with this node's label, and holds no state that it cannot read again from Docker or
//! the kernel.
//!
//! | Modules | Purpose |
//! | --- | --- |
//! | `client`, `events` | connection, error messages and change notifications |
//! | `create`, `labels`, `devices` | container configuration |
//! | `images` | finding, pulling, copying and building images |
//! | `network`, `rules`, `firewall` | open and closed networks |
//! | `sleep`, `freezer` | idle containers |
//! | `logs`, `log_shares` | container output and its rate limit |
//! | `usage`, `ending`, `callers` | resource usage, exit reasons and caller identity |
//! | `host` | cleanup after a node has stopped |

mod callers;
mod client;
mod create;
mod devices;
mod ending;
mod events;
mod firewall;
mod freezer;
mod host;
mod images;
pub mod labels;
mod log_shares;
mod logs;
mod network;
mod rules;
mod sleep;
mod usage;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use api::{
    FunctionName, Generation, Memory, Message, NodeId, Platform, ReplicaId, images::HeldImage, message,
    namespaces::Egress, node::memory_for_replicas, sync::DesiredReplica,
};
use bollard::{
    Docker,
    errors::Error,
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::{
        ContainerArchiveInfoOptionsBuilder, CreateContainerOptionsBuilder, ListContainersOptionsBuilder,
        RemoveContainerOptionsBuilder, StartContainerOptions, StopContainerOptionsBuilder,
    },
};
use futures_util::{StreamExt, stream, stream::BoxStream};
use tokio::sync::{Mutex as AsyncMutex, Notify, Semaphore};
use tracing::warn;

use super::{
    CallerIdentity, Engine, EngineError, EngineFacts, LogsWanted, Measured, Progress, Seen, State, Step,
    Written, platforms::node_platforms,
};
use crate::images::Sources;
use callers::Callers;
pub use client::connect;
use client::{ignore_statuses, is_gone, start_failed, status, unreachable};
use create::Capabilities;
use ending::Endings;
use freezer::Freezer;
pub use host::{DockerHost, LeftoversError, remove_leftovers};
use images::Images;
pub(crate) use images::build::DockerImageBuilder;
pub use images::image_store::DockerImageStore;
use labels::Labels;
use log_shares::LogShares;
use network::{ClosedInterfaces, Networks};

/// The port that every function listens on (docs/reference/openfaas.md).
const FUNCTION_PORT: u16 = 8080;

/// The root of the control group hierarchy.
const CGROUPS: &str = "/sys/fs/cgroup";

/// The maximum number of containers started concurrently. More would only compete for the SD card.
const STARTS_AT_ONCE: usize = 3;

/// The configuration of the Docker engine.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Docker's address; see [`connect`].
    pub place: Option<String>,
    /// The node that owns these containers.
    pub node: NodeId,
    /// The id of the bramble.
    pub bramble: String,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// The directory for secrets, with one subdirectory per function.
    pub secrets_dir: PathBuf,
    /// The directory for source code, with one subdirectory per function.
    pub sources_dir: PathBuf,
    /// The root of the file system in which devices for containers are found, normally `/`.
    pub root: PathBuf,
    /// Docker's images.
    pub image_store: DockerImageStore,
    /// The other sources of images.
    pub sources: Sources,
}

/// Runs replicas as containers.
#[derive(Debug)]
pub struct DockerEngine {
    config: DockerConfig,
    open: Mutex<Option<Open>>,
    images: Images,
    endings: Endings,
    starting: Semaphore,
    freezer: Freezer,
    /// The containers that this engine froze. Their ids are cached, because a call waits while one is resumed.
    frozen: Mutex<BTreeMap<ReplicaId, String>>,
    callers: Callers,
    log_shares: LogShares,
    networks: AsyncMutex<Networks>,
    closed: ClosedInterfaces,
    changed: Arc<Notify>,
    images_changed: Arc<Notify>,
}

/// An open connection, and the facts found when it was opened.
#[derive(Clone, Debug)]
struct Open {
    docker: Docker,
    can: Arc<Capabilities>,
    platform: Arc<str>,
    /// The platforms that this node supports, best first.
    platforms: Arc<[Platform]>,
    /// Stops when the last clone is dropped.
    events: Arc<events::Listener>,
}

impl DockerEngine {
    /// Creates an engine that is not connected yet.
    pub fn new(config: DockerConfig) -> Self {
        let closed = ClosedInterfaces::default();
        Self {
            images: Images::new(
                config.builtin_dir.clone(),
                config.image_store.clone(),
                config.sources.clone(),
            ),
            networks: AsyncMutex::new(Networks::new(config.node, &config.bramble, closed.clone())),
            closed,
            config,
            open: Mutex::default(),
            endings: Endings::default(),
            starting: Semaphore::new(STARTS_AT_ONCE),
            freezer: Freezer::new(Path::new(CGROUPS)),
            frozen: Mutex::default(),
            callers: Callers::new(Path::new(CGROUPS)),
            log_shares: LogShares::default(),
            changed: Arc::default(),
            images_changed: Arc::default(),
        }
    }

    fn opened(&self) -> Result<Open, EngineError> {
        let open = self.open.lock().expect("the lock is not poisoned").clone();
        let place = || client::place(self.config.place.as_deref());
        open.ok_or_else(|| unreachable(&place(), Error::SocketNotFoundError(place())))
    }

    /// Converts a Docker error, and drops the connection if it was lost.
    fn failed(&self, what: Message, error: Error) -> EngineError {
        if is_gone(&error) {
            *self.open.lock().expect("the lock is not poisoned") = None;
            return unreachable(&client::place(self.config.place.as_deref()), error);
        }
        EngineError::Failed {
            what,
            source: Box::new(error),
        }
    }

    /// Lists this node's containers, running or not, optionally only those of `replica`.
    async fn containers(
        &self,
        docker: &Docker,
        replica: Option<ReplicaId>,
    ) -> Result<Vec<ContainerSummary>, EngineError> {
        let mut wanted = vec![format!("{}={}", labels::NODE, self.config.node)];
        if let Some(replica) = replica {
            wanted.push(format!("{}={}", labels::BRAMBLE, self.config.bramble));
            wanted.push(format!("{}={replica}", labels::REPLICA));
        }
        let filters = HashMap::from([("label".to_owned(), wanted)]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters)
            .build();
        docker.list_containers(Some(options)).await.map_err(|error| {
            self.failed(
                message!("engine.list-containers", "failed to list the containers"),
                error,
            )
        })
    }

    /// Removes containers that carry this node's label but are not replicas of this bramble. They remain after a node
    /// moves to another bramble.
    async fn remove_foreign_containers(&self, docker: &Docker) -> Result<(), EngineError> {
        for container in self.containers(docker, None).await? {
            let labels = container.labels.unwrap_or_default();
            if Labels::read(&labels, &self.config.bramble).is_none() {
                let id = container.id.unwrap_or_default();
                warn!(
                    id,
                    ?labels,
                    "removing a container of this node that is not a replica of this bramble"
                );
                self.remove(docker, &id).await?;
            }
        }
        Ok(())
    }

    async fn remove(&self, docker: &Docker, id: &str) -> Result<(), EngineError> {
        self.log_shares.detach(id);
        // With cgroup v1, a frozen process cannot even be killed.
        _ = self.freezer.set(id, false).await;
        // This also removes the image's anonymous volumes.
        let options = RemoveContainerOptionsBuilder::default()
            .force(true)
            .v(true)
            .build();
        ignore_statuses(docker.remove_container(id, Some(options)).await, &[404, 409]).map_err(|error| {
            self.failed(
                message!("engine.remove-container", "failed to remove the container"),
                error,
            )
        })
    }

    async fn start(
        &self,
        open: &Open,
        replica: ReplicaId,
        desired: &DesiredReplica,
        generation: Generation,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        for container in self.containers(&open.docker, Some(replica)).await? {
            let seen = self.seen(open, &container).await?;
            let is_there = match seen.filter(|(_, seen)| seen.is(desired)) {
                Some((_, seen)) => match seen.state {
                    State::Running { .. } => true,
                    // A container that cannot be restarted is recreated.
                    State::Unloaded => self.load(open, &container, &seen.egress).await.is_ok(),
                    _ => false,
                },
                None => false,
            };
            if is_there {
                return Ok(());
            }
            self.remove(&open.docker, container.id.as_deref().unwrap_or_default())
                .await?;
        }
        let spec = &desired.spec;
        let image = self
            .images
            .ensure(&open.docker, desired, &open.platforms, progress)
            .await?;
        progress(Message::default());
        let _turn = self
            .starting
            .acquire()
            .await
            .expect("the semaphore is never closed");
        let labels = Labels::new(replica, desired, generation);
        // Recreates the network if it was removed.
        let gateway = self.ensure_network(&open.docker, &labels.egress).await?;
        let network = network::name(self.config.node, &labels.egress);
        let mut body = create::body(
            self.config.node,
            &self.config.bramble,
            &network,
            gateway,
            &labels,
            spec,
            &open.can,
        );
        let user = images::inspect(&open.docker, &image).await?;
        let user = user.and_then(|found| found.config?.user).unwrap_or_default();
        create::allow(&mut body, &user);
        body.image = Some(image.clone());
        if !spec.secrets.is_empty() {
            let secrets = self.config.secrets_dir.join(spec.name.to_string());
            create::mount_secrets(&mut body, &secrets);
        }
        if desired.source.is_some() {
            let source = self.config.sources_dir.join(spec.name.to_string());
            create::mount_source(&mut body, &source);
        }
        let given = devices::find(&self.config.root, &spec.devices(), &desired.devices)?;
        devices::give(&mut body, &given);
        let name = create::container_name(replica, spec.name.name(), self.config.node);
        let options = CreateContainerOptionsBuilder::default().name(&name).build();
        let refused = |error: Error| match status(&error) {
            Some(409) => EngineError::Refused(message!(
                "engine.name-taken",
                "the name {name} is used by a container that does not belong to this node; remove or rename it",
                name
            )),
            _ if is_gone(&error) => self.failed(Message::default(), error),
            _ => start_failed(&spec.image, &open.platform, error),
        };
        let id = open
            .docker
            .create_container(Some(options), body)
            .await
            .map_err(refused)?
            .id;
        if let Err(error) = self.check_pages(open, desired, &id, &image).await {
            _ = self.remove(&open.docker, &id).await;
            return Err(error);
        }
        if let Err(error) = open
            .docker
            .start_container(&id, None::<StartContainerOptions>)
            .await
        {
            let error = refused(error);
            // A container that failed to start would block the next attempt.
            _ = self.remove(&open.docker, &id).await;
            return Err(error);
        }
        Ok(())
    }

    /// Rejects a program that this node's kernel cannot load, with an explanation. If in doubt, allows it.
    async fn check_pages(
        &self,
        open: &Open,
        desired: &DesiredReplica,
        container: &str,
        image: &str,
    ) -> Result<(), EngineError> {
        if desired.image.is_none() {
            return Ok(());
        }
        let node = u32::try_from(rustix::param::page_size()).unwrap_or(u32::MAX);
        match images::pages::largest(&open.docker, &self.config.image_store, container, image).await {
            Some(largest) if largest < node => Err(EngineError::Refused(message!(
                "engine.page-size",
                "the program in image {image} is linked for {linked} KiB memory pages, but this node uses \
                 {actual} KiB pages; link it with -z max-page-size=65536, or boot a kernel with smaller pages",
                image = desired.spec.image,
                linked = largest / 1024,
                actual = node / 1024
            ))),
            _ => Ok(()),
        }
    }

    async fn stop(&self, open: &Open, replica: ReplicaId, grace: Duration) -> Result<(), EngineError> {
        self.frozen
            .lock()
            .expect("the lock is not poisoned")
            .remove(&replica);
        for container in self.containers(&open.docker, Some(replica)).await? {
            self.end(open, &container, grace).await?;
            self.remove(&open.docker, container.id.as_deref().unwrap_or_default())
                .await?;
        }
        Ok(())
    }

    /// Stops a running or frozen container.
    async fn end(
        &self,
        open: &Open,
        container: &ContainerSummary,
        grace: Duration,
    ) -> Result<(), EngineError> {
        let id = container.id.as_deref().unwrap_or_default();
        // A frozen process does not receive signals.
        _ = self.resume(open, container).await;
        if matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)) {
            let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
            let options = StopContainerOptionsBuilder::default().t(seconds).build();
            let docker = open.docker.clone().with_timeout(grace + Duration::from_secs(60));
            self.log_shares.detach(id);
            let stopped = docker.stop_container(id, Some(options)).await;
            self.log_shares.forget(id);
            ignore_statuses(stopped, &[304, 404]).map_err(|error| {
                self.failed(
                    message!("engine.stop-container", "failed to stop the container"),
                    error,
                )
            })?;
        }
        Ok(())
    }

    /// Returns the replica that a container runs, or `None` if it is not a replica or is being removed.
    async fn seen(
        &self,
        open: &Open,
        container: &ContainerSummary,
    ) -> Result<Option<(ReplicaId, Seen)>, EngineError> {
        let empty = HashMap::new();
        let Some(labels) = Labels::read(container.labels.as_ref().unwrap_or(&empty), &self.config.bramble)
        else {
            return Ok(None);
        };
        let id = container.id.clone().unwrap_or_default();
        let address = self.address(container, &labels.egress);
        let state = match (container.state, address) {
            (Some(Shown::RUNNING | Shown::STOPPING), Some(address)) if !self.freezer.is_frozen(&id) => {
                State::Running { address }
            }
            (Some(Shown::RUNNING | Shown::STOPPING | Shown::PAUSED), Some(address)) => {
                State::Frozen { address }
            }
            (Some(Shown::EXITED), _) if sleep::is_unloaded(container) => State::Unloaded,
            (Some(Shown::EXITED | Shown::DEAD), _) => {
                let ending = self.endings.of(&open.docker, &id).await;
                let mut ending = ending.map_err(|error| {
                    self.failed(
                        message!("engine.inspect-container", "failed to inspect the container"),
                        error,
                    )
                })?;
                // The node-wide limit is not reported as the function's own.
                ending
                    .memory_limit
                    .take_if(|limit| Some(*limit) == open.can.memory);
                State::Ended(ending)
            }
            (Some(Shown::REMOVING), _) => return Ok(None),
            _ => State::Made,
        };
        let seen = Seen {
            function: labels.function,
            version: labels.version,
            generation: labels.generation,
            grace: labels.grace,
            memory: labels.memory,
            egress: labels.egress,
            run: id,
            state,
        };
        Ok(Some((labels.replica, seen)))
    }

    fn address(&self, container: &ContainerSummary, egress: &Egress) -> Option<SocketAddr> {
        let networks = container.network_settings.as_ref()?.networks.as_ref()?;
        let address = networks
            .get(&network::name(self.config.node, egress))?
            .ip_address
            .as_ref()?;
        Some(SocketAddr::new(address.parse().ok()?, FUNCTION_PORT))
    }
}

impl Engine for DockerEngine {
    async fn open(&self) -> Result<EngineFacts, EngineError> {
        let docker = connect(self.config.place.as_deref()).await?;
        let failed = |error| {
            self.failed(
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
        let logs = info.plugins.and_then(|plugins| plugins.log).unwrap_or_default();
        let can = Capabilities {
            log_local: logs.iter().any(|driver| driver == "local"),
            cpu_quota: info.cpu_cfs_quota != Some(false),
            cores: info.ncpu.and_then(|n| u32::try_from(n).ok()).unwrap_or(1),
            memory: info
                .mem_total
                .and_then(|bytes| u64::try_from(bytes).ok())
                .filter(|_| info.memory_limit != Some(false))
                .map(|bytes| memory_for_replicas(Memory::from_bytes(bytes)))
                .filter(|memory| *memory > Memory::ZERO),
        };
        let mut warnings = BTreeSet::new();
        if info.memory_limit == Some(false) {
            warnings.insert(message!(
                "engine.no-memory-limits",
                "limits.memory has no effect: this kernel does not limit memory; add cgroup_enable=memory to \
                 cmdline.txt and restart"
            ));
        }
        if !can.cpu_quota {
            warnings.insert(message!(
                "engine.no-cpu-limits",
                "limits.cpu has no effect: this kernel does not limit CPU time"
            ));
        }
        self.remove_foreign_containers(&docker).await?;
        let gateway = self.ensure_network(&docker, &Egress::ALL).await?;
        let adopted = self.networks.lock().await.adopt(&docker).await;
        adopted.map_err(|error| {
            self.failed(
                message!("engine.list-networks", "failed to list this node's networks"),
                error,
            )
        })?;
        let events = events::Listener::new(
            docker.clone(),
            self.config.node,
            self.changed.clone(),
            self.images_changed.clone(),
        );
        *self.open.lock().expect("the lock is not poisoned") = Some(Open {
            docker,
            can: Arc::new(can),
            platform: platform.to_string().into(),
            platforms: node_platforms(std::slice::from_ref(&platform)).into(),
            events: Arc::new(events),
        });
        Ok(EngineFacts {
            platforms: vec![platform],
            warnings,
            gateway,
            is_open: false,
        })
    }

    async fn list(&self) -> Result<BTreeMap<ReplicaId, Seen>, EngineError> {
        let open = self.opened()?;
        let mut list = BTreeMap::new();
        let containers = self.containers(&open.docker, None).await?;
        if open.events.has_ended() {
            let closed = std::io::Error::other("Docker restarted");
            return Err(self.failed(
                message!("engine.list-containers", "failed to list the containers"),
                closed.into(),
            ));
        }
        self.endings.keep_only(&containers);
        self.log_shares.watch(&open.docker, &containers);
        for container in containers {
            list.extend(self.seen(&open, &container).await?);
        }
        self.callers.renew(&list);
        self.tend_networks(&open.docker, &list).await;
        Ok(list)
    }

    async fn run(&self, step: &Step, progress: &Progress) -> Result<(), EngineError> {
        let open = self.opened();
        match step {
            Step::Start {
                replica,
                desired,
                generation,
            } => self.start(&open?, *replica, desired, *generation, progress).await,
            Step::Stop { replica, grace } => self.stop(&open?, *replica, *grace).await,
            Step::Freeze { replica } => self.freeze(&open?, *replica).await,
            Step::Thaw { replica } => self.thaw(open, *replica).await,
            Step::Unload { replica } => self.unload(&open?, *replica).await,
        }
    }

    async fn images(&self) -> Result<Vec<HeldImage>, EngineError> {
        let docker = self.opened()?.docker;
        let held = self.config.image_store.image_index.list(&docker).await;
        held.map_err(|error| self.failed(message!("engine.list-images", "failed to list the images"), error))
    }

    async fn images_changed(&self) {
        self.images_changed.notified().await;
    }

    async fn logs(
        &self,
        replica: ReplicaId,
        wanted: LogsWanted,
    ) -> Result<BoxStream<'static, Written>, EngineError> {
        let open = self.opened()?;
        let containers = self.containers(&open.docker, Some(replica)).await?;
        let notice = containers
            .first()
            .and_then(|container| self.log_shares.notice(container));
        let ids = containers.into_iter().filter_map(|container| container.id);
        let lines: Vec<_> = ids.map(|id| logs::of(&open.docker, &id, wanted)).collect();
        Ok(stream::iter(notice).chain(stream::select_all(lines)).boxed())
    }

    async fn has_lock_file(&self, replica: ReplicaId) -> bool {
        let Ok(open) = self.opened() else { return false };
        let Ok(containers) = self.containers(&open.docker, Some(replica)).await else {
            return false;
        };
        let Some(id) = containers.into_iter().next().and_then(|c| c.id) else {
            return false;
        };
        let options = ContainerArchiveInfoOptionsBuilder::default()
            .path("/tmp/.lock")
            .build();
        open.docker
            .get_container_archive_info(&id, Some(options))
            .await
            .is_ok()
    }

    async fn changed(&self) {
        self.changed.notified().await;
    }

    fn caller(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        match identity {
            CallerIdentity::Address(address) => self.callers.at(address),
            CallerIdentity::Token(_) => None,
        }
    }

    fn is_on_closed_network(&self, address: IpAddr) -> bool {
        self.closed.contain(address)
    }

    fn measure(&self, runs: &BTreeMap<ReplicaId, String>) -> BTreeMap<ReplicaId, Measured> {
        let cgroups = Path::new(CGROUPS);
        let measured = |(replica, id): (&ReplicaId, &String)| Some((*replica, usage::of(cgroups, id)?));
        runs.iter().filter_map(measured).collect()
    }
}
