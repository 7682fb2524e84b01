//! Makes a call wait for a local replica that is unloaded or held. [`next_move`] decides for how long.

use std::{
    collections::BTreeMap,
    future::pending,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use api::{
    FunctionName, Message, ReplicaId,
    memory::{Obstacle, tuning::PATIENCE},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{
    attempts::Attempts,
    connections::local::Local,
    count::activity::Signals,
    delay::Delay,
    headers::{self, JOB},
    path,
    policy::{Move, WaitingCall, load_limit, next_move},
    request::Outgoing,
    responses::{self, BoxedResponse},
    table::{Target, shared::SharedTable},
    this_node::ThisNode,
    timeline::Step,
    wake::{backlog::Backlogs, blame::Blame},
};

/// The reason why a call has stopped waiting for a replica.
pub(crate) enum NotLoaded {
    /// The replica no longer exists.
    Gone,
    /// The call should go to another replica.
    Moved,
    /// The call has failed with this response.
    Failed(BoxedResponse),
}

/// The calls that wait for local replicas to load, and what the agent has said about those loads.
#[derive(Debug)]
pub(crate) struct LoadWaits {
    table: Arc<SharedTable>,
    node: Arc<ThisNode>,
    signals: Arc<Signals>,
    wait_limit: Duration,
    /// The reason why each called local replica is not running yet.
    obstacles: Mutex<BTreeMap<ReplicaId, Obstacle>>,
    /// The slow step that each starting local replica is at, if any.
    progress: Mutex<BTreeMap<ReplicaId, Message>>,
    backlogs: Backlogs,
    wakes: AtomicU64,
}

impl LoadWaits {
    pub(crate) fn new(
        table: Arc<SharedTable>,
        node: Arc<ThisNode>,
        signals: Arc<Signals>,
        wait_limit: Duration,
    ) -> Self {
        Self {
            table,
            node,
            signals,
            wait_limit,
            obstacles: Mutex::default(),
            progress: Mutex::default(),
            backlogs: Backlogs::default(),
            wakes: AtomicU64::new(0),
        }
    }

    pub(crate) fn set_progress(&self, progress: BTreeMap<ReplicaId, Message>) {
        *self.progress.lock() = progress;
    }

    pub(crate) fn set_obstacles(&self, obstacles: &BTreeMap<ReplicaId, Obstacle>) {
        let mut known = self.obstacles.lock();
        if *known == *obstacles {
            return;
        }
        let table = self.table.load();
        for (replica, obstacle) in obstacles {
            if known.get(replica).copied().unwrap_or_default() != *obstacle
                && let Some(target) = table.local_replica(*replica)
            {
                target.load.changed.notify_waiters();
            }
        }
        known.clone_from(obstacles);
    }

    /// Returns how many times a call has woken a local replica.
    pub(crate) fn wakes(&self) -> u64 {
        self.wakes.load(Relaxed)
    }

    /// Waits for `target` to load, and deducts the wait from the time that the call has left.
    pub(crate) async fn wake(
        &self,
        target: &Target,
        function: Option<&FunctionName>,
        outgoing: &mut Outgoing,
    ) -> Result<Arc<Local>, NotLoaded> {
        outgoing.enter(Step::Wake);
        let is_hop = function.is_none();
        let function = function
            .cloned()
            .or_else(|| path::parse_hop(outgoing.target.as_str())?.1.function.parse().ok());
        let function = function.ok_or(NotLoaded::Gone)?;
        let started = Instant::now();
        let attempts = outgoing.attempts.get_or_insert_default();
        attempts.version = headers::requested_version(&outgoing.headers);
        let result = self.queue_for_load(target, &function, attempts).await;
        headers::deduct_time_left(&mut outgoing.headers, started.elapsed());
        match (result, &attempts.delay) {
            // A job's coordinator chooses the next worker itself.
            (Err(NotLoaded::Moved), Some(delay)) if outgoing.headers.contains(JOB) => {
                Err(self.give_up(delay))
            }
            // The sending gateway no longer has a long body, so the call must continue from here.
            (Err(NotLoaded::Gone), _)
                if is_hop && !outgoing.source.is_short() && !outgoing.headers.contains(JOB) =>
            {
                Err(NotLoaded::Moved)
            }
            (result, _) => result,
        }
    }

    /// Like [`Self::wait_for_load`], but refuses an outer call early if too many functions are ahead of it.
    async fn queue_for_load(
        &self,
        target: &Target,
        function: &FunctionName,
        attempts: &mut Attempts,
    ) -> Result<Arc<Local>, NotLoaded> {
        let is_unloaded = self
            .table
            .load()
            .local_replica(target.replica)
            .and_then(Target::loaded)
            .is_none();
        let limit = self.load_deadline(attempts) - Instant::now();
        let waiter = if is_unloaded && attempts.depth == 0 {
            Some(
                self.backlogs
                    .join(function, limit)
                    .ok_or_else(|| self.backlog_refusal(function))?,
            )
        } else {
            None
        };
        let falls_behind = async {
            match &waiter {
                Some(waiter) => waiter.falls_behind().await,
                None => false,
            }
        };
        let local = tokio::select! {
            biased;
            result = self.wait_for_load(target, function, attempts, true) => result?,
            true = falls_behind => return Err(self.backlog_refusal(function)),
        };
        if let Some(waiter) = waiter {
            waiter.finish();
        }
        Ok(local)
    }

    /// Waits until the local replica `target` can take a call. Unless the call `may_try_others`, it leaves only a
    /// replica that has been replaced.
    pub(crate) async fn wait_for_load(
        &self,
        target: &Target,
        function: &FunctionName,
        attempts: &mut Attempts,
        may_try_others: bool,
    ) -> Result<Arc<Local>, NotLoaded> {
        let arrived = Instant::now();
        let limit = self.load_deadline(attempts) - arrived;
        let name = function.to_string();
        let mut delay = self.node.delay(function, Obstacle::Starts, Duration::ZERO);
        let mut blame = Blame::default();
        let mut has_waited = false;
        let mut was_unloaded = false;
        let result = loop {
            // Subscribe before checking, so that no change is missed.
            let replica_changed = target.load.changed.notified();
            let counts = self.table.load().find(&name).map(|entry| entry.counts.clone());
            let route_changed = counts.as_ref().map(|counts| counts.route_changed.notified());

            let call = WaitingCall {
                waited: arrived.elapsed(),
                limit,
                ..self.waiting_call(target, &name, attempts, may_try_others)
            };
            delay.waited = call.waited;
            delay.obstacle = blame.update(call.obstacle, call.waited);
            if let Some(nested) = &attempts.nested {
                nested.load.work.delays.record(arrived, &delay);
            }

            // The agent withdraws an address before it releases its hold, so the gate is read first.
            let is_held = target.load.gate.is_closed();
            let found = self
                .table
                .load()
                .local_replica(target.replica)
                .map(|found| found.loaded().cloned());
            match found {
                None if call.is_replaced || call.has_untried => break Err(NotLoaded::Moved),
                None => break Err(NotLoaded::Gone),
                Some(Some(local)) if !is_held && !local.is_retired() => break Ok(local),
                Some(local) => was_unloaded |= local.is_none(),
            }
            match next_move(&call) {
                Move::Stay => {}
                Move::Leave => break Err(NotLoaded::Moved),
                Move::Fail => break Err(self.give_up_on(target.replica, &delay)),
            }
            if !std::mem::replace(&mut has_waited, true) {
                self.signals.notify_agent();
            }
            let route_changed = pin!(async {
                match route_changed {
                    Some(changed) => changed.await,
                    None => pending().await,
                }
            });
            tokio::select! {
                () = replica_changed => {}
                () = route_changed => {}
                () = sleep(PATIENCE.min(limit / 2).min(limit - call.waited)) => {}
            }
        };
        match &result {
            Ok(_) if has_waited && !was_unloaded && target.load.gate.take_wake() => {
                _ = self.wakes.fetch_add(1, Relaxed)
            }
            Err(NotLoaded::Moved) => {
                target.load.avoid(self.node.now_ms());
                attempts.tried.push(target.replica);
            }
            _ => {}
        }
        attempts.delay = Some(delay.plus(attempts.delay.take()));
        result
    }

    fn waiting_call(
        &self,
        target: &Target,
        function: &str,
        attempts: &Attempts,
        may_try_others: bool,
    ) -> WaitingCall {
        let table = self.table.load();
        let targets = table
            .find_for(function, attempts.version)
            .map(|entry| entry.targets.as_slice())
            .unwrap_or_default();
        let has_untried = targets
            .iter()
            .any(|other| other.replica != target.replica && !attempts.tried.contains(&other.replica));
        // Nodes get new routes at different times. This replica may not have been routed here yet, or another node may
        // have sent the call back to it.
        let has_left = target.load.function.get().is_some()
            && targets.iter().all(|other| other.replica != target.replica);
        let is_back = attempts
            .tried
            .iter()
            .filter(|replica| **replica == target.replica)
            .count()
            > 1;
        WaitingCall {
            depth: attempts.depth,
            obstacle: self
                .obstacles
                .lock()
                .get(&target.replica)
                .copied()
                .unwrap_or_default(),
            is_replaced: has_left && (has_untried || !targets.is_empty() && !is_back),
            has_untried: has_untried && may_try_others,
            ..WaitingCall::default()
        }
    }

    fn load_deadline(&self, attempts: &mut Attempts) -> Instant {
        *attempts.deadline.get_or_insert_with(|| {
            let timeout = self.table.load().routes.gateway.upstream_timeout();
            Instant::now() + load_limit(timeout.unwrap_or(self.wait_limit), None)
        })
    }

    /// Refuses a call because of the backlog, and names the obstacle that holds up most of it.
    fn backlog_refusal(&self, function: &FunctionName) -> NotLoaded {
        let obstacles = self.obstacles.lock();
        let is_common =
            |kind: &Obstacle| obstacles.values().filter(|other| *other == kind).count() > obstacles.len() / 2;
        self.failure(
            match [Obstacle::Engine, Obstacle::Memory].into_iter().find(is_common) {
                Some(obstacle) => responses::not_loaded(&self.node.delay(function, obstacle, Duration::ZERO)),
                None => responses::too_many_starts(function),
            },
        )
    }

    /// Fails a call with the reason for its `delay`.
    fn give_up(&self, delay: &Delay) -> NotLoaded {
        let mut response = responses::not_loaded(delay);
        delay.add_to(&mut response.headers);
        self.failure(response)
    }

    /// Like [`Self::give_up`], but does not blame the processor if the start of `replica` is at a slow step.
    fn give_up_on(&self, replica: ReplicaId, delay: &Delay) -> NotLoaded {
        let step = self.progress.lock().get(&replica).cloned();
        let Some(step) = step.filter(|_| delay.obstacle == Obstacle::Starts) else {
            return self.give_up(delay);
        };
        let mut response = responses::still_preparing(delay, &step);
        delay.add_to(&mut response.headers);
        self.failure(response)
    }

    fn failure(&self, mut response: BoxedResponse) -> NotLoaded {
        responses::mark_busy(&mut response);
        self.node.add_header(&mut response.headers);
        NotLoaded::Failed(response)
    }
}
