//! Defines the interface between the agent and the engine that runs its replicas.
//!
//! [`docker`] is the production engine, [`process`] is for machines without Docker, and [`fake`] is for tests and
//! simulations. An engine is thin and idempotent: it executes one [`Step`] at a time and lists what exists.
//! [`crate::replicas`] decides which steps to run and when to retry them.

pub mod cpu_group;
pub mod docker;
pub mod fake;
pub(crate) mod last_output;
mod log_source;
pub(crate) mod platforms;
pub mod process;
mod step;
mod upstream;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fs::{self, Permissions},
    io,
    net::{IpAddr, SocketAddr},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use api::{
    FunctionName, Generation, Memory, Message, Platform, ReplicaId, ToMessage,
    access::namespaces::Egress,
    backoff::Backoff,
    functions::{images::HeldImage, sandboxes::SandboxKind, source::Runtime},
    leader::sync::DesiredReplica,
    message,
    nodes::sensors::Warning,
};
use futures_util::stream::BoxStream;
use tokio_util::sync::CancellationToken;

use crate::images::builtin::BuiltinError;
pub(crate) use crate::logs::source::ago;
pub use crate::logs::source::{LogSelection, OutputLine};
pub use crate::memory::{SandboxStock, StartPolicy, VacantSandbox};
pub use docker::{LeftoversError, remove_leftovers};
pub use step::Step;
pub use upstream::Upstream;

/// The interface that the agent requires of an engine.
pub trait Engine: Send + Sync + 'static {
    /// Prepares to run replicas, and returns the engine's capabilities. Called again after a lost connection.
    ///
    /// # Errors
    /// Fails with a message for users if the engine cannot be reached.
    fn open(&self) -> impl Future<Output = Result<EngineFacts, EngineError>> + Send;

    /// Lists all replicas on this node.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached.
    fn list(&self) -> impl Future<Output = Result<BTreeMap<ReplicaId, ObservedReplica>, EngineError>> + Send;

    /// Executes one step, concurrently with others and without a time limit, because an image may have to be pulled.
    /// The future may be dropped at any time; the next [`Self::list`] shows the resulting state.
    ///
    /// # Errors
    /// Fails with a message for users.
    fn run(&self, step: &Step, progress: &Progress) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// Sets the policy for starting replicas quickly. Only the Docker engine needs it, because processes start quickly
    /// anyway.
    fn set_start_policy(&self, _policy: StartPolicy) {}

    /// Returns the sandboxes (pre-started containers) that exist. Reads no files and sends no requests.
    fn sandboxes(&self) -> SandboxStock {
        SandboxStock::default()
    }

    /// Checks that the engine responds. The caller sets the time limit.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached, or has not been opened.
    fn ping(&self) -> impl Future<Output = Result<(), EngineError>> + Send {
        async { Ok(()) }
    }

    /// Checks for faults that need an admin's attention. This may be slow, so it runs beside the reconciler.
    fn warnings(&self) -> impl Future<Output = Vec<Warning>> + Send {
        async { Vec::new() }
    }

    /// Returns when a function was last assigned to the recycled sandbox at `address`.
    fn address_reused_at(&self, _address: IpAddr) -> Option<Instant> {
        None
    }

    /// Lowers or restores the CPU priority of the replica identified by [`ObservedReplica::run`]. Does nothing by
    /// default, because the nice value is enough for replicas that are plain processes.
    fn set_low_priority(&self, _run: &str, _is_low: bool) {}

    /// Whether the engine responds, but starts no containers. [`Self::changed`] announces a change.
    fn starts_hang(&self) -> bool {
        false
    }

    /// Creates and removes sandboxes as the start policy directs, and tests overdue starts, until `stop` is cancelled.
    fn maintain(&self, _stop: CancellationToken) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Returns whether `replica` uses an outdated runtime. If it does, this prepares the new runtime before returning,
    /// and [`Step::Start`] recreates the replica after it has been unloaded (stopped while idle). Only containers can
    /// be outdated, because processes do not outlive the agent.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached or the new runtime cannot be prepared.
    fn prepare_renewal(
        &self,
        _replica: ReplicaId,
        _desired: &DesiredReplica,
    ) -> impl Future<Output = Result<bool, EngineError>> + Send {
        async { Ok(false) }
    }

    /// Lists the local images that have a name or were added by Bramble.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached.
    fn images(&self) -> impl Future<Output = Result<Vec<HeldImage>, EngineError>> + Send;

    /// Completes when the images may have changed since the last call.
    fn images_changed(&self) -> impl Future<Output = ()> + Send;

    /// Streams the existing output of `replica`, oldest line first. Engines add new lines to [`crate::logs::Tails`],
    /// with the same timestamps.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached or the replica no longer exists.
    fn logs(
        &self,
        replica: ReplicaId,
        selection: LogSelection,
    ) -> impl Future<Output = Result<BoxStream<'static, OutputLine>, EngineError>> + Send;

    /// Returns a notice for the logs of `namespace` if its output was throttled recently.
    fn log_notice(&self, _namespace: &str) -> Option<String> {
        None
    }

    /// Returns whether the replica has written `/tmp/.lock`, the legacy readiness signal.
    fn has_lock_file(&self, replica: ReplicaId) -> impl Future<Output = bool> + Send;

    /// Looks at the server behind the watchdog of the replica identified by [`ObservedReplica::run`]. Returns `None` if
    /// it has no such server, or if this engine cannot see it.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached or the replica has exited.
    fn upstream(&self, _run: &str) -> impl Future<Output = Result<Option<Upstream>, EngineError>> + Send {
        async { Ok(None) }
    }

    /// Returns the image's `HEALTHCHECK`, if any, for the replica identified by [`ObservedReplica::run`].
    fn health_check(
        &self,
        _run: &str,
    ) -> impl Future<Output = Result<Option<HealthCheck>, EngineError>> + Send {
        async { Ok(None) }
    }

    /// Runs `check` once, without a time limit. Returns `None` if the engine could not run the check. That says nothing
    /// about the replica's health.
    fn run_health_check(
        &self,
        _run: &str,
        _check: &HealthCheck,
    ) -> impl Future<Output = Option<Result<(), Message>>> + Send {
        async { None }
    }

    /// Completes when the replicas or the sandboxes may have changed since the last call.
    fn changed(&self) -> impl Future<Output = ()> + Send;

    /// Returns the function that sent a request with this identity. Does not block.
    fn caller(&self, identity: CallerIdentity<'_>) -> Option<FunctionName>;

    /// Returns the replica that has this [`CallerIdentity::Token`]. Does not block.
    fn replica_with_token(&self, _token: &str) -> Option<ReplicaId> {
        None
    }

    /// Whether `address` is on one of this node's closed networks, which restrict outgoing traffic. Only the Docker
    /// engine has such networks.
    fn is_on_closed_network(&self, _address: IpAddr) -> bool {
        false
    }

    /// Measures the replicas identified by [`ObservedReplica::run`], omitting any that cannot be measured. Reads kernel files, so
    /// it must run on a thread that may block.
    fn measure(&self, runs: &BTreeMap<ReplicaId, String>) -> BTreeMap<ReplicaId, Measured>;
}

/// An image's `HEALTHCHECK`, with the defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthCheck {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The pause between checks.
    pub interval: Duration,
    /// How long a check may take.
    pub timeout: Duration,
    /// The time after a start during which failures are ignored, unless a check has already passed.
    pub start_period: Duration,
    /// The number of consecutive failures that make a replica unhealthy.
    pub retries: u32,
}

/// Returns the kind of sandbox that suits `desired`, or `None` if it needs a container of its own.
pub(crate) fn sandbox_kind(desired: &DesiredReplica) -> Option<SandboxKind> {
    // A function that uses apps' host names cannot use a sandbox, because host names cannot be added to an existing
    // container.
    desired
        .source
        .filter(|_| !desired.spec.labels.contains_key(api::apps::HOSTS_LABEL))?;
    SandboxKind::of(&desired.spec, desired.egress.clone())
}

/// Identifies the replica that sent a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerIdentity<'a> {
    /// The source address, for replicas with their own address.
    Address(IpAddr),
    /// A token that only this replica received, in the variable `kv_url`.
    Token(&'a str),
}

/// The resource usage of all processes of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measured {
    /// The CPU time used since the replica started.
    pub cpu_time: Duration,
    /// Current memory, excluding what the kernel can reclaim immediately. Zero if memory is not accounted.
    pub memory: Memory,
    /// The most memory since the last measurement, excluding all cached files. Zero if the engine cannot tell.
    pub peak: Memory,
    /// Whether the kernel has killed a process since then, although the replica was within its own limit.
    pub was_killed: bool,
}

/// The names by which functions reach their node's gateway.
pub const GATEWAY_NAMES: [&str; 3] = [
    "gateway",
    "gateway.openfaas",
    "gateway.openfaas.svc.cluster.local",
];

/// The time that an idle replica gets to exit. The time is short because the replica has no calls to finish, and new
/// calls may be waiting.
const UNLOAD_GRACE: Duration = api::memory::tuning::PATIENCE;

/// Makes the kernel kill replicas first when the node runs out of memory. The node's own score is negative.
const OOM_SCORE: i16 = 500;

/// The limit on open files for each process of a function with source code. It allows a thousand concurrent calls.
const SOURCE_MAX_OPEN_FILES: u64 = 1024;

/// The path at which a replica sees the node's Python wheels.
const PACKAGES: &str = "/home/app/packages";

/// Returns the wheel directory `home` if a replica of `desired` should mount it. Every Python function mounts the
/// wheels, so that adding a package needs no new replica.
fn packages_for<'a>(desired: &DesiredReplica, home: &'a Path) -> Option<&'a Path> {
    desired.source?;
    packages_for_image(&desired.spec.image, home)
}

/// Returns the wheel directory `home` if source code that runs on `image` should mount it.
fn packages_for_image<'a>(image: &str, home: &'a Path) -> Option<&'a Path> {
    let is_python = Runtime::from_image(image) == Some(Runtime::Python);
    // Skip the mount if the directory cannot be created, so that functions without packages still start on a full or
    // read-only card.
    (is_python && create_packages_dir(home).is_ok()).then_some(home)
}

/// Creates the directory of the wheels if necessary. Replicas can enter it, but not list it.
pub(crate) fn create_packages_dir(home: &Path) -> io::Result<()> {
    if fs::metadata(home).is_ok_and(|found| found.permissions().mode() & 0o001 != 0) {
        return Ok(());
    }
    fs::create_dir_all(home)?;
    fs::set_permissions(home, Permissions::from_mode(0o711))
}

/// Creates a folder that every user may read.
pub(crate) fn create_readable_dir(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    // The permissions are set explicitly, because the appliance's umask denies other users all access.
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}

/// Atomically replaces an in-memory file that every user may read. It need not survive a reboot, so it is not synced.
pub(crate) fn publish_file(path: &Path, contents: &[u8]) -> io::Result<()> {
    let temporary = path.with_file_name(".~unfinished");
    _ = fs::remove_file(&temporary);
    fs::write(&temporary, contents)?;
    fs::set_permissions(&temporary, Permissions::from_mode(0o444))?;
    fs::rename(temporary, path)
}

/// The capabilities of an engine on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineFacts {
    /// The supported platforms, if the engine supports fewer than the board. Otherwise empty.
    pub platforms: Vec<Platform>,
    /// What the engine cannot do here, and why. Unlike [`Engine::warnings`], these are only shown in the node's details.
    pub limitations: BTreeSet<Message>,
    /// The address at which replicas reach this node: the node listens there for functions that call
    /// `http://gateway:8080`.
    pub gateway: Option<IpAddr>,
    /// Whether the engine has no means of restricting the network, so that every replica can reach everything that this node can.
    pub is_open: bool,
}

/// Receives progress messages during a start, such as `fetching image: 45 %`.
pub type Progress = Arc<dyn Fn(Message) + Send + Sync>;

/// The delays after [`EngineError::PullRefused`].
pub(crate) const PULL_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(10));

/// Why an engine failed.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The engine cannot be reached.
    #[error("{what}")]
    Unreachable {
        /// Names the unreachable engine and suggests a fix.
        what: Message,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The deployment needs something that this node cannot provide. The message includes the fix.
    #[error("{0}")]
    Refused(Message),
    /// A registry responds, but an image cannot be pulled from it. Each attempt may count towards the registry's
    /// download limit, so retries follow [`PULL_BACKOFF`].
    #[error("{0}")]
    PullRefused(Message),
    /// The card or disk is too full, so an immediate retry would fail too.
    #[error("{0}")]
    NoSpace(Message),
    /// Something failed.
    #[error("{what}")]
    Failed {
        /// What failed, such as `failed to start the container`.
        what: Message,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
}

/// The error, followed by its causes.
impl ToMessage for EngineError {
    fn message(&self) -> Message {
        match self {
            Self::Refused(reason) | Self::PullRefused(reason) | Self::NoSpace(reason) => reason.clone(),
            Self::Unreachable { what, source } | Self::Failed { what, source } => {
                Message::join(": ", [what.clone(), api::text::with_causes(&**source).into()])
            }
        }
    }
}

impl From<BuiltinError> for EngineError {
    fn from(error: BuiltinError) -> Self {
        Self::Refused(message!(
            "engine.built-ins-unavailable",
            "the built-in functions are unavailable: {error}",
            error
        ))
    }
}

/// One replica as its engine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedReplica {
    /// The function that the replica belongs to.
    pub function: FunctionName,
    /// Version of the function.
    pub version: u64,
    /// The generation of the leader's orders that created the replica.
    pub generation: Generation,
    /// The time allowed for finishing invocations when the replica is stopped.
    pub grace: Duration,
    /// The time limit of its calls, if it has one although the deployment sets no `exec_timeout`.
    pub implied_limit: Option<Duration>,
    /// The memory that the replica requests.
    pub memory: Memory,
    /// The destinations, besides the gateway, that the replica was allowed to reach when it started.
    pub egress: Egress,
    /// Identifies this run of the replica by its process id or container id. In a recycled sandbox, a tag is added to
    /// tell successive replicas apart.
    pub run: String,
    /// The replica's state.
    pub state: State,
}

impl ObservedReplica {
    /// Returns whether this replica has the version and the egress rules of `desired`. An equal replica id is not
    /// enough.
    pub fn matches(&self, desired: &DesiredReplica) -> bool {
        self.version == desired.version
            && (desired.egress.as_ref() == Some(&self.egress) || self.egress == egress(desired))
    }
}

/// Returns the destinations that a replica may reach besides the gateway, normalised to [`Egress::ALL`] if
/// unrestricted.
pub(crate) fn egress(desired: &DesiredReplica) -> Egress {
    let limited = desired.egress.clone().filter(|egress| !egress.is_all());
    limited.unwrap_or(Egress::ALL)
}

/// The state of a replica, as its engine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Created but never started, or running without an address: the remains of an interrupted start.
    Created,
    /// Running, but not necessarily responding. Probes check that separately.
    Running {
        /// The replica's HTTP address.
        address: SocketAddr,
    },
    /// Paused.
    Frozen {
        /// The HTTP address that the replica will have when it is resumed.
        address: SocketAddr,
    },
    /// Stopped because it was idle. The replica still exists, but uses no memory.
    Unloaded,
    /// No longer running.
    Exited(ExitInfo),
}

/// The memory whose lack got a container killed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Exhausted {
    /// The container reached its own limit.
    Limit,
    /// The node was full first.
    Node,
    /// The kernel's counters do not tell.
    #[default]
    Unknown,
}

/// Describes how a replica exited.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExitInfo {
    /// The exit code, or 128 plus the signal number.
    pub code: i32,
    /// Whether the replica was killed for lack of memory.
    pub out_of_memory: bool,
    /// The memory that it lacked in that case.
    pub exhausted: Exhausted,
    /// The replica's memory limit, if it had one.
    pub memory_limit: Option<Memory>,
    /// The last few lines of the replica's output.
    pub last_output: String,
    /// Whether the program ran under the engine's init process.
    pub had_init: bool,
}

/// Returns a replica's host name, such as `env-r7`, within the limit of 63 characters.
fn hostname(replica: ReplicaId, name: &str) -> String {
    let tail = format!("-{replica}");
    let head = &name[..name.len().min(63 - tail.len())];
    format!("{}{tail}", head.trim_end_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_host_name_fits_in_63_characters() {
        assert_eq!(hostname(ReplicaId(7), "env"), "env-r7");
        assert_eq!(hostname(ReplicaId(12), &"a".repeat(63)).len(), 63);
    }

    #[test]
    fn error_message_includes_the_cause() {
        let error = EngineError::Failed {
            what: "failed to start the container".into(),
            source: "no such network".into(),
        };
        assert_eq!(error.message(), "failed to start the container: no such network");
    }
}
