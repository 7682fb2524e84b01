//! Decides whether a waiting replica may load.

use api::memory::{MemoryAccount, Residence, Wait, tuning::CONCURRENT_LOADS};

use super::{Claim, Entry, Eviction, Need, ledger::Ledger, overdraw, snapshot::total, update};

/// The answer for one waiting replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// It starts now.
    Load,
    /// It has been promised the memory or the sandbox of replicas that are still unloading.
    AfterUnloads,
    Wait(Wait),
}

/// Whether a cached replica fits once the replicas that must give way to it are unloaded.
pub(super) enum Room<'a> {
    Enough,
    /// It fits if these slow loads, which no call waits for, may be given up too.
    Without(Vec<&'a Entry<'a>>),
    /// It takes the place of its old version.
    InsteadOf(Eviction),
    Lacking(Wait),
}

/// Admits a replica with a reservation. It waits for replicas that are stopping, but not for running work.
pub(super) fn reserved(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Admission {
    let mut present = Vec::from_iter(&ledger.node.entries);
    present.retain(|other| other.residence.holds_memory() || ledger.load.contains(&other.replica));
    let started = MemoryAccount {
        reserved: total(&present, |other| other.claim == Claim::Reserved),
        ..ledger.node.account()
    };
    if entry.charge <= started.free() {
        return Admission::Load;
    }
    let is_freeing =
        !ledger.unloading.is_empty() || present.iter().any(|other| other.claim == Claim::Leaving);
    // The leader may overcommit a node during an update. It has not yet made room for a replica that was unloaded when
    // its function stopped being allowed to sleep.
    let has_place = entry.is_new || entry.charge <= started.cache();
    if has_place && !is_freeing {
        Admission::Load
    } else {
        Admission::Wait(Wait::Reservation)
    }
}

pub(super) fn room<'a>(ledger: &Ledger<'a>, entry: &Entry<'_>) -> Room<'a> {
    if let Some(handover) = update::handover(ledger, entry) {
        return handover.map_or_else(Room::Lacking, Room::InsteadOf);
    }
    let account = ledger.account;
    let missing = account
        .shortfall(entry.charge)
        .saturating_sub(overdraw::allowance(ledger, entry));
    let fits = match entry.need {
        Need::Nothing => has_spare_room(ledger, entry),
        // Further attempts must not keep unloading each other, or the replicas for which the last one was given up.
        Need::Trial if entry.loaded_at.is_some() => {
            missing
                <= total(&ledger.idle, |other| {
                    other.need != Need::Trial && ledger.node.is_out_of_use(other)
                })
        }
        Need::Trial | Need::Call => missing <= account.idle,
    };
    if fits {
        return Room::Enough;
    }
    let mut slow = ledger.working.clone();
    slow.retain(|other| can_give_up(ledger, other));
    if entry.need == Need::Call && missing <= account.idle.saturating_add(total(&slow, |_| true)) {
        Room::Without(slow)
    } else {
        Room::Lacking(Wait::Memory)
    }
}

fn can_give_up(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let is_unawaited = entry.is_cached_and(Residence::Loading) && entry.need != Need::Call;
    is_unawaited && ledger.node.is_slow(entry) && !update::is_under_way(ledger.node, entry)
}

/// Whether there is memory that nothing else has a use for.
fn has_spare_room(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let is_contested = !ledger.starved.is_empty() || ledger.has_just_unloaded();
    entry.charge <= ledger.account.free() && !ledger.spares.is_held_back(entry) && !is_contested
}

/// Checks that it is the turn of a cached replica, and otherwise returns what it has to wait for.
pub(super) fn turn(ledger: &Ledger<'_>, entry: &Entry<'_>, room: &Room<'_>) -> Result<(), Wait> {
    // Replicas that nobody waits for leave half of the turns to calls.
    let turns = CONCURRENT_LOADS / if entry.need == Need::Nothing { 2 } else { 1 };
    match room {
        Room::Lacking(wait) => Err(*wait),
        Room::InsteadOf(_) if ledger.turns < turns => Ok(()),
        _ if must_yield(ledger, entry) => Err(Wait::Share),
        _ if ledger.turns >= turns => Err(Wait::Turn),
        _ => Ok(()),
    }
}

/// Whether `entry` must let its namespace's work drain, to make room for a larger replica. That is done for the
/// namespace's own nested calls, and for a namespace that has much less memory.
fn must_yield(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let held = |namespace| total(&ledger.working, |other| other.namespace == namespace);
    let is_larger =
        |other: &&&Entry<'_>| other.charge > entry.charge && other.charge <= ledger.account.cache();
    let mut larger = ledger.starved.iter().filter(is_larger);
    entry.depth == 0
        && larger.any(|other| {
            let is_own_nested_call = other.depth > 0 && other.namespace == entry.namespace;
            is_own_nested_call || held(entry.namespace) > held(other.namespace).saturating_add(other.charge)
        })
}

/// Admits a cached replica for which room has been made. It loads now, unless that room is still occupied.
pub(super) fn cached(ledger: &Ledger<'_>, entry: &Entry<'_>, has_lender: bool) -> Admission {
    let starting = total(&ledger.working, |other| ledger.load.contains(&other.replica));
    let shortfall_now = ledger
        .node
        .account()
        .shortfall(starting.saturating_add(entry.charge));
    if has_lender || shortfall_now > ledger.account.shortfall(entry.charge) {
        Admission::AfterUnloads
    } else {
        Admission::Load
    }
}
