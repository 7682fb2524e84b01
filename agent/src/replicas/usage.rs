//! Measures the CPU and memory usage of this node's replicas.
//!
//! Engines report totals. The average is computed here, where the time between measurements is known exactly.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use api::{
    Cpu, Memory, NodeVitals, ReplicaId,
    leader::sync::{Phase, ReplicaUsage},
    memory::tuning::{BUSY_CHECK, PEAK_CHECK},
};
use gateway::Gateway;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    engine::{Engine, Measured},
    replicas::handles::{Report, SharedReplicas},
};

/// The period over which CPU usage is averaged.
const WINDOW: Duration = Duration::from_secs(9);

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_secs(3);

/// Measures all replicas periodically and publishes the results to `usage`, until `stop` is cancelled. In between, it
/// measures the peaks of those that have calls.
///
/// Usage is not part of the [`Report`], because it changes constantly and must not trigger a request to the leader.
pub(crate) async fn run(
    engine: Arc<impl Engine>,
    replicas: SharedReplicas,
    gateway: Gateway,
    report: watch::Receiver<Report>,
    usage: watch::Sender<BTreeMap<ReplicaId, ReplicaUsage>>,
    stop: CancellationToken,
) {
    let mut meter = Meter::default();
    let rounds = async {
        let (mut calls, mut due) = (BTreeMap::new(), Instant::now());
        loop {
            let worked = worked_since(&mut calls, &gateway);
            let is_due = Instant::now() >= due;
            let measured = measure(&engine, &replicas, &worked, is_due).await;
            if is_due {
                due = Instant::now() + INTERVAL - BUSY_CHECK;
                usage.send_replace(meter.usage(&measured, &report.borrow()));
            }
            sleep(BUSY_CHECK).await;
            if timeout(PEAK_CHECK - BUSY_CHECK, replicas.measure_now().notified())
                .await
                .is_ok()
            {
                due = Instant::now();
            }
        }
    };
    stop.run_until_cancelled(rounds).await;
}

/// Tells the planner when a shortage of memory begins or ends. Returns when the health monitor stops.
pub(crate) async fn watch_shortage(replicas: SharedReplicas, mut vitals: watch::Receiver<NodeVitals>) {
    vitals.mark_changed();
    while vitals.changed().await.is_ok() {
        let (is_short, available) = {
            let vitals = vitals.borrow();
            (!vitals.shortage.is_none(), vitals.memory_available)
        };
        // The first value is a default.
        let has_changed =
            available > Memory::ZERO && replicas.lock().set_available(available, replicas.now());
        if replicas.lock().set_short_of_memory(is_short) || has_changed {
            replicas.wake_reconciler();
        }
    }
}

/// Returns the replicas that have had a call since they had ended these numbers of `calls`, and updates the numbers.
fn worked_since(calls: &mut BTreeMap<ReplicaId, u64>, gateway: &Gateway) -> BTreeSet<ReplicaId> {
    let (mut worked, earlier) = (BTreeSet::new(), std::mem::take(calls));
    for (replica, activity) in gateway.activity() {
        if activity.started > earlier.get(&replica).copied().unwrap_or(0) {
            worked.insert(replica);
        }
        calls.insert(replica, activity.ended());
    }
    worked
}

/// Measures the replicas that have `worked`, or `all`, and gives the planner the results for the runs that have not ended
/// in the meantime.
async fn measure(
    engine: &Arc<impl Engine>,
    shared: &SharedReplicas,
    worked: &BTreeSet<ReplicaId>,
    all: bool,
) -> BTreeMap<ReplicaId, Measured> {
    let mut runs = shared.lock().runs();
    runs.retain(|replica, _| all || worked.contains(replica));
    let mut measured = BTreeMap::new();
    if !runs.is_empty() {
        let (engine, runs) = (Arc::clone(engine), runs.clone());
        // After a panic, usage is unknown until the next measurement.
        measured = spawn_blocking(move || engine.measure(&runs))
            .await
            .unwrap_or_default();
    }
    let mut replicas = shared.lock();
    let current = replicas.runs();
    measured.retain(|replica, _| current.get(replica) == runs.get(replica));
    if all {
        replicas.set_measured(
            &measured
                .iter()
                .map(|(replica, measured)| (*replica, measured.memory))
                .collect(),
        );
    }
    if !measured.is_empty() && replicas.record_peaks(&measured, worked, shared.now())
        || replicas.needs_measurement()
    {
        shared.wake_reconciler();
    }
    measured
}

/// Recent samples of each ready replica's CPU time. The oldest sample may be older than [`WINDOW`].
#[derive(Debug, Default)]
struct Meter(BTreeMap<ReplicaId, VecDeque<(Instant, Duration)>>);

impl Meter {
    /// Returns the usage for the next reports to the leader, given a measurement of every replica.
    fn usage(
        &mut self,
        measured: &BTreeMap<ReplicaId, Measured>,
        report: &Report,
    ) -> BTreeMap<ReplicaId, ReplicaUsage> {
        let is_ready = |replica: ReplicaId| {
            let entry = report.replicas.as_ref().and_then(|all| all.get(&replica));
            // A replica without an address is asleep or starting.
            entry.is_some_and(|report| report.phase == Phase::Ready && report.address.is_some())
        };
        self.record(measured, is_ready, Instant::now())
    }

    /// Records the measurements taken at `now`, and returns each replica's usage.
    fn record(
        &mut self,
        measured: &BTreeMap<ReplicaId, Measured>,
        is_ready: impl Fn(ReplicaId) -> bool,
        now: Instant,
    ) -> BTreeMap<ReplicaId, ReplicaUsage> {
        self.0
            .retain(|replica, _| measured.contains_key(replica) && is_ready(*replica));
        let usage = |(replica, measured): (&ReplicaId, &Measured)| {
            let cpu = if is_ready(*replica) {
                average(self.0.entry(*replica).or_default(), measured.cpu_time, now)
            } else {
                // Ignore CPU time used during start-up, because adding another replica would not reduce that load.
                Cpu::ZERO
            };
            let usage = ReplicaUsage {
                cpu_time_ms: u64::try_from(measured.cpu_time.as_millis()).unwrap_or(u64::MAX),
                cpu,
                memory: measured.memory,
            };
            (*replica, usage)
        };
        measured.iter().map(usage).collect()
    }
}

/// Returns the average CPU usage over the whole [`WINDOW`], even if the replica has not run for that long. This keeps a
/// function's total usage steady when a new replica takes over part of the load.
fn average(samples: &mut VecDeque<(Instant, Duration)>, cpu_time: Duration, now: Instant) -> Cpu {
    if samples.back().is_some_and(|(_, last)| cpu_time < *last) {
        // The replica was restarted.
        samples.clear();
    }
    samples.push_back((now, cpu_time));
    while samples
        .get(1)
        .is_some_and(|(at, _)| now.duration_since(*at) >= WINDOW)
    {
        samples.pop_front();
    }
    let (since, before) = samples[0];
    let time = now.duration_since(since).max(WINDOW);
    let millis = (cpu_time - before).as_millis() * 1000 / time.as_millis();
    Cpu::from_millis(u32::try_from(millis).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const R1: ReplicaId = ReplicaId(1);

    /// A replica that is measured every three seconds.
    struct MeasuredReplica {
        meter: Meter,
        now: Instant,
        cpu_time: Duration,
    }

    impl MeasuredReplica {
        fn new() -> Self {
            Self {
                meter: Meter::default(),
                now: Instant::now(),
                cpu_time: Duration::ZERO,
            }
        }

        /// Returns the reported usage after `samples` measurements, each of which adds `used_ms` of CPU time.
        fn usage_after(&mut self, samples: u32, used_ms: u64, is_ready: bool) -> u32 {
            let mut cpu = Cpu::ZERO;
            for _ in 0..samples {
                self.now += Duration::from_secs(3);
                self.cpu_time += Duration::from_millis(used_ms);
                let measured = Measured {
                    cpu_time: self.cpu_time,
                    ..Measured::default()
                };
                let usage = self
                    .meter
                    .record(&[(R1, measured)].into(), |_| is_ready, self.now);
                assert_eq!(u128::from(usage[&R1].cpu_time_ms), self.cpu_time.as_millis());
                cpu = usage[&R1].cpu;
            }
            cpu.millis()
        }
    }

    #[test]
    fn cpu_usage_is_averaged_over_nine_seconds() {
        let mut replica = MeasuredReplica::new();
        assert_eq!(replica.usage_after(1, 0, true), 0);
        assert_eq!(
            replica.usage_after(1, 1500, true),
            166,
            "a third of the window is known"
        );
        assert_eq!(replica.usage_after(2, 1500, true), 500);
        assert_eq!(replica.usage_after(10, 1500, true), 500);
        assert_eq!(replica.usage_after(1, 0, true), 333);
        assert_eq!(replica.usage_after(2, 0, true), 0);
    }

    #[test]
    fn startup_cpu_time_is_not_counted_as_load() {
        let mut replica = MeasuredReplica::new();
        assert_eq!(replica.usage_after(5, 3000, false), 0);
        assert_eq!(replica.usage_after(1, 3000, true), 0);
        assert_eq!(replica.usage_after(3, 300, true), 100);
        replica.cpu_time = Duration::ZERO;
        assert_eq!(replica.usage_after(1, 3000, true), 0, "the replica was restarted");
        assert_eq!(replica.usage_after(3, 300, true), 100);
    }

    #[test]
    fn samples_of_a_removed_replica_are_dropped() {
        let mut replica = MeasuredReplica::new();
        replica.usage_after(1, 0, true);
        let usage = replica.meter.record(&BTreeMap::new(), |_| true, replica.now);
        assert!(usage.is_empty() && replica.meter.0.is_empty());
    }
}
