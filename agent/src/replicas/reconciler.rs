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
        Question,
        handles::{Report, SharedReplicas},
        plan::Step,
        probe::ask,
        prober, rotation,
    },
};

/// The interval between listings when there are no events, to catch missed events and manually removed containers. Each
/// costs one `list` call.
const LOOK_INTERVAL: Duration = Duration::from_secs(15);

/// The interval between checks of a draining replica's remaining invocations.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest and longest interval between checks for an idle replica while another is waiting for its turn.
const QUEUE_INTERVAL: (Duration, Duration) = (Duration::from_millis(15), Duration::from_millis(250));

/// The time limit for a listing, after which the engine is considered unreachable.
const LOOK_LIMIT: Duration = Duration::from_secs(30);

/// The initial and maximum delay before reconnecting to the engine. The delay doubles each time.
const REOPEN: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

/// The capacity of the queue of results.
const RESULTS: usize = 256;

/// Sent to the reconciler by its tasks.
#[derive(Debug)]
pub(crate) enum TaskEvent {
    /// Progress of a start.
    Progress {
        task: u64,
        replica: ReplicaId,
        text: Message,
    },
    /// A step has finished.
    Ended {
        task: u64,
        step: Step,
        result: Result<(), EngineError>,
    },
    /// A probe has finished.
    Answered {
        replica: ReplicaId,
        run: String,
        question: Question,
        answer: Result<(), Message>,
    },
}

/// The settings of a replica's prober. The prober is replaced when they change.
type Probed = (SocketAddr, String, Probe, Probe);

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
    pause: Duration,
    event_sender: mpsc::Sender<TaskEvent>,
    events: mpsc::Receiver<TaskEvent>,
    tasks: BTreeMap<ReplicaId, (u64, AbortHandle)>,
    next_task: u64,
    probers: BTreeMap<ReplicaId, (Probed, AbortHandle)>,
    addresses: BTreeMap<ReplicaId, Option<SocketAddr>>,
    /// Whether the images must be listed again, because some may have been added or removed.
    look_at_images: bool,
    /// Requests that are waiting for the next list of images.
    pending_lists: Vec<ListRequest>,
}

/// Connects the rotation to the gateway and the engine for one pass.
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
        // If the replica is frozen, this ends the task that holds it.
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
        let (event_sender, events) = mpsc::channel(RESULTS);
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
            pause: REOPEN.0,
            event_sender,
            events,
            tasks: BTreeMap::new(),
            next_task: 0,
            probers: BTreeMap::new(),
            addresses: BTreeMap::new(),
            look_at_images: true,
            pending_lists: Vec::new(),
        }
    }

    /// Runs until `stop` is cancelled. Replicas keep running afterwards.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut look = true;
        let mut looked_at = Instant::now();
        loop {
            if look || self.engine_facts.is_none() || looked_at.elapsed() >= LOOK_INTERVAL {
                look = !self.look().await;
                looked_at = Instant::now();
            }
            let began = Instant::now();
            self.act();
            let took = began.elapsed();
            self.refresh_images().await;
            let wait = if look { self.pause } else { self.next_pass(took) };
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.replicas.woken() => {}
                Some(request) = self.list_requests.recv() => self.pending_lists.push(request),
                () = self.gateway.needs_start() => {}
                () = self.engine.changed() => look = true,
                () = self.engine.images_changed() => self.look_at_images = true,
                Some(event) = self.events.recv() => look |= self.handle(event),
                () = sleep(wait) => {}
            }
            while let Ok(event) = self.events.try_recv() {
                look |= self.handle(event);
            }
        }
        let tasks = self.tasks.into_values().map(|(_, task)| task);
        tasks
            .chain(self.probers.into_values().map(|(_, task)| task))
            .for_each(|task| task.abort());
    }

    /// Lists the replicas, first connecting to the engine if an attempt is due. Returns whether it succeeded.
    async fn look(&mut self) -> bool {
        match self.try_look().await {
            Ok(()) => {
                self.pause = REOPEN.0;
                self.logged_error = None;
                true
            }
            Err(error) => {
                let text = error.message();
                if self.logged_error.as_ref() != Some(&text) {
                    warn!(error = %text, "the engine is not responding");
                    self.logged_error = Some(text.clone());
                }
                self.replicas.lock().lost_sight();
                self.engine_facts = None;
                self.outputs
                    .report
                    .send_modify(|report| report.engine_facts.warnings = [text].into());
                self.pause = (self.pause * 2).min(REOPEN.1);
                false
            }
        }
    }

    async fn try_look(&mut self) -> Result<(), EngineError> {
        if self.engine_facts.is_none() {
            let engine_facts = self.engine.open().await?;
            info!(?engine_facts, "the engine is ready");
            publish(&self.outputs.bridge, engine_facts.gateway);
            self.engine_facts = Some(engine_facts);
            self.look_at_images = true;
        }
        let seen = timeout(LOOK_LIMIT, self.engine.list())
            .await
            .unwrap_or_else(|_| {
                Err(EngineError::Refused(message!(
                    "engine.list-timed-out",
                    "the engine did not list the replicas within {seconds} s",
                    seconds = LOOK_LIMIT.as_secs()
                )))
            })?;
        let now = self.replicas.now();
        self.replicas.lock().observe(seen, now);
        Ok(())
    }

    /// Starts the steps that are due, and probes the running replicas.
    fn act(&mut self) {
        let shared = self.replicas.clone();
        let now = shared.now();
        let mut replicas = shared.lock();
        replicas.asleep(
            |replica| self.gateway.is_held(replica),
            |replica| self.gateway.local_in_flight(replica) > 0,
        );
        // A call that arrives just before a stop is either counted, or held until the gateway has dropped its replica.
        let mut holds = Vec::new();
        if replicas.is_draining() {
            let mut counts = BTreeMap::new();
            for replica in replicas.running().into_keys() {
                let mut under_way = self.gateway.local_in_flight(replica);
                if replicas.is_unwanted(replica) {
                    let hold = self.gateway.hold(replica);
                    under_way = hold.as_ref().map_or(under_way.max(1), |_| 0);
                    holds.extend(hold);
                }
                counts.insert(replica, under_way);
            }
            replicas.in_flight(&counts);
        }
        let mut host = Host {
            gateway: &self.gateway,
            engine: &*self.engine,
            holds: &mut holds,
        };
        let mut steps = replicas.rotate(&mut host, now);
        steps.extend(replicas.steps(now));
        // Logging every turn of a rotating replica would wear the card.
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
        let probed: BTreeMap<ReplicaId, Probed> = running
            .into_iter()
            .map(|(replica, (address, run))| {
                let (ready, alive) = replicas.probes(replica);
                (replica, (address, run, ready, alive))
            })
            .collect();
        drop(replicas);
        // The gateway must drop a replica's address before its sandbox can be recycled. Calls may also be waiting.
        self.publish();
        drop(holds);
        for step in steps {
            self.begin(step);
        }
        self.probe(probed);
    }

    fn begin(&mut self, step: Step) {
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
            _ = events.send(TaskEvent::Ended { task, step, result }).await;
        });
        // Cancels an earlier start that is no longer wanted.
        if let Some((_, earlier)) = self.tasks.insert(replica, (task, handle.abort_handle())) {
            earlier.abort();
        }
    }

    fn probe(&mut self, probed: BTreeMap<ReplicaId, Probed>) {
        self.probers.retain(|replica, (known, task)| {
            let stays = probed.get(replica) == Some(known);
            if !stays {
                task.abort();
            }
            stays
        });
        for (replica, probed) in probed {
            self.probers.entry(replica).or_insert_with(|| {
                let (address, run, ready, alive) = probed.clone();
                let prober = prober::run(
                    self.engine.clone(),
                    self.event_sender.clone(),
                    replica,
                    move |probe| async move { ask(address, &probe).await },
                    run,
                    ready,
                    alive,
                );
                (probed, tokio::spawn(prober).abort_handle())
            });
        }
    }

    /// Processes a task's event. Returns whether a new listing is needed.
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
            TaskEvent::Ended { task, step, result } => {
                if !is_current(task, step.replica()) {
                    return false;
                }
                let result = result.map_err(|error| {
                    let text = error.message();
                    warn!(replica = %step.replica(), step = step.name(), error = %text, "a step failed");
                    text
                });
                replicas.ended(&step, result, now);
                drop(replicas);
                self.tasks.remove(&step.replica());
                // Listing the images would delay the first call. The engine reports when it has created a runtime's image.
                self.look_at_images |=
                    matches!(&step, Step::Start { desired, .. } if desired.source.is_none());
                true
            }
            TaskEvent::Answered {
                replica,
                run,
                question,
                answer,
            } => {
                // A replica that was frozen during the probe could not respond.
                if answer.is_ok() || !self.gateway.is_held(replica) {
                    replicas.answered(replica, &run, question, answer, now);
                }
                false
            }
        }
    }

    async fn refresh_images(&mut self) {
        let mut requests = std::mem::take(&mut self.pending_lists);
        requests.extend(std::iter::from_fn(|| self.list_requests.try_recv().ok()));
        self.look_at_images |= !requests.is_empty();
        if self.engine_facts.is_none() || !self.look_at_images {
            return;
        }
        // If this fails, the next listing reports the reason.
        if let Ok(held) = self.engine.images().await {
            self.look_at_images = false;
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

    /// Publishes any changes to the gateway and the sync loop.
    fn publish(&mut self) {
        let replicas = self.replicas.lock();
        let (addresses, report) = (replicas.addresses(), replicas.report(self.replicas.now()));
        let (knows, are_closed) = (replicas.has_looked(), replicas.wants_closed_networks());
        drop(replicas);
        let mut engine_facts = self.engine_facts.clone();
        if let Some(facts) = engine_facts.as_mut().filter(|facts| facts.is_open && are_closed) {
            facts.warnings.insert(message!(
                "engine.network-unrestricted",
                "Functions can reach the whole network, even if their access is restricted: \
                 restrictions need Docker"
            ));
        }
        // The replicas may still be running while the engine is unreachable.
        if knows && addresses != self.addresses {
            self.gateway.set_local(&addresses);
            self.addresses = addresses;
        }
        self.outputs.report.send_if_modified(|known| {
            let new = Report {
                replicas: report,
                images: known.images.clone(),
                engine_facts: engine_facts.unwrap_or_else(|| known.engine_facts.clone()),
            };
            let changed = *known != new;
            *known = new;
            changed
        });
    }

    fn next_pass(&self, last_took: Duration) -> Duration {
        let replicas = self.replicas.lock();
        let now = self.replicas.now();
        let due = replicas
            .due(now)
            .map_or(LOOK_INTERVAL, |due| due.saturating_sub(now));
        let longest = if replicas.has_queue() {
            // The node has CPU priority over functions, so frequent passes on a slow Pi would delay their starts.
            (last_took * 20).clamp(QUEUE_INTERVAL.0, QUEUE_INTERVAL.1)
        } else if replicas.is_draining() {
            DRAIN_INTERVAL
        } else {
            LOOK_INTERVAL
        };
        due.clamp(Duration::from_millis(1), longest)
    }
}
