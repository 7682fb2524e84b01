//! State transitions that drain, shut down and reboot nodes.

use std::collections::BTreeMap;

use api::{NodeId, power::PowerAction};

use crate::state::apply::Change;
use crate::{nodes::power::PowerOrder, state::outcome::Refusal};

impl Change<'_> {
    pub(crate) fn drain_node(&mut self, id: NodeId) -> Result<(), Refusal> {
        let revision = self.revision;
        let node = self.node(id)?;
        if node.drained {
            return Ok(());
        }
        (node.cordoned, node.drained) = (true, true);
        node.epoch = revision;
        let text = format!(
            "{} takes no more replicas, and its own move to other Pis.",
            node.facts.name
        );
        self.record(None, Some(id), text);
        Ok(())
    }

    /// One event for all: there may be many.
    pub(crate) fn power(&mut self, action: PowerAction, nodes: BTreeMap<NodeId, u64>) -> Result<(), Refusal> {
        if let Some(id) = nodes.keys().find(|id| self.state.node(**id).is_none()) {
            return Err(Refusal::NoSuchNode(*id));
        }
        let names = nodes.keys().map(|id| self.state.node_name(*id));
        let (only, text) = match &names.collect::<Vec<_>>()[..] {
            [name] => (nodes.keys().next().copied(), format!("{name} is to {action}.")),
            names => (None, format!("{} Pis are to {action}.", names.len())),
        };
        for (id, incarnation) in nodes {
            let revision = self.revision;
            let node = self.node(id)?;
            node.power = Some(PowerOrder { action, incarnation });
            node.epoch = revision;
        }
        self.record(None, only, text);
        Ok(())
    }
}
