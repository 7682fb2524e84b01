//! Adds the nodes' measurements to a draft.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionSpec, Memory, NodeId, memory::Residence};

use super::{Draft, PlacementRequest, Reason};
use crate::{
    memory::{Footprint, Room},
    nodes::peaks::Peaks,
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
        capacity::measured(self.state, &self.peaks, replica)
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

    /// Whether one more cached `replica` on `node` would unload an image that is in use. Images are slow to load again, so
    /// their calls would pile up and scale them out in turn.
    pub(super) fn displaces_image(&self, node: NodeId, replica: &Footprint<'_>) -> bool {
        let room = self.room(node);
        let residences = self
            .memory
            .get(&node)
            .into_iter()
            .flat_map(|report| &report.residences);
        let in_use = residences
            .filter(|(_, residence)| **residence != Residence::Frozen)
            .filter_map(|(id, _)| {
                let other = self
                    .state
                    .replica(*id)
                    .filter(|other| other.function != *replica.name)?;
                let (footprint, function) = (self.footprint(other), self.state.function(&other.function)?);
                (footprint.may_sleep && function.source.is_none()).then(|| footprint.charge())
            });
        replica.may_sleep && in_use.sum::<Memory>() > room.beside(replica)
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
