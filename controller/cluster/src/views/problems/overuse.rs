//! Finds functions that may not sleep, and whose measured memory keeps others from starting.

use std::{cmp::Reverse, collections::BTreeMap};

use api::{
    FunctionName, Memory, NodeId, functions::spec::DEFAULT_MEMORY_REQUEST, memory::Wait, message,
    problems::ProblemKind,
};

use super::{
    Evidence, RECOVERY_TIME,
    workloads::{function_problem, is_listed},
};
use crate::{
    placement::{
        capacity,
        schedule::{Draft, PlacementRequest, Reason},
    },
    problems::{Onset, Survey},
    views::residence,
};

pub(super) fn check(evidence: &Evidence<'_>, survey: &mut Survey) {
    let Evidence { state, memory, .. } = *evidence;
    if memory.reports.peaks.is_empty() {
        return;
    }
    for node in state.nodes().keys().copied().filter(|node| state.is_up(*node)) {
        // The charges and requests of each function's reservations.
        let mut sums: BTreeMap<&FunctionName, (Memory, Memory)> = BTreeMap::new();
        for (_, replica) in state.replicas_on(node) {
            if memory.reports.peaks.has(&replica.function)
                && !replica.is_draining()
                && !state.is_cached(replica)
            {
                let (charged, requested) = sums.entry(&replica.function).or_default();
                *charged = charged.saturating_add(capacity::charge(state, &memory.reports, replica));
                *requested = requested.saturating_add(residence::request(state, replica));
            }
        }
        let excess = |(charged, requested): &(Memory, Memory)| charged.saturating_sub(*requested);
        let total: Memory = sums.values().map(excess).sum();
        let largest = sums.into_iter().min_by_key(|(_, sum)| Reverse(excess(sum)));
        let Some((name, (charged, requested))) = largest.filter(|_| total > Memory::ZERO) else {
            continue;
        };
        if !is_in_the_way(evidence, node, name, total) {
            continue;
        }
        let texts = [
            message!(
                "problems.overuse",
                "{name} keeps other functions from starting",
                name
            ),
            message!(
                "problems.overuse-text",
                "It requests {requested} on {node}, but has recently used {charged}. That much stays reserved, because it may not sleep.",
                requested,
                node = state.node_name(node),
                charged
            ),
            message!(
                "problems.overuse-fix",
                "Let it sleep, lower its `limits.memory`, or add another Pi. The memory is released about five minutes after it last used that much."
            ),
        ];
        let onset = if is_listed(state, name) {
            Onset::After(RECOVERY_TIME)
        } else {
            Onset::ListOnly
        };
        let id = ProblemKind::MemoryOverused.id(name);
        survey.add(function_problem(&id, name, texts), onset);
    }
}

/// Whether a function other than `name` could start if the reservations on `node` were smaller by `excess`.
fn is_in_the_way(evidence: &Evidence<'_>, node: NodeId, name: &FunctionName, excess: Memory) -> bool {
    let Evidence { state, memory, .. } = *evidence;
    let has_waiting_call = || {
        state.replicas_on(node).any(|(id, replica)| {
            replica.function != *name
                && residence::wait(state, memory, id, replica) == Some(Wait::Memory)
                && residence::request(state, replica) <= excess
        })
    };
    // This lasts between the attempts of callers, which give up after a while.
    let takes_last_room = || {
        let cache = |node: NodeId| capacity::account(state, &memory.reports, node).cache();
        let mut nodes = state.nodes().keys().filter(|node| state.is_up(**node));
        cache(node).saturating_add(excess) >= DEFAULT_MEMORY_REQUEST
            && nodes.all(|node| cache(*node) < DEFAULT_MEMORY_REQUEST)
    };
    let stops_scaling = || {
        let draft = Draft::from_reports(state, &memory.reports);
        state.functions().iter().any(|(other, function)| {
            other != name
                && state.replicas_of(other).count() < state.wanted(function) as usize
                && matches!(
                    draft.refusals_of_extra(PlacementRequest::of(function)).get(&node),
                    Some(Reason::MemoryInUse { needed, free }) if needed.saturating_sub(*free) <= excess
                )
        })
    };
    has_waiting_call() || takes_last_room() || stops_scaling()
}
