//! Takes replicas off the nodes that cannot run them, or whose memory their successors need.

use std::collections::BTreeSet;

use api::{
    NodeId, ReplicaId,
    leader::sync::Phase,
    memory::{EngineHealth, Residence},
};

use super::{Replicas, Rollout};
use crate::{
    functions::Mobility,
    placement::{Replica, schedule::Occasion},
};

impl<'a> Rollout<'a, '_> {
    /// Drains the `crowded` replicas that the function can do without. One that is part of its minimum moves if another
    /// node has room, and otherwise stays.
    pub(super) fn relieve(&mut self, crowded: &BTreeSet<ReplicaId>) {
        let may_move = matches!(Mobility::of(self.function.target_spec()), Mobility::Free);
        let crowded: Replicas<'a> = self
            .fresh
            .extract_if(.., |(id, _)| crowded.contains(id))
            .collect();
        for (id, replica) in crowded {
            let ready = self
                .fresh
                .iter()
                .filter(|(_, other)| other.phase == Phase::Ready)
                .count();
            let has_minimum = self.essential() == 0;
            if ready >= self.function.replicas_when_woken() as usize
                || has_minimum && replica.phase != Phase::Ready
            {
                self.draining += 1;
                self.drain.insert(id);
                continue;
            }
            if !has_minimum && may_move {
                let counts = self.counts();
                self.place
                    .extend(self.draft.place(self.function, &counts, 1, 0, Occasion::Blocked));
            }
            if self.fresh.len() + self.place.len() >= self.wanted() {
                self.old.push((id, replica));
            } else {
                self.fresh.push((id, replica));
                self.fresh.sort_by_key(|(id, _)| *id);
            }
        }
    }

    /// Drains an old replica whose steady calls keep the memory from its successor. They then wait for that one.
    pub(super) fn hand_over(&mut self) {
        let mut waiting = self
            .fresh
            .iter()
            .filter(|(id, new)| self.draft.awaits_predecessor(new.node, *id));
        let old = waiting.find_map(|(_, new)| {
            let is_in_the_way = |(id, old): &(ReplicaId, &Replica)| {
                old.node == new.node && self.draft.residence(old.node, *id).holds_memory()
            };
            self.old.iter().position(is_in_the_way)
        });
        if let Some(index) = old.filter(|_| self.draining == 0) {
            self.draining += 1;
            self.drain.insert(self.old.remove(index).0);
        }
    }

    /// Replaces the replicas that their nodes cannot run, if other nodes can. A replica counts as old only for as long
    /// as it is stuck, so it stays if it starts work before its replacement is ready.
    ///
    /// Returns the node of a stuck replica that no other node can take.
    pub(super) fn replace_stuck(&mut self, is_called: bool) -> Option<NodeId> {
        let draft = &*self.draft;
        let may_move = is_called && matches!(Mobility::of(self.function.target_spec()), Mobility::Free);
        let stuck = self.fresh.extract_if(.., |(id, replica)| {
            let is_blocked = || draft.is_blocked(replica.node, *id);
            let blocks_function = || draft.blocks(replica.node, self.name);
            if draft.engine(replica.node) == EngineHealth::Down {
                // If calls wait although nothing is blocked, the container has died with the engine.
                replica.phase != Phase::Ready || is_blocked() || is_called && !blocks_function()
            } else {
                let is_queued = || {
                    replica.phase == Phase::Starting
                        && draft.residence(replica.node, *id) == Residence::Waiting
                };
                may_move
                    && !draft.awaits_predecessor(replica.node, *id)
                    && (is_blocked() || is_queued() && blocks_function())
            }
        });
        let stuck: Replicas<'a> = stuck.collect();
        let mut stranded_on = None;
        for (id, replica) in stuck {
            if self.fresh.len() + self.place.len() < self.wanted() {
                let occasion = match self.draft.engine(replica.node) {
                    EngineHealth::Down => Occasion::Called,
                    EngineHealth::Working | EngineHealth::Late => Occasion::Blocked,
                };
                let counts = self.counts();
                let placed = self
                    .draft
                    .place(self.function, &counts, 1, self.essential(), occasion);
                if placed.is_empty()
                    && self.has_replica_with_room()
                    && self.draft.is_blocked(replica.node, id)
                {
                    // Its calls have tried the other replicas, and return to them only if this one goes.
                    self.drain.insert(id);
                    continue;
                }
                if placed.is_empty() {
                    stranded_on = Some(replica.node);
                    self.fresh.push((id, replica));
                    self.fresh.sort_by_key(|(id, _)| *id);
                    continue;
                }
                self.place.extend(placed);
            }
            self.old.push((id, replica));
        }
        stranded_on
    }

    /// Whether one of the function's cached replicas is on a node that could load it now.
    fn has_replica_with_room(&self) -> bool {
        self.fresh.iter().any(|(_, replica)| {
            replica.phase == Phase::Ready
                && self.draft.state.is_cached(replica)
                && self.draft.engine(replica.node) == EngineHealth::Working
                && !self.draft.blocks(replica.node, self.name)
                && self.draft.footprint(replica).charge() <= self.draft.room(replica.node).available()
        })
    }
}
