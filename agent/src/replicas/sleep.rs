//! Puts idle replicas to sleep, if their function allows it.
//!
//! ```text
//! awake ──── no calls ────► frozen ── memory is short ──► stopped
//!   ▲                         │                              │
//!   └── resumed for a call ───┘                              │
//!   └── started again for a call (crate::replicas) ──────────┘
//! ```
//!
//! A frozen replica retains its memory, uses no CPU, and resumes within milliseconds. A stopped replica retains only
//! its container.
//!
//! The leader is not involved, and considers a sleeping replica ready. It removes the function's replicas only after a
//! longer idle time (`cluster::placement::sleep`).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{NodeVitals, ReplicaId, ToMessage};
use futures_util::future::join_all;
use gateway::{Gateway, Hold};
use tokio::{
    sync::{Notify, watch},
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::{
    engine::{Engine, EngineError},
    replicas::{
        handles::{Report, SharedReplicas},
        plan::Step,
    },
};

/// The idle time after which a replica is frozen. From then on, it may also be stopped if memory is short.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The idle time after which a replica is frozen when memory is short.
const LOW_MEMORY_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval between idle checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The initial and maximum delay before retrying a failed resume. The delay doubles each time.
const RESUME_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// The delay before retrying a failed freeze or stop.
const SLEEP_RETRY_DELAY: Duration = Duration::from_secs(600);

/// The time limit for the agent to notice that a replica has stopped. The limit is long, because the agent may be busy
/// listing all replicas.
const STOP_REPORT_TIMEOUT: Duration = Duration::from_secs(40);

/// Each replica's call count at the last check, and when it last changed.
#[derive(Debug, Default)]
struct IdleTracker(BTreeMap<ReplicaId, (u64, Instant)>);

impl IdleTracker {
    /// Records each replica's total number of calls at `now`.
    fn record(&mut self, replicas: &BTreeSet<ReplicaId>, calls: impl Fn(ReplicaId) -> u64, now: Instant) {
        self.0.retain(|replica, _| replicas.contains(replica));
        for replica in replicas {
            let calls = calls(*replica);
            let (before, since) = self.0.entry(*replica).or_insert((calls, now));
            if std::mem::replace(before, calls) != calls {
                *since = now;
            }
        }
    }

    /// Returns the replicas that have been idle for `limit`, longest first.
    fn idle(&self, limit: Duration, now: Instant) -> Vec<ReplicaId> {
        let all = self.0.iter().map(|(replica, (_, since))| (*since, *replica));
        let mut idle: Vec<_> = all
            .filter(|(since, _)| now.duration_since(*since) >= limit)
            .collect();
        idle.sort();
        idle.into_iter().map(|(_, replica)| replica).collect()
    }
}

/// Puts idle replicas to sleep until `end` is cancelled. It then resumes the frozen replicas, because without an agent
/// they could neither respond to calls nor exit at shutdown. If the agent crashes, it resumes them after its restart.
/// Stopped replicas stay stopped.
pub(crate) async fn run<E: Engine>(
    engine: Arc<E>,
    shared: SharedReplicas,
    report: watch::Receiver<Report>,
    vitals: watch::Receiver<NodeVitals>,
    gateway: Gateway,
    end: CancellationToken,
) {
    let mut tracker = IdleTracker::default();
    let mut frozen = FrozenReplicas::default();
    while end.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
        let replicas = shared.lock().may_sleep();
        frozen.0.retain(|replica, entry| {
            if !replicas.contains(replica) {
                // The replica is about to stop, or its function no longer allows sleep.
                gateway.wake(*replica);
            }
            !entry.task.is_finished()
        });
        let now = Instant::now();
        // Both the start and the end of a call are activity, so a long call is not mistaken for idle time.
        let activity = |replica| {
            let in_flight = u64::from(gateway.local_in_flight(replica));
            (2 * gateway.local_calls(replica)).saturating_sub(in_flight)
        };
        tracker.record(&replicas, activity, now);
        let is_short = !vitals.borrow().shortage.is_none();
        let limit = if is_short {
            LOW_MEMORY_IDLE_TIMEOUT
        } else {
            IDLE_TIMEOUT
        };
        for replica in tracker.idle(limit, now) {
            if !frozen.0.contains_key(&replica)
                // Skip a replica whose calls are already held back, as they are while its runtime is updated.
                && !gateway.is_held(replica)
                && let Some(hold) = gateway.hold(replica)
            {
                let (engine, shared, report) = (Arc::clone(&engine), shared.clone(), report.clone());
                let stop = Arc::new(Notify::new());
                let stop_requested = Arc::clone(&stop);
                let task = tokio::spawn(async move {
                    // Lets the reconciler stop probing the replica while it sleeps.
                    shared.wake_reconciler();
                    let succeeded =
                        freeze_until_called(engine, &shared, report, replica, hold, &stop_requested).await;
                    shared.wake_reconciler();
                    if !succeeded {
                        sleep(SLEEP_RETRY_DELAY).await;
                    }
                });
                let entry = FrozenReplica {
                    task: task.abort_handle(),
                    stop: Some(stop),
                };
                frozen.0.insert(replica, entry);
            }
        }
        if shared.lock().set_short_of_memory(is_short) {
            // When memory runs short, release unused sandboxes first. Replicas are not stopped until the next check.
            shared.wake_reconciler();
        } else if is_short {
            // Stops one replica per round, because that may already free enough memory.
            let mut idle = tracker.idle(IDLE_TIMEOUT, now).into_iter();
            if let Some(stop) = idle.find_map(|replica| frozen.0.get_mut(&replica)?.stop.take()) {
                stop.notify_one();
            }
        }
    }
    let held = frozen.0.keys().copied();
    let held = held.filter(|replica| gateway.is_held(*replica)).collect();
    drop(frozen);
    thaw_all(&shared, held, |replica| thaw(&*engine, replica)).await;
}

/// Resumes the `held` replicas and all other frozen ones, such as those left by an agent that crashed.
///
/// They are resumed concurrently. During a shutdown, Docker may already have stopped, and one request that hangs on
/// Docker must not keep the other replicas frozen.
async fn thaw_all<F: Future>(
    shared: &SharedReplicas,
    mut held: BTreeSet<ReplicaId>,
    thaw: impl Fn(ReplicaId) -> F,
) {
    held.extend(shared.lock().frozen());
    join_all(held.into_iter().map(thaw)).await;
}

/// The replicas that are frozen.
#[derive(Default)]
struct FrozenReplicas(BTreeMap<ReplicaId, FrozenReplica>);

struct FrozenReplica {
    task: AbortHandle,
    /// Tells the task to stop the replica. `None` once it has been used.
    stop: Option<Arc<Notify>>,
}

impl Drop for FrozenReplicas {
    fn drop(&mut self) {
        self.0.values().for_each(|replica| replica.task.abort());
    }
}

/// Freezes a replica and resumes it for the next call, or stops it if `stop` is notified first. Returns `false` if the
/// engine was reachable but failed to freeze or stop it.
async fn freeze_until_called(
    engine: Arc<impl Engine>,
    shared: &SharedReplicas,
    mut report: watch::Receiver<Report>,
    replica: ReplicaId,
    hold: Hold,
    stop: &Notify,
) -> bool {
    let run =
        async |step: Step| -> Result<(), EngineError> { engine.run(&step, &(Arc::new(|_| {}) as _)).await };
    let mut result = run(Step::Freeze { replica }).await;
    if matches!(result, Err(EngineError::Unreachable { .. })) {
        // Do not try to resume the replica, because its calls would then wait for the unreachable engine. The next idle
        // check retries the freeze.
        return true;
    }
    if result.is_ok() {
        let is_called = tokio::select! {
            biased;
            () = hold.called() => true,
            () = stop.notified() => false,
        };
        if !is_called {
            result = run(Step::Unload { replica }).await;
            if result.is_ok() {
                wait_until_stop_reported(shared, report, replica).await;
                return true;
            }
        }
    }
    if let Err(error) = &result {
        warn!(%replica, error = %error.message(), "failed to put a replica to sleep");
    }
    let mut pause = RESUME_BACKOFF.0;
    report.mark_unchanged();
    while !thaw(&*engine, replica).await {
        // Retry early if the report changes, as it does when the engine becomes reachable again.
        _ = timeout(pause, report.changed()).await;
        pause = (pause * 2).min(RESUME_BACKOFF.1);
    }
    // Record that the replica is running. Otherwise the reconciler would resume it again and list all replicas, which
    // would slow down the waiting call.
    shared.lock().mark_resumed(replica);
    result.is_ok()
}

/// Resumes a replica, and returns whether it succeeded.
async fn thaw(engine: &impl Engine, replica: ReplicaId) -> bool {
    let thawed = engine
        .run(&Step::Thaw { replica }, &(Arc::new(|_| {}) as _))
        .await;
    if let Err(error) = &thawed {
        warn!(%replica, error = %error.message(), "failed to resume a replica");
    }
    thawed.is_ok()
}

/// Waits until the reconciler has reported the stopped replica to the gateway. Until then, calls would go to its old
/// address, which may already belong to another replica.
pub(super) async fn wait_until_stop_reported(
    shared: &SharedReplicas,
    mut report: watch::Receiver<Report>,
    replica: ReplicaId,
) {
    let is_noticed = |report: &Report| {
        let replicas = report.replicas.as_ref();
        let is_reported =
            replicas.is_some_and(|all| all.get(&replica).is_none_or(|entry| entry.address.is_none()));
        is_reported && shared.lock().is_away(replica)
    };
    _ = timeout(STOP_REPORT_TIMEOUT, report.wait_for(is_noticed)).await;
}

#[cfg(test)]
mod tests {
    use std::{
        cell::RefCell,
        future::{pending, ready},
    };

    use api::{Egress, FunctionName, Generation, Memory};
    use futures_util::FutureExt as _;

    use super::*;
    use crate::engine::{ObservedReplica, State};

    #[test]
    fn shutdown_resumes_other_replicas_even_if_one_hangs() {
        let shared = SharedReplicas::new(Memory::from_mib(1024));
        let thawed = &RefCell::new(Vec::new());
        let thaw = |replica| async move {
            if replica == ReplicaId(1) {
                pending::<()>().await;
            }
            thawed.borrow_mut().push(replica);
        };
        _ = thaw_all(&shared, [1, 2, 3].map(ReplicaId).into(), thaw).now_or_never();
        assert_eq!(*thawed.borrow(), [2, 3].map(ReplicaId));
    }

    #[test]
    fn shutdown_resumes_replicas_frozen_before_the_agent_restarted() {
        let address = ([127, 0, 0, 1], 8080).into();
        let seen = |state| ObservedReplica {
            function: FunctionName::new("env", "").unwrap(),
            version: 1,
            generation: Generation { epoch: 1, number: 1 },
            grace: Duration::ZERO,
            memory: Memory::from_mib(16),
            egress: Egress::ALL,
            run: "1".to_owned(),
            state,
        };
        let listed = [
            (ReplicaId(1), seen(State::Running { address })),
            (ReplicaId(2), seen(State::Frozen { address })),
        ];
        let shared = SharedReplicas::new(Memory::from_mib(1024));
        shared.lock().observe(listed.into(), Duration::ZERO);
        let thawed = RefCell::new(Vec::new());
        let thaw = |replica| {
            thawed.borrow_mut().push(replica);
            ready(())
        };
        thaw_all(&shared, BTreeSet::new(), thaw).now_or_never().unwrap();
        assert_eq!(*thawed.borrow(), [ReplicaId(2)]);
    }

    #[test]
    fn a_replica_is_idle_after_30_seconds_without_calls() {
        let (mut tracker, started) = (IdleTracker::default(), Instant::now());
        let replica = ReplicaId(1);
        let mut idle = |seconds, calls| {
            let now = started + Duration::from_secs(seconds);
            tracker.record(&[replica].into(), |_| calls, now);
            !tracker.idle(IDLE_TIMEOUT, now).is_empty()
        };
        assert!(!idle(0, 5));
        assert!(!idle(29, 5));
        assert!(idle(30, 5));
        assert!(!idle(31, 6));
        assert!(!idle(60, 6));
        assert!(idle(61, 6));
    }

    #[test]
    fn longest_idle_replica_is_listed_first() {
        let (mut tracker, started) = (IdleTracker::default(), Instant::now());
        let second = Duration::from_secs(1);
        for (seconds, calls) in [(0, [0, 0, 0]), (1, [0, 1, 0]), (2, [1, 1, 0])] {
            let replicas = (1..=3).map(ReplicaId).collect();
            let calls = |replica: ReplicaId| calls[usize::try_from(replica.0).unwrap() - 1];
            tracker.record(&replicas, calls, started + second * seconds);
        }
        assert_eq!(
            tracker.idle(second, started + second * 3),
            [3, 2, 1].map(ReplicaId)
        );
        assert_eq!(
            tracker.idle(second * 2, started + second * 3),
            [3, 2].map(ReplicaId)
        );
    }
}
