//! Tracks the memory that each node reports as available, and the replicas that started too recently to be included in
//! that report.
//!
//! Obsolete replicas on a node that comes back online are not tracked, because the node's agent stops them before
//! starting new ones.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Memory, NodeId, ReplicaId,
    leader::sync::{Phase, SyncRequest},
};

use crate::{state::State, time::Moment};

/// The delay until a node's reported free memory reflects a new replica. Nodes measure their memory every three seconds
/// and report every second.
const MEASUREMENT_DELAY: Duration = Duration::from_secs(5);

/// A node's memory use, according to its last report.
#[derive(Clone, Debug, Default)]
pub struct Occupancy {
    /// The node's available memory.
    pub(crate) available: Memory,
    /// The memory requested by replicas that are too new to be reflected in `available`.
    pub(crate) unmeasured: Memory,
}

/// Tracks the reports from one run of a node's process.
#[derive(Clone, Debug, Default)]
pub(crate) struct OccupancyRecord {
    available: Memory,
    reported: Moment,
    /// When each replica was first reported as started. Before that, a replica may be waiting for its image or for free
    /// memory.
    started: BTreeMap<ReplicaId, Moment>,
}

impl OccupancyRecord {
    pub(crate) fn after(&self, report: &SyncRequest, now: Moment) -> Self {
        let replicas = report.replicas.iter().flatten();
        let started = replicas.filter(|(_, replica)| replica.phase != Phase::Starting);
        let since = |id: &ReplicaId| self.started.get(id).copied().unwrap_or(now);
        Self {
            available: report.vitals.memory_available,
            reported: now,
            started: started.map(|(id, _)| (*id, since(id))).collect(),
        }
    }

    fn is_measured(&self, replica: ReplicaId) -> bool {
        let started = self.started.get(&replica);
        started.is_some_and(|started| self.reported.since(*started) >= MEASUREMENT_DELAY)
    }
}

/// Returns the memory use of each node that has reported.
pub(crate) fn occupancy(
    state: &State,
    records: &BTreeMap<NodeId, &OccupancyRecord>,
) -> BTreeMap<NodeId, Occupancy> {
    let reported = |record: &OccupancyRecord| Occupancy {
        available: record.available,
        unmeasured: Memory::default(),
    };
    let mut nodes: BTreeMap<_, _> = records
        .iter()
        .map(|(id, record)| (*id, reported(record)))
        .collect();
    for (id, replica) in state.replicas() {
        let record = records.get(&replica.node);
        if !record.is_some_and(|record| record.is_measured(*id))
            && let Some(node) = nodes.get_mut(&replica.node)
        {
            node.unmeasured = node.unmeasured.saturating_add(replica.memory);
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Action, LeaderMemory, PlacementAction,
        testing::{World, bramble, moment, pi, report},
    };

    fn env(mib: u32) -> String {
        format!(r#"env,"requests":{{"memory":"{mib}Mi"}}"#)
    }

    /// Returns how many replicas the leader places and drains after this report from Pi 1.
    fn changes(world: &World, memory: &mut LeaderMemory, report: &SyncRequest, ms: u64) -> (usize, usize) {
        memory.record_report(&world.state, pi(1), report, moment(ms));
        let mut actions = memory.pass(&world.state, pi(1), moment(ms)).into_iter();
        let assigned = actions.find_map(|action| match action {
            Action::Placement(PlacementAction::Assign { place, drain, .. }) => {
                Some((place.len(), drain.len()))
            }
            _ => None,
        });
        assigned.unwrap_or_default()
    }

    #[test]
    fn starting_replica_is_assumed_to_use_its_requested_memory() {
        let world = bramble()
            .node(1, 100)
            .deployed(&env(64))
            .settled()
            .deployed(&env(70));
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let mut ready = report(&world.state, 1);
        ready.vitals.memory_available = Memory::from_mib(120);
        let mut starting = ready.clone();
        for replica in starting.replicas.iter_mut().flat_map(BTreeMap::values_mut) {
            replica.phase = Phase::Starting;
        }
        for (report, ms) in [(&starting, 0), (&starting, 9000), (&ready, 10_000)] {
            assert_eq!(changes(&world, &mut memory, report, ms), (0, 0), "{ms}");
        }
        assert_eq!(changes(&world, &mut memory, &ready, 15_000), (1, 0));
    }

    #[test]
    fn update_waits_until_reported_memory_reflects_the_newest_replicas() {
        for (later_mib, expected) in [(120, (1, 0)), (56, (0, 1))] {
            let world = bramble()
                .node(1, 100)
                .deployed(&env(64))
                .settled()
                .deployed(&env(70));
            let mut memory = LeaderMemory::new(&world.state, moment(0));
            let mut report = report(&world.state, 1);
            report.vitals.memory_available = Memory::from_mib(120);
            assert_eq!(changes(&world, &mut memory, &report, 0), (0, 0));
            report.vitals.memory_available = Memory::from_mib(later_mib);
            assert_eq!(changes(&world, &mut memory, &report, 5000), expected);
        }
    }
}
