//! Adds the nodes' measurements to a draft.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionSpec, Memory, NodeId};

use super::{Draft, PlacementRequest, Reason};
use crate::{
    memory::{Footprint, Peaks, Room},
    placement::{Replica, capacity},
};

impl<'a> Draft<'a> {
    /// Sets the peaks that nodes have measured.
    pub(crate) fn with_peaks(self, peaks: Arc<Peaks>) -> Self {
        Self { peaks, ..self }
    }

    /// Whether any charge on `node` could differ from its request.
    pub(crate) fn is_measured(&self, node: NodeId) -> bool {
        !self.peaks.is_empty() || self.withheld(node) > Memory::ZERO
    }

    fn withheld(&self, node: NodeId) -> Memory {
        let kills = self.memory.get(&node).and_then(|report| report.kills);
        kills.unwrap_or_default().withheld
    }

    /// Returns the room on `node` with its apps, but without replicas.
    pub(crate) fn empty_room(&self, node: NodeId) -> Room<'a> {
        let mut room = Room::new(self.state, node);
        room.withheld = self.withheld(node);
        room
    }

    /// Returns the demands of `replica`, with its peak.
    pub(crate) fn footprint(&self, replica: &'a Replica) -> Footprint<'a> {
        Footprint {
            peak: self.peaks.of(&replica.function, replica.version),
            ..capacity::footprint(self.state, replica)
        }
    }

    /// Returns the demands of a new replica of `spec`, with its peak if it is the version that should be running.
    pub(crate) fn new_footprint<'s>(&self, spec: &'s FunctionSpec) -> Footprint<'s> {
        let function = self
            .peaks
            .has(&spec.name)
            .then(|| self.state.function(&spec.name))
            .flatten();
        let version = function
            .filter(|function| **function.target_spec() == *spec)
            .map(|function| function.target_version());
        Footprint {
            peak: version
                .map(|version| self.peaks.of(&spec.name, version))
                .unwrap_or_default(),
            ..Footprint::of(self.state, spec)
        }
    }

    /// Returns a reason if the memory that replicas really use leaves no room for `replica` on `node`.
    pub(crate) fn overfills(&self, node: NodeId, replica: &Footprint<'_>) -> Option<Reason> {
        let missing = self.room(node).overfill(replica);
        (missing > Memory::ZERO).then(|| Reason::MemoryInUse {
            needed: replica.charge(),
            free: replica.charge().saturating_sub(missing),
        })
    }

    /// Like [`Self::refusals`], for a replica beyond its function's minimum.
    pub(crate) fn refusals_of_extra(&self, request: PlacementRequest<'_>) -> BTreeMap<NodeId, Reason> {
        let footprint = self.new_footprint(request.spec);
        let nodes = self.state.nodes().keys();
        let mut refusals: BTreeMap<_, _> = nodes
            .filter_map(|node| Some((*node, self.overfills(*node, &footprint)?)))
            .collect();
        refusals.extend(self.refusals(request));
        refusals
    }
}
