//! Decides the order in which waiting replicas load.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use api::{Memory, memory::Residence};

use super::{Claim, Entry, Need, Snapshot, update};

/// A waiting replica's place in the queue. The lowest goes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    /// An update goes first if its old version has made room for it.
    is_heir: Reverse<bool>,
    need: Need,
    /// Nested calls go first, because their callers hold memory in the meantime.
    is_outer: bool,
    /// The replica's place within its namespace, so that each namespace loads one replica per round.
    round: usize,
    namespace_loaded_at: Option<Duration>,
    since: Duration,
}

/// Returns the waiting replicas of the cache, in the order of their turns.
pub(super) fn queue<'a>(node: &'a Snapshot<'a>, available: Memory) -> Vec<&'a Entry<'a>> {
    let cached = || node.entries.iter().filter(|entry| entry.claim == Claim::Cached);
    let mut waiting: Vec<_> = cached()
        .filter(|entry| entry.residence == Residence::Waiting)
        .collect();
    waiting.sort_by_key(|entry| (entry.need, Reverse(entry.depth), entry.since));

    let mut namespaces = BTreeMap::new();
    let mut turns = Vec::new();
    for entry in waiting {
        let (round, loaded_at) = namespaces.entry(entry.namespace).or_insert_with(|| {
            let siblings = cached().filter(|other| other.namespace == entry.namespace);
            (0, siblings.filter_map(|other| other.loaded_at).max())
        });
        let turn = Turn {
            is_heir: Reverse(update::is_heir(node, entry)),
            need: entry.need,
            is_outer: entry.depth == 0,
            round: *round,
            namespace_loaded_at: *loaded_at,
            since: entry.since,
        };
        turns.push((turn, entry));
        // A replica that has no room does not use up its namespace's turn.
        *round += usize::from(entry.depth > 0 || entry.charge <= available);
    }
    turns.sort_by(|(one, _), (other, _)| one.cmp(other));
    turns.into_iter().map(|(_, entry)| entry).collect()
}
