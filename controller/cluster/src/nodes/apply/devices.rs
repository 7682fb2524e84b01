//! The state transition that lets functions use a node's devices.

use api::{Devices, NodeId, message};

use crate::state::{
    activity::{About, Kind},
    apply::Change,
    outcome::Refusal,
};

impl Change<'_> {
    /// Sets the devices that functions may use on a node. The node's set of desired replicas gets a new generation,
    /// because that set lists each replica's devices.
    pub(crate) fn allow_devices(&mut self, id: NodeId, devices: Devices) -> Result<(), Refusal> {
        let revision = self.revision;
        let node = self.node(id)?;
        if node.devices_allowed == devices {
            return Ok(());
        }
        let name = &node.facts.name;
        let text = if devices.is_empty() {
            message!(
                "nodes.devices-revoked",
                "Functions can no longer use the devices on {name}.",
                name
            )
        } else {
            message!(
                "nodes.devices-allowed",
                "Functions can now use {devices} on {name}.",
                devices,
                name
            )
        };
        node.devices_allowed = devices;
        node.epoch = revision;
        node.generation = revision;
        self.record(Kind::Node, About::node(id), text);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use api::leader::sync::Phase;

    use crate::{
        Action, Command, NodeAction, Outcome, Refusal,
        leader::sync::desired,
        testing::{bramble, facts, pi},
    };

    const BLINK: &str = r#"blink,"annotations":{"bramble.devices":"gpio,i2c"}"#;

    #[test]
    fn device_permission_changes_are_recorded_with_their_author() {
        let mut world = bramble().node(1, 700);
        assert!(world.state.node(pi(1)).unwrap().devices_allowed.is_empty());
        let allow = |devices: &str| {
            Action::Node(NodeAction::AllowDevices {
                id: pi(1),
                devices: devices.parse().unwrap(),
            })
        };
        for devices in ["gpio,i2c", ""] {
            let command = Command::by_user("ada", api::Timestamp::from_millis(9_000), allow(devices));
            assert!(matches!(world.state.apply(command), Outcome::Applied(_)));
        }
        let events: Vec<_> = world.state.activity().rev().take(2).collect();
        assert!(events.iter().all(|event| event.actor.to_string() == "ada"));
        assert_eq!(
            events[1].text,
            "Functions can now use gpio, i2c on pi-3b-plus-0001."
        );
        assert_eq!(
            events[0].text,
            "Functions can no longer use the devices on pi-3b-plus-0001."
        );
        let unknown_node = NodeAction::AllowDevices {
            id: pi(9),
            devices: "gpio".parse().unwrap(),
        };
        assert_eq!(
            world.apply(unknown_node),
            Outcome::Refused(Refusal::NoSuchNode(pi(9)))
        );
    }

    #[test]
    fn device_changes_mark_the_node_as_changed() {
        let world = bramble().node(1, 700).allowed(1, "gpio");
        let versions = |world: &crate::testing::World| {
            let node = world.state.node(pi(1)).unwrap();
            (node.epoch, node.generation)
        };
        let before = versions(&world);
        let world = world.allowed(1, "gpio");
        assert_eq!(versions(&world), before);
        let world = world.allowed(1, "i2c");
        let after = versions(&world);
        assert!(after.0 > before.0 && after.1 > before.1, "{before:?} {after:?}");
        // A newly plugged-in device changes the epoch as well.
        let mut changed = facts(1, 850);
        changed.devices = "camera".parse().unwrap();
        let world = world.does(NodeAction::UpdateFacts {
            id: pi(1),
            facts: Box::new(changed),
        });
        assert!(versions(&world).0 > after.0);
    }

    #[test]
    fn a_replica_gets_only_devices_that_are_both_requested_and_allowed() {
        let world = bramble()
            .node_with(1, 924, |facts| facts.devices = "gpio,i2c,spi".parse().unwrap())
            .allowed(1, "gpio,i2c,spi")
            .deployed(BLINK)
            .deployed("env")
            .planned()
            .reported(Phase::Ready);
        let given = |world: &crate::testing::World| {
            let all = desired(&world.state, pi(1)).into_values();
            let mut all: Vec<_> = all
                .map(|replica| format!("{} {}", replica.spec.name.name(), replica.devices))
                .collect();
            all.sort();
            all
        };
        assert_eq!(given(&world), ["blink gpio, i2c", "env "]);
        // The device is revoked even before the planner has drained the replica.
        let world = world.allowed(1, "i2c");
        assert_eq!(given(&world), ["blink i2c", "env "]);
    }

    #[test]
    fn a_function_with_pins_learns_whether_its_node_allows_i2c() {
        for (allowed, is_told) in [("gpio,i2c", true), ("gpio", false)] {
            let world = bramble()
                .node_with(1, 924, |facts| facts.devices = "gpio,i2c".parse().unwrap())
                .allowed(1, allowed)
                .deployed(r#"pins,"annotations":{"bramble.devices":"gpio"}"#)
                .planned();
            let replica = desired(&world.state, pi(1)).into_values().next().unwrap();
            assert_eq!(replica.spec.env.contains_key("BRAMBLE_I2C_ALLOWED"), is_told);
        }
    }

    #[test]
    fn a_reflashed_node_keeps_its_device_permissions() {
        let world = bramble()
            .nodes(3)
            .allowed(2, "gpio")
            .down(2)
            .does(NodeAction::ReplaceNode {
                id: pi(3),
                old: pi(2),
            });
        let allowed = &world.state.node(pi(3)).unwrap().devices_allowed;
        assert_eq!(allowed.to_string(), "gpio");
        // A node that was removed and joins again starts without permissions.
        let world = world.does(NodeAction::RemoveNode { id: pi(3) }).node(3, 700);
        assert!(world.state.node(pi(3)).unwrap().devices_allowed.is_empty());
    }
}
