//! Remembers the versions of functions that use more memory than they request.
//!
//! The peaks come from the nodes' reports, and are never replicated, so quotas and `apply` cannot depend on them.

use std::collections::BTreeMap;

use api::{
    FunctionName, Memory, NodeId, ReplicaId,
    leader::sync::SyncRequest,
    memory::{Peak, RecentPeak, tuning::REPORTED_PEAK_WINDOW},
};

use crate::{state::State, time::Moment};

/// The recent peak of each version on any node.
#[derive(Clone, Debug, Default)]
pub struct Peaks(BTreeMap<FunctionName, Versions>);

#[derive(Clone, Debug, Default)]
struct Versions {
    /// The version of the source code that was measured.
    source: Option<u64>,
    peaks: BTreeMap<u64, (Peak, RecentPeak)>,
}

fn source(state: &State, name: &FunctionName) -> Option<u64> {
    Some(state.function(name)?.source.as_ref()?.version)
}

impl Peaks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has(&self, name: &FunctionName) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the peak of a version, or zero if none above its request is known.
    pub(crate) fn of(&self, name: &FunctionName, version: u64) -> Memory {
        let peak = self.0.get(name).and_then(|versions| versions.peaks.get(&version));
        peak.map(|(peak, _)| peak.get()).unwrap_or_default()
    }

    /// Returns the part of that peak that nodes no longer report. A reservation does not keep it from other functions.
    pub(crate) fn dormant(&self, name: &FunctionName, version: u64) -> Memory {
        let peak = self.0.get(name).and_then(|versions| versions.peaks.get(&version));
        let dormant = peak.and_then(|(peak, reported)| Some(peak.get().saturating_sub(reported.get()?)));
        dormant.unwrap_or_default()
    }

    /// Returns the known peaks of the replicas on `node`.
    pub(crate) fn on_node(&self, state: &State, node: NodeId) -> BTreeMap<ReplicaId, Memory> {
        let replicas = self.0.keys().flat_map(|name| state.replicas_of(name));
        let local = replicas.filter(|(_, replica)| replica.node == node);
        let peaks = local.map(|(id, replica)| (id, self.of(&replica.function, replica.version)));
        peaks.filter(|(_, peak)| *peak > Memory::ZERO).collect()
    }

    /// Records the report of the node `from`. `earlier` is the number of calls to each replica in its previous one.
    pub(crate) fn record(
        &mut self,
        state: &State,
        from: NodeId,
        request: &SyncRequest,
        earlier: Option<&BTreeMap<ReplicaId, u64>>,
        now: Moment,
    ) {
        self.forget_outdated(state);
        let Some(report) = &request.memory else {
            return;
        };
        let known = self.on_node(state, from);
        for id in known.keys().chain(report.peaks.keys()) {
            let replica = state.replica(*id).filter(|replica| replica.node == from);
            let Some((replica, function)) =
                replica.and_then(|replica| Some((replica, state.function(&replica.function)?)))
            else {
                continue;
            };
            // The node's next orders will bring any new source code.
            if function.source.is_some() && request.generation != state.generation(from) {
                continue;
            }
            let has_worked =
                request.vitals.calls.get(id) > earlier.and_then(|calls| calls.get(id)) && earlier.is_some();
            let versions = self.0.entry(replica.function.clone()).or_default();
            versions.source = source(state, &replica.function);
            let used = report.peaks.get(id).copied().unwrap_or_default();
            let (peak, reported) = versions.peaks.entry(replica.version).or_default();
            let now = now.since(Moment::default());
            peak.record(used, has_worked, now);
            reported.record(used, REPORTED_PEAK_WINDOW, now);
        }
    }

    fn forget_outdated(&mut self, state: &State) {
        self.0.retain(|name, versions| {
            let function = state
                .function(name)
                .filter(|_| source(state, name) == versions.source);
            let exists = |version: u64| function.is_some_and(|function| function.spec_of(version).is_some());
            versions
                .peaks
                .retain(|version, (peak, _)| exists(*version) && peak.get() > Memory::ZERO);
            !versions.peaks.is_empty()
        });
    }
}
