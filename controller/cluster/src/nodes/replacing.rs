//! Recognises a node after its card was reflashed. Such a node has the same board but a new key.

use api::{NodeFacts, NodeId};

use crate::{
    nodes::{Node, NodePhase},
    state::State,
};

impl State {
    /// Finds the old record of the node `id` from before its card was reflashed. That is the newest node that has the
    /// same board serial number, has reported before and is now down.
    ///
    /// Serial numbers can be forged, so a user must confirm the match.
    pub fn find_predecessor(&self, id: NodeId, facts: &NodeFacts) -> Option<(NodeId, &Node)> {
        let serial = facts.serial.as_ref()?;
        self.nodes()
            .iter()
            .map(|(other, node)| (*other, node.as_ref()))
            .filter(|(other, node)| *other != id && node.phase == NodePhase::Down && !node.awaited)
            .filter(|(_, node)| node.facts.serial.as_ref() == Some(serial))
            .max_by_key(|(other, node)| (node.joined, *other))
    }
}

#[cfg(test)]
mod tests {
    use api::NodeId;

    use crate::{
        NodeAction, Outcome, Refusal,
        nodes::autopilot::ControllerPreference,
        testing::{World, bramble, facts, pi},
    };

    fn with_serial(world: World, number: u128, serial: &str) -> World {
        world.node_with(number, 924, |facts| facts.serial = Some(serial.to_owned()))
    }

    fn predecessor(world: &World, number: u128, serial: Option<&str>) -> Option<NodeId> {
        let mut facts = facts(number, 924);
        facts.serial = serial.map(str::to_owned);
        Some(world.state.find_predecessor(pi(number), &facts)?.0)
    }

    #[test]
    fn a_new_node_matches_an_offline_node_with_the_same_serial_number() {
        let world = with_serial(with_serial(bramble(), 1, "10000000aa"), 2, "10000000bb").node(3, 700);
        assert_eq!(predecessor(&world, 9, Some("10000000bb")), None, "it is up");
        let world = world.down(2).down(3);
        assert_eq!(predecessor(&world, 9, Some("10000000bb")), Some(pi(2)));
        assert_eq!(predecessor(&world, 2, Some("10000000bb")), None, "not itself");
        assert_eq!(predecessor(&world, 9, Some("10000000cc")), None);
        assert_eq!(
            predecessor(&world, 9, None),
            None,
            "machines without serial numbers never match"
        );
        let world = with_serial(world, 4, "10000000bb").down(4);
        assert_eq!(
            predecessor(&world, 9, Some("10000000bb")),
            Some(pi(4)),
            "the last one"
        );
    }

    #[test]
    fn the_old_node_is_not_matched_to_its_own_replacement() {
        // The new node was admitted, and the old one is not marked down yet.
        let mut new = facts(3, 924);
        new.serial = Some("10000000bb".to_owned());
        let world = with_serial(bramble().node(1, 700), 2, "10000000bb").does(NodeAction::AdmitNode {
            id: pi(3),
            facts: Box::new(new),
            controller: false,
            awaited: true,
        });
        assert_eq!(predecessor(&world, 2, Some("10000000bb")), None);
        assert_eq!(predecessor(&world.down(2), 3, Some("10000000bb")), Some(pi(2)));
    }

    #[test]
    fn a_replacement_node_inherits_the_settings_of_the_old_one() {
        let preference = NodeAction::SetControllerPreference {
            id: pi(2),
            preference: ControllerPreference::Pinned,
        };
        let name = NodeAction::NameNode {
            id: pi(2),
            name: "window-left".to_owned(),
        };
        let world = bramble()
            .nodes(3)
            .does(preference)
            .does(name)
            .cordoned(2)
            .down(2)
            .does(NodeAction::ReplaceNode {
                id: pi(3),
                old: pi(2),
            });
        let node = world.state.node(pi(3)).unwrap();
        assert_eq!(
            (node.facts.name.as_str(), node.preference),
            ("window-left", ControllerPreference::Pinned)
        );
        assert_eq!(
            (node.given_name.as_deref(), node.cordoned),
            (Some("window-left"), true)
        );
        assert!(world.state.node(pi(2)).is_none() && world.state.is_removed(pi(2)));
        let events: Vec<_> = world.state.activity().map(|event| event.text.as_str()).collect();
        assert_eq!(events.last(), Some(&"window-left rejoined with a new SD card."));
    }

    #[test]
    fn a_node_that_is_up_cannot_be_replaced() {
        let mut world = bramble().nodes(2);
        for old in [pi(1), pi(2)] {
            let outcome = world.apply(NodeAction::ReplaceNode { id: pi(2), old });
            assert!(
                matches!(outcome, Outcome::Refused(Refusal::StillThere(_))),
                "{outcome}"
            );
        }
        let outcome = world.apply(NodeAction::ReplaceNode {
            id: pi(9),
            old: pi(1),
        });
        assert_eq!(outcome, Outcome::Refused(Refusal::NoSuchNode(pi(9))));
    }
}
