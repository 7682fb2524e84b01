//! Chooses the next replica to unload.

use api::{
    Memory, ReplicaId,
    memory::{EngineHealth, Residence},
};

use super::{Entry, Snapshot, ledger::Ledger, sandbox};

/// A replica without calls that gives up its memory or its sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// The replica.
    pub replica: ReplicaId,
    /// The reason.
    pub cause: Cause,
}

/// The reason to unload a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Another replica or a reservation needs its memory.
    Room,
    /// The kernel is short of memory.
    Shortage,
    /// A called replica in its namespace takes over its sandbox.
    Lend,
    /// Its memory keeps a namespace's last sandbox alive.
    LastSandbox,
    /// A newer version of its function takes over its memory.
    Update,
    /// Its next start gets the current runtime.
    Outdated,
}

impl Cause {
    pub(super) fn of(self, entry: &Entry<'_>) -> Eviction {
        Eviction {
            replica: entry.replica,
            cause: self,
        }
    }
}

/// Chooses a replica if `charge` would exceed the capacity by more than `allowance`.
///
/// Among sandboxes, those go first whose replica could come back in a sibling's, without a new container.
pub(super) fn for_room(ledger: &Ledger<'_>, charge: Memory, allowance: Memory) -> Option<Eviction> {
    if ledger.account.shortfall(charge) <= allowance {
        return None;
    }
    let node = ledger.node;
    let mut oldest = ledger.idle.iter().take_while(|entry| node.can_lend(entry));
    let cheap =
        oldest.find(|entry| node.is_rarely_used(entry) && sandbox::idle_lender(ledger, entry).is_some());
    Some(Cause::Room.of(cheap.or(ledger.idle.first())?))
}

/// Chooses one replica during a shortage. That may be enough, which the next measurement will show.
pub(super) fn for_shortage(ledger: &Ledger<'_>) -> Option<Eviction> {
    if !ledger.node.is_short || ledger.has_just_unloaded() {
        return None;
    }
    let frozen = ledger
        .idle
        .iter()
        .find(|entry| entry.residence == Residence::Frozen)?;
    Some(Cause::Shortage.of(frozen))
}

/// Chooses a replica that is out of use, if the namespaces' last sandboxes lack their `essential` memory. It leaves its
/// own sandbox behind, so it can come back quickly.
pub(super) fn for_last_sandboxes(ledger: &Ledger<'_>, essential: Memory) -> Option<Eviction> {
    if essential <= ledger.account.free() {
        return None;
    }
    let node = ledger.node;
    let stale = ledger
        .idle
        .iter()
        .find(|entry| node.can_lend(entry) && node.is_out_of_use(entry))?;
    Some(Cause::LastSandbox.of(stale))
}

/// Returns the replicas with an outdated runtime that are between two calls.
pub(super) fn outdated<'a>(node: &'a Snapshot<'_>) -> impl Iterator<Item = Eviction> + 'a {
    let entries = node
        .entries
        .iter()
        .filter(|_| node.engine == EngineHealth::Working);
    entries
        .filter(|entry| entry.is_outdated && entry.is_at_rest())
        .map(|entry| Cause::Outdated.of(entry))
}
