//! Dissolves a bramble so that its nodes can join another one (see `bootstrap::meet`).

use std::sync::Arc;

use api::{message, nodes::join::BrambleId};

use crate::state::{
    activity::{About, Kind},
    apply::Change,
    outcome::Refusal,
};

impl Change<'_> {
    /// Dissolves the bramble. Nodes leave as soon as they are notified, so each node's set of desired replicas is
    /// emptied first, which stops all replicas.
    pub(crate) fn dissolve(&mut self, into: BrambleId, give_up: bool) -> Result<(), Refusal> {
        if let Some(into) = self.state.dissolved {
            return Err(Refusal::Dissolved(into));
        }
        if self.state.is_modified_by_user() && !give_up {
            return Err(Refusal::ModifiedByUser);
        }
        self.state.dissolved = Some(into);
        self.state.functions.clear();
        self.state.replicas.clear();
        let revision = self.revision;
        for node in self.state.nodes.values_mut() {
            Arc::make_mut(node).generation = revision;
        }
        self.routes_changed();
        let text = message!(
            "nodes.dissolved",
            "This bramble was dissolved, and its Pis are joining bramble {into}.",
            into
        );
        self.record(Kind::Node, About::bramble(), text);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
