//! Decides which Python versions and platforms a function needs wheels for, and which nodes have no matching wheels.

use std::collections::BTreeMap;

use api::{FunctionSpec, packages::PythonFacts};

use crate::{
    nodes::{Node, NodePhase},
    placement::schedule::{PlacementRequest, Reason, meets},
    state::State,
};

/// Returns the nodes that are up and satisfy the constraints of `spec`.
fn candidates<'a>(state: &'a State, spec: &FunctionSpec) -> impl Iterator<Item = &'a Node> {
    let nodes = state.nodes().values().map(AsRef::as_ref);
    nodes.filter(|node: &&Node| {
        node.phase != NodePhase::Down && spec.constraints.iter().all(|constraint| meets(node, constraint))
    })
}

/// Returns the Python versions and platforms of the nodes that may run `spec`, by [`PythonFacts::exact_target`].
pub fn targets(state: &State, spec: &FunctionSpec) -> BTreeMap<String, PythonFacts> {
    let pythons = candidates(state, spec).filter_map(|node| node.facts.python.as_ref());
    pythons
        .map(|python| (python.exact_target(), python.clone()))
        .collect()
}

/// Returns a reason if the replica needs packages, but no wheels are locked for the Python on `node`.
pub(crate) fn lacking(state: &State, node: &Node, request: PlacementRequest<'_>) -> Option<Reason> {
    let function = state.function(&request.spec.name)?;
    let version = request.version.unwrap_or(function.version);
    // Code that has failed its trial must not keep its fallback off a node.
    let fallback = function.fallback_code().filter(|_| version == function.version);
    let serving = fallback.filter(|_| function.active_fallback().is_some());
    let (_, lock) = state
        .packages()
        .lock_of(&serving.or(function.source_of(version))?.source)?;
    let python = node.facts.python.as_ref();
    let is_locked = python.is_some_and(|python| python.wheels(&lock.targets).is_some());
    (!is_locked).then(|| Reason::NoPackages(python.cloned()))
}
