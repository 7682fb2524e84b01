//! A simulated engine for tests and simulations.
//!
//! It is synchronous and has no clock: a replica runs as soon as it is started, and the test decides when it dies.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::{FunctionName, Memory, ReplicaId, functions::images::HeldImage, nodes::sensors::Warning};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::engine::{
    CallerIdentity, Engine, EngineError, EngineFacts, ExitInfo, LogSelection, Measured, ObservedReplica,
    OutputLine, Progress, State, Step, Upstream, egress,
};
use crate::logs::{Origin, Tails};

/// Simulates replicas in memory.
#[derive(Clone, Debug, Default)]
pub struct FakeEngine {
    replicas: BTreeMap<ReplicaId, ObservedReplica>,
    starts: u64,
    address: Option<SocketAddr>,
    /// The CPU time that each replica has used.
    cpu_times: BTreeMap<ReplicaId, Duration>,
    /// The engine's images. Changing this field sends no notification, so the agent notices only when it next lists the
    /// images.
    pub images: Vec<HeldImage>,
    /// The value reported in [`EngineFacts`].
    pub is_open: bool,
    /// The result of [`Engine::warnings`].
    pub warnings: Vec<Warning>,
    /// The server behind every replica's watchdog.
    pub upstream: Option<Upstream>,
    /// The peak that is measured for every replica.
    pub peak: Memory,
}

impl FakeEngine {
    /// Memory that each replica uses.
    pub const MEMORY: Memory = Memory::from_mib(16);

    /// Creates an engine without replicas.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an engine whose replicas all listen at `address`.
    pub fn listening_at(address: SocketAddr) -> Self {
        Self {
            address: Some(address),
            ..Self::default()
        }
    }

    /// Lists all replicas.
    pub fn list(&self) -> BTreeMap<ReplicaId, ObservedReplica> {
        self.replicas.clone()
    }

    /// Executes one step immediately.
    pub fn run(&mut self, step: &Step) {
        match step {
            Step::Start {
                replica,
                desired,
                generation,
                ..
            } => {
                let same = |seen: &ObservedReplica| {
                    seen.matches(desired) && matches!(seen.state, State::Running { .. })
                };
                if self.replicas.get(replica).is_some_and(same) {
                    return;
                }
                self.starts += 1;
                let port = u16::try_from(1024 + self.starts % 60_000).unwrap_or(1024);
                let fake_address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                let seen = ObservedReplica {
                    function: desired.spec.name.clone(),
                    version: desired.version,
                    generation: *generation,
                    grace: desired.spec.timeouts().stop_grace(),
                    implied_limit: None,
                    memory: desired.spec.memory_request(),
                    egress: egress(desired),
                    run: self.starts.to_string(),
                    state: State::Running {
                        address: self.address.unwrap_or(fake_address),
                    },
                };
                self.replicas.insert(*replica, seen);
                self.cpu_times.insert(*replica, Duration::ZERO);
            }
            Step::Stop { replica, .. } => {
                self.replicas.remove(replica);
                self.cpu_times.remove(replica);
            }
            Step::Freeze { replica } => self.update_state(*replica, |state| match state {
                State::Running { address } => State::Frozen { address },
                other => other,
            }),
            Step::Thaw { replica } => self.update_state(*replica, |state| match state {
                State::Frozen { address } => State::Running { address },
                other => other,
            }),
            Step::Unload { replica } => self.update_state(*replica, |state| match state {
                State::Running { .. } | State::Frozen { .. } => State::Unloaded,
                other => other,
            }),
        }
    }

    /// Adds CPU time to every running replica.
    pub fn add_cpu_time(&mut self, time: Duration) {
        for (replica, cpu_time) in &mut self.cpu_times {
            let state = self.replicas.get(replica).map(|seen| &seen.state);
            if matches!(state, Some(State::Running { .. })) {
                *cpu_time += time;
            }
        }
    }

    /// Kills a replica, if it exists.
    pub fn kill(&mut self, replica: ReplicaId, exit: ExitInfo) {
        self.update_state(replica, |_| State::Exited(exit));
    }

    fn update_state(&mut self, replica: ReplicaId, update: impl FnOnce(State) -> State) {
        if let Some(seen) = self.replicas.get_mut(&replica) {
            seen.state = update(seen.state.clone());
        }
    }
}

/// A [`FakeEngine`] behind a lock, for testing background tasks.
#[derive(Clone, Debug, Default)]
pub struct SharedFakeEngine(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    engine: Mutex<FakeEngine>,
    unreachable: Mutex<bool>,
    tails: Mutex<Tails>,
    changed: Notify,
}

impl SharedFakeEngine {
    /// Wraps `engine` for sharing.
    pub fn new(engine: FakeEngine) -> Self {
        Self(Arc::new(Inner {
            engine: Mutex::new(engine),
            ..Inner::default()
        }))
    }

    /// Copies the output of replicas into `tails`. A replica that has the variable `print` prints its value as it starts.
    #[must_use]
    pub fn with_tails(self, tails: Tails) -> Self {
        *self.0.tails.lock() = tails;
        self
    }

    /// Locks the engine.
    pub fn lock(&self) -> MutexGuard<'_, FakeEngine> {
        self.0.engine.lock()
    }

    /// Sets whether the engine responds.
    pub fn set_reachable(&self, reachable: bool) {
        *self.0.unreachable.lock() = !reachable;
        self.0.changed.notify_one();
    }

    /// Signals that something happened to a replica.
    pub fn notify(&self) {
        self.0.changed.notify_one();
    }

    fn lock_if_reachable(&self) -> Result<MutexGuard<'_, FakeEngine>, EngineError> {
        if *self.0.unreachable.lock() {
            return Err(EngineError::Unreachable {
                what: "the fake engine is not responding".into(),
                source: "simulated outage".into(),
            });
        }
        Ok(self.lock())
    }
}

impl Engine for SharedFakeEngine {
    async fn open(&self) -> Result<EngineFacts, EngineError> {
        self.lock_if_reachable().map(|engine| EngineFacts {
            is_open: engine.is_open,
            ..EngineFacts::default()
        })
    }

    async fn warnings(&self) -> Vec<Warning> {
        self.lock().warnings.clone()
    }

    async fn list(&self) -> Result<BTreeMap<ReplicaId, ObservedReplica>, EngineError> {
        self.lock_if_reachable().map(|engine| engine.list())
    }

    async fn run(&self, step: &Step, _progress: &Progress) -> Result<(), EngineError> {
        self.lock_if_reachable()?.run(step);
        if let Step::Start { replica, desired, .. } = step
            && let Some(text) = desired.spec.env.get("print")
        {
            let origin = Origin {
                replica: *replica,
                version: desired.version,
            };
            let writer = self.0.tails.lock().writer(&desired.spec.name, origin);
            writer.write(jiff::Timestamp::now(), &format!("printed {text}"));
        }
        self.0.changed.notify_one();
        Ok(())
    }

    async fn ping(&self) -> Result<(), EngineError> {
        self.lock_if_reachable().map(drop)
    }

    async fn images(&self) -> Result<Vec<HeldImage>, EngineError> {
        self.lock_if_reachable().map(|engine| engine.images.clone())
    }

    async fn images_changed(&self) {
        std::future::pending().await
    }

    async fn logs(
        &self,
        _: ReplicaId,
        _: LogSelection,
    ) -> Result<BoxStream<'static, OutputLine>, EngineError> {
        self.lock_if_reachable().map(|_| stream::empty().boxed())
    }

    async fn has_lock_file(&self, _: ReplicaId) -> bool {
        false
    }

    async fn upstream(&self, _: &str) -> Result<Option<Upstream>, EngineError> {
        self.lock_if_reachable().map(|engine| engine.upstream.clone())
    }

    async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// The token of each replica is the name of its function.
    fn caller(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        let CallerIdentity::Token(token) = identity else {
            return None;
        };
        let replicas = self.lock().list();
        let mut functions = replicas.into_values().map(|seen| seen.function);
        functions.find(|function| function.name() == token)
    }

    fn measure(&self, runs: &BTreeMap<ReplicaId, String>) -> BTreeMap<ReplicaId, Measured> {
        let engine = self.lock();
        let measured = engine.cpu_times.iter().map(|(replica, time)| {
            let measured = Measured {
                cpu_time: *time,
                memory: FakeEngine::MEMORY,
                peak: engine.peak,
                ..Measured::default()
            };
            (*replica, measured)
        });
        measured
            .filter(|(replica, _)| runs.contains_key(replica))
            .collect()
    }
}
