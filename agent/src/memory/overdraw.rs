//! Decides how far a replica may exceed the capacity, and which nested call fails if that is not enough.

use std::time::Duration;

use api::{
    Memory, ReplicaId,
    functions::sandboxes::SANDBOX_MEMORY,
    memory::{Residence, tuning::MEASURED_AFTER},
};

use super::{Claim, Entry, ledger::Ledger};

/// Returns the amount by which loading `entry` may exceed the capacity.
pub(super) fn allowance(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Memory {
    if entry.charge > ledger.account.cache() {
        return Memory::ZERO;
    }
    for_nested_call(ledger, entry)
        .max(for_update(ledger, entry))
        .max(for_endless_wait(ledger, entry))
}

/// Returns the excess that need not be given back yet, because its callers may make more nested calls.
pub(super) fn tolerated(ledger: &Ledger<'_>) -> Memory {
    if ledger.working.iter().any(|entry| entry.is_calling) {
        ledger.account.nested_allowance()
    } else {
        Memory::ZERO
    }
}

/// Callers cannot free their memory before a nested call has run. They lend it what they are charged but do not use.
///
/// A part is kept for other namespaces, and a part for the deepest call, so that some chain can always continue.
fn for_nested_call(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Memory {
    if entry.depth == 0 {
        return Memory::ZERO;
    }
    let callers = ledger
        .working
        .iter()
        .filter(|other| other.is_calling && !ledger.node.is_short);
    let unused = callers.filter_map(|caller| {
        Some(
            caller
                .charge
                .saturating_sub(caller.measured?.saturating_add(SANDBOX_MEMORY)),
        )
    });
    let whole = ledger.account.nested_allowance().saturating_add(unused.sum());
    let rivals = ledger.working.iter().filter(|other| other.depth >= entry.depth);
    let quarters = rivals
        .map(|other| if other.namespace == entry.namespace { 2 } else { 3 })
        .min();
    Memory::from_bytes(whole.bytes() / 4 * quarters.unwrap_or(4))
}

/// Two versions that exceed the cache together may still run together. Otherwise, steady calls would prevent an update,
/// and a version that never gets ready would block the old one.
fn for_update(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Memory {
    match ledger.working.iter().find(|other| other.is_twin(entry)) {
        Some(twin) if twin.claim == Claim::Cached => {
            let both = twin.charge.saturating_add(entry.charge);
            both.saturating_sub(ledger.account.cache())
        }
        _ => Memory::ZERO,
    }
}

/// A measurement must not keep a function from running at all. If no memory has changed hands for a long time, one called
/// replica loads on its request.
fn for_endless_wait(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Memory {
    let node = ledger.node;
    let is_same = |other: &Entry<'_>| (other.namespace, other.function) == (entry.namespace, entry.function);
    let is_stalled = || {
        ledger
            .working
            .iter()
            .all(|other| other.residence == Residence::Busy && node.is_hung(other) && !is_same(other))
    };
    let is_first = ledger.account.shortfall(Memory::ZERO) == Memory::ZERO;
    if entry.is_awaited() && node.is_hung(entry) && is_first && is_stalled() {
        entry.overuse
    } else {
        Memory::ZERO
    }
}

/// Every working replica is waiting for a nested call, and one of those has no memory.
pub(super) struct Deadlock {
    /// The replica whose calls fail, so that their callers free their memory.
    pub(super) victim: ReplicaId,
    /// When that happens, unless some work begins or ends first.
    pub(super) deadline: Duration,
}

pub(super) fn deadlock(ledger: &Ledger<'_>) -> Option<Deadlock> {
    let nested = ledger.starved.iter().rfind(|entry| entry.depth > 0)?;
    let entries = &ledger.node.entries;
    let mut busy = entries.iter().filter(|entry| entry.residence == Residence::Busy);
    let is_answering = busy.any(|entry| entry.depth > 0 && !entry.is_calling);
    if is_answering || ledger.working.iter().any(|entry| !entry.is_calling) {
        return None;
    }
    let progress = entries.iter().filter_map(|entry| match entry.residence {
        Residence::Busy => Some(entry.since),
        _ => entry.used_at,
    });
    Some(Deadlock {
        victim: nested.replica,
        deadline: progress.fold(nested.since, Duration::max) + MEASURED_AFTER,
    })
}
