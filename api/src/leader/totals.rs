//! Invocation totals of functions, as exchanged between leader and nodes.
//!
//! Each gateway counts from zero when its process begins. The totals record each process separately, so that the same
//! report may come twice, late, or from another node, and nothing is lost or counted twice.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    ids::{FunctionName, NodeId},
    units::Timestamp,
};

/// The number of a node's processes that are recorded separately. A report from a process that has exited may still be
/// in flight, and incarnations have no order. Reports live for seconds, so none arrives three restarts late.
const PROCESSES_KEPT: usize = 3;

/// Stands for all processes of a node that ended before the separately recorded ones.
const EARLIER: u64 = 0;

/// The totals of functions, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Totals(pub BTreeMap<FunctionName, FunctionTotals>);

impl Versioned for Totals {
    const NAME: &'static str = "list of invocation totals";
    const VERSION: u32 = 1;
}

impl Totals {
    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Invocations of one function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionTotals {
    /// When the function was first deployed: a removed function has nothing to do with a later one of the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<Timestamp>,
    /// The part that is no longer known by node. Earlier versions of this program add old counts of nodes to it.
    pub base: u64,
    /// The counts of each node's latest processes, the newest last.
    pub nodes: BTreeMap<NodeId, Vec<Counted>>,
}

/// The count of one process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counted {
    /// The process of the node; 0 for all earlier ones together.
    pub incarnation: u64,
    /// Number of invocations that ended since it began.
    pub total: u64,
}

impl FunctionTotals {
    /// Whether these totals belong to the function first deployed at `created`. Assumed if they have no date.
    pub fn is_since(&self, created: Timestamp) -> bool {
        self.created.is_none_or(|own| own == created)
    }

    /// All invocations ever counted.
    pub fn total(&self) -> u64 {
        let counted = self.nodes.values().flatten();
        counted.fold(self.base, |sum, counted| sum.saturating_add(counted.total))
    }

    /// Merges the count of the process `incarnation` of `node`. A total only grows, so an older report of the same
    /// process changes nothing.
    pub fn observe(&mut self, node: NodeId, incarnation: u64, total: u64) {
        if total == 0 {
            return;
        }
        let processes = self.nodes.entry(node).or_default();
        match find(processes, incarnation) {
            Some(counted) => counted.total = counted.total.max(total),
            None => processes.push(Counted { incarnation, total }),
        }
        shorten(processes);
    }

    /// Merges totals that another node has received, now or earlier.
    pub fn join(&mut self, heard: &Self) {
        // The side with the larger sum of earlier processes is the later one.
        let mut older = heard.nodes.clone();
        let same_base = heard.base == self.base;
        if heard.base > self.base {
            self.base = heard.base;
            std::mem::swap(&mut self.nodes, &mut older);
        }
        for (node, mut processes) in older {
            let ours = self.nodes.entry(node).or_default();
            let same = same_base && earlier(&processes) == earlier(ours);
            if same_base && earlier(&processes) > earlier(ours) {
                std::mem::swap(ours, &mut processes);
            }
            let first = usize::from(earlier(ours) > 0);
            for counted in processes.into_iter().rev() {
                match find(ours, counted.incarnation) {
                    Some(known) => known.total = known.total.max(counted.total),
                    None if same => ours.insert(first, counted),
                    // It is included in that sum.
                    None => {}
                }
            }
            shorten(ours);
        }
        self.nodes.retain(|_, processes| !processes.is_empty());
    }
}

fn find(processes: &mut [Counted], incarnation: u64) -> Option<&mut Counted> {
    processes
        .iter_mut()
        .find(|counted| counted.incarnation == incarnation)
}

/// The sum of the processes that are no longer recorded separately.
fn earlier(processes: &[Counted]) -> u64 {
    let first = processes.first().filter(|first| first.incarnation == EARLIER);
    first.map_or(0, |first| first.total)
}

/// Sums up the oldest processes beyond [`PROCESSES_KEPT`].
fn shorten(processes: &mut Vec<Counted>) {
    while processes.len() > PROCESSES_KEPT + 1 {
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

    fn counted(all: &[(NodeId, u64, u64)]) -> FunctionTotals {
        let mut totals = FunctionTotals::default();
        for (node, incarnation, total) in all {
            totals.observe(*node, *incarnation, *total);
        }
        totals
    }

    #[test]
    fn every_process_counts_once_however_many_there_were() {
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
    fn what_several_heard_is_put_together_and_counted_once() {
        let mut mine = counted(&[(PI, 1, 10), (OTHER, 7, 5)]);
        let theirs = counted(&[(PI, 1, 8), (PI, 2, 3), (OTHER, 7, 6)]);
        for _ in 0..3 {
            mine.join(&theirs);
            assert_eq!(mine.total(), 10 + 3 + 6);
        }
        let mut other_way_round = theirs;
        other_way_round.join(&mine);
        assert_eq!(other_way_round.total(), 19);
    }

    #[test]
    fn processes_that_one_has_added_up_are_not_counted_again() {
        let early: Vec<_> = (1..=4).map(|incarnation| (PI, incarnation, 10)).collect();
        let late: Vec<_> = (1..=9).map(|incarnation| (PI, incarnation, 10)).collect();
        let (early, late) = (counted(&early), counted(&late));
        let (mut one, mut two) = (early.clone(), late.clone());
        one.join(&late);
        two.join(&early);
        assert_eq!((one.total(), two.total()), (90, 90));
        one.observe(PI, 9, 12);
        assert_eq!(one.total(), 92);
    }

    #[test]
    fn what_an_earlier_version_added_up_is_not_counted_again() {
        let old = counted(&[(PI, 1, 10), (PI, 2, 10)]);
        let new = FunctionTotals {
            base: 10,
            ..counted(&[(PI, 2, 11)])
        };
        let (mut one, mut two) = (old.clone(), new.clone());
        one.join(&new);
        two.join(&old);
        assert_eq!((one.total(), two.total()), (21, 21));
    }
}
