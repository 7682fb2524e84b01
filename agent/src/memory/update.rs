//! Finds the memory for an update on a full node, without unloading other functions.
//!
//! The two versions share one charge if their measurements fit in it. Otherwise the old one hands its memory over
//! between two calls, and further calls wait for the new one. It stays placed, so it can come back if the update fails.

use std::collections::BTreeSet;

use api::{
    Memory,
    functions::sandboxes::SANDBOX_MEMORY,
    memory::{Residence, Wait, tuning::HANDOVER},
};

use super::{Cause, Claim, Entry, Eviction, Need, Snapshot, ledger::Ledger, snapshot::total};

/// Whether `new` is an update of `old` that has not failed.
fn succeeds(new: &Entry<'_>, old: &Entry<'_>) -> bool {
    old.is_superseded && !new.has_failed && new.version > old.version && new.is_twin(old)
}

fn predecessors<'a>(node: &'a Snapshot<'a>, new: &Entry<'_>) -> impl Iterator<Item = &'a Entry<'a>> {
    node.entries.iter().filter(move |old| succeeds(new, old))
}

/// Reduces the charge of one replica in each pair of versions that fit in the larger of their charges.
pub(super) fn share_charges(node: &mut Snapshot<'_>) {
    let (entries, mut paired) = (&mut node.entries, BTreeSet::new());
    for old in 0..entries.len() {
        let is_partner = |new: &usize| succeeds(&entries[*new], &entries[old]) && !paired.contains(new);
        let partner = entries[old]
            .is_superseded
            .then(|| (0..entries.len()).rfind(is_partner))
            .flatten();
        let Some(new) = partner.filter(|new| fit_together(&entries[*new], &entries[old])) else {
            continue;
        };
        paired.insert(new);
        let is_charged = |entry: &Entry<'_>| entry.claim == Claim::Reserved || entry.residence.holds_memory();
        let (guest, host) = if is_charged(&entries[new]) {
            (old, new)
        } else {
            (new, old)
        };
        if is_charged(&entries[host]) {
            entries[guest].charge = entries[guest].charge.saturating_sub(entries[host].charge);
        }
    }
}

/// The new version is assumed to need at least as much as the old one, once it has its image.
fn fit_together(new: &Entry<'_>, old: &Entry<'_>) -> bool {
    let both = old.peak.map(|peak| {
        [peak, new.peak.unwrap_or_default().max(peak), SANDBOX_MEMORY]
            .into_iter()
            .sum()
    });
    new.is_fetching || both.is_some_and(|both: Memory| both <= new.charge.max(old.charge))
}

/// Returns the old replica that makes room for `entry`, or the reason to wait for another version. Returns `None` if no
/// other version can help.
pub(super) fn handover(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Option<Result<Eviction, Wait>> {
    let (node, missing) = (ledger.node, ledger.account.shortfall(entry.charge));
    // The callers of a nested call hold memory, and have little time.
    if missing == Memory::ZERO || entry.depth > 0 || entry.need == Need::Nothing {
        return None;
    }
    let mut loaded = ledger
        .working
        .iter()
        .chain(&ledger.idle)
        .filter(|other| other.charge >= missing);
    if loaded.any(|new| succeeds(new, entry) && new.loaded_at.is_none_or(|at| node.now < at + HANDOVER)) {
        return Some(Err(Wait::Successor));
    }
    // One attempt is worth the wait of the old version's calls.
    let makes_room =
        |old: &Entry<'_>| succeeds(entry, old) && old.charge >= missing && entry.loaded_at.is_none();
    if let Some(old) = ledger.idle.iter().find(|old| makes_room(old)) {
        return Some(Ok(Cause::Update.of(old)));
    }
    // The leader drains an old replica that is never idle.
    let will_go =
        |old: &Entry<'_>| old.is_working() || old.claim == Claim::Leaving && old.residence.holds_memory();
    let is_worthwhile =
        !node.is_hung(entry) && node.entries.iter().any(|old| makes_room(old) && will_go(old));
    is_worthwhile.then_some(Err(Wait::Predecessor))
}

/// Whether an old replica has given up its memory since `entry` began to wait. That memory is not for others.
pub(super) fn is_heir(node: &Snapshot<'_>, entry: &Entry<'_>) -> bool {
    let has_left = |old: &Entry<'_>| old.residence == Residence::Unloading || !old.residence.holds_memory();
    entry.loaded_at.is_none()
        && predecessors(node, entry).any(|old| has_left(old) && old.since >= entry.since)
}

/// Whether `entry` is an update that has its image. If calls could cancel its start, it might never finish.
pub(super) fn is_under_way(node: &Snapshot<'_>, entry: &Entry<'_>) -> bool {
    !entry.is_fetching && predecessors(node, entry).next().is_some()
}

/// Returns the charges of the busy old replicas whose successors are already starting, as they are after a download. That
/// excess ends when the old replica is next idle, so no neighbour has to go for it.
pub(super) fn overlap(ledger: &Ledger<'_>) -> Memory {
    let is_replaced = |old: &Entry<'_>| {
        ledger
            .working
            .iter()
            .any(|new| new.residence == Residence::Loading && succeeds(new, old))
    };
    total(&ledger.working, |old| old.is_superseded && is_replaced(old))
}

/// Chooses an old replica if the node exceeds its capacity by more than `allowance`, as it does once two versions no
/// longer fit in one charge.
pub(super) fn evict_old(ledger: &Ledger<'_>, allowance: Memory) -> Option<Eviction> {
    if ledger.account.shortfall(Memory::ZERO) <= allowance {
        return None;
    }
    let mut old = ledger
        .idle
        .iter()
        .filter(|old| old.is_superseded && old.charge > Memory::ZERO);
    let old = old.find(|old| {
        ledger
            .working
            .iter()
            .chain(&ledger.idle)
            .any(|new| succeeds(new, old))
    })?;
    Some(Cause::Update.of(old))
}
