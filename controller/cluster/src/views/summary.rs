//! Summaries of all functions, for lists and live pages.

use std::collections::BTreeMap;

use api::{
    Cpu, FunctionName, Memory, Message,
    functions::openfaas::{FunctionStatus, FunctionUsage},
    leader::sync::Phase,
    memory::Obstacle,
    v1,
};

use super::{count, engine, last_error, map_use::uses_map, refusals, residence, sentences, status, trial};
use crate::{
    functions::Function,
    leader::{memory::LeaderMemory, usage},
    lessons::view::owner,
    placement::{Replica, capacity::Amounts},
    state::State,
};

/// Returns summaries of the functions in all namespaces, sorted by name.
pub fn function_summaries(state: &State, memory: &LeaderMemory) -> Vec<v1::FunctionSummary> {
    let all = function_summaries_where(state, memory, |_| true);
    all.into_iter().map(|(_, summary)| summary).collect()
}

/// Returns the name and summary of each function that matches `wanted`.
pub fn function_summaries_where<'a>(
    state: &'a State,
    memory: &LeaderMemory,
    wanted: impl Fn(&FunctionName) -> bool,
) -> Vec<(&'a FunctionName, v1::FunctionSummary)> {
    let mut replicas: BTreeMap<&FunctionName, Vec<&Replica>> = BTreeMap::new();
    for replica in state.replicas().values() {
        replicas.entry(&replica.function).or_default().push(replica);
    }
    let used = usage::of_functions(state, memory);
    let summary = |name: &FunctionName, function: &Function| {
        let own_replicas = replicas.get(name).map(Vec::as_slice).unwrap_or_default();
        let ready = own_replicas
            .iter()
            .filter(|replica| state.is_serving(replica))
            .count();
        let phase = phase(state, memory, name, function, own_replicas, count(ready));
        // If no replica can run, report that instead of the failed calls that it causes.
        let has_other_cause = matches!(phase, v1::FunctionPhase::Failing | v1::FunctionPhase::Waiting);
        let failing = trial::failing_calls(state, memory, function);
        let (phase, sentence) = match failing.filter(|_| !has_other_cause) {
            Some(failing) => (v1::FunctionPhase::Failing, failing),
            None if trial::is_unloadable(state, memory, function) => {
                (v1::FunctionPhase::Failing, sentence(state, memory, name))
            }
            None => (phase, sentence(state, memory, name)),
        };
        v1::FunctionSummary {
            function: FunctionStatus {
                usage: used.get(name).map(rounded_usage),
                ..status(state, memory, name, function)
            },
            status: phase,
            falls_back: function.active_fallback().is_some(),
            sentence,
            ready: count(ready),
            nodes: own_replicas
                .iter()
                .map(|replica| state.node_name(replica.node))
                .collect(),
            placements: own_replicas
                .iter()
                .map(|replica| v1::ReplicaAt {
                    node: state.node_name(replica.node),
                    phase: replica.phase,
                })
                .collect(),
            rate: (memory.rates.rate(name) * 10.0).round() / 10.0,
            error: last_error(memory, name, function),
            pupil: owner(state, name.namespace()),
            private: false,
            uses_map: function.source.as_ref().map(|current| uses_map(&current.source)),
        }
    };
    let functions = state.functions().iter().filter(|(name, _)| wanted(name));
    functions
        .map(|(name, function)| (name, summary(name, function)))
        .collect()
}

/// Rounds the usage, so that live pages are not updated for every small change.
fn rounded_usage(used: &Amounts) -> FunctionUsage {
    FunctionUsage::new(
        Cpu::from_millis(used.cpu.millis() / 10 * 10),
        Memory::from_bytes(used.memory.bytes() >> 20 << 20),
    )
}

/// Returns a sentence about the function's first problem, or else about its ready replicas.
pub(super) fn sentence(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Message {
    let sentences = sentences(state, memory, name);
    let worst = sentences.get(1).or(sentences.first());
    worst.cloned().unwrap_or_default()
}

/// Returns the function's phase, based only on its replicas.
pub(super) fn phase(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    function: &Function,
    replicas: &[&Replica],
    ready: u32,
) -> v1::FunctionPhase {
    let wanted = state.wanted(function);
    let has = |phase: Phase| replicas.iter().any(|replica| replica.phase == phase);
    if wanted == 0 {
        v1::FunctionPhase::ScaledToZero
    } else if awaits_docker(state, memory, name) {
        v1::FunctionPhase::Waiting
    } else if ready >= wanted {
        v1::FunctionPhase::Ready
    } else if ready > 0 {
        v1::FunctionPhase::PartlyReady
    } else if has(Phase::Failing) {
        v1::FunctionPhase::Failing
    } else if memory.standstill
        || function.lacks_image() && function.active_fallback().is_none()
        || !refusals(state, memory, name, function).is_empty()
    {
        v1::FunctionPhase::Waiting
    } else {
        v1::FunctionPhase::Starting
    }
}

/// Whether the function has replicas, but none can serve until Docker responds. Unloaded ones still count as ready.
fn awaits_docker(state: &State, memory: &LeaderMemory, name: &FunctionName) -> bool {
    let mut replicas = state
        .replicas_of(name)
        .filter(|(_, replica)| !replica.is_draining())
        .peekable();
    replicas.peek().is_some()
        && replicas.all(|(id, replica)| {
            engine::cannot_start(state, memory, replica.node)
                && residence::obstacle(state, memory, id, replica) == Some(Obstacle::Engine)
        })
}
