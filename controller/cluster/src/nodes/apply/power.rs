//! State transitions that drain, shut down and reboot nodes.

use std::collections::BTreeMap;

use api::{NodeId, message, nodes::power::PowerAction};

use crate::{
    nodes::power::PowerOrder,
    state::{
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

impl Change<'_> {
    pub(crate) fn drain_node(&mut self, id: NodeId) -> Result<(), Refusal> {
        let revision = self.revision;
        let node = self.node(id)?;
        if node.drained {
            return Ok(());
        }
        (node.cordoned, node.drained) = (true, true);
        node.epoch = revision;
        let text = message!(
            "nodes.draining",
            "{name} is being drained: it accepts no new replicas, and its current ones are moving to other Pis.",
            name = node.facts.name
        );
        self.record(Kind::Node, About::node(id), text);
        Ok(())
    }

    /// Orders nodes to shut down or reboot. One event covers all the nodes, because there may be many.
    pub(crate) fn power(&mut self, action: PowerAction, nodes: BTreeMap<NodeId, u64>) -> Result<(), Refusal> {
        if let Some(id) = nodes.keys().find(|id| self.state.node(**id).is_none()) {
            return Err(Refusal::NoSuchNode(*id));
        }
        let only = nodes.keys().next().copied().filter(|_| nodes.len() == 1);
        let text = match (only.map(|id| self.state.node_name(id)), action) {
            (Some(name), PowerAction::Shutdown) => message!(
                "nodes.shutdown-requested",
                "A shutdown of {name} was requested.",
                name
            ),
            (Some(name), PowerAction::Reboot) => message!(
                "nodes.reboot-requested",
                "A reboot of {name} was requested.",
                name
            ),
            (None, PowerAction::Shutdown) => message!(
                "nodes.shutdown-of-several-requested",
                "A shutdown of {count} Pis was requested.",
                count = nodes.len()
            ),
            (None, PowerAction::Reboot) => message!(
                "nodes.reboot-of-several-requested",
                "A reboot of {count} Pis was requested.",
                count = nodes.len()
            ),
        };
        for (id, incarnation) in nodes {
            let revision = self.revision;
            let node = self.node(id)?;
            node.power = Some(PowerOrder { action, incarnation });
            node.epoch = revision;
        }
        self.record(Kind::Node, About::new(None, only), text);
        Ok(())
    }
}
