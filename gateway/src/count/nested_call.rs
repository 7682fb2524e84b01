//! Counts a local replica as calling while it has a nested call or a job open.

use std::sync::Arc;

use api::ReplicaId;

use crate::count::activity::ReplicaLoad;

/// A guard for a nested call or a job. Its caller counts as calling until the guard is dropped.
#[derive(Debug)]
pub struct NestedCall {
    pub(crate) caller: ReplicaId,
    /// The caller's load.
    pub(crate) load: Arc<ReplicaLoad>,
    pub(crate) depth: u8,
}

impl NestedCall {
    pub(crate) fn start(caller: ReplicaId, load: Arc<ReplicaLoad>, depth: u8) -> Arc<Self> {
        load.work.start_calling();
        Arc::new(Self { caller, load, depth })
    }
}

impl Drop for NestedCall {
    fn drop(&mut self) {
        self.load.work.stop_calling();
    }
}
