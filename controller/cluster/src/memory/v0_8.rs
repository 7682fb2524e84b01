//! The rules for Pis that run release 0.8 or earlier.
//!
//! Such a node has no cache, so every new replica there gets a reservation, and idle functions make way by scaling to
//! zero. Such a leader adds up the amounts that are stored with the replicas.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    FunctionSpec, NodeId,
    functions::sandboxes::SandboxKind,
    memory::{EngineHealth, MemoryReport},
};

use super::amounts::Amounts;
use crate::{
    nodes::reports::Reports,
    state::{
        State,
        versions::{Release, controllers_before},
    },
};

/// An older node reports a failed engine only as a warning that starts with one of these texts.
const ENGINE_WARNINGS: [&str; 2] = ["Docker is not responding", "the engine did not list the replicas"];

impl Reports {
    /// Returns the condition of the engine on `node`, whichever release it runs.
    pub fn engine(&self, node: NodeId) -> EngineHealth {
        if let Some(report) = self.memory(node) {
            return report.engine;
        }
        let mut warnings = self
            .vitals(node)
            .into_iter()
            .flat_map(|vitals| &vitals.limitations);
        if warnings.any(|warning| ENGINE_WARNINGS.iter().any(|start| warning.starts_with(start))) {
            EngineHealth::Down
        } else {
            EngineHealth::Working
        }
    }

    /// Whether the engine on `node` can start and stop containers.
    pub(crate) fn can_start(&self, node: NodeId) -> bool {
        self.engine(node) != EngineHealth::Down && !self.memory(node).is_some_and(|report| report.starts_hang)
    }

    /// Returns the reports that a plan needs, including a substitute for each older node whose engine is down.
    pub(crate) fn for_plan(&self, state: &State) -> BTreeMap<NodeId, Arc<MemoryReport>> {
        let engine = EngineHealth::Down;
        let substitute = Arc::new(MemoryReport {
            engine,
            ..MemoryReport::default()
        });
        let down = state.nodes().keys().filter(|node| self.engine(**node) == engine);
        let mut reports: BTreeMap<_, _> = down.map(|node| (*node, Arc::clone(&substitute))).collect();
        reports.extend(self.memories().map(|(node, report)| (node, Arc::clone(report))));
        reports
    }
}

fn release(state: &State, node: NodeId) -> Option<Release> {
    state.node(node).map(|node| Release::of(&node.facts.version))
}

/// Whether `node` can unload any replica that may sleep.
pub(crate) fn has_cache(state: &State, node: NodeId) -> bool {
    release(state, node) > Some(Release::V0_8)
}

/// Whether `node` runs 0.8 and can unload replicas of `spec`. Those that it already has need no reservation.
pub(crate) fn unloads(state: &State, node: NodeId, spec: &FunctionSpec) -> bool {
    let mut apps = state.apps().iter();
    release(state, node) == Some(Release::V0_8)
        && SandboxKind::of(spec, None).is_some()
        && state.idle_limit(spec).is_some()
        && !apps.any(|(_, app)| app.namespaces.contains(spec.name.namespace()))
}

/// Whether an older controller could become the leader. It would drain a new reservation that the stored amounts of
/// cached replicas leave no room for, so those replicas are placed again without them.
pub(crate) fn may_lead(state: &State) -> bool {
    !controllers_before(state, Release::V0_9).is_empty()
}

/// Returns the amounts to store with a cached replica, on a node whose stored amounts leave `unclaimed`. A 0.8 leader
/// drains the replicas that exceed a node's capacity, and accepts a zero only for those that it could unload.
pub(crate) fn amounts_to_store(request: Amounts, unclaimed: Amounts) -> Amounts {
    if request.fits(unclaimed) {
        request
    } else {
        Amounts::default()
    }
}
