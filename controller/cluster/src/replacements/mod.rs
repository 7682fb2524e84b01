//! The guided replacement of a Pi or its card.
//!
//! The state records only what was on the old node, because moving apps and removing the node erase that. [`view`]
//! derives the current step, so a replacement survives any interruption, and notices work done through other routes.

mod action;
mod apps;
pub mod view;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, NodeId, functions::spec::ConstraintKey};
use serde::{Deserialize, Serialize};

use crate::{functions::Function, nodes::Node, state::State};
pub use action::ReplacementAction;

/// The record of a replacement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replacement {
    /// The node that is being replaced.
    pub old: NodeId,
    /// The node that has taken over.
    pub new: Option<NodeId>,
    /// The old node before it was drained. Its settings are needed if it is removed before a new card arrives.
    before: Arc<Node>,
    /// The members at the start.
    members: BTreeSet<NodeId>,
    contents: Contents,
}

/// The apps and functions that depend on a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Contents {
    /// The apps, each with the minutes between its standby copies.
    apps: BTreeMap<String, Option<u32>>,
    functions: BTreeSet<FunctionName>,
}

impl Contents {
    /// Lists the contents of the node `id`, including those that an unfinished replacement has recorded.
    fn of(state: &State, id: NodeId) -> Self {
        let earlier = state.replacements.iter().find(|record| record.involves(id));
        let mut contents = earlier.map(|record| record.contents.clone()).unwrap_or_default();
        for (name, app) in state.apps().iter() {
            let standby = app.standby.as_ref();
            if app.home.node == id || standby.is_some_and(|standby| standby.place.node == id) {
                let minutes = contents.apps.entry(name.to_owned()).or_default();
                *minutes = standby.map(|standby| standby.every_minutes).or(*minutes);
            }
        }
        let placed = state.replicas_on(id).map(|(_, replica)| replica.function.clone());
        contents.functions.extend(placed);
        if let Some(node) = state.node(id) {
            let bound = state
                .functions()
                .iter()
                .filter(|(_, function)| is_bound(function, node));
            contents.functions.extend(bound.map(|(name, _)| name.clone()));
        }
        contents
    }
}

/// Whether `function` asks for this node by name, or for devices that it offers.
fn is_bound(function: &Function, node: &Node) -> bool {
    let mut constraints = function.spec.constraints.iter();
    match constraints.find(|constraint| constraint.key == ConstraintKey::Node) {
        Some(constraint) => constraint.value == node.facts.name,
        None => {
            let devices = function.spec.devices();
            !devices.is_empty() && devices.without(&node.devices_allowed).is_empty()
        }
    }
}

impl Replacement {
    fn of(state: &State, old: NodeId, contents: Contents) -> Option<Self> {
        Some(Self {
            old,
            new: None,
            before: Arc::clone(state.nodes().get(&old)?),
            members: state.nodes().keys().copied().collect(),
            contents,
        })
    }

    fn involves(&self, id: NodeId) -> bool {
        self.old == id || self.new == Some(id)
    }

    /// Returns the node's current name.
    pub fn name<'a>(&'a self, state: &'a State) -> &'a str {
        let node = state.node(self.new.unwrap_or(self.old));
        &node.unwrap_or(self.before.as_ref()).facts.name
    }
}

impl State {
    /// Returns the replacements in progress. Removing the new one abandons a replacement.
    pub fn replacements(&self) -> impl Iterator<Item = &Replacement> {
        self.replacements
            .iter()
            .filter(move |record| record.new.is_none_or(|new| self.node(new).is_some()))
    }

    /// Returns the replacement of the node `old`, if it is in progress.
    pub fn replacement(&self, old: NodeId) -> Option<&Replacement> {
        self.replacements().find(|record| record.old == old)
    }
}
