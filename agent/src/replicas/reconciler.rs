//! Executes the plan of [`crate::replicas`] on a real engine.
//!
//! One task lists the replicas, plans, spawns steps and probes, and collects their results. It runs the same pass
//! whenever it is woken by orders, engine events, results or a timer.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::{Message, ReplicaId, ToMessage, functions::spec::Probe, leader::sync::DesiredReplica, message};
use gateway::{Gateway, Hold};
use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    engine::{Engine, EngineError, EngineFacts, Progress, Supply},
    files::{secrets::Secrets, sources::SourceCode},
    images::listing::{ImageList, ListRequest},
    publish::publish,
    replicas::{
        ProbeKind,
        handles::{Report, SharedReplicas},
        plan::Step,
        probe::send_probe,
        prober, rotation,
    },
};

/// How often the engine's replicas are listed when no events arrive. This catches missed events and manually removed
/// containers, and costs one `list` call each time.
const LIST_INTERVAL: Duration = Duration::from_secs(15);

/// The interval between checks of a draining replica's remaining invocations.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest and longest interval between searches for an idle replica to stop, while another replica is waiting for
/// memory or a sandbox.
const QUEUE_INTERVAL: (Duration, Duration) = (Duration::from_millis(15), Duration::from_millis(250));

/// The time limit for listing the replicas. If it expires, the engine is considered unreachable.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The initial and maximum delay before reconnecting to the engine. The delay doubles each time.
const RECONNECT_DELAYS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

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

/// The settings of a replica's prober. The prober is replaced when they change.
type ProberConfig = (SocketAddr, String, Probe, Probe);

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
    outputs: Outputs,
    list_requests: mpsc::UnboundedReceiver<ListRequest>,
    gateway: Gateway,
    secrets: Secrets,
    source_code: SourceCode,
    engine_facts: Option<EngineFacts>,
    /// The last logged engine error. Repeats are not logged, to limit writes to the SD card.
    logged_error: Option<Message>,
    reconnect_delay: Duration,
    event_sender: mpsc::Sender<TaskEvent>,
    events: mpsc::Receiver<TaskEvent>,
    tasks: BTreeMap<ReplicaId, (u64, AbortHandle)>,
    next_task: u64,
    probers: BTreeMap<ReplicaId, (ProberConfig, AbortHandle)>,
    addresses: BTreeMap<ReplicaId, Option<SocketAddr>>,
    /// Whether the images must be listed again, because some may have been added or removed.
    images_stale: bool,
    /// Requests that are waiting for the next list of images.
    pending_lists: Vec<ListRequest>,
}

/// Gives the `rotation` module access to the gateway and the engine during one reconciler pass.
struct Host<'a, E> {
    gateway: &'a Gateway,
    engine: &'a E,
    holds: &'a mut Vec<Hold>,
}

impl<E: Engine> rotation::Host for Host<'_, E> {
    fn calls(&self, replica: ReplicaId) -> (u64, bool) {
        (
            self.gateway.local_calls(replica),
            self.gateway.local_in_flight(replica) > 0,
        )
    }

    fn hold(&mut self, replica: ReplicaId) -> bool {
        let hold = self.gateway.hold(replica);
        // If the replica is frozen, waking it ends the sleep task that is holding back its calls.
        self.gateway.wake(replica);
        hold.map(|hold| self.holds.push(hold)).is_some()
    }

    fn supply(&self, desired: &DesiredReplica) -> Supply {
        self.engine.supply(desired)
    }

    fn can_recycle(&self, run: &str) -> bool {
        self.engine.can_recycle(run)
    }
}

impl<E: Engine> Reconciler<E> {
    pub(crate) fn new(
        engine: Arc<E>,
        replicas: SharedReplicas,
        outputs: Outputs,
        list_requests: mpsc::UnboundedReceiver<ListRequest>,
        gateway: Gateway,
        secrets: Secrets,
        source_code: SourceCode,
    ) -> Self {
        let (event_sender, events) = mpsc::channel(EVENT_CAPACITY);
        Self {
            engine,
            replicas,
            outputs,
            list_requests,
            gateway,
            secrets,
            source_code,
            engine_facts: None,
            logged_error: None,
            reconnect_delay: RECONNECT_DELAYS.0,
            event_sender,
            events,
            tasks: BTreeMap::new(),
            next_task: 0,
            probers: BTreeMap::new(),
            addresses: BTreeMap::new(),
            images_stale: true,
            pending_lists: Vec::new(),
        }
    }

    /// Runs until `stop` is cancelled. Replicas keep running afterwards.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut needs_listing = true;
        let mut listed_at = Instant::now();
        loop {
            if needs_listing || self.engine_facts.is_none() || listed_at.elapsed() >= LIST_INTERVAL {
                needs_listing = !self.refresh_listing().await;
                listed_at = Instant::now();
            }
            let started = Instant::now();
            self.reconcile();
            let took = started.elapsed();
            self.refresh_images().await;
            let wait = if needs_listing {
                self.reconnect_delay
            } else {
                self.next_pass(took)
            };
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.replicas.woken() => {}
                Some(request) = self.list_requests.recv() => self.pending_lists.push(request),
                () = self.gateway.needs_start() => {}
                () = self.engine.changed() => needs_listing = true,
                () = self.engine.images_changed() => self.images_stale = true,
                Some(event) = self.events.recv() => needs_listing |= self.handle(event),
                () = sleep(wait) => {}
            }
            while let Ok(event) = self.events.try_recv() {
                needs_listing |= self.handle(event);
            }
        }
        let tasks = self.tasks.into_values().map(|(_, task)| task);
        tasks
            .chain(self.probers.into_values().map(|(_, task)| task))
            .for_each(|task| task.abort());
    }

    /// Lists the replicas, first connecting to the engine if an attempt is due. Returns whether it succeeded.
    async fn refresh_listing(&mut self) -> bool {
        match self.try_refresh_listing().await {
            Ok(()) => {
                self.reconnect_delay = RECONNECT_DELAYS.0;
                self.logged_error = None;
                true
            }
            Err(error) => {
                let text = error.message();
                if self.logged_error.as_ref() != Some(&text) {
                    warn!(error = %text, "the engine is not responding");
                    self.logged_error = Some(text.clone());
                }
                self.replicas.lock().mark_engine_lost();
                self.engine_facts = None;
                self.outputs
                    .report
                    .send_modify(|report| report.engine_facts.warnings = [text].into());
                self.reconnect_delay = (self.reconnect_delay * 2).min(RECONNECT_DELAYS.1);
                false
            }
        }
    }

    async fn try_refresh_listing(&mut self) -> Result<(), EngineError> {
        if self.engine_facts.is_none() {
            let engine_facts = self.engine.open().await?;
            info!(?engine_facts, "the engine is ready");
            publish(&self.outputs.bridge, engine_facts.gateway);
            self.engine_facts = Some(engine_facts);
            self.images_stale = true;
        }
        let seen = timeout(LIST_TIMEOUT, self.engine.list())
            .await
            .unwrap_or_else(|_| {
                Err(EngineError::Refused(message!(
                    "engine.list-timed-out",
                    "the engine did not list the replicas within {seconds} s",
                    seconds = LIST_TIMEOUT.as_secs()
                )))
            })?;
        let now = self.replicas.now();
        self.replicas.lock().observe(seen, now);
        Ok(())
    }

    /// Starts the steps that are due, and probes the running replicas.
    fn reconcile(&mut self) {
        let shared = self.replicas.clone();
        let now = shared.now();
        let mut replicas = shared.lock();
        replicas.update_asleep(
            |replica| self.gateway.is_held(replica),
            |replica| self.gateway.local_in_flight(replica) > 0,
        );
        // A call may arrive just before its replica stops. Such a call is either counted as in flight, or held back
        // until the gateway has stopped routing to that replica.
        let mut holds = Vec::new();
        if replicas.is_draining() {
            let mut counts = BTreeMap::new();
            for replica in replicas.running().into_keys() {
                let mut in_flight = self.gateway.local_in_flight(replica);
                if replicas.is_unwanted(replica) {
                    let hold = self.gateway.hold(replica);
                    in_flight = hold.as_ref().map_or(in_flight.max(1), |_| 0);
                    holds.extend(hold);
                }
                counts.insert(replica, in_flight);
            }
            replicas.set_in_flight(&counts);
        }
        let mut host = Host {
            gateway: &self.gateway,
            engine: &*self.engine,
            holds: &mut holds,
        };
        let mut steps = replicas.rotate(&mut host, now);
        steps.extend(replicas.steps(now));
        // Replicas that take turns in memory start and stop often, so logging their steps would wear out the SD card.
        for step in steps
            .iter()
            .filter(|step| !replicas.is_taking_turns(step.replica()))
        {
            info!(replica = %step.replica(), function = step.function().map(tracing::field::display), step = step.name());
        }
        if let Some(policy) = replicas.start_policy() {
            self.engine.set_start_policy(policy);
        }
        let running = replicas.running();
        let configs: BTreeMap<ReplicaId, ProberConfig> = running
            .into_iter()
            .map(|(replica, (address, run))| {
                let (readiness, liveness) = replicas.probes(replica);
                (replica, (address, run, readiness, liveness))
            })
            .collect();
        drop(replicas);
        // Publish before running the steps, because the gateway must forget a replica's address before the replica's
        // sandbox is reused. Calls may also be waiting for the updated addresses.
        self.publish();
        drop(holds);
        for step in steps {
            self.spawn_step(step);
        }
        self.update_probers(configs);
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
                    tokio::try_join!(secrets.ensure(desired), source_code.ensure(desired, &progress))?;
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

    fn update_probers(&mut self, probed: BTreeMap<ReplicaId, ProberConfig>) {
        self.probers.retain(|replica, (current, task)| {
            let is_unchanged = probed.get(replica) == Some(current);
            if !is_unchanged {
                task.abort();
            }
            is_unchanged
        });
        for (replica, probed) in probed {
            self.probers.entry(replica).or_insert_with(|| {
                let (address, run, readiness, liveness) = probed.clone();
                let prober = prober::run(
                    self.engine.clone(),
                    self.event_sender.clone(),
                    replica,
                    move |probe| async move { send_probe(address, &probe).await },
                    run,
                    readiness,
                    liveness,
                );
                (probed, tokio::spawn(prober).abort_handle())
            });
        }
    }

    /// Processes a task's event. Returns whether the engine's replicas must be listed again.
    fn handle(&mut self, event: TaskEvent) -> bool {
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
                false
            }
            TaskEvent::StepFinished { task, step, result } => {
                if !is_current(task, step.replica()) {
                    return false;
                }
                let result = result.map_err(|error| {
                    let text = error.message();
                    warn!(replica = %step.replica(), step = step.name(), error = %text, "a step failed");
                    text
                });
                replicas.finish_step(&step, result, now);
                drop(replicas);
                self.tasks.remove(&step.replica());
                // Do not list the images after starting a source code function, because that would delay its first
                // call. If such a start creates a runtime image, the engine reports that separately.
                self.images_stale |= matches!(&step, Step::Start { desired, .. } if desired.source.is_none());
                true
            }
            TaskEvent::ProbeFinished {
                replica,
                run,
                kind,
                result,
            } => {
                // A replica that was frozen during the probe could not respond.
                if result.is_ok() || !self.gateway.is_held(replica) {
                    replicas.record_probe(replica, &run, kind, result, now);
                }
                false
            }
        }
    }

    async fn refresh_images(&mut self) {
        let mut requests = std::mem::take(&mut self.pending_lists);
        requests.extend(std::iter::from_fn(|| self.list_requests.try_recv().ok()));
        self.images_stale |= !requests.is_empty();
        if self.engine_facts.is_none() || !self.images_stale {
            return;
        }
        // An error can be ignored here, because the next attempt to list the replicas reports the cause.
        if let Ok(held) = self.engine.images().await {
            self.images_stale = false;
            let images = Arc::new(ImageList::new(held));
            for request in requests {
                // The receiver is gone if the request timed out.
                _ = request.send(Arc::clone(&images));
            }
            let images = Some(images);
            self.outputs.report.send_if_modified(|report| {
                let changed = report.images != images;
                report.images = images;
                changed
            });
        }
    }

    /// Sends changed replica addresses to the gateway, and a changed report to the sync loop.
    fn publish(&mut self) {
        let replicas = self.replicas.lock();
        let (addresses, report) = (replicas.addresses(), replicas.report(self.replicas.now()));
        let (has_listing, needs_closed_networks) = (replicas.has_listing(), replicas.wants_closed_networks());
        drop(replicas);
        let mut engine_facts = self.engine_facts.clone();
        if let Some(facts) = engine_facts
            .as_mut()
            .filter(|facts| facts.is_open && needs_closed_networks)
        {
            facts.warnings.insert(message!(
                "engine.network-unrestricted",
                "Functions can reach the whole network, even if their access is restricted: \
                 restrictions need Docker"
            ));
        }
        // Keep the gateway's addresses while the engine is unreachable, because the replicas may still be running.
        if has_listing && addresses != self.addresses {
            self.gateway.set_local(&addresses);
            self.addresses = addresses;
        }
        self.outputs.report.send_if_modified(|current| {
            let new = Report {
                replicas: report,
                images: current.images.clone(),
                engine_facts: engine_facts.unwrap_or_else(|| current.engine_facts.clone()),
            };
            let changed = *current != new;
            *current = new;
            changed
        });
    }

    fn next_pass(&self, last_took: Duration) -> Duration {
        let replicas = self.replicas.lock();
        let now = self.replicas.now();
        let due = replicas
            .due(now)
            .map_or(LIST_INTERVAL, |due| due.saturating_sub(now));
        let max_wait = if replicas.has_queue() {
            // Wait longer after a slow pass. The node process has CPU priority over functions, so on a slow Pi,
            // frequent passes would delay starting replicas.
            (last_took * 20).clamp(QUEUE_INTERVAL.0, QUEUE_INTERVAL.1)
        } else if replicas.is_draining() {
            DRAIN_INTERVAL
        } else {
            LIST_INTERVAL
        };
        due.clamp(Duration::from_millis(1), max_wait)
    }
}
