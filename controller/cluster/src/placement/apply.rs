//! Placing and draining replicas, and applying their reported phases.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    Cpu, FunctionName, Memory, Message, NodeId, ReplicaId, leader::sync::Phase, message,
    queue::events::EventKind,
};

use crate::{
    functions::Function,
    nodes::NodePhase,
    placement::{FunctionPrecondition, PhaseChange, Placement, Preconditions, Replica},
    state::{
        activity::{About, Kind},
        apply::Change,
        outcome::{Refusal, Stale},
    },
};

impl Change<'_> {
    /// Places and drains as planned, or refuses the whole plan if anything it relied on has changed. Other changes do
    /// not matter, so a busy bramble still makes progress. Draining a replica that is already gone has no effect.
    pub(crate) fn assign(
        &mut self,
        relies_on: &Preconditions,
        place: Vec<Placement>,
        drain: &BTreeSet<ReplicaId>,
    ) -> Result<(), Refusal> {
        self.check_preconditions(relies_on, &place, drain)
            .map_err(Refusal::Stale)?;
        for id in drain {
            self.drain(*id);
        }
        for placement in place {
            self.place(placement);
        }
        Ok(())
    }

    /// Refuses an automatic scaling action if the function has changed since the action was planned.
    pub(crate) fn check_unchanged(
        &self,
        name: &FunctionName,
        expected: FunctionPrecondition,
        scaled_by_load: bool,
    ) -> Result<(), Refusal> {
        let holds = |function: &Arc<Function>| {
            FunctionPrecondition::of(function) == expected && function.scaled_by_load == scaled_by_load
        };
        if self.state.functions.get(name).is_some_and(holds) {
            Ok(())
        } else {
            Err(Refusal::Stale(Stale::Function(name.clone())))
        }
    }

    fn check_preconditions(
        &self,
        relies_on: &Preconditions,
        place: &[Placement],
        drain: &BTreeSet<ReplicaId>,
    ) -> Result<(), Stale> {
        for (name, expected) in &relies_on.functions {
            let function = self.state.functions.get(name);
            if function.is_none_or(|function| FunctionPrecondition::of(function) != *expected) {
                return Err(Stale::Function(name.clone()));
            }
        }
        for (id, expected) in &relies_on.nodes {
            if self
                .state
                .nodes
                .get(id)
                .is_none_or(|node| node.epoch != expected.epoch)
            {
                return Err(Stale::Node(*id));
            }
        }
        let relied_on = |placement: &Placement| {
            let function = relies_on.functions.get(&placement.function);
            let node = relies_on.nodes.contains_key(&placement.node);
            let target = self
                .state
                .function(&placement.function)
                .map(Function::target_version);
            node && function
                .is_some_and(|f| f.version == placement.version || target == Some(placement.version))
        };
        let drained = drain.iter().filter_map(|id| self.state.replicas.get(id));
        let drains_relied_on = |replica: &Arc<Replica>| relies_on.functions.contains_key(&replica.function);
        if !place.iter().all(relied_on) || !drained.filter(|r| !r.is_draining()).all(drains_relied_on) {
            return Err(Stale::Unfounded);
        }
        self.check_room(relies_on, place)
    }

    /// Checks that the new replicas fit on their nodes. Draining replicas count, because they hold their memory until
    /// their node reports them gone.
    fn check_room(&self, relies_on: &Preconditions, place: &[Placement]) -> Result<(), Stale> {
        let mut requested: BTreeMap<NodeId, (Memory, Cpu)> = BTreeMap::new();
        let nodes: BTreeSet<NodeId> = place.iter().map(|placement| placement.node).collect();
        let existing = nodes.into_iter().flat_map(|node| self.state.replicas_on(node));
        let requests = existing
            .map(|(_, r)| (r.node, r.memory, r.cpu))
            .chain(place.iter().map(|p| (p.node, p.memory, p.cpu)));
        for (node, memory, cpu) in requests {
            let sum = requested.entry(node).or_default();
            *sum = (sum.0.saturating_add(memory), sum.1.saturating_add(cpu));
        }
        for (node, (memory, cpu)) in requested {
            let limits = relies_on.nodes.get(&node).ok_or(Stale::Unfounded)?;
            if memory > limits.memory || cpu > limits.cpu {
                return Err(Stale::Room(node));
            }
        }
        Ok(())
    }

    fn place(&mut self, placement: Placement) {
        self.state.next_replica += 1;
        let id = ReplicaId(self.state.next_replica);
        let text = message!(
            "placement.replica-placed",
            "Replica {id} was placed on {node}.",
            id,
            node = self.state.node_name(placement.node)
        );
        if !self.is_scaled_by_load(&placement.function) {
            self.record(
                Kind::Function,
                About::new(Some(placement.function.clone()), Some(placement.node)),
                text,
            );
        }
        self.desired_changed(placement.node);
        let replica = Replica {
            function: placement.function,
            version: placement.version,
            node: placement.node,
            memory: placement.memory,
            cpu: placement.cpu,
            phase: Phase::Starting,
            reason: Message::default(),
            restarts: 0,
            since: self.at,
            limit_s: None,
        };
        self.state.replicas.insert(id, Arc::new(replica));
    }

    /// Removes a replica from the set that its node should run. The replica's record stays until the node reports that
    /// it has stopped. If the node is down, the record is removed at once.
    pub(crate) fn drain(&mut self, id: ReplicaId) {
        self.watch_route_of(id);
        let Some(replica) = self.state.replicas.get_mut(&id) else {
            return;
        };
        if replica.is_draining() {
            return;
        }
        let (node, name, serving) = (
            replica.node,
            replica.function.clone(),
            replica.phase == Phase::Ready,
        );
        if self
            .state
            .nodes
            .get(&node)
            .is_none_or(|node| node.phase == NodePhase::Down)
        {
            return self.forget_replica(id);
        }
        let replica = Arc::make_mut(replica);
        replica.phase = Phase::Draining;
        replica.set_reason(Message::default());
        replica.since = self.at;
        self.desired_changed(node);
        if serving {
            self.route_changed(&name);
        }
        self.forget_old_versions(&name);
    }

    /// Drops the record of a replica.
    pub(crate) fn forget_replica(&mut self, id: ReplicaId) {
        self.watch_route_of(id);
        let Some(replica) = self.state.replicas.remove(&id) else {
            return;
        };
        if !replica.is_draining() {
            self.desired_changed(replica.node);
        }
        if replica.phase == Phase::Ready {
            self.route_changed(&replica.function);
        }
        self.forget_old_versions(&replica.function);
    }

    /// Applies the phases that a node reported. A node can change only its own replicas. It cannot revive a draining
    /// replica, or drop one that is not draining.
    pub(crate) fn replica_phases(
        &mut self,
        node: NodeId,
        changes: BTreeMap<ReplicaId, PhaseChange>,
        gone: &BTreeSet<ReplicaId>,
    ) -> Result<(), Refusal> {
        if !self.state.nodes.contains_key(&node) {
            return Err(Refusal::NoSuchNode(node));
        }
        for (id, change) in changes {
            self.change_phase(node, id, change);
        }
        for id in gone {
            if self
                .state
                .replicas
                .get(id)
                .is_some_and(|r| r.node == node && r.is_draining())
            {
                self.forget_replica(*id);
            }
        }
        Ok(())
    }

    fn change_phase(&mut self, node: NodeId, id: ReplicaId, change: PhaseChange) {
        self.watch_route_of(id);
        let Some(replica) = self.state.replicas.get_mut(&id) else {
            return;
        };
        if replica.node != node || replica.is_draining() || change.phase == Phase::Draining {
            return;
        }
        let replica = Arc::make_mut(replica);
        let before = std::mem::replace(&mut replica.phase, change.phase);
        replica.set_reason(change.reason);
        let restarts = std::mem::replace(&mut replica.restarts, change.restarts);
        if before == change.phase {
            if restarts == change.restarts && change.limit_s > replica.limit_s {
                replica.limit_s = change.limit_s;
                let function = replica.function.clone();
                self.route_changed(&function);
            }
            return;
        }
        replica.since = self.at;
        replica.limit_s = change.limit_s;
        let (function, reason) = (replica.function.clone(), replica.reason.clone());
        if before == Phase::Ready || change.phase == Phase::Ready {
            self.route_changed(&function);
        }
        let node_name = self.state.node_name(node);
        let text = match change.phase {
            Phase::Ready if self.is_scaled_by_load(&function) => return,
            Phase::Ready => message!(
                "placement.replica-ready",
                "Replica {id} is ready on {node}.",
                id,
                node = node_name
            ),
            Phase::Failing if reason.is_empty() => message!(
                "placement.replica-failed",
                "Replica {id} failed on {node}.",
                id,
                node = node_name
            ),
            Phase::Failing => message!(
                "placement.replica-failed-because",
                "Replica {id} failed on {node}: {reason}.",
                id,
                node = node_name,
                reason
            ),
            Phase::Starting | Phase::Frozen | Phase::Stopped | Phase::Draining => return,
        };
        let kind = if change.phase == Phase::Failing {
            self.emit(EventKind::ReplicaFailed, Some(&function), Some(node), &text);
            Kind::ReplicaFailed
        } else {
            Kind::Function
        };
        self.record(kind, About::new(Some(function), Some(node)), text);
    }

    fn watch_route_of(&mut self, id: ReplicaId) {
        if let Some(replica) = self.state.replicas.get(&id).cloned() {
            self.watch_latest_route(&replica.function);
        }
    }

    /// Whether the autoscaler sets the number of replicas. If so, no event is recorded when a replica is placed or
    /// becomes ready.
    fn is_scaled_by_load(&self, function: &FunctionName) -> bool {
        let function = self.state.functions.get(function);
        function.is_some_and(|function| function.scaled_by_load)
    }

    /// Advances the generation of `node`, to signal that its set of desired replicas has changed.
    pub(crate) fn desired_changed(&mut self, node: NodeId) {
        if let Some(node) = self.state.nodes.get_mut(&node) {
            Arc::make_mut(node).generation = self.revision;
        }
    }
}

#[cfg(test)]
mod tests;
