//! Computes how many replicas of a function fit on each node.

use std::{cmp::Reverse, collections::BTreeMap};

use api::{
    Cpu, FunctionName, Memory, NodeId, ToMessage,
    functions::{fit::NodeRoom, spec::MAX_REPLICAS},
};

use crate::{
    memory::Footprint,
    placement::{
        capacity::{self, Amounts},
        schedule::{Draft, PlacementRequest, Reason, no_room},
    },
};

/// Returns the largest replica count for which `fits` is true. `fits` must also be true for all smaller counts.
pub(super) fn max_fitting(fits: impl Fn(u32) -> bool) -> u32 {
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

/// The capacity of each node after the deployments simulated so far.
pub(super) struct Nodes<'a> {
    draft: Draft<'a>,
    reserved: BTreeMap<NodeId, Amounts>,
}

/// One node's capacity for a function.
struct NodeCapacity {
    id: NodeId,
    /// The total memory and CPU that other functions reserve on the node.
    others: Amounts,
    max_replicas: u32,
    /// The reason why the node accepts no replicas, or no additional ones.
    reason: Option<Reason>,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(draft: Draft<'a>) -> Self {
        let ids = draft.state.nodes().keys();
        let reserved = ids.map(|id| (*id, draft.room(*id).reserved)).collect();
        Self { draft, reserved }
    }

    /// Returns the room for `request` on each node, sorted by name. `is_unchanged` is whether the function's current
    /// replicas already match the request.
    pub(super) fn room(&self, request: PlacementRequest<'_>, is_unchanged: bool) -> Vec<NodeRoom> {
        let room = |node: NodeCapacity| {
            let reason = node.reason.filter(|_| node.max_replicas == 0);
            let message = reason.as_ref().map(Reason::message);
            NodeRoom {
                name: self.draft.state.node_name(node.id),
                most: node.max_replicas,
                free_bytes: match reason {
                    Some(Reason::Memory { free, .. }) => Some(free.bytes()),
                    _ => None,
                },
                reason: message,
            }
        };
        let mut all: Vec<_> = self
            .capacities(request, is_unchanged)
            .into_iter()
            .map(room)
            .collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    /// Replaces the function's replicas with `replicas` new ones, spread evenly as the scheduler would.
    pub(super) fn take(&mut self, request: PlacementRequest<'_>, mut replicas: u32) {
        let mut nodes = self.capacities(request, false);
        // Fill the smallest nodes first, so that larger nodes take any replicas that are left over.
        nodes.sort_by_key(|node| (node.max_replicas, Reverse(node.id)));
        let mut left = u32::try_from(nodes.len()).unwrap_or(u32::MAX);
        let footprint = Footprint::of(self.draft.state, request.spec);
        for node in nodes {
            let share = node.max_replicas.min(replicas / left);
            let taken = times(footprint.request, if footprint.may_sleep { 0 } else { share });
            self.reserved.insert(node.id, node.others.plus(taken));
            replicas -= share;
            left -= 1;
        }
    }

    /// Returns, for each node, the function's replica count and the memory and CPU that it reserves there. The
    /// amounts include draining replicas.
    fn usage(&self, name: &FunctionName) -> BTreeMap<NodeId, (u32, Amounts)> {
        let mut own: BTreeMap<NodeId, (u32, Amounts)> = BTreeMap::new();
        for (_, replica) in self.draft.state.replicas_of(name) {
            let (count, amounts) = own.entry(replica.node).or_default();
            *count += u32::from(!replica.is_draining());
            let footprint = capacity::footprint(self.draft.state, replica);
            if !footprint.may_sleep {
                *amounts = amounts.plus(footprint.request);
            }
        }
        own
    }

    fn capacities(&self, request: PlacementRequest<'_>, is_unchanged: bool) -> Vec<NodeCapacity> {
        let (own, each) = (self.usage(&request.spec.name), capacity::request(request.spec));
        let mut refusals = self.draft.refusals(request);
        // Ignore a lack of memory or CPU here, because replacing the function's current replicas frees their capacity.
        // Idle functions give up their slots.
        refusals.retain(|_, reason| {
            !matches!(
                reason,
                Reason::Memory { .. } | Reason::Cpu { .. } | Reason::NoSlot
            )
        });
        let nodes = self.draft.state.nodes().iter();
        let places = nodes.map(|(&id, node)| {
            let (existing, amounts) = own.get(&id).copied().unwrap_or_default();
            let others = self.reserved.get(&id).copied().unwrap_or_default().minus(amounts);
            let total = self.draft.room(id).capacity;
            let free = self.draft.room(id).cache_with(others);
            let is_short = self.draft.is_short_of_memory(id);
            let reason = refusals
                .remove(&id)
                .or_else(|| no_room(total, free, each))
                .or(is_short.then_some(Reason::ShortOfMemory));
            let room = || max_fitting(|replicas| times(each, replicas).fits(free));
            let max_replicas = match reason {
                None => room(),
                Some(Reason::ShortOfMemory) => room().min(existing),
                Some(Reason::Cordoned) if is_unchanged && !node.is_evacuating() => existing,
                Some(_) => 0,
            };
            NodeCapacity {
                id,
                others,
                max_replicas,
                reason,
            }
        });
        places.collect()
    }
}
