//! Finds the next time at which a rule could answer differently although nothing has happened.

use std::time::Duration;

use api::memory::{
    Residence,
    tuning::{ENGINE_HUNG, HANDOVER, IN_USE, MEASURED_AFTER, PATIENCE, SETTLE, SLOW_STEP},
};

use super::{Claim, Entry, ledger::Ledger, overdraw, rest};

pub(super) fn due(ledger: &Ledger<'_>) -> Option<Duration> {
    let node = ledger.node;
    let has_queue = node
        .entries
        .iter()
        .any(|entry| entry.residence == Residence::Waiting);
    let steps = node.entries.iter().flat_map(|entry| {
        let limits = time_limits(entry, has_queue).iter();
        limits.map(|limit| entry.since + *limit)
    });
    let freezes = ledger.idle.iter().filter_map(|entry| rest::freeze_time(entry));
    let pauses = ledger.idle.iter().flat_map(|entry| {
        let limits = [
            has_queue.then_some(SETTLE),
            (has_queue || entry.used_at.is_some()).then_some(IN_USE),
        ];
        limits
            .map(|limit| Some(entry.last_active()? + limit?))
            .into_iter()
            .flatten()
    });
    let recycled = node
        .sandboxes
        .vacant
        .iter()
        .filter(|spare| spare.namespace.is_some());
    let expiries = recycled.map(|spare| node.now + IN_USE.saturating_sub(spare.vacant_for));
    let has_old_version = node
        .entries
        .iter()
        .any(|entry| entry.is_superseded && entry.residence == Residence::Waiting);
    let handovers = node
        .entries
        .iter()
        .filter_map(|entry| Some(entry.loaded_at.filter(|_| has_old_version)? + HANDOVER));
    let others = [
        // The end of a call does not cause a plan.
        ledger.working.first().map(|_| node.now + IN_USE),
        node.unloaded_at.map(|at| at + MEASURED_AFTER),
        rest::settle_time(node).filter(|_| ledger.load.is_empty()),
        overdraw::deadlock(ledger).map(|deadlock| deadlock.deadline),
    ];
    let times = steps
        .chain(freezes)
        .chain(pauses)
        .chain(expiries)
        .chain(handovers)
        .chain(others.into_iter().flatten());
    times.filter(|at| *at > node.now).min()
}

/// Returns the durations of its state after which `entry` is treated differently.
fn time_limits(entry: &Entry<'_>, has_queue: bool) -> &'static [Duration] {
    match entry.residence {
        _ if entry.is_awaited() => &[PATIENCE, SLOW_STEP, ENGINE_HUNG],
        _ if entry.claim == Claim::Reserved => &[],
        Residence::Waiting | Residence::Loading | Residence::Unloading => &[SLOW_STEP, ENGINE_HUNG],
        Residence::Busy if has_queue => &[PATIENCE, ENGINE_HUNG],
        _ => &[],
    }
}
