//! Chooses among the nodes that can take a replica.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

use api::{
    Memory, NodeId,
    functions::sandboxes::SandboxKind,
    memory::{
        EngineHealth,
        tuning::{CONCURRENT_LOADS, PLACEMENTS_IN_FLOOD},
    },
};

use super::{Draft, PlacementRequest, Reason};
use crate::{
    functions::Function,
    memory::{Affinity, Footprint, sleeping_requests},
    nodes::NodePhase,
    placement::Placement,
};

/// The occasion for placing a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The function lacks a replica.
    Missing,
    /// A call is waiting, so nodes that can load the replica now are preferred.
    Called,
    /// A call is waiting on another node, or that node is crowded, so only a node that can load the replica now is of use.
    Blocked,
    /// The replica evens out the nodes.
    Rebalancing,
}

/// The preferences among nodes, most important first. The lowest rank is the best.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether the memory that replicas really use leaves no room. Only a function's minimum may go there.
    overfills: bool,
    is_late: bool,
    delays_call: bool,
    /// Only the node with the old version tests a cached replica before reporting it as ready.
    leaves_predecessor: bool,
    /// Whether a further replica would unload an image that is in use.
    displaces_image: bool,
    /// The number of the function's replicas on the node.
    count: u32,
    /// Whether a reservation would overcommit the node until running work ends.
    overcommits: bool,
    affinity: Option<(bool, bool, usize)>,
    /// The memory that would be left with all replicas loaded.
    free: Reverse<Memory>,
    /// The load, if the replicas would have to take turns.
    overload: Option<u64>,
    node: NodeId,
}

/// The nodes that have not been tried yet for a function's next replica.
struct Ranking<'r> {
    request: PlacementRequest<'r>,
    footprint: Footprint<'r>,
    occasion: Occasion,
    has_replica: bool,
    predecessor: Option<NodeId>,
    /// Whether the function has a replica on a node that may still be starting. It then joins no queue elsewhere,
    /// or the first Pi to start after a power cut would have to create every container.
    may_return: bool,
    /// Set if the replica should stay with its namespace.
    affinity: Option<Affinity>,
    nodes: BinaryHeap<Reverse<Rank>>,
}

impl<'r> Ranking<'r> {
    fn new(
        draft: &Draft<'_>,
        request: PlacementRequest<'r>,
        counts: &BTreeMap<NodeId, u32>,
        occasion: Occasion,
    ) -> Self {
        let footprint = draft.new_footprint(request.spec);
        let is_absent = |id: NodeId| {
            draft.engine(id) != EngineHealth::Working
                || draft
                    .state
                    .node(id)
                    .is_some_and(|node| node.phase == NodePhase::Down)
        };
        let mut replicas = draft.state.replicas_of(&request.spec.name);
        let may_return = draft.nodes_booting
            && replicas.any(|(_, replica)| !replica.is_draining() && is_absent(replica.node));
        let mut ranking = Self {
            request,
            footprint,
            occasion,
            has_replica: counts.values().any(|count| *count > 0),
            predecessor: None,
            may_return,
            affinity: None,
            nodes: BinaryHeap::new(),
        };
        let nodes = || draft.state.nodes().keys().copied();
        if footprint.may_sleep && occasion != Occasion::Rebalancing && counts.values().sum::<u32>() <= 1 {
            ranking.predecessor = counts
                .keys()
                .copied()
                .find(|node| draft.replaces(*node, request.spec));
            ranking.affinity = SandboxKind::of(request.spec, None).map(|_| {
                let suitable = nodes().filter(|node| draft.refusal(*node, request, &footprint).is_none());
                let rooms: Vec<_> = suitable.map(|node| draft.room(node)).collect();
                let requests = draft
                    .sleeping_requests
                    .get_or_init(|| sleeping_requests(draft.state));
                Affinity::new(&footprint, &rooms, requests)
            });
        }
        for node in nodes() {
            ranking.push(draft, node, counts.get(&node).copied().unwrap_or(0));
        }
        ranking
    }

    fn push(&mut self, draft: &Draft<'_>, node: NodeId, count: u32) {
        let room = draft.room(node);
        let is_cached = self.footprint.may_sleep;
        let memory = self.footprint.charge();
        let is_busy = memory > room.available();
        let is_late = draft.engine(node) != EngineHealth::Working;
        let is_useless = match self.occasion {
            _ if self.may_return && is_cached && room.backlog >= CONCURRENT_LOADS => true,
            Occasion::Missing | Occasion::Called => false,
            Occasion::Blocked => {
                is_late
                    || is_busy
                    || room.backlog >= PLACEMENTS_IN_FLOOD
                    || draft.blocks(node, self.footprint.name)
            }
            Occasion::Rebalancing => is_late,
        };
        if !is_useless {
            self.nodes.push(Reverse(Rank {
                overfills: draft.overfills(node, &self.footprint).is_some(),
                is_late,
                delays_call: is_busy && self.occasion == Occasion::Called,
                leaves_predecessor: !is_cached || is_busy || self.predecessor != Some(node),
                displaces_image: self.has_replica && draft.displaces_image(node, &self.footprint),
                count,
                overcommits: is_busy && !is_cached,
                affinity: self
                    .affinity
                    .as_ref()
                    .map(|affinity| affinity.rate(&self.footprint, room)),
                free: Reverse(room.charges().free().saturating_sub(memory)),
                overload: (memory > room.charges().free()).then(|| room.load(memory)),
                node,
            }));
        }
    }

    /// Removes nodes until one can take the replica. Measurements cannot refuse an `is_essential` one.
    fn pop(&mut self, draft: &Draft<'_>, is_essential: bool) -> Option<Rank> {
        loop {
            let Reverse(rank) = self
                .nodes
                .pop()
                .filter(|rank| is_essential || !rank.0.overfills)?;
            if draft.refusal(rank.node, self.request, &self.footprint).is_none() {
                self.predecessor = None;
                return Some(rank);
            }
        }
    }
}

/// Whether one more replica than `counts` is part of the function's minimum.
fn is_essential(request: PlacementRequest<'_>, counts: &BTreeMap<NodeId, u32>) -> bool {
    counts.values().sum::<u32>() < request.spec.scale_min().unwrap_or(1).max(1)
}

impl<'a> Draft<'a> {
    /// Chooses the node on which to scale a function out. `counts` is the number of the function's replicas on each node. Ties go
    /// to the lowest id, so the result is deterministic.
    ///
    /// # Errors
    /// If no node is suitable, returns each node's reason for rejecting the replica.
    pub fn schedule(
        &self,
        request: PlacementRequest<'_>,
        counts: &BTreeMap<NodeId, u32>,
    ) -> Result<NodeId, BTreeMap<NodeId, Reason>> {
        let best =
            Ranking::new(self, request, counts, Occasion::Missing).pop(self, is_essential(request, counts));
        best.filter(|rank| !rank.displaces_image)
            .map(|rank| rank.node)
            .ok_or_else(|| self.refusals_of_extra(request))
    }

    /// Chooses the node for one more replica.
    pub(crate) fn best_node(
        &self,
        request: PlacementRequest<'_>,
        counts: &BTreeMap<NodeId, u32>,
        occasion: Occasion,
    ) -> Option<NodeId> {
        Some(
            Ranking::new(self, request, counts, occasion)
                .pop(self, is_essential(request, counts))?
                .node,
        )
    }

    /// Adds up to `number` replicas, and ranks the nodes only once. The first `essential` ones are part of the function's
    /// minimum.
    pub(crate) fn place(
        &mut self,
        function: &'a Function,
        counts: &BTreeMap<NodeId, u32>,
        number: usize,
        essential: usize,
        occasion: Occasion,
    ) -> Vec<Placement> {
        let mut ranking = Ranking::new(self, PlacementRequest::of(function), counts, occasion);
        let mut placed = Vec::new();
        while placed.len() < number
            && let Some(rank) = ranking.pop(self, placed.len() < essential)
        {
            placed.push(self.add(rank.node, function));
            ranking.push(self, rank.node, rank.count + 1);
        }
        placed
    }
}
