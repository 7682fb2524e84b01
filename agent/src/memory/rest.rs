//! Decides what happens beside the calls: freezes, thaws, parent interpreters and pools.

use std::{collections::BTreeSet, time::Duration};

use api::{
    Memory, ReplicaId,
    functions::sandboxes::Pool,
    memory::{
        EngineHealth, Residence,
        tuning::{FREEZE_AFTER, PARENT_MEMORY, SETTLE},
    },
};

use super::{Claim, Entry, Need, Snapshot, StartPolicy, ledger::Ledger};

/// Returns when `entry` will have been idle for long enough to be frozen.
pub(super) fn freeze_time(entry: &Entry<'_>) -> Option<Duration> {
    let idle_since = entry.since.max(entry.used_at.unwrap_or_default());
    (entry.residence == Residence::Idle).then_some(idle_since + FREEZE_AFTER)
}

pub(super) fn freezes(ledger: &Ledger<'_>) -> Vec<ReplicaId> {
    let node = ledger.node;
    if node.engine != EngineHealth::Working {
        return Vec::new();
    }
    let is_due =
        |entry: &&&Entry<'_>| entry.can_freeze && freeze_time(entry).is_some_and(|at| node.now >= at);
    ledger
        .idle
        .iter()
        .filter(is_due)
        .map(|entry| entry.replica)
        .collect()
}

/// Returns the frozen replicas that are needed.
pub(super) fn thaws(node: &Snapshot<'_>) -> Vec<ReplicaId> {
    let frozen = node
        .entries
        .iter()
        .filter(|entry| entry.residence == Residence::Frozen);
    frozen
        .filter(|entry| !entry.is_idle())
        .map(|entry| entry.replica)
        .collect()
}

/// Returns when the node will have had a pause from loads and commits.
pub(super) fn settle_time(node: &Snapshot<'_>) -> Option<Duration> {
    let last_load = node.entries.iter().filter_map(|entry| entry.loaded_at).max();
    Some(last_load.max(node.committed_at)? + SETTLE)
}

/// Spends spare memory on parent interpreters and vacant sandboxes, when that does not slow down calls.
pub(super) fn sandboxes(ledger: &Ledger<'_>) -> StartPolicy {
    let node = ledger.node;
    let mut starting = Vec::from_iter(&node.entries);
    starting.retain(|entry| entry.residence == Residence::Loading || ledger.load.contains(&entry.replica));
    // A long download for a reserved replica must not stop all other work.
    let recent = starting
        .iter()
        .filter(|entry| entry.residence == Residence::Waiting || !node.is_hung(entry));
    let is_calm = ledger.turns == 0 && !recent.chain(&ledger.working).any(|entry| entry.is_awaited());

    let room = if node.is_short {
        Memory::ZERO
    } else {
        ledger.account.free()
    };
    let mut spares = ledger.spares.clone();
    let discard = spares.trim(room);
    let may_refill = is_calm && !ledger.has_just_unloaded();
    // The pools may have caused a shortage, so each one halves their room.
    let refill = || spares.refill(Memory::from_bytes(room.bytes().unbounded_shr(node.shortages)));
    StartPolicy {
        forking: forking(ledger, &starting),
        refill: may_refill
            .then(refill)
            .flatten()
            .filter(|pool| is_due(ledger, pool)),
        discard,
        is_calm,
        ..StartPolicy::default()
    }
}

/// Whether the engine and the processor are free to grow `pool`. An empty one cannot wait for a lull.
fn is_due(ledger: &Ledger<'_>, pool: &Pool) -> bool {
    let node = ledger.node;
    if !node.jobs.is_empty() || node.is_checking || node.engine != EngineHealth::Working {
        return false;
    }
    pool.size == 1 || ledger.load.is_empty() && settle_time(node).is_none_or(|at| node.now >= at)
}

/// Returns the `starting` replicas that get a parent interpreter. Parents must not crowd out running work. A popular
/// replica stays loaded, so it gains nothing from one, unless it starts interpreters for a job.
fn forking(ledger: &Ledger<'_>, starting: &[&Entry<'_>]) -> BTreeSet<ReplicaId> {
    let node = ledger.node;
    let parents = ledger
        .working
        .iter()
        .filter_map(|entry| node.sandboxes.parents.get(&entry.replica));
    let margin: Memory = parents.copied().chain([PARENT_MEMORY; 2]).sum();
    if node.is_short || ledger.account.available() < margin {
        return BTreeSet::new();
    }
    let gains = |entry: &&&Entry<'_>| {
        let is_passing = (entry.claim, entry.need) == (Claim::Cached, Need::Call) && !entry.is_popular;
        let mut jobs = node.jobs.iter();
        is_passing || jobs.any(|job| (job.namespace(), job.name()) == (entry.namespace, entry.function))
    };
    starting.iter().filter(gains).map(|entry| entry.replica).collect()
}
