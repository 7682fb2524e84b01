//! Samples every function and node every ten seconds, for graphs of the last hour.
//!
//! The samples are not replicated. A new leader starts with none, and a re-elected one continues after a gap. 100
//! functions and 12 nodes take 0.9 MB.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use api::{
    FunctionName, NodeId, NodeVitals,
    text::metrics::quantile,
    v1::{self, FunctionSample, NodeSample},
};

use crate::{
    functions::Function,
    leader::rates::{Ended, Rates},
    nodes::{Node, NodePhase},
    state::State,
    time::Moment,
};

/// Time between two samples.
const EVERY: Duration = Duration::from_secs(10);

/// The number of samples in an hour.
const KEPT: usize = 360;

/// The samples of one function or node, the newest last; `None` where nothing is known.
type Series<T> = VecDeque<Option<T>>;

/// The samples of the last hour.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The start of the current sampling interval.
    since: Option<Moment>,
    /// Whether another controller may have led since then.
    was_interrupted: bool,
    /// Each function's samples, and its finished calls as of the last sample.
    functions: BTreeMap<FunctionName, (Ended, Series<FunctionSample>)>,
    nodes: BTreeMap<NodeId, Series<NodeSample>>,
}

impl History {
    /// Takes samples if they are due. `vitals` returns a node's last reported vitals.
    pub(crate) fn look<'a>(
        &mut self,
        state: &State,
        rates: &Rates,
        vitals: impl Fn(NodeId) -> Option<&'a NodeVitals>,
        now: Moment,
    ) {
        let since = *self.since.get_or_insert(now);
        let due = now.since(since).as_secs() / EVERY.as_secs();
        if due == 0 {
            return;
        }
        // An interval that was not fully observed leaves a gap, and the next one starts now.
        let is_whole = !std::mem::take(&mut self.was_interrupted) && due == 1;
        self.since = Some(if is_whole { since.after(EVERY) } else { now });
        self.functions.retain(|name, _| state.function(name).is_some());
        for (name, function) in state.functions() {
            let (before, series) = self.functions.entry(name.clone()).or_default();
            let all = rates.ended(name);
            let ended = all.since(&std::mem::replace(before, all));
            let sample = is_whole.then(|| function_sample(state, name, function, &ended));
            push(series, due, sample);
        }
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

    /// The last hour of a function.
    pub fn function(&self, name: &FunctionName) -> v1::History<FunctionSample> {
        answer(self.functions.get(name).map(|(_, series)| series))
    }

    /// The last hour of a node.
    pub fn node(&self, id: NodeId) -> v1::History<NodeSample> {
        answer(self.nodes.get(&id))
    }
}

/// Adds the latest of the `due` samples, and gaps for the earlier ones, which were missed. A series never starts with a
/// gap.
fn push<T>(series: &mut Series<T>, due: u64, sample: Option<T>) {
    // Automatic growth would allocate more than the series can ever hold.
    series.reserve_exact(KEPT - series.len());
    let missed = (1..due).take(KEPT).map(|_| None);
    for sample in missed.chain([sample]) {
        if series.len() == KEPT {
            series.pop_front();
        }
        if sample.is_some() || !series.is_empty() {
            series.push_back(sample);
        }
    }
}

fn answer<T: Copy>(series: Option<&Series<T>>) -> v1::History<T> {
    v1::History {
        every_seconds: EVERY.as_secs(),
        samples: series.into_iter().flatten().copied().collect(),
    }
}

fn function_sample(state: &State, name: &FunctionName, function: &Function, ended: &Ended) -> FunctionSample {
    let per_second = |count: u64| count as f32 / EVERY.as_secs_f32();
    let within = |part| {
        let duration = quantile(&ended.durations, part)?;
        u16::try_from(duration.as_millis()).ok()
    };
    let serving = state
        .replicas_of(name)
        .filter(|(_, replica)| state.is_serving(replica));
    FunctionSample {
        rate: per_second(ended.all),
        error_rate: per_second(ended.failed),
        median_ms: within(0.5),
        p95_ms: within(0.95),
        ready: count(serving.count()),
        wanted: u16::try_from(function.wanted).unwrap_or(u16::MAX),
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
    use api::{Memory, sync::FunctionCounters};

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
    fn a_steady_stream_is_seen_in_each_sample() {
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
    fn time_without_this_leader_leaves_a_gap_instead_of_zeros() {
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
    fn an_hour_is_kept_in_less_than_a_megabyte() {
        let (world, mut memory) = deployed();
        pass(&world, &mut memory, 0..10);
        for second in (10..10_000).step_by(10) {
            memory.pass(&world.state, pi(1), moment(second * 1000));
        }
        memory.pass(&world.state, pi(1), moment(1_000_000_000));
        let (_, function) = &memory.history.functions[&name("env")];
        let node = &memory.history.nodes[&pi(1)];
        assert_eq!((function.len(), node.len()), (KEPT, KEPT));
        let bytes = 100 * function.capacity() * size_of::<Option<FunctionSample>>()
            + 12 * node.capacity() * size_of::<Option<NodeSample>>();
        assert!(bytes < 900_000, "{bytes}");
    }
}
