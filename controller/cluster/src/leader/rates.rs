//! Counts each function's calls that have finished since this leader was elected, and measures the current call rate.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use api::{
    FunctionName, NodeId, Timestamp,
    leader::sync::FunctionCounters,
    text::metrics::{BUCKETS, quantile},
};

use crate::{state::State, time::Moment};

/// The period over which a rate is averaged. It is long enough to smooth out the nodes' reports, which arrive once a
/// second.
const WINDOW: Duration = Duration::from_secs(5);

/// Time between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(900);

/// A function's finished calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FinishedCalls {
    /// The total number of calls.
    pub(crate) all: u64,
    /// The number of failed calls.
    pub(crate) failed: u64,
    /// The number of calls in each duration bucket, as in [`FunctionCounters::durations`].
    pub(crate) durations: [u64; BUCKETS.len() + 1],
}

impl FinishedCalls {
    fn of(counters: &FunctionCounters) -> Self {
        let mut ended = Self {
            all: counters.ended(),
            failed: counters.failed(),
            ..Self::default()
        };
        let buckets = ended.durations.iter_mut().zip(&counters.durations);
        buckets.for_each(|(own, counted)| *own = *counted);
        ended
    }

    /// Combines each count with the corresponding one in `other`.
    fn zip_with(&self, other: &Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            all: combine(self.all, other.all),
            failed: combine(self.failed, other.failed),
            durations: std::array::from_fn(|index| combine(self.durations[index], other.durations[index])),
        }
    }

    /// Returns the calls that have finished since `earlier`.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        self.zip_with(earlier, u64::saturating_sub)
    }
}

/// Finished calls, by function name and creation time.
type CallCounts = BTreeMap<(FunctionName, Option<Timestamp>), FinishedCalls>;

/// The calls that finished in the last few seconds.
#[derive(Clone, Debug, Default)]
pub struct Rates {
    /// Each node's last report: when it arrived, the id of the reporting process, and the call counts.
    last_reports: BTreeMap<NodeId, (Moment, u64, CallCounts)>,
    /// The calls that finished while this controller was the leader. The counts in a node's first report are excluded,
    /// because those calls may be old.
    ended: BTreeMap<FunctionName, FinishedCalls>,
    /// The finished calls to all functions combined, including removed ones.
    pub(crate) overall: FinishedCalls,
    samples: VecDeque<(Moment, BTreeMap<FunctionName, u64>)>,
    /// The value of `overall` at each of the `samples`.
    overall_samples: VecDeque<FinishedCalls>,
}

impl Rates {
    /// Records the call counters that `node` has reported. `incarnation` identifies the node's process.
    pub(crate) fn record(
        &mut self,
        node: NodeId,
        incarnation: u64,
        counters: &[FunctionCounters],
        now: Moment,
    ) {
        // If the node has not reported for a long time, do not count the calls from that gap towards the current rate.
        let last = self.last_reports.remove(&node);
        let last = last.filter(|(at, process, _)| *process == incarnation && now.since(*at) < WINDOW);
        let is_known = last.is_some();
        let before = last.map_or_else(CallCounts::new, |(_, _, counted)| counted);
        let mut counted = CallCounts::new();
        for counters in counters {
            let function = (counters.function.clone(), counters.created);
            let last = before.get(&function).copied().unwrap_or_default();
            // A report that arrives out of order does not reduce the counts.
            let now = Some(FinishedCalls::of(counters)).filter(|now| now.all >= last.all);
            let now = now.unwrap_or(last);
            if is_known {
                let ended = self.ended.entry(counters.function.clone()).or_default();
                let new = now.since(&last);
                *ended = ended.zip_with(&new, u64::saturating_add);
                self.overall = self.overall.zip_with(&new, u64::saturating_add);
            }
            counted.insert(function, now);
        }
        self.last_reports.insert(node, (now, incarnation, counted));
        self.sample(now);
    }

    /// Takes a sample if one is due.
    fn sample(&mut self, now: Moment) {
        if let Some((last, _)) = self.samples.back()
            && now.since(*last) < SAMPLE_INTERVAL
        {
            return;
        }
        let ended = self.ended.iter().map(|(name, ended)| (name.clone(), ended.all));
        self.samples.push_back((now, ended.collect()));
        self.overall_samples.push_back(self.overall);
        // Keep one sample that is at least `WINDOW` old, as the baseline for the rate.
        while self
            .samples
            .get(1)
            .is_some_and(|(at, _)| now.since(*at) >= WINDOW)
        {
            self.samples.pop_front();
            self.overall_samples.pop_front();
        }
    }

    /// Forgets nodes and functions that are no longer in the bramble.
    pub(crate) fn forget_removed(&mut self, state: &State) {
        self.last_reports.retain(|node, _| state.node(*node).is_some());
        self.ended
            .retain(|function, _| state.function(function).is_some());
    }

    /// Returns the calls to `function` that finished under this leader.
    pub(crate) fn ended(&self, function: &FunctionName) -> FinishedCalls {
        self.ended.get(function).copied().unwrap_or_default()
    }

    /// Returns the number of finished calls and the number of failed calls since the gateway on `node` started. Only
    /// failures of the functions that `may_fail` selects are counted. Returns `None` if the node has no recent report.
    pub fn finished_at(
        &self,
        node: NodeId,
        may_fail: impl Fn(&FunctionName) -> bool,
        now: Moment,
    ) -> Option<(u64, u64)> {
        let (_, _, counted) = self
            .last_reports
            .get(&node)
            .filter(|(at, ..)| now.since(*at) < WINDOW)?;
        let all = counted.values().map(|ended| ended.all);
        let failed = counted
            .iter()
            .filter(|((name, _), ended)| ended.failed > 0 && may_fail(name));
        let failed = failed.map(|(_, ended)| ended.failed);
        Some((
            all.fold(0, u64::saturating_add),
            failed.fold(0, u64::saturating_add),
        ))
    }

    /// Returns the estimated median duration of the recent calls to all functions, if there were any.
    pub fn median(&self) -> Option<Duration> {
        let recent = self.overall_samples.back()?.since(self.overall_samples.front()?);
        quantile(&recent.durations, 0.5)
    }

    /// Returns the recent rate of finished calls to `function`, per second. It is zero until there are two samples to
    /// compare.
    pub fn rate(&self, function: &FunctionName) -> f64 {
        let (Some((first, before)), Some((last, after))) = (self.samples.front(), self.samples.back()) else {
            return 0.0;
        };
        let seconds = last.since(*first).as_secs_f64();
        if seconds <= 0.0 {
            return 0.0;
        }
        let ended = |sample: &BTreeMap<_, _>| sample.get(function).copied().unwrap_or_default();
        ended(after).saturating_sub(ended(before)) as f64 / seconds
    }
}

impl Rates {
    /// Returns the rate averaged over the whole window, so that a short burst does not look like a high rate.
    pub(crate) fn sustained_rate(&self, function: &FunctionName) -> f64 {
        let (Some((first, _)), Some((last, _))) = (self.samples.front(), self.samples.back()) else {
            return 0.0;
        };
        let seconds = last.since(*first).as_secs_f64();
        self.rate(function) * (seconds / WINDOW.as_secs_f64()).min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env() -> FunctionName {
        FunctionName::new("env", "").unwrap()
    }

    fn node(number: u128) -> NodeId {
        NodeId::from_number(number)
    }

    fn at(ms: u64) -> Moment {
        Moment::new(Duration::from_millis(ms))
    }

    fn counted(ended: u64) -> Vec<FunctionCounters> {
        vec![FunctionCounters {
            function: env(),
            created: None,
            started: ended,
            finished: [(200, ended)].into(),
            durations: Vec::new(),
            in_flight: 0,
            waiting: 0,
            replicas: BTreeMap::new(),
            error: None,
        }]
    }

    #[test]
    fn rate_is_constant_under_steady_load_and_zero_when_idle() {
        let mut rates = Rates::default();
        assert!(rates.rate(&env()) == 0.0);
        for second in 0..20 {
            rates.record(node(1), 1, &counted(1 + second * 10), at(second * 1000));
        }
        assert!((rates.rate(&env()) - 10.0).abs() < 0.01, "{}", rates.rate(&env()));
        for second in 20..27 {
            rates.record(node(1), 1, &counted(191), at(second * 1000));
        }
        assert!(rates.rate(&env()) == 0.0);
    }

    #[test]
    fn failed_calls_count_towards_the_rate() {
        let mut rates = Rates::default();
        for second in 0..10 {
            let mut counters = counted(0);
            counters[0].finished = [(200, 4 * second), (500, 3 * second), (504, 3 * second)].into();
            rates.record(node(1), 1, &counters, at(second * 1000));
        }
        assert!((rates.rate(&env()) - 10.0).abs() < 0.01, "{}", rates.rate(&env()));
    }

    #[test]
    fn the_very_first_calls_count_towards_the_rate() {
        let mut rates = Rates::default();
        rates.record(node(1), 1, &[], at(0));
        // These calls finish between two samples, and the next sample includes them all.
        rates.record(node(1), 1, &counted(20), at(500));
        rates.record(node(1), 1, &counted(40), at(1000));
        assert!((rates.rate(&env()) - 40.0).abs() < 0.01, "{}", rates.rate(&env()));
    }

    #[test]
    fn calls_counted_before_the_first_report_do_not_affect_the_rate() {
        let mut rates = Rates::default();
        rates.record(node(1), 1, &counted(1_000_000), at(0));
        rates.record(node(2), 1, &counted(5_000), at(1000));
        // The process was restarted, and its first report was lost.
        rates.record(node(1), 2, &counted(700), at(2000));
        rates.record(node(1), 2, &counted(700), at(3000));
        assert!(rates.rate(&env()) == 0.0, "{}", rates.rate(&env()));
        rates.record(node(1), 2, &counted(708), at(4000));
        assert!((rates.rate(&env()) - 2.0).abs() < 0.01, "{}", rates.rate(&env()));
    }

    #[test]
    fn number_of_samples_stays_small_despite_frequent_reports() {
        let mut rates = Rates::default();
        (0..100_000).for_each(|ms| rates.record(node(1), 1, &[], at(ms)));
        assert!(rates.samples.len() <= 8, "{}", rates.samples.len());
        rates.record(node(1), 1, &counted(7), at(100_000));
        rates.forget_removed(&State::default());
        assert!(rates.last_reports.is_empty() && rates.ended.is_empty());
    }
}
