//! Assigns unique node names. A node keeps the name that it reports unless that name is taken.
//!
//! These rules are applied before proposing a command that admits or updates a node. A name set by a user takes
//! precedence.

use api::{NodeId, names::is_host_name};

use crate::state::State;

impl State {
    /// Whether a node can have this name. It must be a valid host name, and must not be the bramble's own name or
    /// `localhost`, which resolve elsewhere.
    pub fn is_node_name(&self, name: &str) -> bool {
        let is_local_name = self.local_name().is_some_and(|local| local.name == name);
        is_host_name(name) && name != self.name() && name != "localhost" && !is_local_name
    }

    /// Returns the name for the node `id`, which reports `name`. If another node has that name, enough of the id is
    /// appended to make it unique. An assigned name never changes, and an invalid host name is replaced.
    pub fn name_for(&self, id: NodeId, name: &str) -> String {
        let fallback = format!("node-{}", id.tail());
        let name = if self.is_node_name(name) { name } else { &fallback };
        let holders = |wanted: &str| {
            let others = self.nodes().iter().filter(|(other, _)| **other != id);
            let holders = others.filter(|(_, node)| node.facts.name == wanted);
            holders.map(|(other, _)| *other).min()
        };
        let is_derived_name = |longer: &str| {
            let rest = longer.strip_prefix(name);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        };
        // Of two nodes admitted at the same moment, the one with the lower id keeps the name.
        if let Some(node) = self.node(id)
            && is_derived_name(&node.facts.name)
            && holders(&node.facts.name).is_none_or(|other| other > id)
        {
            return node.facts.name.clone();
        }
        if holders(name).is_none() {
            return name.to_owned();
        }
        let (digits, short) = (id.to_string(), &name[..name.len().min(30)]);
        let longer = |count: usize| format!("{short}-{}", &digits[..count]);
        let mut names = [4, 8, 16].into_iter().map(longer);
        names
            .find(|name| holders(name).is_none())
            .unwrap_or_else(|| longer(digits.len()))
    }
}

#[cfg(test)]
mod tests {
    use api::NodeFacts;

    use super::*;
    use crate::{
        NodeAction,
        testing::{World, bramble, facts, pi},
    };

    fn admitted(world: World, id: NodeId, name: &str) -> World {
        let name = world.state.name_for(id, name);
        world.does(NodeAction::AdmitNode {
            id,
            facts: Box::new(NodeFacts {
                name,
                ..facts(1, 924)
            }),
            controller: false,
            awaited: false,
        })
    }

    fn name(world: &World, id: NodeId) -> &str {
        &world.state.node(id).unwrap().facts.name
    }

    #[test]
    fn node_names_are_unique_whatever_the_nodes_report() {
        let (one, other) = (pi(0x1234 << 112), pi(0xabcd << 112));
        let mut world = admitted(bramble(), one, "pi-4b-7f2a");
        world = admitted(world, other, "pi-4b-7f2a");
        world = admitted(world, pi(7), "../etc/passwd");
        assert_eq!(name(&world, one), "pi-4b-7f2a");
        assert_eq!(name(&world, other), "pi-4b-7f2a-abcd");
        assert_eq!(name(&world, pi(7)), "node-0007");
        for other in [world.state.name(), "localhost"] {
            assert_eq!(
                world.state.name_for(pi(8), other),
                "node-0008",
                "{other} resolves elsewhere"
            );
        }
        // Both nodes keep reporting the same name. Their assigned names do not change, even after the reported name
        // becomes free.
        assert_eq!(world.state.name_for(one, "pi-4b-7f2a"), "pi-4b-7f2a");
        world = world.does(NodeAction::RemoveNode { id: one });
        assert_eq!(world.state.name_for(other, "pi-4b-7f2a"), "pi-4b-7f2a-abcd");
        assert_eq!(
            world.state.name_for(other, "window"),
            "window",
            "its card sets a different name"
        );
    }

    #[test]
    fn lower_id_wins_a_name_clash_between_simultaneously_admitted_nodes() {
        let mut world = bramble();
        for id in [pi(1), pi(2)] {
            world = world.does(NodeAction::AdmitNode {
                id,
                facts: Box::new(NodeFacts {
                    name: "twin".to_owned(),
                    ..facts(1, 924)
                }),
                controller: false,
                awaited: false,
            });
        }
        assert_eq!(world.state.name_for(pi(1), "twin"), "twin");
        assert_eq!(world.state.name_for(pi(2), "twin"), "twin-0000");
    }
}
