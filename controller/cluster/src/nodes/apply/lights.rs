//! The state transition that makes a node identify itself with its status light.

use api::{NodeId, Timestamp, message};

use crate::state::outcome::Refusal;
use crate::state::{
    activity::{About, Kind},
    apply::Change,
};

impl Change<'_> {
    pub(crate) fn identify(&mut self, id: NodeId, until: Option<Timestamp>) -> Result<(), Refusal> {
        let Some(node) = self.state.node(id) else {
            return Err(Refusal::NoSuchNode(id));
        };
        let name = node.facts.name.clone();
        let at = self.at;
        self.state.identify.retain(|_, until| at < *until);
        match until {
            Some(until) => {
                self.state.identify.insert(id, until);
                let text = message!(
                    "nodes.identifying",
                    "{name} is blinking its status light to identify itself.",
                    name
                );
                self.record(Kind::Node, About::node(id), text);
            }
            None => {
                self.state.identify.remove(&id);
            }
        }
        Ok(())
    }
}
