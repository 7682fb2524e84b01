//! Stores the replicas, with indexes by node and by function. The indexes are rebuilt when a snapshot is read.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::Arc,
};

use api::{FunctionName, NodeId, ReplicaId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::placement::Replica;

type ById = BTreeMap<ReplicaId, Arc<Replica>>;

/// All replicas. This type dereferences to a map from id to replica, and is serialised as that map.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ReplicaIndex {
    by_id: ById,
    by_node: BTreeSet<(NodeId, ReplicaId)>,
    by_function: BTreeSet<(FunctionName, ReplicaId)>,
}

impl ReplicaIndex {
    /// Adds a replica with an unused id.
    pub(crate) fn insert(&mut self, id: ReplicaId, replica: Arc<Replica>) {
        self.by_node.insert((replica.node, id));
        self.by_function.insert((replica.function.clone(), id));
        self.by_id.insert(id, replica);
    }

    pub(crate) fn remove(&mut self, id: &ReplicaId) -> Option<Arc<Replica>> {
        let replica = self.by_id.remove(id)?;
        self.by_node.remove(&(replica.node, *id));
        self.by_function.remove(&(replica.function.clone(), *id));
        Some(replica)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// The caller must not change the replica's node or function.
    pub(crate) fn get_mut(&mut self, id: &ReplicaId) -> Option<&mut Arc<Replica>> {
        self.by_id.get_mut(id)
    }

    /// The caller must not change a replica's node or function.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Arc<Replica>> {
        self.by_id.values_mut()
    }

    /// Returns all replicas, sorted by the name of their function.
    pub(super) fn by_function(&self) -> impl Iterator<Item = (ReplicaId, &Replica)> {
        self.by_function
            .iter()
            .map(|(_, id)| (*id, self.by_id[id].as_ref()))
    }

    pub(super) fn on(&self, node: NodeId) -> impl Iterator<Item = (ReplicaId, &Replica)> {
        self.find(&self.by_node, node)
    }

    pub(super) fn of(&self, function: FunctionName) -> impl Iterator<Item = (ReplicaId, &Replica)> {
        self.find(&self.by_function, function)
    }

    fn find<'a, K: Clone + Ord>(
        &'a self,
        index: &'a BTreeSet<(K, ReplicaId)>,
        key: K,
    ) -> impl Iterator<Item = (ReplicaId, &'a Replica)> {
        let found = index.range((key.clone(), ReplicaId(0))..=(key, ReplicaId(u64::MAX)));
        found.map(|(_, id)| (*id, self.by_id[id].as_ref()))
    }
}

impl Deref for ReplicaIndex {
    type Target = ById;

    fn deref(&self) -> &ById {
        &self.by_id
    }
}

impl Serialize for ReplicaIndex {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.by_id.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ReplicaIndex {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut index = Self::default();
        for (id, replica) in ById::deserialize(deserializer)? {
            index.insert(id, replica);
        }
        Ok(index)
    }
}
