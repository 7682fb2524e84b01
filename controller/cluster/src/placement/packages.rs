//! Decides which Python versions and platforms a function needs wheels for, and which nodes have no matching wheels.

use std::collections::BTreeMap;

use api::{FunctionSpec, packages::PythonFacts};

use crate::{
    nodes::{Node, NodePhase},
    placement::schedule::{Reason, meets},
    state::State,
};

/// Returns the nodes that are up and satisfy the constraints of `spec`.
fn candidates<'a>(state: &'a State, spec: &FunctionSpec) -> impl Iterator<Item = &'a Node> {
    let nodes = state.nodes().values().map(AsRef::as_ref);
    nodes.filter(|node: &&Node| {
        node.phase != NodePhase::Down && spec.constraints.iter().all(|constraint| meets(node, constraint))
    })
}

/// Returns the Python versions and platforms of the nodes that may run `spec`, by [`PythonFacts::target`].
pub fn targets(state: &State, spec: &FunctionSpec) -> BTreeMap<String, PythonFacts> {
    let pythons = candidates(state, spec).filter_map(|node| node.facts.python.as_ref());
    pythons.map(|python| (python.target(), python.clone())).collect()
}

/// Returns a reason if the function needs packages, but no wheels are locked for the Python on `node`.
pub(crate) fn lacking(state: &State, node: &Node, spec: &FunctionSpec) -> Option<Reason> {
    let source = state.function(&spec.name)?.source.as_ref()?;
    let (_, lock) = state.packages().lock_of(&source.source)?;
    let python = node.facts.python.as_ref();
    let is_locked = python.is_some_and(|python| lock.targets.contains_key(&python.target()));
    (!is_locked).then(|| Reason::NoPackages(python.cloned()))
}
