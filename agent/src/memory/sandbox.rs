//! Finds a sandbox for a waiting replica. Recycling one is ten times as fast as creating a container.

use api::{
    ReplicaId,
    memory::{
        Residence, Wait,
        tuning::{CONCURRENT_LOADS, PATIENCE, SETTLE},
    },
};

use super::{Cause, Entry, Eviction, Need, ledger::Ledger};

/// Where a replica's sandbox comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// One is vacant, or is being cleaned.
    Vacant,
    /// An idle replica in the namespace gives up its own.
    Borrow(Eviction),
    /// A working replica in the namespace will probably be idle in a moment.
    AwaitLender,
    /// The engine creates a container.
    Create,
    /// The engine has enough to do. The replica waits without taking memory, which would push out the sandboxes that
    /// other calls could recycle.
    AwaitEngine,
}

impl Source {
    /// Returns the source if it has a sandbox now, and otherwise the reason to wait.
    pub(super) fn or_wait(self) -> Result<Self, Wait> {
        match self {
            Self::AwaitLender => Err(Wait::Lender),
            Self::AwaitEngine => Err(Wait::Container),
            Self::Vacant | Self::Borrow(_) | Self::Create => Ok(self),
        }
    }
}

pub(super) fn find(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Source {
    let has_recycled = ledger.spares.find(entry, Some(entry.namespace)).is_some();
    if has_recycled || leaving_lender(ledger, entry).is_some() {
        return Source::Vacant;
    }
    let has_unused = ledger.spares.find(entry, None).is_some();
    let otherwise = if has_unused {
        Source::Vacant
    } else {
        Source::Create
    };
    if entry.need != Need::Call || entry.kind.is_none() {
        return otherwise;
    }
    let reluctant = || paused_lender(ledger, entry).filter(|_| !has_unused && !entry.is_popular);
    match idle_lender(ledger, entry).or_else(reluctant) {
        None if !has_unused && must_queue(ledger, entry) => Source::AwaitEngine,
        _ if !should_borrow(ledger, entry) => otherwise,
        Some(lender) => Source::Borrow(Cause::Lend.of(lender)),
        None if will_lend_soon(ledger, entry) => Source::AwaitLender,
        None => otherwise,
    }
}

/// Finds the unloading replica whose sandbox `entry` should wait for.
pub(super) fn leaving_lender(ledger: &Ledger<'_>, entry: &Entry<'_>) -> Option<ReplicaId> {
    if entry.need != Need::Call || ledger.spares.find(entry, Some(entry.namespace)).is_some() {
        return None;
    }
    let mut unloading = ledger.unloading.iter();
    Some(
        unloading
            .find(|other| ledger.node.can_lend_to(other, entry))?
            .replica,
    )
}

/// Finds an idle replica whose sandbox `entry` could take over.
pub(super) fn idle_lender<'a>(ledger: &Ledger<'a>, entry: &Entry<'_>) -> Option<&'a Entry<'a>> {
    let node = ledger.node;
    let mut others = ledger
        .idle
        .iter()
        .copied()
        .filter(|other| other.replica != entry.replica);
    others.find(|other| node.can_lend_to(other, entry) && node.is_rarely_used(other))
}

/// Finds a popular replica that has paused. It can take its sandbox back sooner than Docker could create another.
fn paused_lender<'a>(ledger: &Ledger<'a>, entry: &Entry<'_>) -> Option<&'a Entry<'a>> {
    let node = ledger.node;
    let has_paused = |other: &Entry<'_>| other.last_active().is_none_or(|at| node.now >= at + SETTLE);
    ledger
        .idle
        .iter()
        .copied()
        .find(|other| node.can_lend_to(other, entry) && has_paused(other))
}

/// Whether a container for `entry` would be one too many. Namespaces that already have a sandbox get more one at a time,
/// so that a slow node does not slow itself down. Nested calls never queue.
fn must_queue(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let node = ledger.node;
    let mut creating = ledger.spares.creating.clone();
    creating.retain(|other| other.residence != Residence::Loading || !node.is_hung(other));
    let is_second_extra =
        || creating.iter().any(|other| node.has_lender_for(other)) && node.has_lender_for(entry);
    entry.depth == 0 && (creating.len() >= CONCURRENT_LOADS || is_second_extra())
}

/// Whether `entry` should take over the sandbox of another replica in its namespace, rather than an unused one. A popular
/// replica stays loaded, so an unused one is worth more to it.
fn should_borrow(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let spares = &ledger.spares;
    let has_unused = spares.find(entry, None).is_some() && !spares.is_held_back(entry);
    let deserves_it = entry.is_popular || entry.charge <= ledger.account.free();
    ledger.node.is_short || !(has_unused && deserves_it)
}

/// Whether most of the work of possible lenders has only just begun, so that its calls are probably short. The length
/// of the queue must not matter here, because creating containers would slow an overloaded node down further.
fn will_lend_soon(ledger: &Ledger<'_>, entry: &Entry<'_>) -> bool {
    let node = ledger.node;
    let mut work = ledger.working.clone();
    work.retain(|other| other.need == Need::Call && other.is_sibling(entry) && !other.is_popular);
    let slow = work.iter().filter(|other| match other.residence {
        Residence::Waiting => false,
        Residence::Busy => node.has_lasted(other, PATIENCE),
        _ => node.is_slow(other),
    });
    2 * slow.count() < work.len() && node.has_lender_for(entry)
}
