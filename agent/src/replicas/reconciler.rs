//! Executes the plan of [`crate::replicas`] on a real engine.
//!
//! One task plans, spawns steps and probes, and collects their results. It runs the same pass whenever it is woken by
//! orders, calls, listings, results or a timer. It is the only source of steps, and never waits for the engine.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::{Message, ReplicaId, ToMessage, memory::tuning::BUSY_CHECK, message};
use futures_util::future::{join, join_all};
use gateway::{Gateway, Hold};
use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::{
    engine::{Engine, EngineError, EngineFacts, Progress},
    files::{
        secrets::Secrets,
        sources::{CodeByVersion, SourceCode},
    },
    images::listing::ListRequest,
    publish::publish,
    replicas::{
        ProbeKind, Replicas, adoption,
        handles::{Report, SharedReplicas},
        monitor::Monitor,
        plan::{Now, Step},
        probe::{DEFAULT_PATH, send_probe},
        prober::{Prober, UpstreamChecks},
        trial_requests::TrialRequests,
    },
};

/// Passes may take the time divided by this number.
const TIME_DIVISOR: u32 = 8;

/// The capacity of the channel that carries task events to the reconciler.
const EVENT_CAPACITY: usize = 256;

/// Sent to the reconciler by its tasks.
#[derive(Debug)]
pub(crate) enum TaskEvent {
    /// A starting replica has made progress.
    Progress {
        task: u64,
        replica: ReplicaId,
        text: Message,
    },
    /// A step has finished.
    StepFinished {
        task: u64,
        step: Step,
        result: Result<(), EngineError>,
    },
    /// A probe has finished.
    ProbeFinished {
        replica: ReplicaId,
        run: String,
        kind: ProbeKind,
        result: Result<(), Message>,
    },
}

/// A replica's address and run, and the ordered version, which defines its probes. A change replaces the prober.
type ProberConfig = ((SocketAddr, String), Option<u64>);

/// The channels that only the reconciler writes to.
#[derive(Debug, Default)]
pub(crate) struct Outputs {
    pub(crate) report: watch::Sender<Report>,
    /// The address at which replicas reach this node's gateway.
    pub(crate) bridge: watch::Sender<Option<IpAddr>>,
}

pub(crate) struct Reconciler<E> {
    engine: Arc<E>,
    replicas: SharedReplicas,
    monitor: Arc<Monitor<E>>,
    outputs: Arc<Outputs>,
    gateway: Gateway,
    secrets: Secrets,
    source_code: SourceCode,
    code: watch::Receiver<CodeByVersion>,
    trials: TrialRequests<E>,
    event_sender: mpsc::Sender<TaskEvent>,
    events: mpsc::Receiver<TaskEvent>,
    tasks: BTreeMap<ReplicaId, (u64, AbortHandle)>,
    next_task: u64,
    probers: BTreeMap<ReplicaId, (ProberConfig, AbortHandle)>,
    addresses: BTreeMap<ReplicaId, Option<SocketAddr>>,
    holds: BTreeMap<ReplicaId, Hold>,
    watches_activity: bool,
}

impl<E: Engine> Reconciler<E> {
    pub(crate) fn new(
        engine: Arc<E>,
        replicas: SharedReplicas,
        outputs: Outputs,
        gateway: Gateway,
        secrets: Secrets,
        source_code: SourceCode,
    ) -> Self {
        let (event_sender, events) = mpsc::channel(EVENT_CAPACITY);
        let mut code = source_code.code();
        code.mark_changed();
        Self {
            code,
            trials: TrialRequests::new(engine.clone(), replicas.clone(), gateway.masks().clone()),
            monitor: Arc::new(Monitor::new(engine.clone(), replicas.clone())),
            engine,
            replicas,
            outputs: Arc::new(outputs),
            gateway,
            secrets,
            source_code,
            event_sender,
            events,
            tasks: BTreeMap::new(),
            next_task: 0,
            probers: BTreeMap::new(),
            addresses: BTreeMap::new(),
            holds: BTreeMap::new(),
            watches_activity: false,
        }
    }

    /// Runs until `stop` is cancelled. Replicas keep running afterwards.
    pub(crate) async fn run(
        mut self,
        list_requests: mpsc::UnboundedReceiver<ListRequest>,
        stop: CancellationToken,
    ) {
        let monitor = self.monitor.clone();
        let outputs = self.outputs.clone();
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = monitor.watch_health() => {}
            () = monitor.watch_replicas(&outputs.bridge) => {}
            () = monitor.watch_images(list_requests, &outputs.report) => {}
            () = monitor.watch_warnings(&outputs.report) => {}
            () = self.run_passes() => {}
        }
        self.tasks.values().for_each(|(_, task)| task.abort());
        self.probers.values().for_each(|(_, task)| task.abort());
        let progress: Progress = Arc::new(|_| {});
        let progress = &progress;
        let engine = &*self.engine;
        thaw_all(&self.replicas, |replica| async move {
            if let Err(error) = engine.run(&Step::Thaw { replica }, progress).await {
                warn!(%replica, error = %error.message(), "failed to resume a replica");
            }
        })
        .await;
    }

    async fn run_passes(&mut self) {
        let mut pace = tick::Pace::one_in(TIME_DIVISOR);
        loop {
            let started = Instant::now();
            let due = self.reconcile();
            pace.record(started);
            pace.rest().await;
            let wait = due.map_or(Duration::MAX, |due| due.saturating_sub(self.replicas.now()));
            let mut next = tokio::select! {
                () = self.replicas.woken() => None,
                () = self.gateway.needs_start() => None,
                () = sleep(wait) => None,
                Ok(()) = self.code.changed() => {
                    self.code.mark_changed();
                    None
                }
                event = self.events.recv() => event,
            };
            while let Some(event) = next.take().or_else(|| self.events.try_recv().ok()) {
                self.handle(event);
            }
        }
    }

    /// Starts the steps that are due, and probes the running replicas. Returns when the next pass is due.
    fn reconcile(&mut self) -> Option<Now> {
        let shared = self.replicas.clone();
        let mut replicas = shared.lock();
        let now = shared.now();
        if matches!(self.code.has_changed(), Ok(true)) {
            replicas.set_code(self.code.borrow_and_update().clone(), now);
        }
        if self.addresses.is_empty() {
            // The gateway must know an adopted replica before it can hold back its calls.
            self.publish_addresses(&replicas);
        }
        replicas.set_activity(&self.gateway.activity(), now);
        replicas.set_sandboxes(self.engine.sandboxes());
        replicas.set_starts_hang(self.engine.starts_hang());
        let steps = replicas.steps_with(now, |replica| {
            if !self.holds.contains_key(&replica) {
                self.holds
                    .extend(self.gateway.hold(replica).map(|hold| (replica, hold)));
            }
            self.holds.contains_key(&replica)
        });
        // The gateway must forget a replica's address before its calls are released or its sandbox is reused.
        self.publish_addresses(&replicas);
        self.holds.retain(|replica, _| replicas.is_held(*replica));
        self.gateway.set_obstacles(replicas.obstacles());
        self.gateway.set_progress(replicas.slow_steps());
        self.request_updates(&replicas);
        if let Some(policy) = replicas.start_policy() {
            self.engine.set_start_policy(policy);
        }
        for step in steps {
            // Loads and unloads are so frequent that logging them would wear out the SD card.
            let tracked = &replicas.tracked[&step.replica()];
            let is_routine = tracked.history.is_presumed_ready() && tracked.actual.unwanted_since.is_none();
            if matches!(step, Step::Start { .. } | Step::Stop { .. }) && !is_routine {
                let function = step.function().map(|name| name.for_log(name));
                info!(replica = %step.replica(), function, step = step.name());
            }
            if let Some(eviction) = replicas.plan.eviction(step.replica()) {
                debug!(replica = %eviction.replica, cause = ?eviction.cause, "unloading a replica");
            }
            self.spawn_step(step);
        }
        self.update_probers(&replicas);
        self.trials.update(&replicas);
        let report = self.report(&replicas, now);
        let due = replicas.due(now);
        drop(replicas);
        publish(&self.outputs.report, report);
        due
    }

    /// Asks for the events and measurements that the next decisions depend on.
    fn request_updates(&mut self, replicas: &Replicas) {
        if self.watches_activity != replicas.watches_activity() {
            self.watches_activity = !self.watches_activity;
            self.gateway.watch_activity(self.watches_activity);
        }
        if replicas.ping_interval() == BUSY_CHECK {
            self.monitor.ping_now.notify_one();
        }
        if replicas.needs_measurement() {
            self.replicas.measure_now().notify_one();
        }
    }

    fn spawn_step(&mut self, step: Step) {
        self.next_task += 1;
        let (task, replica) = (self.next_task, step.replica());
        let (engine, events) = (self.engine.clone(), self.event_sender.clone());
        let (secrets, source_code) = (self.secrets.clone(), self.source_code.clone());
        let handle = tokio::spawn(async move {
            let progress: Progress = {
                let events = events.clone();
                // Progress may be dropped if the queue is full, because more progress or the result will follow.
                Arc::new(move |text| _ = events.try_send(TaskEvent::Progress { task, replica, text }))
            };
            let result = async {
                if let Step::Start { desired, .. } = &step {
                    tokio::try_join!(
                        secrets.ensure(desired, &progress),
                        source_code.ensure(desired, &progress)
                    )?;
                }
                engine.run(&step, &progress).await
            };
            let result = result.await;
            // The receiver is gone if the agent has stopped.
            _ = events.send(TaskEvent::StepFinished { task, step, result }).await;
        });
        // Cancels an earlier start that is no longer wanted.
        if let Some((_, earlier)) = self.tasks.insert(replica, (task, handle.abort_handle())) {
            earlier.abort();
        }
    }

    fn update_probers(&mut self, replicas: &Replicas) {
        let running = replicas.running();
        self.probers.retain(|replica, ((process, version), task)| {
            let is_unchanged = running.get(replica) == Some(&*process)
                && replicas.desired(*replica).map(|desired| desired.version) == *version;
            if !is_unchanged {
                task.abort();
            }
            is_unchanged
        });
        for (replica, process) in running {
            self.probers.entry(replica).or_insert_with(|| {
                let (address, run) = process.clone();
                let desired = replicas.desired(replica);
                let (mut readiness, mut liveness) = replicas.probes(replica);
                let upstream = desired.map(UpstreamChecks::of).unwrap_or_default();
                if desired.is_some_and(|desired| desired.source.is_some()) {
                    // Bramble's watchdog serves this path. Naming it avoids the slow search for a lock file.
                    for probe in [&mut readiness, &mut liveness] {
                        probe.path.get_or_insert_with(|| DEFAULT_PATH.to_owned());
                    }
                }
                let probed = (process, desired.map(|desired| desired.version));
                let prober = Prober {
                    engine: self.engine.clone(),
                    events: self.event_sender.clone(),
                    replica,
                    run,
                    upstream,
                };
                let send = move |probe| async move { send_probe(address, &probe).await };
                let prober = prober.run(send, readiness, liveness);
                let handlers = adoption::watch_handlers(self.replicas.clone(), replica, address);
                (probed, tokio::spawn(join(prober, handlers)).abort_handle())
            });
        }
    }

    fn handle(&mut self, event: TaskEvent) {
        let now = self.replicas.now();
        let mut replicas = self.replicas.lock();
        let is_current = |task: u64, replica| {
            self.tasks
                .get(&replica)
                .is_some_and(|(current, _)| *current == task)
        };
        match event {
            TaskEvent::Progress { task, replica, text } => {
                if is_current(task, replica) {
                    replicas.progress(replica, text);
                }
            }
            TaskEvent::StepFinished { task, step, result } => {
                if !is_current(task, step.replica()) {
                    return;
                }
                if matches!(result, Err(EngineError::Unreachable { .. })) {
                    replicas.mark_engine_lost();
                }
                let has_failed = result.is_err();
                let is_pull_refused = matches!(result, Err(EngineError::PullRefused(_)));
                let result = result.map_err(|error| {
                    let text = error.message();
                    let error = step
                        .function()
                        .map_or_else(|| text.to_string(), |name| name.for_log(&text));
                    warn!(replica = %step.replica(), step = step.name(), %error, "a step failed");
                    text
                });
                replicas.finish_step(&step, result, now);
                if is_pull_refused {
                    replicas.postpone_pull(step.replica(), now);
                }
                if has_failed || replicas.needs_listing(step.replica()) {
                    self.monitor.list_now.notify_one();
                }
                drop(replicas);
                self.tasks.remove(&step.replica());
                // Do not list the images after starting a source code function, because that would delay its first
                // call. If such a start creates a runtime image, the engine reports that separately.
                if matches!(&step, Step::Start { desired, .. } if desired.source.is_none()) {
                    self.monitor.list_images_now.notify_one();
                }
            }
            TaskEvent::ProbeFinished {
                replica,
                run,
                kind,
                result,
            } => {
                if result.is_err() {
                    // A call that began after the last pass may be the cause.
                    replicas.set_activity(&self.gateway.activity(), now);
                }
                replicas.record_probe(replica, &run, kind, result, now);
            }
        }
    }

    fn publish_addresses(&mut self, replicas: &Replicas) {
        let addresses = replicas.addresses();
        // Keep the gateway's addresses while the engine is unreachable, because the replicas may still be running.
        if replicas.has_listing() && addresses != self.addresses {
            self.gateway.set_local(&addresses);
            self.addresses = addresses;
        }
    }

    fn report(&self, replicas: &Replicas, now: Now) -> Report {
        let last = self.outputs.report.borrow();
        let engine_facts = match self.monitor.status() {
            Some(Ok(mut facts)) => {
                if facts.is_open && replicas.wants_closed_networks() {
                    facts.limitations.insert(message!(
                        "engine.network-unrestricted",
                        "Functions can reach the whole network, even if their access is restricted: \
                         restrictions need Docker"
                    ));
                }
                facts
            }
            Some(Err(reason)) => EngineFacts {
                limitations: [reason].into(),
                ..last.engine_facts.clone()
            },
            None => EngineFacts::default(),
        };
        Report {
            replicas: replicas.report(now),
            images: last.images.clone(),
            engine_facts,
            engine: replicas.engine,
            engine_warnings: last.engine_warnings.clone(),
            blocked: replicas.plan.blocked.keys().copied().collect(),
            overuse: replicas
                .overuse()
                .map(|(_, peak)| peak)
                .chain(replicas.recovery.map(|recovery| recovery.report(now).withheld))
                .sum(),
        }
    }
}

/// Resumes the frozen replicas, because without an agent they could neither respond to calls nor exit at shutdown.
///
/// They are resumed concurrently, so that one request that hangs on Docker does not keep the others frozen.
pub(super) async fn thaw_all<F: Future>(shared: &SharedReplicas, thaw: impl Fn(ReplicaId) -> F) {
    let frozen = shared.lock().frozen();
    join_all(frozen.into_iter().map(thaw)).await;
}
