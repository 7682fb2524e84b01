//! Invocation totals of functions, as exchanged between leader and nodes.
//!
//! Each gateway counts from zero when its process starts. The totals record each process separately, so a report can
//! arrive twice, late or via another node without anything being lost or counted twice.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    ids::{FunctionName, NodeId},
    units::Timestamp,
};

/// How many of a node's most recent processes keep separate counts. Several are needed, because a report may arrive
/// after its process has exited, and incarnation ids do not show which process is newer. Reports are delayed by seconds
/// at most, so none arrives three restarts late.
const MAX_PROCESSES: usize = 3;

/// The reserved incarnation id of the entry that sums the counts of a node's older processes.
const EARLIER: u64 = 0;

/// The invocation totals, by function name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Totals(pub BTreeMap<FunctionName, FunctionTotals>);

impl Versioned for Totals {
    const NAME: &'static str = "list of invocation totals";
    const VERSION: u32 = 1;
}

impl Totals {
    /// Whether there are no totals.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Invocations of one function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionTotals {
    /// When the function was first deployed. This distinguishes it from a removed function with the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<Timestamp>,
    /// Invocations that are not attributed to a node. Of two copies of the totals, the one with more is the later.
    pub base: u64,
    /// The counts of each node's latest processes, the newest last.
    pub nodes: BTreeMap<NodeId, Vec<ProcessCount>>,
}

/// The invocation count of one process on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessCount {
    /// Identifies the process. 0 stands for the sum of all older processes.
    pub incarnation: u64,
    /// Number of invocations finished since the process started.
    pub total: u64,
}

impl FunctionTotals {
    /// Whether these totals belong to the function first deployed at `created`. True if they have no deployment time.
    pub fn is_since(&self, created: Timestamp) -> bool {
        self.created.is_none_or(|own| own == created)
    }

    /// Returns the total number of invocations.
    pub fn total(&self) -> u64 {
        let process = self.nodes.values().flatten();
        process.fold(self.base, |sum, process| sum.saturating_add(process.total))
    }

    /// Records the invocation count of one process on `node`, identified by `incarnation`. Counts only grow, so an
    /// outdated report from the same process changes nothing.
    pub fn observe(&mut self, node: NodeId, incarnation: u64, total: u64) {
        if total == 0 {
            return;
        }
        let processes = self.nodes.entry(node).or_default();
        match find(processes, incarnation) {
            Some(process) => process.total = process.total.max(total),
            None => processes.push(ProcessCount { incarnation, total }),
        }
        compact(processes);
    }

    /// Merges another node's copy of the totals, which may be out of date.
    pub fn merge(&mut self, other: &Self) {
        // Of `self` and `other`, the more recent is the one that has summed more invocations from older processes.
        let mut older = other.nodes.clone();
        let same_base = other.base == self.base;
        if other.base > self.base {
            self.base = other.base;
            std::mem::swap(&mut self.nodes, &mut older);
        }
        for (node, mut processes) in older {
            let merged = self.nodes.entry(node).or_default();
            let same_sum = same_base && earlier_total(&processes) == earlier_total(merged);
            if same_base && earlier_total(&processes) > earlier_total(merged) {
                std::mem::swap(merged, &mut processes);
            }
            let first = usize::from(earlier_total(merged) > 0);
            for process in processes.into_iter().rev() {
                match find(merged, process.incarnation) {
                    Some(known) => known.total = known.total.max(process.total),
                    None if same_sum => merged.insert(first, process),
                    // This process's count is already included in the sum for older processes.
                    None => {}
                }
            }
            compact(merged);
        }
        self.nodes.retain(|_, processes| !processes.is_empty());
    }
}

fn find(processes: &mut [ProcessCount], incarnation: u64) -> Option<&mut ProcessCount> {
    processes
        .iter_mut()
        .find(|process| process.incarnation == incarnation)
}

/// Returns the sum for the processes that are no longer recorded separately.
fn earlier_total(processes: &[ProcessCount]) -> u64 {
    let first = processes.first().filter(|first| first.incarnation == EARLIER);
    first.map_or(0, |first| first.total)
}

/// Keeps the counts of the newest [`MAX_PROCESSES`] processes, and sums the older counts into one entry.
fn compact(processes: &mut Vec<ProcessCount>) {
    while processes.len() > MAX_PROCESSES + 1 {
        let second = processes.remove(1);
        let first = &mut processes[0];
        first.total = first.total.saturating_add(second.total);
        first.incarnation = EARLIER;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PI: NodeId = NodeId::from_number(1);
    const OTHER: NodeId = NodeId::from_number(2);

    fn totals_from(reports: &[(NodeId, u64, u64)]) -> FunctionTotals {
        let mut totals = FunctionTotals::default();
        for (node, incarnation, total) in reports {
            totals.observe(*node, *incarnation, *total);
        }
        totals
    }

    #[test]
    fn each_process_is_counted_once_across_many_restarts() {
        let mut totals = FunctionTotals::default();
        for incarnation in 1..=100 {
            totals.observe(PI, incarnation, 5);
            totals.observe(PI, incarnation, 10);
            totals.observe(PI, incarnation, 7);
        }
        assert_eq!(totals.total(), 1_000);
        assert!(totals.nodes[&PI].len() <= 4);
    }

    #[test]
    fn merging_totals_never_counts_an_invocation_twice() {
        let mut local = totals_from(&[(PI, 1, 10), (OTHER, 7, 5)]);
        let remote = totals_from(&[(PI, 1, 8), (PI, 2, 3), (OTHER, 7, 6)]);
        for _ in 0..3 {
            local.merge(&remote);
            assert_eq!(local.total(), 10 + 3 + 6);
        }
        let mut reversed = remote;
        reversed.merge(&local);
        assert_eq!(reversed.total(), 19);
    }

    #[test]
    fn merged_totals_stay_correct_after_many_restarts() {
        let early: Vec<_> = (1..=4).map(|incarnation| (PI, incarnation, 10)).collect();
        let late: Vec<_> = (1..=9).map(|incarnation| (PI, incarnation, 10)).collect();
        let (early, late) = (totals_from(&early), totals_from(&late));
        let (mut one, mut two) = (early.clone(), late.clone());
        one.merge(&late);
        two.merge(&early);
        assert_eq!((one.total(), two.total()), (90, 90));
        one.observe(PI, 9, 12);
        assert_eq!(one.total(), 92);
    }

    #[test]
    fn counts_that_moved_to_the_base_are_not_counted_twice() {
        let old = totals_from(&[(PI, 1, 10), (PI, 2, 10)]);
        let new = FunctionTotals {
            base: 10,
            ..totals_from(&[(PI, 2, 11)])
        };
        let (mut one, mut two) = (old.clone(), new.clone());
        one.merge(&new);
        two.merge(&old);
        assert_eq!((one.total(), two.total()), (21, 21));
    }
}
