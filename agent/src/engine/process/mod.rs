//! Runs replicas as child processes, on machines without Docker. It runs built-in functions and source code, but no
//! other images.
//!
//! Each replica has its own process group, `/tmp`, environment and resource limits. If the kernel allows it, the
//! replica also gets separate mount, UTS and IPC namespaces. If the node runs as root, the replica runs as an
//! unprivileged user. [`Engine::open`] warns about the isolation that is missing compared with containers.
//!
//! Children always exit with their node: the watchdog exits when its input closes, and the kernel kills any replica
//! that has no watchdog.

mod child;
pub mod confine;
mod files;
mod output;
mod usage;

use std::{
    collections::BTreeMap,
    ffi::OsString,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, FunctionSpec, Generation, Memory, Message, ReplicaId, ToMessage,
    functions::images::HeldImage, leader::sync::DesiredReplica, message, text::hex,
};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use rustix::{
    process::Signal,
    rand::{GetRandomFlags, getrandom},
};
use tokio::{net::TcpListener, sync::Notify};

use super::{
    CallerIdentity, Engine, EngineError, EngineFacts, Exhausted, ExitInfo, LogSelection, Measured,
    ObservedReplica, OutputLine, PACKAGES, Progress, SOURCE_MAX_OPEN_FILES, State, Step, UNLOAD_GRACE,
    egress, last_output, packages_for,
};
use crate::{
    folders::FunctionVersion,
    images::builtin::{self, Builtins, Programs},
    logs::{Origin, Tails},
};
use child::{ChildProcess, Spawner};
use confine::Settings;
use files::Files;
use output::Output;

/// The user id of replicas if the node runs as root. OpenFaaS images use the same id.
const USER: u32 = 12_000;

/// The configuration of the process engine.
#[derive(Clone, Debug)]
pub struct ProcessConfig {
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// The directory for secrets, with one subdirectory per version of a function.
    pub secrets_dir: PathBuf,
    /// The directory for source code, with one subdirectory per version of a function.
    pub sources_dir: PathBuf,
    /// The directory of unpacked Python wheels.
    pub packages_dir: PathBuf,
    /// The address that the gateway's host names resolve to inside replicas.
    pub gateway: IpAddr,
    /// Whether gpiozero simulates its pins, as on a virtual Pi.
    pub mock_pins: bool,
    /// A directory that only this engine uses. The engine deletes any existing contents.
    pub run_dir: PathBuf,
    /// The command prefix that runs [`confine::exec`], normally `bramble sandbox`.
    pub confine_command: Vec<OsString>,
}

/// Runs replicas as child processes.
#[derive(Debug)]
pub struct ProcessEngine {
    config: ProcessConfig,
    files: Files,
    programs: Programs,
    open: Mutex<Option<OpenState>>,
    replicas: Mutex<BTreeMap<ReplicaId, Replica>>,
    spawner: Spawner,
    tails: Tails,
    changed: Arc<Notify>,
}

#[derive(Clone, Debug)]
struct OpenState {
    builtins: Arc<Builtins>,
    /// Whether replicas get a separate root directory.
    isolates: bool,
    user: Option<u32>,
}

#[derive(Debug)]
struct Replica {
    seen: ObservedReplica,
    memory_limit: Option<Memory>,
    running: ChildProcess,
    frozen: bool,
    unloaded: bool,
    address: SocketAddr,
    /// The replica's [`CallerIdentity::Token`], needed because all replicas share this machine's address.
    token: String,
    /// The CPU time at the last measurement.
    cpu_time: Duration,
}

impl ProcessEngine {
    /// Creates an engine without replicas.
    pub fn new(config: ProcessConfig) -> Self {
        Self {
            files: Files::new(config.run_dir.clone()),
            config,
            programs: Programs::default(),
            open: Mutex::default(),
            replicas: Mutex::default(),
            spawner: Spawner::new(),
            tails: Tails::default(),
            changed: Arc::default(),
        }
    }

    /// Copies the output of replicas into `tails`.
    #[must_use]
    pub fn with_tails(mut self, tails: Tails) -> Self {
        self.tails = tails;
        self
    }

    fn opened(&self) -> Result<OpenState, EngineError> {
        let open = self.open.lock().clone();
        open.ok_or_else(|| {
            EngineError::Refused(message!(
                "engine.built-ins-not-loaded",
                "the built-in functions are not loaded yet"
            ))
        })
    }

    fn confined(&self, settings: &Settings) -> Command {
        let mut command = Command::new(&self.config.confine_command[0]);
        command
            .args(&self.config.confine_command[1..])
            .args(settings.arguments())
            .env_clear();
        command
    }

    /// Tests whether replicas can have a separate root directory, which depends on the kernel and its settings.
    fn try_isolation(&self, user: Option<u32>) -> Result<(), String> {
        let settings = Settings {
            root: Some(self.files.root()),
            hostname: Some("trial".to_owned()),
            source: Some(self.config.builtin_dir.clone()),
            user,
            program: vec!["/usr/bin/functions".into(), "list".into()],
            ..Settings::default()
        };
        let output = self
            .confined(&settings)
            .output()
            .map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        Err(last_output::of(&output.stderr))
    }

    async fn start(
        &self,
        replica: ReplicaId,
        desired: &DesiredReplica,
        generation: Generation,
    ) -> Result<(), EngineError> {
        let open = self.opened()?;
        let failed = |what: Message| {
            move |source: io::Error| EngineError::Failed {
                what,
                source: source.into(),
            }
        };
        if self.is_running(replica, desired.version) {
            return Ok(());
        }
        self.stop(replica, Duration::ZERO).await;
        let spec = &desired.spec;
        let function = builtin::name_of(&spec.image).and_then(|name| open.builtins.function(name));
        let Some(function) = function else {
            let known = open.builtins.names();
            return Err(EngineError::Refused(message!(
                "engine.needs-docker",
                "`{image}` needs Docker: without it this Pi runs only built-in functions ({known}); install \
                 Docker on this Pi or deploy one of these",
                image = spec.image,
                known
            )));
        };
        let host_program = self.programs.get(function.needs).await;
        let host_program = host_program.map_err(|error| EngineError::Refused(error.message()))?;
        if let Some(host_program) = &host_program {
            let added = self.files.add(host_program);
            added.map_err(failed(message!(
                "engine.share-program",
                "failed to make a host program available to the replica"
            )))?;
        }
        let user = open.user;
        self.files.copy_resolver();
        let tmp = self.files.create_tmp(replica, user).map_err(failed(message!(
            "engine.create-directory",
            "failed to create the replica's directory"
        )))?;
        let address = free_address()
            .await
            .map_err(failed(message!("engine.find-port", "failed to find a free port")))?;
        let (program, image_env) = function.command_and_env();
        let owner = FunctionVersion::of(desired);
        let secrets = (!spec.secrets.is_empty()).then(|| owner.folder(&self.config.secrets_dir));
        let source = desired.source.map(|_| owner.folder(&self.config.sources_dir));
        let kit = host_program.as_ref().and_then(|program| program.kit.as_ref());
        let packages = packages_for(desired, &self.config.packages_dir);
        let mut settings = Settings {
            memory: spec.memory_limit().map(Memory::bytes),
            files: source.is_some().then_some(SOURCE_MAX_OPEN_FILES),
            user,
            // A watchdog exits with its children when its input closes. A replica that has no watchdog needs the kernel
            // to kill it when the node exits.
            die_with: program
                .first()
                .is_none_or(|program| program != "fwatchdog")
                .then(std::process::id),
            program: self.program(&program, open.isolates),
            ..Settings::default()
        };
        if open.isolates {
            settings.root = Some(self.files.root());
            settings.tmp = Some(tmp.clone());
            settings.hostname = Some(crate::engine::hostname(replica, spec.name.name()));
            settings.secrets = secrets.clone();
            settings.source = source.clone();
            let shared = host_program.iter().flat_map(|program| &program.files);
            settings.shared = shared.cloned().collect();
            settings.mounts = kit.map(|kit| kit.mounts.clone()).unwrap_or_default();
            settings
                .mounts
                .extend(packages.map(|home| (home.into(), PACKAGES.into())));
        }
        let token = new_token().map_err(failed(message!(
            "engine.generate-token",
            "failed to generate a token for the replica"
        )))?;
        let mut command = self.confined(&settings);
        if let Some(kit) = kit {
            let root = if open.isolates {
                "/".into()
            } else {
                self.files.root()
            };
            command.envs(kit.environment(&root, self.config.mock_pins));
        }
        let timeouts = spec.timeouts_in(&image_env);
        command
            .envs(&image_env)
            // Uses the IP address, which works regardless of name resolution.
            .env(
                "kv_url",
                format!("http://{}:8080/kv/~{token}", self.config.gateway),
            )
            .envs(timeouts.watchdog_env())
            .envs(environment(spec));
        command.env(&function.port_env, address.port().to_string());
        command.env("bramble_listen_address", address.ip().to_string());
        command.env("bramble_exit_with_stdin", "true");
        // Do not use a fixed metrics port, because only the first replica on this machine could bind it.
        command.env("bramble_metrics_port", "0");
        // The watchdog empties the folders in `bramble_private_tmp`, so a function must never set that variable. A path
        // that contains a colon is left out, because it would be read as two paths.
        let private = if open.isolates { "/tmp".into() } else { tmp.clone() };
        match std::env::join_paths([private]) {
            Ok(path) if source.is_some() => command.env("bramble_private_tmp", path),
            _ => command.env_remove("bramble_private_tmp"),
        };
        if open.isolates {
            command
                .env("PATH", "/bin:/usr/bin")
                .env("TMPDIR", "/tmp")
                .env("HOME", "/tmp");
        } else {
            let root = self.files.root();
            let path = std::env::join_paths([root.join("bin"), root.join("usr/bin")]);
            let path = path.map_err(|error| {
                failed(message!("engine.set-path", "failed to set the replica's PATH"))(io::Error::other(
                    error,
                ))
            })?;
            command
                .env("PATH", path)
                .env("TMPDIR", &tmp)
                .env("HOME", &tmp)
                .current_dir(&tmp);
            // Without a separate root directory, pass the paths in environment variables. OpenFaaS libraries read
            // `secret_mount_path`, and Bramble's runtimes read `function_path`.
            if let Some(secrets) = &secrets {
                command.env("secret_mount_path", secrets);
            }
            if let Some(source) = &source {
                command.env("function_path", source);
            }
            command.envs(packages.map(|home| ("packages_path", home)));
        }
        let version = desired.version;
        let output = Output::new(self.tails.writer(&spec.name, Origin { replica, version }));
        let running = ChildProcess::start(&self.spawner, command, output, self.changed.clone())
            .await
            .map_err(failed(message!(
                "engine.start-process",
                "failed to start the replica's process"
            )))?;
        let seen = ObservedReplica {
            function: spec.name.clone(),
            version: desired.version,
            generation,
            grace: timeouts.stop_grace(),
            implied_limit: timeouts.implied_limit().filter(|_| desired.source.is_none()),
            memory: spec.memory_request(),
            egress: egress(desired),
            run: running.pid().to_string(),
            state: State::Running { address },
        };
        let entry = Replica {
            seen,
            memory_limit: spec.memory_limit(),
            running,
            frozen: false,
            unloaded: false,
            address,
            token,
            cpu_time: Duration::ZERO,
        };
        self.replicas.lock().insert(replica, entry);
        Ok(())
    }

    /// Returns the command with the program's full path, because `confine` does not search `PATH`.
    fn program(&self, args: &[String], isolates: bool) -> Vec<OsString> {
        let directory = if isolates {
            PathBuf::from("/usr/bin")
        } else {
            self.files.root().join("usr/bin")
        };
        let mut args = args.iter();
        let program = args
            .next()
            .map(|program| directory.join(program).into_os_string());
        program.into_iter().chain(args.map(OsString::from)).collect()
    }

    fn is_running(&self, replica: ReplicaId, version: u64) -> bool {
        let replicas = self.replicas.lock();
        replicas.get(&replica).is_some_and(|entry| {
            let is_asleep = entry.frozen || entry.unloaded;
            entry.seen.version == version && !is_asleep && entry.running.exit_code().is_none()
        })
    }

    async fn stop(&self, replica: ReplicaId, grace: Duration) {
        let handle = {
            let replicas = self.replicas.lock();
            replicas.get(&replica).map(|entry| entry.running.stop_handle())
        };
        if let Some(handle) = handle {
            handle.stop(grace).await;
            self.replicas.lock().remove(&replica);
            self.files.remove_tmp(replica);
        }
    }

    /// Stops a replica's process, but keeps the replica in the engine's list. The next start replaces the entry with a
    /// new process.
    async fn unload(&self, replica: ReplicaId) {
        let handle = {
            let mut replicas = self.replicas.lock();
            replicas.get_mut(&replica).map(|entry| {
                entry.unloaded = true;
                entry.running.stop_handle()
            })
        };
        if let Some(handle) = handle {
            handle.stop(UNLOAD_GRACE).await;
        }
    }

    fn freeze(&self, replica: ReplicaId, freeze: bool) {
        if let Some(entry) = self.replicas.lock().get_mut(&replica) {
            entry
                .running
                .signal(if freeze { Signal::STOP } else { Signal::CONT });
            entry.frozen = freeze;
        }
    }
}

/// Returns the environment variables that a replica of `spec` gets in addition to its image's.
fn environment(spec: &FunctionSpec) -> impl Iterator<Item = (&str, &str)> {
    let defaults = [
        ("OPENFAAS_NAME", Some(spec.name.name())),
        ("OPENFAAS_NAMESPACE", Some(spec.name.namespace())),
    ];
    let user_vars = spec
        .env
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let process = spec.process.as_deref().map(|process| ("fprocess", process));
    defaults
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .chain(user_vars)
        .chain(process)
}

fn new_token() -> io::Result<String> {
    let mut bytes = [0; 16];
    getrandom(&mut bytes, GetRandomFlags::empty())?;
    Ok(hex(&bytes))
}

/// Returns an address that is currently free. If another process takes it first, the replica exits and its next start
/// picks a new address.
async fn free_address() -> io::Result<SocketAddr> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?.local_addr()
}

impl Replica {
    fn observed(&self) -> ObservedReplica {
        let mut seen = self.seen.clone();
        if self.unloaded {
            seen.state = State::Unloaded;
        } else if let Some(code) = self.running.exit_code() {
            let last_output = last_output::of(&self.running.output().tail());
            seen.state = State::Exited(ExitInfo {
                // The kernel does not kill a process for exceeding its memory rlimit, so the allocator's error message
                // is the only sign that it ran out of memory.
                out_of_memory: self.memory_limit.is_some() && last_output.contains("memory allocation of"),
                exhausted: Exhausted::Limit,
                code,
                memory_limit: self.memory_limit,
                last_output,
                had_init: false,
            });
        } else if self.frozen {
            seen.state = State::Frozen {
                address: self.address,
            };
        }
        seen
    }
}

impl Engine for ProcessEngine {
    async fn open(&self) -> Result<EngineFacts, EngineError> {
        let builtins = Arc::new(Builtins::load(&self.config.builtin_dir)?);
        self.files
            .create_root(&builtins, self.config.gateway)
            .map_err(|source| EngineError::Failed {
                what: message!(
                    "engine.prepare-directory",
                    "failed to prepare {path}",
                    path = self.config.run_dir.display()
                ),
                source: source.into(),
            })?;
        // Root in an unprivileged container cannot create namespaces directly, but may be able to do so as other users
        // do, inside a user namespace.
        let dedicated = self.try_isolation(Some(USER));
        let isolation = dedicated.clone().or_else(|_| self.try_isolation(None));
        // Outside that namespace, its replicas are still root, so they are not really confined.
        let is_root = rustix::process::geteuid().is_root();
        let confinement = if is_root { &dedicated } else { &isolation };
        let limitation = match confinement {
            Ok(()) => message!(
                "engine.plain-processes",
                "Replicas run as plain processes, without Docker: memory is limited per process instead of \
                 per replica, and CPU and network are not limited"
            ),
            Err(error) => message!(
                "engine.plain-processes-not-isolated",
                "Replicas run as plain processes, without Docker: memory is limited per process instead of \
                 per replica, and CPU and network are not limited; they can see this machine's files with the \
                 permissions of the node's user ({error})",
                error
            ),
        };
        let platform = builtins.platform.clone();
        *self.open.lock() = Some(OpenState {
            builtins,
            isolates: isolation.is_ok(),
            // Switch users only if replicas have a separate root directory. Otherwise the unprivileged user could not
            // access the program.
            user: dedicated.is_ok().then_some(USER),
        });
        Ok(EngineFacts {
            platforms: vec![platform],
            limitations: [limitation].into(),
            gateway: Some(self.config.gateway),
            is_open: true,
        })
    }

    async fn list(&self) -> Result<BTreeMap<ReplicaId, ObservedReplica>, EngineError> {
        let replicas = self.replicas.lock();
        Ok(replicas
            .iter()
            .map(|(replica, entry)| (*replica, entry.observed()))
            .collect())
    }

    async fn run(&self, step: &Step, _progress: &Progress) -> Result<(), EngineError> {
        match step {
            Step::Start {
                replica,
                desired,
                generation,
                ..
            } => return self.start(*replica, desired, *generation).await,
            Step::Stop { replica, grace } => self.stop(*replica, *grace).await,
            Step::Freeze { replica } => self.freeze(*replica, true),
            Step::Thaw { replica } => self.freeze(*replica, false),
            Step::Unload { replica } => self.unload(*replica).await,
        }
        Ok(())
    }

    async fn images(&self) -> Result<Vec<HeldImage>, EngineError> {
        Ok(self.opened()?.builtins.as_images())
    }

    async fn images_changed(&self) {
        std::future::pending().await
    }

    async fn logs(
        &self,
        replica: ReplicaId,
        selection: LogSelection,
    ) -> Result<BoxStream<'static, OutputLine>, EngineError> {
        let replicas = self.replicas.lock();
        let lines = replicas
            .get(&replica)
            .map(|replica| replica.running.output().read(selection));
        Ok(stream::iter(lines.unwrap_or_default()).boxed())
    }

    async fn has_lock_file(&self, replica: ReplicaId) -> bool {
        self.files.tmp(replica).join(".lock").exists()
    }

    async fn changed(&self) {
        self.changed.notified().await;
    }

    fn caller(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        let CallerIdentity::Token(token) = identity else {
            return None;
        };
        let replicas = self.replicas.lock();
        let mut found = replicas.values().filter(|replica| replica.token == token);
        Some(found.next()?.seen.function.clone())
    }

    fn replica_with_token(&self, token: &str) -> Option<ReplicaId> {
        let replicas = self.replicas.lock();
        replicas
            .iter()
            .find(|(_, replica)| replica.token == token)
            .map(|(id, _)| *id)
    }

    fn measure(&self, runs: &BTreeMap<ReplicaId, String>) -> BTreeMap<ReplicaId, Measured> {
        let leaders = runs
            .iter()
            .filter_map(|(replica, run)| Some((run.parse().ok()?, *replica)));
        let mut measured = usage::of(Path::new("/proc"), &leaders.collect());
        let mut replicas = self.replicas.lock();
        for (replica, measured) in &mut measured {
            if let Some(entry) = replicas.get_mut(replica) {
                // Never let the CPU time decrease. The measured total drops when a process exits without being reaped
                // by its parent.
                entry.cpu_time = entry.cpu_time.max(measured.cpu_time);
                measured.cpu_time = entry.cpu_time;
            }
        }
        measured
    }
}
