//! Samples every function and node every ten seconds, for graphs of the last hour.
//!
//! The samples are not in the Raft log. The other controllers keep a copy in memory, so a new leader can continue the
//! graphs after a gap. The samples for 100 functions and 12 nodes take 0.9 MB.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use api::{
    FunctionName, NodeId, NodeVitals,
    history::{HistoryCopy, Runs},
    text::metrics::quantile,
    v1::{self, FunctionSample, NodeSample},
};

use crate::{
    leader::rates::{FinishedCalls, Rates},
    nodes::{Node, NodePhase},
    state::State,
    time::Moment,
};

/// Time between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// The number of samples in an hour.
const MAX_SAMPLES: usize = 360;

/// The maximum number of run-length encoded entries sent to another controller, which limits the response to a few
/// megabytes. This is enough for a whole hour of 100 busy functions and 10 nodes.
const MAX_RUNS: usize = 40_000;

/// The samples of one function or node, the newest last; `None` where nothing is known.
type Series<T> = VecDeque<Option<T>>;

/// The samples of the last hour.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The start of the current sampling interval.
    since: Option<Moment>,
    /// Whether another controller may have been the leader during the current sampling interval.
    was_interrupted: bool,
    /// The number of intervals so far.
    intervals: u64,
    /// The call counts and samples for all functions combined.
    overall: (FinishedCalls, Series<FunctionSample>),
    /// Each function's samples, and its finished calls as of the last sample.
    functions: BTreeMap<FunctionName, (FinishedCalls, Series<FunctionSample>)>,
    nodes: BTreeMap<NodeId, Series<NodeSample>>,
}

impl History {
    /// Takes samples if they are due. `vitals` returns a node's last reported vitals.
    pub(crate) fn sample<'a>(
        &mut self,
        state: &State,
        rates: &Rates,
        vitals: impl Fn(NodeId) -> Option<&'a NodeVitals>,
        now: Moment,
    ) {
        let since = *self.since.get_or_insert(now);
        let due = now.since(since).as_secs() / SAMPLE_INTERVAL.as_secs();
        if due == 0 {
            return;
        }
        // If this leader did not observe the whole interval, leave a gap in the graphs and start the next interval now.
        let is_whole = !std::mem::take(&mut self.was_interrupted) && due == 1;
        self.since = Some(if is_whole {
            since.after(SAMPLE_INTERVAL)
        } else {
            now
        });
        self.intervals = self.intervals.saturating_add(due);
        let (mut all_ready, mut all_wanted) = (0, 0_u32);
        // Skip closed classes, which can have thousands of functions but no activity to graph.
        let is_open = |name: &FunctionName| !state.is_in_closed_class(name.namespace());
        self.functions
            .retain(|name, _| state.function(name).is_some() && is_open(name));
        for (name, function) in state.functions().iter().filter(|(name, _)| is_open(name)) {
            let (before, series) = self.functions.entry(name.clone()).or_default();
            let all = rates.ended(name);
            let ended = all.since(&std::mem::replace(before, all));
            let replicas = state.replicas_of(name);
            let ready = replicas.filter(|(_, replica)| state.is_serving(replica)).count();
            let sample = is_whole.then(|| function_sample(&ended, ready, function.wanted));
            push(series, due, sample);
            all_ready += ready;
            all_wanted = all_wanted.saturating_add(function.wanted);
        }
        let (before, series) = &mut self.overall;
        let ended = rates.overall.since(&std::mem::replace(before, rates.overall));
        let sample = is_whole.then(|| function_sample(&ended, all_ready, all_wanted));
        push(series, due, sample);
        self.nodes.retain(|id, _| state.node(*id).is_some());
        for (id, node) in state.nodes() {
            let vitals = vitals(*id).filter(|_| node.phase == NodePhase::Up);
            let sample = vitals.map(|vitals| node_sample(state, *id, node, vitals));
            push(self.nodes.entry(*id).or_default(), due, sample);
        }
    }

    /// Records that this controller was not the leader for a while.
    pub(crate) fn interrupt(&mut self) {
        self.was_interrupted = self.since.is_some();
    }

    /// Returns the new samples for a controller that already has the first `after` intervals, or `None` if that
    /// controller is up to date.
    pub fn copy(&self, after: u64) -> Option<HistoryCopy> {
        // If the other controller is ahead, this process must have restarted, so send all samples.
        let after = if after > self.intervals { 0 } else { after };
        let new = usize::try_from(self.intervals - after).unwrap_or(MAX_SAMPLES);
        let max_runs = MAX_RUNS / (1 + self.functions.len() + self.nodes.len());
        let (functions, nodes) = (self.functions.iter(), self.nodes.iter());
        let functions = functions.map(|(name, (_, series))| (name.clone(), runs(series, new, max_runs)));
        (new > 0).then(|| HistoryCopy {
            after,
            until: self.intervals,
            overall: runs(&self.overall.1, new, max_runs),
            functions: functions.collect(),
            nodes: nodes
                .map(|(id, series)| (*id, runs(series, new, max_runs)))
                .collect(),
        })
    }

    /// Adds samples received from the leader. If they start at the first interval, they replace the existing history.
    pub fn accept(&mut self, copy: HistoryCopy, now: Moment) {
        if copy.after == 0 {
            *self = Self::default();
        }
        (self.since, self.intervals, self.was_interrupted) = (Some(now), copy.until, true);
        let new = copy.until.saturating_sub(copy.after);
        extend(&mut self.overall.1, new, copy.overall);
        self.functions.retain(|name, _| copy.functions.contains_key(name));
        for (name, runs) in copy.functions {
            extend(&mut self.functions.entry(name).or_default().1, new, runs);
        }
        self.nodes.retain(|id, _| copy.nodes.contains_key(id));
        for (id, runs) in copy.nodes {
            extend(self.nodes.entry(id).or_default(), new, runs);
        }
    }

    /// Returns the last hour's samples for all functions combined.
    pub fn overall(&self) -> v1::History<FunctionSample> {
        to_response(Some(&self.overall.1))
    }

    /// Returns the last hour's samples for a function.
    pub fn function(&self, name: &FunctionName) -> v1::History<FunctionSample> {
        to_response(self.functions.get(name).map(|(_, series)| series))
    }

    /// Returns the last hour's samples for a node.
    pub fn node(&self, id: NodeId) -> v1::History<NodeSample> {
        to_response(self.nodes.get(&id))
    }
}

/// Appends `sample` after `due - 1` gaps, which stand for the missed intervals. A series never starts with a gap.
fn push<T>(series: &mut Series<T>, due: u64, sample: Option<T>) {
    // Reserve the exact capacity, because automatic growth would allocate more than `MAX_SAMPLES`.
    series.reserve_exact(MAX_SAMPLES - series.len());
    let missed = (1..due).take(MAX_SAMPLES).map(|_| None);
    for sample in missed.chain([sample]) {
        if series.len() == MAX_SAMPLES {
            series.pop_front();
        }
        if sample.is_some() || !series.is_empty() {
            series.push_back(sample);
        }
    }
}

/// Run-length encodes the last `new` samples, dropping the oldest if they need more than `max_runs` runs.
fn runs<T: Copy + PartialEq>(series: &Series<T>, new: usize, max_runs: usize) -> Runs<T> {
    let mut runs = Runs::new();
    for sample in series.iter().rev().take(new) {
        let is_full = runs.len() == max_runs;
        match runs.last_mut() {
            Some((times, last)) if last == sample => *times += 1,
            _ if is_full => break,
            _ => runs.push((1, *sample)),
        }
    }
    runs.reverse();
    runs
}

/// Decodes `runs` and appends the samples to `series`. If the samples cover fewer than `new` intervals, the series is
/// cleared first.
fn extend<T: Copy>(series: &mut Series<T>, new: u64, runs: Runs<T>) {
    if runs.iter().map(|(times, _)| u64::from(*times)).sum::<u64>() < new {
        series.clear();
    }
    for (times, sample) in runs {
        (0..times).take(MAX_SAMPLES).for_each(|_| push(series, 1, sample));
    }
}

fn to_response<T: Copy>(series: Option<&Series<T>>) -> v1::History<T> {
    v1::History {
        every_seconds: SAMPLE_INTERVAL.as_secs(),
        samples: series.into_iter().flatten().copied().collect(),
    }
}

fn function_sample(ended: &FinishedCalls, ready: usize, wanted: u32) -> FunctionSample {
    let per_second = |count: u64| count as f32 / SAMPLE_INTERVAL.as_secs_f32();
    let quantile_ms = |fraction| {
        let duration = quantile(&ended.durations, fraction)?;
        u16::try_from(duration.as_millis()).ok()
    };
    FunctionSample {
        rate: per_second(ended.all),
        error_rate: per_second(ended.failed),
        median_ms: quantile_ms(0.5),
        p95_ms: quantile_ms(0.95),
        ready: count(ready),
        wanted: u16::try_from(wanted).unwrap_or(u16::MAX),
    }
}

fn node_sample(state: &State, id: NodeId, node: &Node, vitals: &NodeVitals) -> NodeSample {
    let memory = node.facts.memory;
    let used = memory.saturating_sub(vitals.memory_available).bytes();
    NodeSample {
        load: vitals.load,
        memory_percent: u8::try_from(used * 100 / memory.bytes().max(1)).unwrap_or(100),
        temperature_c: vitals.temperature_c,
        replicas: count(state.replicas_on(id).count()),
    }
}

fn count(number: usize) -> u16 {
    u16::try_from(number).unwrap_or(u16::MAX)
}

#[cfg(test)]
mod tests {
    use api::{Memory, leader::sync::FunctionCounters};

    use super::*;
    use crate::{
        LeaderMemory,
        leader::sync::receive,
        testing::{World, bramble, counters, moment, name, pi, report},
    };

    /// Advances the time. Each second, Pi 1 reports ten more calls, one of which failed.
    fn pass(world: &World, memory: &mut LeaderMemory, seconds: std::ops::Range<u64>) {
        for second in seconds {
            let mut request = report(&world.state, 1);
            request.vitals.load = 0.5;
            request.vitals.memory_available = Memory::from_mib(231);
            request.counters = vec![FunctionCounters {
                finished: [(200, second * 9), (500, second)].into(),
                durations: vec![0, second * 10],
                ..counters("env", 0, 0)
            }];
            let now = moment(second * 1000);
            receive(&world.state, memory, pi(1), &request, now).unwrap();
            memory.pass(&world.state, pi(1), now);
        }
    }

    fn deployed() -> (World, LeaderMemory) {
        let world = bramble().nodes(1).deployed("env").settled().node(2, 724).down(2);
        let memory = LeaderMemory::new(&world.state, moment(0));
        (world, memory)
    }

    #[test]
    fn constant_load_produces_identical_samples() {
        let (world, mut memory) = deployed();
        pass(&world, &mut memory, 0..10);
        assert_eq!(memory.history.function(&name("env")).samples, [], "not yet");
        pass(&world, &mut memory, 10..31);
        let sample = FunctionSample {
            rate: 10.0,
            error_rate: 1.0,
            median_ms: Some(7),
            p95_ms: Some(9),
            ready: 1,
            wanted: 1,
        };
        assert_eq!(memory.history.function(&name("env")).samples, [Some(sample); 3]);
        assert_eq!(memory.history.overall().samples, [Some(sample); 3]);
        assert_eq!(memory.rates.median().map(|median| median.as_millis()), Some(7));
        assert_eq!(
            memory.rates.finished_at(pi(1), |_| true, moment(31_000)),
            Some((300, 30))
        );
        assert_eq!(memory.rates.finished_at(pi(1), |_| true, moment(40_000)), None);
        let sample = NodeSample {
            load: 0.5,
            memory_percent: 75,
            temperature_c: None,
            replicas: 1,
        };
        assert_eq!(memory.history.node(pi(1)).samples, [Some(sample); 3]);
        assert_eq!(memory.history.node(pi(2)).samples, [], "it is down");
    }

    #[test]
    fn history_has_gaps_for_periods_when_another_node_was_leader() {
        let (world, mut memory) = deployed();
        pass(&world, &mut memory, 0..11);
        // Another node was the leader twice: first for a long time, then briefly.
        memory.renew(&world.state, moment(45_000));
        pass(&world, &mut memory, 45..61);
        memory.renew(&world.state, moment(61_000));
        pass(&world, &mut memory, 61..76);
        let samples = memory.history.function(&name("env")).samples;
        let rates: Vec<_> = samples
            .iter()
            .map(|sample| sample.map(|sample| sample.rate))
            .collect();
        let known = Some(10.0);
        assert_eq!(rates, [known, None, None, None, known, None, known]);
    }

    #[test]
    fn new_leader_continues_the_history_copied_from_the_old_leader() {
        let (world, mut leader) = deployed();
        let mut follower = leader.clone();
        // In the last two rounds, the leader sends the whole history again.
        for (seconds, after) in [(0..21, 0), (21..31, 2), (31..41, 0), (41..51, 99)] {
            let now = moment(seconds.end * 1000);
            pass(&world, &mut leader, seconds);
            follower.history.accept(leader.history.copy(after).unwrap(), now);
            assert_eq!(follower.history.copy(0), leader.history.copy(0));
        }
        assert_eq!(leader.history.copy(5), None);
        follower.renew(&world.state, moment(55_000));
        pass(&world, &mut follower, 55..72);
        let mut expected = leader.history.function(&name("env")).samples;
        expected.extend([None, expected[0]]);
        assert_eq!(follower.history.function(&name("env")).samples, expected);
    }

    #[test]
    fn oversized_history_copy_keeps_only_the_newest_samples() {
        let newest = runs(&[Some(1), Some(2), Some(2), None].into(), 4, 2);
        assert_eq!(newest, [(2, Some(2)), (1, None)]);
        let mut series = [Some(0)].into();
        extend(&mut series, 4, newest);
        assert_eq!(series, [Some(2), Some(2), None]);
    }

    #[test]
    fn one_hour_of_history_uses_less_than_a_megabyte() {
        let (world, mut memory) = deployed();
        pass(&world, &mut memory, 0..10);
        for second in (10..10_000).step_by(10) {
            memory.pass(&world.state, pi(1), moment(second * 1000));
        }
        memory.pass(&world.state, pi(1), moment(1_000_000_000));
        let (_, function) = &memory.history.functions[&name("env")];
        let node = &memory.history.nodes[&pi(1)];
        assert_eq!((function.len(), node.len()), (MAX_SAMPLES, MAX_SAMPLES));
        let bytes = 100 * function.capacity() * size_of::<Option<FunctionSample>>()
            + 12 * node.capacity() * size_of::<Option<NodeSample>>();
        assert!(bytes < 900_000, "{bytes}");
    }
}
