//! Shares the vacant sandboxes among the replicas of one plan, and decides which to remove and which to add.

use std::collections::BTreeSet;

use api::{
    Memory,
    functions::{
        imports::Imports,
        sandboxes::{Pool, SANDBOX_MEMORY},
    },
    memory::{
        Residence,
        tuning::{IN_USE, PARENT_MEMORY},
    },
};

use super::{Claim, Entry, Need, Snapshot, VacantSandbox};

#[derive(Clone)]
pub(super) struct Spares<'a> {
    node: &'a Snapshot<'a>,
    /// The sandboxes that no replica is about to take.
    vacant: Vec<&'a VacantSandbox>,
    /// The cached replicas that have a sandbox, or are about to.
    occupants: Vec<&'a Entry<'a>>,
    /// The called replicas among them that need a new container.
    pub(super) creating: Vec<&'a Entry<'a>>,
}

impl<'a> Spares<'a> {
    pub(super) fn new(node: &'a Snapshot<'a>) -> Self {
        let mut spares = Self {
            node,
            vacant: node.sandboxes.vacant.iter().collect(),
            occupants: Vec::new(),
            creating: Vec::new(),
        };
        for entry in &node.entries {
            if node.sandboxes.occupied.contains_key(&entry.replica) {
                spares.occupants.push(entry);
            } else if entry.residence == Residence::Loading {
                spares.take(entry);
            }
        }
        spares.occupants.retain(|entry| entry.claim != Claim::Reserved);
        spares
    }

    /// Finds a sandbox for `entry` that `namespace` has used, or an unused one.
    pub(super) fn find(&self, entry: &Entry<'_>, namespace: Option<&str>) -> Option<usize> {
        let mut vacant = self.vacant.iter();
        vacant.position(|spare| Some(&spare.kind) == entry.kind && spare.namespace.as_deref() == namespace)
    }

    /// Removes the sandbox that the engine will give to `entry`, if there is one.
    pub(super) fn take(&mut self, entry: &'a Entry<'a>) {
        if let Some(index) = self.find(entry, Some(entry.namespace)).or(self.find(entry, None)) {
            self.vacant.remove(index);
        } else if entry.kind.is_some() && (entry.claim, entry.need) == (Claim::Cached, Need::Call) {
            self.creating.push(entry);
        }
        self.occupants.push(entry);
    }

    fn unused(&self, pool: &Pool) -> impl Iterator<Item = &'a VacantSandbox> {
        let vacant = self.vacant.iter().copied();
        vacant.filter(|spare| spare.kind == pool.kind && spare.namespace.is_none())
    }

    /// Returns the numbers of namespaces and of replicas that are still expected to take a sandbox from `pool`.
    fn awaited(&self, pool: &Pool) -> (usize, usize) {
        let mut occupants = self.occupants.clone();
        occupants.retain(|entry| entry.kind == Some(&pool.kind));
        let mut present: BTreeSet<_> = occupants.iter().map(|entry| entry.namespace).collect();
        let recycled = self
            .vacant
            .iter()
            .filter(|spare| spare.kind == pool.kind && self.is_last(spare));
        present.extend(recycled.filter_map(|spare| spare.namespace.as_deref()));
        let namespaces = usize::from(pool.namespaces).saturating_sub(present.len());
        let replicas = usize::from(pool.expected).saturating_sub(occupants.len());
        (namespaces, replicas.max(namespaces))
    }

    /// Whether `entry` should leave the unused sandboxes to namespaces that have none to recycle. Namespaces are not
    /// spread quite evenly, so a shared node allows for one more than it expects.
    pub(super) fn is_held_back(&self, entry: &Entry<'_>) -> bool {
        self.node.pools.iter().any(|pool| {
            Some(&pool.kind) == entry.kind
                && pool.namespaces > 1
                && self.find(entry, Some(entry.namespace)).is_none()
                && self.occupants.iter().any(|other| other.is_sibling(entry))
                && (1..=self.awaited(pool).0 + 1).contains(&self.unused(pool).count())
        })
    }

    /// Whether `spare` is the only sandbox into which some unloaded replica could return.
    fn is_last(&self, spare: &VacantSandbox) -> bool {
        let suits = |entry: &Entry<'_>| {
            spare.namespace.as_deref() == Some(entry.namespace) && entry.kind == Some(&spare.kind)
        };
        let is_newer = |other: &VacantSandbox| {
            other.vacant_for < spare.vacant_for
                && (&other.namespace, &other.kind) == (&spare.namespace, &spare.kind)
        };
        self.node
            .entries
            .iter()
            .any(|entry| entry.claim == Claim::Cached && suits(entry))
            && !self.occupants.iter().any(|entry| suits(entry))
            && !self.node.sandboxes.vacant.iter().any(is_newer)
    }

    /// Returns the memory of the namespaces' last sandboxes.
    pub(super) fn essential(&self) -> Memory {
        size(self.vacant.iter().copied().filter(|spare| self.is_last(spare)))
    }

    /// Gives up the sandboxes that are not wanted or do not fit in `room`, and returns their keys.
    pub(super) fn trim(&mut self, room: Memory) -> BTreeSet<String> {
        let mut discarded = BTreeSet::new();
        let mut all = std::mem::take(&mut self.vacant);
        all.sort_by_cached_key(|spare| (!self.is_last(spare), spare.vacant_for));
        for spare in all {
            let has_gap =
                |pool: &Pool| pool.kind == spare.kind && self.unused(pool).count() < pool.size.into();
            let is_wanted = match spare.namespace {
                Some(_) => spare.vacant_for < IN_USE || self.is_last(spare),
                None => self.node.pools.iter().any(has_gap),
            };
            self.vacant.push(spare);
            if !is_wanted || size(self.vacant.iter().copied()) > room {
                discarded.extend(self.vacant.pop().map(|spare| spare.key.clone()));
            }
        }
        discarded
    }

    /// Returns the next improvement to the pools, starting with the one that is furthest from serving its namespaces.
    ///
    /// A sandbox is added only if all of them would fit in `room` with a function in each. Otherwise, using some would
    /// push out the rest.
    pub(super) fn refill(&self, room: Memory) -> Option<Pool> {
        let occupied = |spare: &&VacantSandbox| spare.kind.request().saturating_add(spare.parent);
        let room = room.saturating_sub(self.vacant.iter().map(occupied).sum());
        let candidates = self.node.pools.iter().filter_map(|pool| {
            let (unused, (namespaces, replicas)) = (self.unused(pool).count(), self.awaited(pool));
            // The first sandbox is worth having even if no parent interpreter fits.
            let imports = if unused == 0 { Imports::NONE } else { pool.imports };
            let is_prepared = self.unused(pool).all(|spare| spare.imports == imports);
            let is_full = unused >= usize::from(pool.size.saturating_sub(pool.expected)) + replicas;
            let parent = (!imports.is_empty()).then_some(PARENT_MEMORY);
            let needed = parent.into_iter().chain(is_prepared.then(|| pool.kind.request()));
            let is_possible =
                needed.sum::<Memory>() <= room && !self.node.sandboxes.failing.contains(&pool.kind);
            let size = u8::try_from(unused + usize::from(is_prepared)).ok()?;
            let rank = (is_prepared, unused.cast_signed() - namespaces.cast_signed());
            (is_possible && !(is_prepared && is_full)).then(|| {
                (
                    rank,
                    Pool {
                        size,
                        imports,
                        ..pool.clone()
                    },
                )
            })
        });
        candidates.min_by_key(|(rank, _)| *rank).map(|(_, pool)| pool)
    }
}

/// Adds up the memory of vacant sandboxes.
pub(super) fn size<'a>(vacant: impl Iterator<Item = &'a VacantSandbox>) -> Memory {
    vacant.flat_map(|spare| [SANDBOX_MEMORY, spare.parent]).sum()
}
