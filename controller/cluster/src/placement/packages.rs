//! Decides which Python versions and platforms a function needs wheels for, and which nodes have no matching wheels.

use std::collections::BTreeMap;

use api::{FunctionSpec, packages::PythonFacts};

use crate::{
    nodes::{Node, NodePhase},
    placement::schedule::{Reason, meets},
    state::{State, versions::Release},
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

/// Returns the names of the nodes that must be updated before `spec` can use packages. Old controllers cannot read the
/// locked package versions, and replicas on old nodes would ignore them.
pub fn outdated<'a>(state: &'a State, spec: &FunctionSpec) -> Vec<&'a str> {
    let controllers = state
        .nodes()
        .values()
        .map(AsRef::as_ref)
        .filter(|node: &&Node| node.controller);
    let old = candidates(state, spec).chain(controllers);
    let old = old.filter(|node| Release::of(&node.facts.version) < Release::V0_7);
    let mut names: Vec<&str> = old.map(|node| node.facts.name.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns a reason if `node` cannot provide the function's packages or data files. Either no wheels are locked for the
/// node's Python, or the node is too old to support data files.
pub(crate) fn lacking(state: &State, node: &Node, spec: &FunctionSpec) -> Option<Reason> {
    let source = state.function(&spec.name)?.source.as_ref()?;
    if !source.data.is_empty() && Release::of(&node.facts.version) < Release::V0_8 {
        return Some(Reason::Outdated {
            version: node.facts.version.clone(),
        });
    }
    let (_, lock) = state.packages().lock_of(&source.source)?;
    let python = node.facts.python.as_ref();
    let is_locked = python.is_some_and(|python| lock.targets.contains_key(&python.target()));
    (!is_locked).then(|| Reason::NoPackages(python.cloned()))
}
