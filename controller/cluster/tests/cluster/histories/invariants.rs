//! The invariants that must hold after every step, and once a history has settled.

use std::collections::{BTreeMap, BTreeSet};

use api::NodeId;
use cluster::{
    Observed, Outcome, State,
    leader::sync::desired,
    nodes::NodePhase,
    placement::{
        capacity,
        routes::{route_changes, routes},
    },
    plan,
};

use super::{History, node_id};

impl History {
    pub(super) fn check_room(&self, nodes: BTreeSet<NodeId>, outcome: &Outcome) {
        if matches!(outcome, Outcome::Refused(_)) {
            return;
        }
        for id in nodes {
            let node = self
                .state
                .node(id)
                .expect("replicas are placed only on existing nodes");
            assert!(
                node.phase == NodePhase::Up && !node.cordoned && !node.is_evacuating(),
                "placed on a node that accepts no replicas"
            );
            if !self.overcommittable.contains(&id) {
                self.check_capacity(id);
            }
        }
    }

    /// Checks that the reservations fit. The pupil's replicas are cached, and have none.
    fn check_capacity(&self, id: NodeId) {
        let room = capacity::for_replicas(&self.state.node(id).unwrap().facts);
        let requested = self
            .state
            .replicas_on(id)
            .filter(|(_, replica)| self.state.pupil(replica.function.namespace()).is_none())
            .map(|(_, replica)| capacity::request_of(replica))
            .fold(capacity::Amounts::default(), capacity::Amounts::plus);
        assert!(
            requested.fits(room),
            "{id} has {room:?}, but its replicas request {requested:?}"
        );
    }

    /// Checks that a node's generation increases if, and only if, its desired replicas change. Also checks that the
    /// route revision increases whenever the routes change.
    pub(super) fn check_versions(&self, before: &State) {
        for id in self.state.nodes().keys() {
            let (old, new) = (before.generation(*id), self.state.generation(*id));
            if old.is_some() && desired(before, *id) == desired(&self.state, *id) {
                assert_eq!(old, new, "the same set has the same generation");
            } else {
                assert!(new > old, "a changed set has a later generation");
            }
        }
        let (old, new) = (routes(before), routes(&self.state));
        assert!(old.revision <= new.revision);
        if old.revision == new.revision {
            assert_eq!(old, new, "changed routes have a later revision");
        }
    }

    /// Checks that a namespace exceeds its quota only if the quota was lowered, and that its usage does not grow in
    /// that case.
    pub(super) fn check_quotas(&self, before: &State) {
        for (name, namespace) in self.state.namespaces() {
            let (quota, old, new) = (namespace.quota, before.used(&name), self.state.used(&name));
            assert!(
                quota.replicas.is_none() || new.replicas <= quota.replicas.max(old.replicas),
                "{name} has the quota {quota:?}, but went from {old:?} to {new:?}"
            );
            assert!(
                quota.memory.is_none() || new.memory <= quota.memory.max(old.memory),
                "{name} has the quota {quota:?}, but went from {old:?} to {new:?}"
            );
        }
    }

    /// Checks that applying the incremental route changes to any recent revision of the routes produces the current
    /// routes.
    pub(super) fn check_route_changes(&mut self) {
        let current = routes(&self.state);
        if self.routes.last() == Some(&current) {
            return;
        }
        for mut known in self.routes.iter().rev().take(8).cloned() {
            if let Some(changes) = route_changes(&self.state, known.revision) {
                known.apply(changes);
                assert_eq!(known, current);
            }
        }
        self.routes.push(current);
    }

    /// Checks that looking up replicas by node or function gives the same result as a scan.
    pub(super) fn check_indexes(&self, before: &State) {
        let state = &self.state;
        let all = || {
            state
                .replicas()
                .iter()
                .map(|(id, replica)| (*id, replica.as_ref()))
        };
        let replicas = || before.replicas().values().chain(state.replicas().values());
        for node in replicas().map(|replica| replica.node).collect::<BTreeSet<_>>() {
            assert!(
                state
                    .replicas_on(node)
                    .eq(all().filter(|(_, replica)| replica.node == node))
            );
        }
        for name in replicas()
            .map(|replica| &replica.function)
            .collect::<BTreeSet<_>>()
        {
            assert!(
                state
                    .replicas_of(name)
                    .eq(all().filter(|(_, replica)| replica.function == *name))
            );
        }
    }

    pub(super) fn check_ids(&mut self, before: &State) {
        for id in self.state.replicas().keys() {
            if before.replica(*id).is_none() {
                assert!(self.seen.insert(*id), "{id} was used before");
            }
        }
        for (id, replica) in self.state.replicas() {
            let known = self
                .state
                .function(&replica.function)
                .and_then(|f| f.spec_of(replica.version));
            assert!(
                known.is_some() || replica.is_draining(),
                "{id} is desired but has no spec"
            );
        }
    }

    /// Checks that every function has its desired replicas, or that every node has a reason to refuse one.
    pub(super) fn check_settled(&self) {
        let ids: Vec<NodeId> = self.state.nodes().keys().copied().collect();
        for id in ids
            .iter()
            .filter(|id| self.state.node(**id).unwrap().phase == NodePhase::Up)
        {
            self.check_capacity(*id);
        }
        let observed = Observed {
            leader: node_id(0),
            ..Observed::default()
        };
        let reports = cluster::LeaderMemory::new(&self.state, cluster::Moment::default()).reports;
        let refusals = plan(&self.state, &observed).refusals;
        for (name, function) in self.state.functions() {
            let serving = self
                .state
                .replicas_of(name)
                .filter(|(_, replica)| self.state.is_serving(replica));
            let mut siblings: BTreeMap<NodeId, u64> = BTreeMap::new();
            for (_, replica) in self.state.replicas_of(name) {
                if self.state.is_cached(replica)
                    && self.state.is_serving(replica)
                    && replica.version == function.version
                {
                    *siblings.entry(replica.node).or_default() += function.spec.memory_request().bytes();
                }
            }
            for (node, bytes) in siblings {
                let cache = capacity::account(&self.state, &reports, node).cache();
                assert!(bytes <= cache.bytes(), "{name} does not fit the cache of {node}");
            }
            let versions: Vec<u64> = serving.map(|(_, replica)| replica.version).collect();
            let current = versions
                .iter()
                .filter(|version| **version == function.version)
                .count();
            let wanted = self.state.wanted(function) as usize;
            if current != wanted || versions.len() != current {
                let reasons = refusals.get(name).map_or(0, BTreeMap::len);
                assert_eq!(
                    reasons,
                    ids.len(),
                    "{name}: {versions:?} of {wanted} and no reason"
                );
                assert!(versions.len() <= wanted);
            }
        }
    }
}
