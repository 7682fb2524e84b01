//! Tracks the calls at each replica, so that the gateway can choose among replicas, and the agent can decide which stay
//! loaded.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicBool, AtomicU32, AtomicU64,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use api::FunctionName;
use http::StatusCode;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use crate::count::{
    delays::Delays,
    gate::Gate,
    limiter::{Limiter, Turn},
};

/// The work on one local replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// The number of calls that have reached the replica's node.
    pub started: u64,
    /// The number of calls that are waiting or running. Those whose clients have left count as one.
    pub in_flight: u32,
    /// The number of calls that were sent, and whose response has not begun. Their gateways enforce a time limit.
    pub unanswered: u32,
    /// The number of responses that were not server errors.
    pub answered: u64,
    /// The depth of the deepest of those calls, which is 0 unless it is nested.
    pub depth: u8,
    /// Whether the replica has a nested call or a job open.
    pub is_calling: bool,
    /// Whether one of those calls is a scheduled run, which may outlast the function's time limit.
    pub has_scheduled_run: bool,
    /// The time since a call last finished running, or `None` if none has.
    pub idle_for: Option<Duration>,
}

impl Activity {
    /// Returns the number of calls that have ended.
    pub fn ended(&self) -> u64 {
        self.started.saturating_sub(self.in_flight.into())
    }
}

/// Decides when the handlers of abandoned calls have ended.
pub(crate) trait HandlerWatch: Debug + Send + Sync {
    /// Holds `call` for as long as its handler may still be running.
    fn keep_busy(&self, call: LocalCall);
}

/// The link from a replica's calls to the rest of the node.
#[derive(Debug, Default)]
pub(crate) struct Signals {
    agent: Notify,
    is_watching: AtomicBool,
    handlers: OnceLock<Box<dyn HandlerWatch>>,
}

impl Signals {
    /// Passes all abandoned calls to `watch`.
    pub(crate) fn watch_handlers(&self, watch: impl HandlerWatch + 'static) {
        _ = self.handlers.set(Box::new(watch));
    }

    /// Sets whether the agent is also notified when a replica becomes idle or starts calling.
    pub(crate) fn watch_activity(&self, is_watching: bool) {
        // The activity may have changed since the agent read it.
        if !self.is_watching.swap(is_watching, SeqCst) && is_watching {
            self.notify_agent();
        }
    }

    pub(crate) fn notify_agent(&self) {
        self.agent.notify_one();
    }

    pub(crate) async fn agent_notified(&self) {
        self.agent.notified().await;
    }

    fn activity_changed(&self) {
        if self.is_watching.load(SeqCst) {
            self.notify_agent();
        }
    }
}

/// An instant that can be recorded without a lock.
#[derive(Debug)]
pub(crate) struct Moment {
    epoch: Instant,
    /// One more than the microseconds since the epoch, or 0 for "never".
    micros: AtomicU64,
}

impl Default for Moment {
    fn default() -> Self {
        Self {
            epoch: Instant::now(),
            micros: AtomicU64::new(0),
        }
    }
}

impl Moment {
    fn set(&self, now: Instant) {
        let time = now - self.epoch;
        self.micros.store(
            time.as_secs() * 1_000_000 + u64::from(time.subsec_micros()) + 1,
            Relaxed,
        );
    }

    pub(crate) fn elapsed(&self) -> Option<Duration> {
        let micros = self.micros.load(Relaxed).checked_sub(1)?;
        Some((self.epoch + Duration::from_micros(micros)).elapsed())
    }
}

/// The counters behind an [`Activity`]. An outer call takes none of the locks.
#[derive(Debug, Default)]
pub(crate) struct Work {
    signals: Arc<Signals>,
    started: AtomicU64,
    in_flight: AtomicU32,
    unanswered: AtomicU32,
    answered: AtomicU64,
    /// The number of nested calls in flight, by depth.
    depths: Mutex<BTreeMap<u8, u32>>,
    calling: AtomicU32,
    /// The number of console runs, to which the function's time limit does not apply.
    pub(crate) runs: AtomicU32,
    /// The number of scheduled runs that are going. They keep the replica busy even without a call.
    pub(crate) scheduled: AtomicU32,
    pub(crate) last_sent: Moment,
    last_finished: Moment,
    /// When a client last left, if its handler may still be running.
    pub(crate) abandoned_at: Mutex<Option<Instant>>,
    pub(crate) delays: Delays,
}

impl Work {
    pub(crate) fn new(signals: Arc<Signals>) -> Self {
        Self {
            signals,
            ..Self::default()
        }
    }

    pub(crate) fn in_flight(&self) -> u32 {
        self.in_flight.load(SeqCst).max(self.scheduled.load(SeqCst))
    }

    pub(crate) fn activity(&self) -> Activity {
        Activity {
            in_flight: self.in_flight(),
            unanswered: self.unanswered.load(Relaxed),
            answered: self.answered.load(Relaxed),
            started: self.started.load(Relaxed),
            depth: self.depths.lock().last_key_value().map_or(0, |(depth, _)| *depth),
            is_calling: self.calling.load(SeqCst) > 0,
            has_scheduled_run: self.scheduled.load(SeqCst) > 0,
            idle_for: self.last_finished.elapsed(),
        }
    }

    pub(crate) fn end_scheduled(&self) {
        self.last_finished.set(Instant::now());
        if self.scheduled.fetch_sub(1, SeqCst) == 1 {
            self.signals.activity_changed();
        }
    }

    pub(crate) fn start_calling(&self) {
        if self.calling.fetch_add(1, SeqCst) == 0 {
            self.signals.activity_changed();
        }
    }

    pub(crate) fn stop_calling(&self) {
        if self.calling.fetch_sub(1, SeqCst) == 1 {
            self.delays.stop_calling();
        }
    }
}

/// The load of one replica.
#[derive(Debug, Default)]
pub(crate) struct ReplicaLoad {
    /// The number of calls in flight from this gateway.
    pub(super) own_in_flight: AtomicU32,
    /// The calls from all gateways. A remote replica has none.
    pub(crate) work: Work,
    /// The replica's function, once the replica has appeared in a route.
    pub(crate) function: OnceLock<FunctionName>,
    /// Holds calls while the replica sleeps. Always open for remote replicas.
    pub(crate) gate: Gate,
    /// Notified when the replica's local address, gate or obstacle changes.
    pub(crate) changed: Arc<Notify>,
    /// The time until which the replica is avoided, in milliseconds since the gateway started.
    avoid_until_ms: AtomicU64,
    /// The time until which a remote replica is expected to respond promptly, on the same clock.
    prompt_until_ms: AtomicU64,
    /// The maximum number of concurrent calls; 0 means no limit.
    limit: AtomicU32,
    /// The queue in which calls on this node wait while the replica is at its concurrency limit.
    pub(crate) limiter: Arc<Limiter>,
}

/// How long to avoid a replica after it was busy or refused a connection. This gives the leader time to react.
const AVOID_MS: u64 = 5_000;

/// The longest time for a response that counts as prompt.
const PROMPT_MS: u64 = 100;

/// How long a prompt response suggests that the replica is still loaded, even on a crowded node.
const STAYS_PROMPT_MS: u64 = 2_000;

impl ReplicaLoad {
    pub(crate) fn new(signals: &Arc<Signals>) -> Arc<Self> {
        Arc::new(Self {
            work: Work::new(signals.clone()),
            ..Self::default()
        })
    }

    /// Sets the maximum number of concurrent calls.
    pub(crate) fn set_limit(&self, limit: u32) {
        self.limit.store(limit, Relaxed);
        self.limiter.resize(limit as usize);
    }

    /// The maximum number of concurrent calls, if there is a limit.
    pub(crate) fn limit(&self) -> Option<u32> {
        match self.limit.load(Relaxed) {
            0 => None,
            limit => Some(limit),
        }
    }

    /// Returns whether this gateway's calls alone have reached the replica's limit.
    pub(crate) fn is_full(&self) -> bool {
        self.limit().is_some_and(|limit| self.own_in_flight() >= limit)
    }

    /// Records that the replica refused a connection or was busy at `now_ms`.
    pub(crate) fn avoid(&self, now_ms: u64) {
        self.avoid_until_ms.store(now_ms + AVOID_MS, Relaxed);
    }

    /// Returns whether the replica was recently busy or refused a connection.
    pub(crate) fn is_avoided(&self, now_ms: u64) -> bool {
        self.avoid_until_ms.load(Relaxed) > now_ms
    }

    /// Records that a call that was forwarded at `sent_ms` got its response at `now_ms`.
    pub(crate) fn record_response(&self, sent_ms: u64, now_ms: u64) {
        if now_ms <= sent_ms + PROMPT_MS {
            self.prompt_until_ms.store(now_ms + STAYS_PROMPT_MS, Relaxed);
        }
    }

    /// Returns whether the replica has recently responded promptly.
    pub(crate) fn is_prompt(&self, now_ms: u64) -> bool {
        self.prompt_until_ms.load(Relaxed) > now_ms
    }

    /// Returns the calls in flight that this gateway knows about.
    pub(crate) fn known_in_flight(&self) -> u32 {
        self.own_in_flight.load(Relaxed).max(self.local_in_flight())
    }

    /// Returns the number of calls in flight from this gateway.
    pub(crate) fn own_in_flight(&self) -> u32 {
        self.own_in_flight.load(Relaxed)
    }

    /// Returns the number of calls in flight from any gateway, if the replica is local.
    pub(crate) fn local_in_flight(&self) -> u32 {
        self.work.in_flight()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    Sent,
    Responding,
    Finished,
}

/// A guard for one call to a local replica. If it is dropped while the handler runs, the replica stays busy.
#[derive(Debug)]
pub(crate) struct LocalCall {
    pub(crate) load: Arc<ReplicaLoad>,
    turn: Option<Turn>,
    depth: u8,
    stage: Stage,
    is_watched: bool,
}

impl LocalCall {
    pub(crate) fn start(load: Arc<ReplicaLoad>, depth: u8) -> Self {
        load.work.started.fetch_add(1, Relaxed);
        Self::enter(load, depth, Stage::Waiting)
    }

    fn enter(load: Arc<ReplicaLoad>, depth: u8, stage: Stage) -> Self {
        if depth > 0 {
            *load.work.depths.lock().entry(depth).or_default() += 1;
        }
        load.work.in_flight.fetch_add(1, SeqCst);
        Self {
            load,
            turn: None,
            depth,
            stage,
            is_watched: true,
        }
    }

    /// Waits until the replica's concurrency limit lets this call run. Returns `false` if that takes longer than
    /// `max_wait`.
    pub(crate) async fn wait_for_turn(&mut self, max_wait: Duration) -> bool {
        if self.turn.is_none() {
            self.turn = timeout(max_wait, self.load.limiter.clone().turn()).await.ok();
        }
        self.turn.is_some()
    }

    /// Records that the request is being sent to the replica, and returns the time.
    pub(crate) fn run(&mut self) -> Instant {
        let now = Instant::now();
        self.enter_stage(Stage::Sent);
        self.load.work.last_sent.set(now);
        now
    }

    /// Moves to `stage`, and returns the previous one.
    fn enter_stage(&mut self, stage: Stage) -> Stage {
        let (before, unanswered) = (self.stage, &self.load.work.unanswered);
        if before == Stage::Sent {
            unanswered.fetch_sub(1, Relaxed);
        }
        if stage == Stage::Sent {
            unanswered.fetch_add(1, Relaxed);
        }
        self.stage = stage;
        before
    }

    /// Leaves it to the caller to keep the replica busy if this call is abandoned.
    pub(crate) fn leave_unwatched(&mut self) {
        self.is_watched = false;
    }

    /// Records that the request has not reached the replica after all.
    pub(crate) fn wait_again(&mut self) {
        self.enter_stage(Stage::Waiting);
    }

    /// Records that the response has begun with `status`. Only a successful handler may still be writing it.
    pub(crate) fn respond(&mut self, status: StatusCode) {
        if !status.is_server_error() {
            self.load.work.answered.fetch_add(1, Relaxed);
        }
        self.enter_stage(if status.is_success() {
            Stage::Responding
        } else {
            Stage::Finished
        });
    }

    /// Records that the handler will not outlive this guard.
    pub(crate) fn finish(&mut self) {
        self.enter_stage(Stage::Finished);
    }
}

impl Drop for LocalCall {
    fn drop(&mut self) {
        let stage = self.enter_stage(Stage::Finished);
        let work = &self.load.work;
        match stage {
            Stage::Waiting => {}
            Stage::Sent | Stage::Responding => {
                if let Some(handlers) = work.signals.handlers.get().filter(|_| self.is_watched) {
                    handlers.keep_busy(Self::enter(self.load.clone(), self.depth, Stage::Finished));
                }
            }
            Stage::Finished => work.last_finished.set(Instant::now()),
        }
        if self.depth > 0 {
            work.depths.lock().retain(|depth, calls| {
                *calls -= u32::from(*depth == self.depth);
                *calls > 0
            });
        }
        let is_last = work.in_flight.fetch_sub(1, SeqCst) == 1;
        if stage == Stage::Waiting && (is_last || self.depth > 0) {
            work.signals.notify_agent();
        } else if is_last {
            work.signals.activity_changed();
        }
    }
}
