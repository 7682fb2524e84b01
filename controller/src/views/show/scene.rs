//! The data that the projector shows. It is visible to anyone with the read-only link, so it contains no addresses, settings,
//! source code, error messages or codes.

use std::collections::BTreeMap;

use api::{NodeId, ReplicaId, sync::Phase, v1};
use cluster::{LeaderMemory, Moment, State, leader::usage};
use serde::Serialize;

/// The maximum number of replicas listed for one Pi, which is enough for a class's 300 functions on three Pis. The rest
/// are only counted.
const MOST_REPLICAS: usize = 120;

/// The number of samples in the graphs: five minutes.
const SAMPLES: usize = 30;

/// The bramble at one moment.
#[derive(Debug, Serialize)]
pub(crate) struct Scene<'a> {
    pis: Vec<Pi<'a>>,
    /// By `name.namespace`.
    functions: BTreeMap<String, Function<'a>>,
    /// Changes when a lesson starts or ends, which prompts pages that may see its code to request it.
    lessons: Vec<String>,
    /// The median duration of the calls in the last few seconds.
    median_ms: Option<u128>,
    /// The latest samples of all functions together, oldest first.
    samples: Vec<Option<v1::FunctionSample>>,
}

#[derive(Debug, Serialize)]
struct Pi<'a> {
    name: &'a str,
    board: &'a str,
    phase: v1::NodePhase,
    leader: bool,
    replicas: Vec<Replica>,
    /// How many further replicas it has.
    more: usize,
    /// The total number of calls that its replicas have handled. An increase means that it has responded. This is
    /// unknown until it has reported to this leader.
    calls: Option<u64>,
    /// The share of its processor that its replicas use.
    cpu_percent: u64,
    /// Unknown without a recent report.
    gateway: Option<Finished>,
}

/// The calls that have entered the bramble through one Pi since it started. The Pi counts them itself, so they include
/// calls that ended during an election.
#[derive(Debug, Serialize)]
struct Finished {
    answered: u64,
    failed: u64,
}

#[derive(Debug, Serialize)]
struct Replica {
    id: ReplicaId,
    function: String,
    phase: Phase,
    calls: u64,
}

#[derive(Debug, Serialize)]
struct Function<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pupil: Option<&'a v1::Pupil>,
    /// Whether it is failing. The error is left out, because it can quote source code or data.
    failing: bool,
    ready: u32,
    wanted: u32,
    calls: u64,
    rate: f64,
}

impl<'a> Scene<'a> {
    /// The scene of `state`, whose views are `nodes` and `functions`.
    pub(crate) fn of(
        state: &State,
        memory: &LeaderMemory,
        nodes: &'a [v1::Node],
        functions: &'a [v1::FunctionSummary],
        now: Moment,
    ) -> Self {
        let mut millicores: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (_, replica, used) in usage::of_replicas(state, memory) {
            *millicores.entry(replica.node).or_default() += u64::from(used.cpu.millis());
        }
        let mut replicas: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (id, replica) in state.replicas() {
            replicas.entry(replica.node).or_default().push((*id, replica));
        }
        let pi = |node: &'a v1::Node| {
            let calls = memory.reports.vitals(node.id).map(|vitals| &vitals.calls);
            let calls_of = |id| calls.and_then(|calls| calls.get(id)).copied().unwrap_or(0);
            let its = replicas.get(&node.id).map(Vec::as_slice).unwrap_or_default();
            let drawn = its.iter().take(MOST_REPLICAS).map(|(id, replica)| Replica {
                id: *id,
                function: replica.function.to_string(),
                phase: replica.phase,
                calls: calls_of(id),
            });
            let used = millicores.get(&node.id).copied().unwrap_or(0);
            let finished = memory.rates.finished_at(node.id, now);
            Pi {
                name: &node.name,
                board: &node.board,
                phase: node.phase,
                leader: node.leader,
                replicas: drawn.collect(),
                more: its.len().saturating_sub(MOST_REPLICAS),
                calls: calls.map(|calls| calls.values().copied().fold(0, u64::saturating_add)),
                cpu_percent: (used / 10 / u64::from(node.cores.max(1))).min(100),
                gateway: finished.map(|(all, failed)| Finished {
                    answered: all.saturating_sub(failed),
                    failed,
                }),
            }
        };
        let function = |(name, summary): (&api::FunctionName, &'a v1::FunctionSummary)| {
            let shown = Function {
                name: &summary.function.name,
                pupil: summary.pupil.as_ref(),
                failing: summary.status == v1::FunctionPhase::Failing,
                ready: summary.ready,
                wanted: state.function(name).map_or(0, |function| function.wanted),
                calls: memory.totals.total(state, name),
                rate: summary.rate,
            };
            (name.to_string(), shown)
        };
        let lessons = state.lessons().values();
        let mut samples = memory.history.overall().samples;
        Self {
            pis: nodes.iter().map(pi).collect(),
            functions: state.functions().keys().zip(functions).map(function).collect(),
            lessons: lessons.map(|lesson| lesson.began.to_rfc3339()).collect(),
            median_ms: memory.rates.median().map(|median| median.as_millis()),
            samples: samples.split_off(samples.len().saturating_sub(SAMPLES)),
        }
    }
}
