//! Counts calls using drop guards.
//!
//! A call starts when its guard is created, and finishes when the guard is dropped for any reason: a response, a
//! failure or a disconnect. Therefore `started = finished + in flight + waiting`, except that a [`Demand`] counts as
//! waiting without having started.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use api::{
    FunctionName, Timestamp,
    leader::sync::FunctionCounters,
    text::metrics::{BUCKETS, Durations, bucket},
};
use http::StatusCode;
use parking_lot::RwLock;
use tokio::{
    sync::{Mutex, Notify},
    time,
};

use crate::count::{
    activity::ReplicaLoad,
    last_error::LastError,
    limiter::{Limiter, Turn},
    nested_call::NestedCall,
    recent_errors::RecentErrors,
};
use crate::status::Status;

/// The status recorded when a client disconnects before the response, as in nginx.
pub(crate) const CLIENT_DISCONNECTED: u16 = 499;

/// When the leader was last asked about a problem, and its reason if it had one. Only one waiting call asks at a time.
type KnownProblem = Mutex<Option<(time::Instant, Option<Status>)>>;

/// One function's call counts since the gateway started, and the state shared by calls that are waiting for the
/// function.
#[derive(Debug, Default)]
pub(crate) struct FunctionCounts {
    started: AtomicU64,
    in_flight: AtomicU32,
    waiting: AtomicU32,
    was_demanded: AtomicBool,
    /// The counts for status 200, which is by far the most common.
    ok: StatusCounts,
    /// The counts for other statuses. A write lock is needed only when a status first occurs.
    others: RwLock<BTreeMap<u16, StatusCounts>>,
    /// The queue in which calls wait while all replicas are at their concurrency limit.
    pub(crate) limiter: Arc<Limiter>,
    /// Notified when the function's route changes.
    pub(crate) route_changed: Arc<Notify>,
    /// Why the function cannot run.
    pub(crate) problem: KnownProblem,
    /// Why its latest version cannot run.
    pub(crate) latest_problem: KnownProblem,
    /// The version of the source code whose routes a call has last waited for.
    pub(crate) awaited_version: AtomicU64,
    /// The reason for the most recent failure.
    pub(crate) last_error: LastError,
    pub(crate) recent_errors: RecentErrors,
}

/// The calls that finished with one status.
#[derive(Debug, Default)]
struct StatusCounts {
    count: AtomicU64,
    micros: AtomicU64,
    buckets: [AtomicU64; BUCKETS.len()],
}

impl StatusCounts {
    fn record(&self, duration: Duration) {
        self.count.fetch_add(1, Relaxed);
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.micros.fetch_add(micros, Relaxed);
        if let Some(bucket) = bucket(duration) {
            self.buckets[bucket].fetch_add(1, Relaxed);
        }
    }

    fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    fn durations(&self) -> Durations {
        Durations {
            buckets: self.buckets.each_ref().map(|count| count.load(Relaxed)),
            count: self.count(),
            sum: Duration::from_micros(self.micros.load(Relaxed)),
        }
    }
}

impl FunctionCounts {
    fn finish(&self, status: u16, duration: Duration) {
        if status == 200 {
            return self.ok.record(duration);
        }
        if let Some(counts) = self.others.read().get(&status) {
            return counts.record(duration);
        }
        let mut others = self.others.write();
        others.entry(status).or_default().record(duration);
    }

    /// Returns a histogram of call durations for each status.
    pub(crate) fn durations(&self) -> BTreeMap<u16, Durations> {
        let others = self.others.read();
        let others = others.iter().map(|(status, counts)| (*status, counts));
        let all = others.chain([(200, &self.ok)]);
        all.map(|(status, counts)| (status, counts.durations()))
            .filter(|(_, durations)| durations.count > 0)
            .collect()
    }

    /// Returns the number of calls that finished with a status below 400.
    pub(crate) fn succeeded(&self) -> u64 {
        let others = self.others.read();
        let others = others.range(..400).map(|(_, counts)| counts.count());
        self.ok.count() + others.sum::<u64>()
    }

    /// Returns whether this gateway has never called the function, nor requested a replica of it for a console run.
    pub(crate) fn is_unused(&self) -> bool {
        self.started.load(Relaxed) == 0 && !self.was_demanded.load(Relaxed)
    }

    /// Whether any call is in flight or waiting.
    pub(crate) fn is_busy(&self) -> bool {
        self.in_flight.load(Relaxed) > 0 || self.is_demanded()
    }

    /// Returns whether anything is waiting for a replica of this function.
    pub(crate) fn is_demanded(&self) -> bool {
        self.waiting.load(Relaxed) > 0
    }

    /// Builds the report for this function, without the per-replica counts.
    pub(crate) fn report(&self, function: &FunctionName, created: Option<Timestamp>) -> FunctionCounters {
        let succeeded = self.succeeded();
        let others = self.others.read();
        let mut finished: BTreeMap<u16, u64> = others
            .iter()
            .map(|(status, counts)| (*status, counts.count()))
            .collect();
        let ok = self.ok.count();
        if ok > 0 {
            finished.insert(200, ok);
        }
        let durations = duration_histogram(others.values().chain([&self.ok]));
        FunctionCounters {
            function: function.clone(),
            created,
            started: self.started.load(Relaxed),
            finished,
            durations,
            in_flight: self.in_flight.load(Relaxed),
            waiting: self.waiting.load(Relaxed),
            replicas: BTreeMap::new(),
            error: self.last_error.report(succeeded),
        }
    }
}

/// Returns the histogram of call durations in the reported format.
fn duration_histogram<'a>(statuses: impl Iterator<Item = &'a StatusCounts>) -> Vec<u64> {
    let mut counts = vec![0; BUCKETS.len() + 1];
    for durations in statuses.map(StatusCounts::durations) {
        let in_buckets = durations.buckets.iter().sum();
        let longer = durations.count.saturating_sub(in_buckets);
        let buckets = durations.buckets.into_iter().chain([longer]);
        counts
            .iter_mut()
            .zip(buckets)
            .for_each(|(sum, count)| *sum += count);
    }
    let used = counts
        .iter()
        .rposition(|count| *count > 0)
        .map_or(0, |last| last + 1);
    counts.truncate(used);
    counts
}

/// A guard that reports a console run as waiting for a replica. The guard does not count the run as a call, because
/// another gateway may do so.
#[derive(Debug)]
pub struct Demand(Arc<FunctionCounts>);

impl Demand {
    pub(crate) fn new(counts: Arc<FunctionCounts>) -> Self {
        counts.was_demanded.store(true, Relaxed);
        counts.waiting.fetch_add(1, Relaxed);
        Self(counts)
    }
}

impl Drop for Demand {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}

/// A guard that tracks one call through this gateway, from its first byte to its last.
#[derive(Debug)]
pub(crate) struct Call {
    counts: Arc<FunctionCounts>,
    replica: Option<Arc<ReplicaLoad>>,
    turn: Option<Turn>,
    pub(crate) nested: Option<Arc<NestedCall>>,
    waiting: bool,
    status: u16,
    pub(crate) started: Instant,
}

impl Call {
    pub(crate) fn start(counts: Arc<FunctionCounts>) -> Self {
        counts.started.fetch_add(1, Relaxed);
        counts.in_flight.fetch_add(1, Relaxed);
        Self {
            counts,
            replica: None,
            turn: None,
            nested: None,
            waiting: false,
            status: CLIENT_DISCONNECTED,
            started: Instant::now(),
        }
    }

    /// Marks the call as waiting for a replica. Returns `true` if no call was waiting before.
    pub(crate) fn start_waiting(&mut self) -> bool {
        if self.waiting {
            return false;
        }
        self.waiting = true;
        self.counts.in_flight.fetch_sub(1, Relaxed);
        self.counts.waiting.fetch_add(1, Relaxed) == 0
    }

    /// Returns the number of active and waiting calls to the same function on this node, including this call.
    pub(crate) fn concurrent_calls(&self) -> u32 {
        let waiting = self.counts.waiting.load(Relaxed);
        self.counts.in_flight.load(Relaxed).saturating_add(waiting)
    }

    /// Waits until the function's concurrency limit lets this call run. Returns `false` if that takes longer than
    /// `max_wait`.
    pub(crate) async fn wait_for_turn(&mut self, max_wait: Duration) -> bool {
        let turn = time::timeout(max_wait, self.counts.limiter.clone().turn()).await;
        self.turn = turn.ok();
        self.turn.is_some()
    }

    /// Returns whether the call holds one of the function's concurrency slots.
    pub(crate) fn has_turn(&self) -> bool {
        self.turn.is_some()
    }

    /// Marks the call as in flight again.
    pub(crate) fn stop_waiting(&mut self) {
        if std::mem::take(&mut self.waiting) {
            self.counts.waiting.fetch_sub(1, Relaxed);
            self.counts.in_flight.fetch_add(1, Relaxed);
        }
    }

    /// Assigns the call to `replica`, and releases any previous replica.
    pub(crate) fn assign_to(&mut self, replica: &Arc<ReplicaLoad>) {
        replica.own_in_flight.fetch_add(1, Relaxed);
        if let Some(previous) = self.replica.replace(replica.clone()) {
            previous.own_in_flight.fetch_sub(1, Relaxed);
        }
    }

    /// Returns the counts of the called function.
    pub(crate) fn counts(&self) -> &Arc<FunctionCounts> {
        &self.counts
    }

    /// Records the status. The call finishes when the last byte of the response is sent.
    pub(crate) fn set_status(&mut self, status: StatusCode) {
        self.status = status.as_u16();
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.stop_waiting();
        if let Some(replica) = &self.replica {
            replica.own_in_flight.fetch_sub(1, Relaxed);
        }
        self.counts.in_flight.fetch_sub(1, Relaxed);
        self.counts.finish(self.status, self.started.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(counts: &FunctionCounts) -> FunctionCounters {
        counts.report(&"env".parse().unwrap(), None)
    }

    #[test]
    fn call_counts_add_up_to_the_number_of_started_calls() {
        let counts = Arc::new(FunctionCounts::default());
        let mut succeeded = Call::start(counts.clone());
        succeeded.set_status(StatusCode::OK);
        drop(succeeded);
        let mut failed = Call::start(counts.clone());
        failed.set_status(StatusCode::BAD_GATEWAY);
        drop(failed);
        drop(Call::start(counts.clone()));
        let mut waiting = Call::start(counts.clone());
        assert!(waiting.start_waiting());
        let _running = Call::start(counts.clone());

        let report = report(&counts);
        assert_eq!(report.started, 5);
        assert_eq!(report.finished, BTreeMap::from([(200, 1), (499, 1), (502, 1)]));
        assert_eq!((report.in_flight, report.waiting), (1, 1));
    }

    #[test]
    fn durations_are_reported_for_all_statuses_together() {
        let counts = FunctionCounts::default();
        assert_eq!(report(&counts).durations, [0u64; 0]);
        for (status, millis) in [(200, 8), (200, 9), (500, 1)] {
            counts.finish(status, Duration::from_millis(millis));
        }
        assert_eq!(report(&counts).durations, [1, 2]);
        counts.finish(504, Duration::from_secs(60));
        assert_eq!(report(&counts).durations, [1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    }

    #[test]
    fn only_the_first_waiting_call_triggers_a_wake_up() {
        let counts = Arc::new(FunctionCounts::default());
        let (mut first, mut second) = (Call::start(counts.clone()), Call::start(counts.clone()));
        assert!(first.start_waiting());
        assert!(!second.start_waiting());
        first.stop_waiting();
        second.stop_waiting();
        assert_eq!((report(&counts).waiting, report(&counts).in_flight), (0, 2));
        assert!(first.start_waiting());
    }

    #[test]
    fn reassigning_a_call_releases_the_previous_replica() {
        let (first, second) = (Arc::<ReplicaLoad>::default(), Arc::<ReplicaLoad>::default());
        let mut call = Call::start(Arc::default());
        call.assign_to(&first);
        call.assign_to(&second);
        assert_eq!((first.own_in_flight(), second.own_in_flight()), (0, 1));
        drop(call);
        assert_eq!(second.own_in_flight(), 0);
    }
}
