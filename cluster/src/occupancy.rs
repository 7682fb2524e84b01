//! What the reports of a node say of its memory, beyond the requests of the replicas that the state has there.

use std::{collections::BTreeMap, time::Duration};

use api::{Memory, NodeId, ReplicaId, sync::SyncRequest};

use crate::{
    capacity::{self, Amounts},
    liveness::Moment,
    state::State,
};

/// After so long, a node's free memory tells of a new replica: it is measured every three seconds, and reported every second.
const MEASURED: Duration = Duration::from_secs(5);

/// The memory of one node, as it last reported.
#[derive(Clone, Debug, Default)]
pub struct Occupancy {
    /// What its programs leave.
    pub(crate) available: Memory,
    /// The requests of replicas that are too new to show in that.
    pub(crate) unmeasured: Memory,
    /// The requests of replicas that were replaced while it was away, and have not ended yet.
    pub(crate) strays: Amounts,
}

/// Follows the reports of one start of a node's program.
#[derive(Clone, Debug, Default)]
pub(crate) struct OccupancyRecord {
    available: Memory,
    strays: Amounts,
    replicas: BTreeMap<ReplicaId, Occupant>,
}

/// A replica that is placed on the node, or still runs there.
#[derive(Clone, Copy, Debug)]
struct Occupant {
    request: Amounts,
    first_report: Moment,
    is_measured: bool,
}

impl OccupancyRecord {
    pub(crate) fn after(&self, state: &State, node: NodeId, report: &SyncRequest, now: Moment) -> Self {
        let reported = report.replicas.iter().flatten();
        let strays = reported.filter(|(id, _)| !state.replicas().contains_key(id));
        let strays = strays.filter_map(|(id, stray)| match self.replicas.get(id) {
            Some(known) => Some((*id, known.request)),
            None => Some((*id, capacity::request(&state.function(&stray.function)?.spec))),
        });
        let placed = state
            .replicas_on(node)
            .map(|(id, replica)| (id, capacity::request_of(replica)));
        let occupant = |(id, request)| {
            let first_report = self.replicas.get(&id).map_or(now, |known| known.first_report);
            let is_measured = now.since(first_report) >= MEASURED;
            (
                id,
                Occupant {
                    request,
                    first_report,
                    is_measured,
                },
            )
        };
        Self {
            available: report.vitals.memory_available,
            replicas: placed.chain(strays.clone()).map(occupant).collect(),
            strays: strays.fold(Amounts::default(), |sum, (_, request)| sum.plus(request)),
        }
    }
}

/// The occupancy of the nodes that have reported.
pub(crate) fn occupancy(
    state: &State,
    records: &BTreeMap<NodeId, &OccupancyRecord>,
) -> BTreeMap<NodeId, Occupancy> {
    let reported = |record: &OccupancyRecord| Occupancy {
        available: record.available,
        unmeasured: Memory::default(),
        strays: record.strays,
    };
    let mut nodes: BTreeMap<_, _> = records
        .iter()
        .map(|(id, record)| (*id, reported(record)))
        .collect();
    for (id, replica) in state.replicas() {
        let known = records
            .get(&replica.node)
            .and_then(|record| record.replicas.get(id));
        if !known.is_some_and(|known| known.is_measured)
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
        Action, LeaderMemory,
        testing::{World, bramble, moment, pi, report},
    };

    fn env(mib: u32) -> String {
        format!(r#"env,"requests":{{"memory":"{mib}Mi"}}"#)
    }

    /// How many replicas the leader places and drains after this report of Pi 1.
    fn changes(world: &World, memory: &mut LeaderMemory, report: &SyncRequest, ms: u64) -> (usize, usize) {
        memory.record_report(&world.state, pi(1), report, moment(ms));
        let mut actions = memory.pass(&world.state, pi(1), moment(ms)).into_iter();
        let assigned = actions.find_map(|action| match action {
            Action::Assign { place, drain, .. } => Some((place.len(), drain.len())),
            _ => None,
        });
        assigned.unwrap_or_default()
    }

    #[test]
    fn a_node_that_returns_gets_no_replicas_in_the_room_that_its_old_ones_still_take() {
        let world = bramble().node(1, 100).deployed(&env(64)).settled();
        let before = report(&world.state, 1);
        let world = world.down(1).node(2, 100).settled().up(1).scaled("env", 2);
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        assert_eq!(changes(&world, &mut memory, &before, 0), (0, 0));
        assert_eq!(
            changes(&world, &mut memory, &report(&world.state, 1), 1000),
            (1, 0)
        );
    }

    #[test]
    fn an_update_counts_on_free_memory_only_once_that_tells_of_the_newest_replicas() {
        for (later_mib, then) in [(120, (1, 0)), (56, (0, 1))] {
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
            assert_eq!(changes(&world, &mut memory, &report, 5000), then);
        }
    }
}
