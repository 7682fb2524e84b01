//! The actions of a replacement, and their transitions.

use std::{fmt, sync::Arc};

use api::{NodeId, message};
use serde::{Deserialize, Serialize};

use super::{Contents, Replacement};
use crate::{
    nodes::NodePhase,
    roles::{Permission, Requirement},
    state::{
        State,
        action::FeatureAction,
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

/// A change to a replacement. Each can safely be repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplacementAction {
    /// Record a node's contents, and drain it.
    BeginReplacement {
        /// The node to replace.
        old: NodeId,
        /// Its apps and functions.
        contents: Contents,
    },
    /// Give a member the old node's name, settings and USB disks, and remove the old node if it is still a member.
    AdoptNode {
        /// The node that is being replaced.
        old: NodeId,
        /// The node that takes over.
        new: NodeId,
    },
    /// Finish or cancel a replacement.
    EndReplacement {
        /// The node that was being replaced.
        old: NodeId,
    },
}

impl ReplacementAction {
    /// Returns the action that starts replacing the node `old`.
    pub fn begin(state: &State, old: NodeId) -> Self {
        let contents = Contents::of(state, old);
        Self::BeginReplacement { old, contents }
    }
}

impl FeatureAction for ReplacementAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::BeginReplacement { old, contents } => change.begin_replacement(old, contents),
            Self::AdoptNode { old, new } => change.adopt_node(old, new),
            Self::EndReplacement { old } => {
                change.end_replacement(old);
                Ok(())
            }
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::ChangeNodes)
    }
}

impl fmt::Display for ReplacementAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BeginReplacement { old, .. } => write!(f, "start replacing node {old}"),
            Self::AdoptNode { old, new } => write!(f, "adopt node {new} in place of node {old}"),
            Self::EndReplacement { old } => write!(f, "end the replacement of node {old}"),
        }
    }
}

impl Change<'_> {
    fn begin_replacement(&mut self, old: NodeId, contents: Contents) -> Result<(), Refusal> {
        if self
            .state
            .replacement(old)
            .is_some_and(|record| record.new.is_none())
        {
            return Ok(());
        }
        let record = Replacement::of(self.state, old, contents).ok_or(Refusal::NoSuchNode(old))?;
        let name = record.before.facts.name.clone();
        let others = self.state.replacements().filter(|other| !other.involves(old));
        let records = others.cloned().chain([record]).collect();
        self.state.replacements = records;
        self.set_drain(old, true, true);
        let text = message!("replace.started", "{name} is being replaced.", name);
        self.record(Kind::Replacement, About::node(old), text);
        Ok(())
    }

    fn adopt_node(&mut self, old: NodeId, new: NodeId) -> Result<(), Refusal> {
        let record = self.state.replacement(old).ok_or(Refusal::NoSuchNode(old))?;
        let name = record.name(self.state).to_owned();
        self.state.node(new).ok_or(Refusal::NoSuchNode(new))?;
        if record.new == Some(new) {
            return Ok(());
        }
        let member = self.state.node(old);
        if new == old || member.is_some_and(|node| node.phase == NodePhase::Up) {
            return Err(Refusal::StillThere(name));
        }
        let mut nodes = self.state.nodes().iter();
        if nodes.any(|(id, node)| ![old, new].contains(id) && node.facts.name == name) {
            return Err(Refusal::NameTaken(name));
        }
        // `replace_node` reads the settings from the old node's entry, and then deletes it.
        let mut entry = member.unwrap_or(record.before.as_ref()).clone();
        entry.phase = NodePhase::Down;
        entry.cordoned = record.before.cordoned && !record.before.drained;
        self.state.nodes.insert(old, Arc::new(entry));
        if let Some(record) = self
            .state
            .replacements
            .iter_mut()
            .find(|record| record.old == old)
        {
            record.new = Some(new);
        }
        self.replace_node(new, old)
    }

    fn end_replacement(&mut self, old: NodeId) {
        let Some(record) = self.state.replacement(old).cloned() else {
            return;
        };
        self.state.replacements.retain(|other| other.old != old);
        let name = record.name(self.state).to_owned();
        let text = if record.new.is_none() && self.state.node(old).is_some() {
            self.set_drain(old, record.before.cordoned, record.before.drained);
            message!(
                "replace.cancelled",
                "The replacement of {name} was cancelled.",
                name
            )
        } else {
            message!("replace.finished", "The replacement of {name} is finished.", name)
        };
        self.record(Kind::Replacement, About::node(record.new.unwrap_or(old)), text);
    }

    fn set_drain(&mut self, id: NodeId, cordoned: bool, drained: bool) {
        let revision = self.revision;
        if let Ok(node) = self.node(id) {
            (node.cordoned, node.drained, node.epoch) = (cordoned, drained, revision);
        }
    }
}
