//! Derives from a replica's [`Wait`] what its calls and the leader are told.

use api::memory::{EngineHealth, Obstacle, Residence, Wait, tuning::PATIENCE};

use super::{Claim, Entry, Need, Snapshot, ledger::Ledger};

/// Whether a new replica is reported as ready without loading, so that its calls wait on this node. Their depth, and so
/// their place in the queue, is known only once they are here.
pub(super) fn is_deferred(entry: &Entry<'_>, wait: Wait) -> bool {
    let helps = match wait {
        Wait::Memory | Wait::Share | Wait::Callers => entry.need != Need::Trial,
        Wait::Turn | Wait::Container => entry.need == Need::Call,
        _ => false,
    };
    entry.is_new && entry.claim == Claim::Cached && helps
}

/// Returns the reason why `entry` is not running, given the answer to its request to load, if it made one.
pub(super) fn reason(node: &Snapshot<'_>, entry: &Entry<'_>, answer: Option<Wait>) -> Option<Wait> {
    match node.engine {
        _ if !entry.is_awaited() => answer,
        EngineHealth::Working => answer.or(Some(Wait::Start)),
        EngineHealth::Late | EngineHealth::Down => Some(Wait::Engine),
    }
}

/// Whether `entry` has waited long enough to need the leader's help.
pub(super) fn is_blocked(ledger: &Ledger<'_>, entry: &Entry<'_>, wait: Wait) -> bool {
    let node = ledger.node;
    if wait == Wait::Predecessor {
        return node.is_slow(entry);
    }
    if !entry.is_awaited() {
        return false;
    }
    if wait.obstacle() != Obstacle::Starts {
        return node.has_lasted(entry, PATIENCE);
    }
    // An engine can answer pings while its steps hang. A first load may be a download, so it never moves.
    let may_hang = match entry.residence {
        Residence::Loading | Residence::Unloading => entry.used_at.is_some(),
        Residence::Waiting => {
            let mut creating = ledger.spares.creating.iter();
            wait != Wait::Start
                && creating.any(|other| other.residence == Residence::Loading && node.is_hung(other))
        }
        _ => false,
    };
    may_hang && node.is_hung(entry)
}
