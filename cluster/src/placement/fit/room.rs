//! Computes how many replicas of a function fit on each node.

use std::{cmp::Reverse, collections::BTreeMap};

use api::{
    Cpu, FunctionName, Memory, NodeId, ToMessage,
    functions::{fit::NodeRoom, spec::MAX_REPLICAS},
};

use crate::placement::{
    capacity::{self, Amounts},
    schedule::{Draft, PlacementRequest, Reason, no_room},
};

/// Returns the largest number of replicas that `fits`. All smaller numbers must fit too.
pub(super) fn most(fits: impl Fn(u32) -> bool) -> u32 {
    let (mut good, mut bad) = (0, MAX_REPLICAS + 1);
    while bad - good > 1 {
        let middle = good.midpoint(bad);
        if fits(middle) {
            good = middle;
        } else {
            bad = middle;
        }
    }
    good
}

fn times(each: Amounts, replicas: u32) -> Amounts {
    Amounts {
        memory: Memory::from_bytes(each.memory.bytes().saturating_mul(replicas.into())),
        cpu: Cpu::from_millis(each.cpu.millis().saturating_mul(replicas)),
    }
}

/// The nodes, with the capacity that the deployments so far have used and released.
pub(super) struct Nodes<'a> {
    draft: Draft<'a>,
    requested: BTreeMap<NodeId, Amounts>,
}

/// One node's capacity for a function.
struct Place {
    id: NodeId,
    /// The total requests of other functions on the node.
    others: Amounts,
    most: u32,
    /// The reason why the node accepts no replicas, or no additional ones.
    reason: Option<Reason>,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(draft: Draft<'a>) -> Self {
        let ids = draft.state.nodes().keys();
        let requested = ids.map(|id| (*id, draft.requested(*id))).collect();
        Self { draft, requested }
    }

    /// Returns the room for `request` on each node, sorted by name. `is_unchanged` is whether the function's current
    /// replicas already match the request.
    pub(super) fn room(&self, request: PlacementRequest<'_>, stays: bool) -> Vec<NodeRoom> {
        let room = |place: Place| {
            let reason = place.reason.filter(|_| place.most == 0);
            let message = reason.as_ref().map(Reason::message);
            NodeRoom {
                name: self.draft.state.node_name(place.id),
                most: place.most,
                free_bytes: match reason {
                    Some(Reason::Memory { free, .. }) => Some(free.bytes()),
                    _ => None,
                },
                reason: message,
            }
        };
        let mut all: Vec<_> = self.places(request, stays).into_iter().map(room).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    /// Replaces the function's replicas with `replicas` new ones, spread evenly as the scheduler would.
    pub(super) fn take(&mut self, request: PlacementRequest<'_>, mut replicas: u32) {
        let mut places = self.places(request, false);
        // Larger nodes take the remainder and whatever small nodes cannot hold.
        places.sort_by_key(|place| (place.most, Reverse(place.id)));
        let mut left = u32::try_from(places.len()).unwrap_or(u32::MAX);
        for place in places {
            let share = place.most.min(replicas / left);
            let taken = times(capacity::request(request.spec), share);
            self.requested.insert(place.id, place.others.plus(taken));
            replicas -= share;
            left -= 1;
        }
    }

    /// Returns the number of a function's replicas on each node, and their total requests, which include draining
    /// replicas.
    fn own(&self, name: &FunctionName) -> BTreeMap<NodeId, (u32, Amounts)> {
        let mut own: BTreeMap<NodeId, (u32, Amounts)> = BTreeMap::new();
        for (_, replica) in self.draft.state.replicas_of(name) {
            let (count, amounts) = own.entry(replica.node).or_default();
            *count += u32::from(!replica.is_draining());
            *amounts = amounts.plus(capacity::request_of(replica));
        }
        own
    }

    fn places(&self, request: PlacementRequest<'_>, stays: bool) -> Vec<Place> {
        let (own, each) = (self.own(&request.spec.name), capacity::request(request.spec));
        let mut refusals = self.draft.refusals(request);
        // The function's own replicas release their capacity.
        refusals.retain(|_, reason| !matches!(reason, Reason::Memory { .. } | Reason::Cpu { .. }));
        let nodes = self.draft.state.nodes().iter();
        let places = nodes.map(|(&id, node)| {
            let (has, amounts) = own.get(&id).copied().unwrap_or_default();
            let others = self
                .requested
                .get(&id)
                .copied()
                .unwrap_or_default()
                .minus(amounts);
            let is_short = self.draft.is_short_of_memory(id);
            let reason = refusals
                .remove(&id)
                .or_else(|| no_room(node, others, each))
                .or(is_short.then_some(Reason::ShortOfMemory));
            let room = || most(|replicas| no_room(node, others, times(each, replicas)).is_none());
            let most = match reason {
                None => room(),
                Some(Reason::ShortOfMemory) => room().min(has),
                Some(Reason::Cordoned) if stays && !node.is_emptied() => has,
                Some(_) => 0,
            };
            Place {
                id,
                others,
                most,
                reason,
            }
        });
        places.collect()
    }
}
