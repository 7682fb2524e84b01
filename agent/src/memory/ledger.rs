//! The books of one plan. Rules read them, and only the planner changes them.

use api::{
    ReplicaId,
    memory::{MemoryAccount, Residence, tuning::MEASURED_AFTER},
};

use super::{Cause, Claim, Entry, Eviction, Snapshot, admit::Admission, spares::Spares};

/// The node as it will be once the decisions so far have been carried out.
pub(super) struct Ledger<'a> {
    pub(super) node: &'a Snapshot<'a>,
    pub(super) account: MemoryAccount,
    /// The replicas that could be unloaded, least recently used first.
    pub(super) idle: Vec<&'a Entry<'a>>,
    /// The replicas that are being unloaded, apart from those whose sandbox has been promised.
    pub(super) unloading: Vec<&'a Entry<'a>>,
    /// The replicas that hold memory for work in progress, or have been promised it.
    pub(super) working: Vec<&'a Entry<'a>>,
    /// The called replicas for which there is no memory, in the order of their turns.
    pub(super) starved: Vec<&'a Entry<'a>>,
    pub(super) spares: Spares<'a>,
    /// The number of turns that loads have taken.
    pub(super) turns: usize,
    pub(super) evictions: Vec<Eviction>,
    /// The replicas that start now.
    pub(super) load: Vec<ReplicaId>,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(node: &'a Snapshot<'a>) -> Self {
        let in_progress = |residence| {
            let entries = node.entries.iter();
            entries.filter(move |entry| entry.is_cached_and(residence) && !node.is_slow(entry))
        };
        let mut idle: Vec<_> = node.entries.iter().filter(|entry| entry.is_idle()).collect();
        idle.sort_by_key(|entry| entry.last_active());
        let unloading: Vec<_> = in_progress(Residence::Unloading).collect();
        let mut account = node.account();
        account.busy = account
            .busy
            .saturating_sub(super::snapshot::total(&unloading, |_| true));
        Self {
            node,
            account,
            idle,
            unloading,
            working: node.entries.iter().filter(|entry| entry.is_working()).collect(),
            starved: Vec::new(),
            spares: Spares::new(node),
            turns: in_progress(Residence::Loading)
                .filter(|entry| entry.takes_turn())
                .count(),
            evictions: Vec::new(),
            load: Vec::new(),
        }
    }

    /// Whether a replica has made room since about the last measurement of memory.
    pub(super) fn has_just_unloaded(&self) -> bool {
        self.evictions
            .iter()
            .any(|eviction| eviction.cause != Cause::Outdated)
            || self
                .node
                .unloaded_at
                .is_some_and(|at| self.node.now < at + MEASURED_AFTER)
    }

    pub(super) fn evict(&mut self, eviction: Eviction) {
        // An outdated replica with a reservation keeps it.
        if let Some(index) = self
            .idle
            .iter()
            .position(|entry| entry.replica == eviction.replica)
        {
            let entry = self.idle.remove(index);
            self.account.idle = self.account.idle.saturating_sub(entry.charge);
            self.unloading.push(entry);
        }
        self.evictions.push(eviction);
    }

    /// Lets a replica that is still loading be evicted, after the idle ones.
    pub(super) fn give_up(&mut self, entry: &'a Entry<'a>) {
        self.working.retain(|other| other.replica != entry.replica);
        self.account.busy = self.account.busy.saturating_sub(entry.charge);
        self.account.idle = self.account.idle.saturating_add(entry.charge);
        self.idle.push(entry);
    }

    /// Gives `entry` its memory, its turn and a sandbox: that of `lender`, or else a vacant or new one.
    pub(super) fn admit(&mut self, entry: &'a Entry<'a>, lender: Option<ReplicaId>, admission: Admission) {
        match lender {
            Some(lender) => self.unloading.retain(|other| other.replica != lender),
            None => self.spares.take(entry),
        }
        if admission == Admission::Load {
            self.load.push(entry.replica);
        }
        if entry.claim == Claim::Cached {
            self.account.busy = self.account.busy.saturating_add(entry.charge);
            self.working.push(entry);
            self.turns += usize::from(entry.takes_turn());
        }
    }
}
