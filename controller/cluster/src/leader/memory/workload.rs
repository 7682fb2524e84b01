//! The parts of the exchange with a node that grow with the number of functions, and are therefore not always sent.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    NodeId, ReplicaId,
    leader::sync::{BRIEF_COUNTERS, FunctionCounters, Orders, ReplicaReport, SyncRequest},
};

use super::LeaderMemory;
use crate::{placement::occupancy::OccupancyRecord, state::State, time::Moment};

/// The average number of functions whose totals a response may carry. Longer lists are sent less often. They matter
/// only for a gateway that fails together with the leader, because the others report their own counts again.
const TOTALS_PER_RESPONSE: usize = 100;

/// The latest report about a node's replicas and calls.
#[derive(Clone, Debug, Default)]
pub(super) struct Workload {
    pub(super) occupancy: OccupancyRecord,
    pub(super) counters: Vec<FunctionCounters>,
    pub(super) replicas: BTreeMap<ReplicaId, ReplicaReport>,
    /// The number of full requests that get no totals.
    totals_pause: usize,
}

impl Workload {
    pub(super) fn update(&mut self, request: &SyncRequest, now: Moment) {
        if request.brief {
            self.update_busy(&request.counters);
        } else {
            self.counters.clone_from(&request.counters);
        }
        if let Some(changed) = &request.changed_replicas {
            self.replicas.extend(changed.clone());
        } else {
            self.occupancy = self.occupancy.after(request, now);
            self.replicas = request.replicas.clone().unwrap_or_default();
        }
    }

    /// Updates the counters from a brief report, which lists only the `busy` functions.
    fn update_busy(&mut self, busy: &[FunctionCounters]) {
        let names: BTreeSet<_> = busy.iter().map(|busy| &busy.function).collect();
        self.counters.retain(|known| !names.contains(&known.function));
        for omitted in &mut self.counters {
            omitted.waiting = 0;
            if busy.len() < BRIEF_COUNTERS {
                omitted.in_flight = 0;
                omitted.replicas.clear();
            }
        }
        self.counters.extend_from_slice(busy);
    }
}

impl LeaderMemory {
    /// Adds the call totals to the response to a full request from the node `to`, if they are due.
    pub(super) fn add_totals(&mut self, orders: &mut Orders, state: &State, to: NodeId) {
        match self.workloads.get_mut(&to) {
            Some(workload) if workload.totals_pause > 0 && orders.power.is_none() => {
                workload.totals_pause -= 1;
                orders.brief = true;
            }
            Some(workload) => {
                orders.totals = self.totals.unsaved(state);
                workload.totals_pause = orders.totals.0.len() / TOTALS_PER_RESPONSE;
            }
            None => orders.totals = self.totals.unsaved(state),
        }
    }
}
