//! Admitting, updating, replacing and removing nodes.

pub(crate) mod devices;
pub(crate) mod dissolving;
pub(crate) mod lights;
pub(crate) mod power;
pub(crate) mod recovering;

use std::sync::Arc;

use api::{
    Devices, Message, NodeFacts, NodeId, leader::sync::Phase, message, nodes::power::PowerAction,
    queue::events::EventKind,
};

use crate::{
    nodes::{Node, NodePhase, autopilot::ControllerPreference},
    state::{
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

/// Maximum number of refused nodes that are remembered.
const MAX_REFUSED: usize = 256;

impl Change<'_> {
    pub(crate) fn found(&mut self, name: String, may_rename: bool) -> Result<(), Refusal> {
        if self.state.is_founded() {
            return Err(Refusal::AlreadyFounded);
        }
        self.state.epoch = 1;
        let text = message!("nodes.founded", "The bramble {name} was founded.", name);
        self.record(Kind::Node, About::bramble(), text);
        self.state.name = name;
        self.state.settings.may_rename = may_rename;
        self.routes_changed();
        Ok(())
    }

    /// Admitting a node that is already a member only updates its facts. Nothing is placed on a node that has not
    /// reported yet, because it may have been switched off again.
    pub(crate) fn admit_node(&mut self, id: NodeId, facts: NodeFacts, controller: bool, awaited: bool) {
        self.state.removed.remove(&id);
        self.state.refused.remove(&id);
        if let Some(node) = self.state.nodes.get_mut(&id) {
            if node.controller != controller {
                Arc::make_mut(node).controller = controller;
            }
            self.set_facts(id, facts);
            self.routes_changed();
            return;
        }
        let text = message!("nodes.joined", "{name} joined.", name = facts.name);
        let node = Node {
            facts,
            phase: if awaited { NodePhase::Down } else { NodePhase::Up },
            awaited,
            cordoned: false,
            drained: false,
            power: None,
            controller,
            given_name: None,
            preference: ControllerPreference::None,
            devices_allowed: Devices::default(),
            joined: self.at,
            generation: self.revision,
            epoch: self.revision,
        };
        self.state.nodes.insert(id, Arc::new(node));
        self.emit(EventKind::NodeJoined, None, Some(id), &text);
        self.record(Kind::Node, About::node(id), text);
        self.routes_changed();
    }

    pub(crate) fn refuse_node(&mut self, id: NodeId, name: &str) {
        let refused = &mut self.state.refused;
        // Each refusal takes a click by a user, so this limit is rarely reached. A node that is dropped from the list
        // just waits for admission again.
        if refused.len() >= MAX_REFUSED {
            refused.pop_first();
        }
        if refused.insert(id) {
            let text = message!("nodes.refused", "{name} was refused.", name);
            self.record(Kind::Node, About::node(id), text);
        }
    }

    pub(crate) fn set_controller(&mut self, id: NodeId, controller: bool) -> Result<(), Refusal> {
        let node = self.node(id)?;
        if node.controller == controller {
            return Ok(());
        }
        node.controller = controller;
        let name = node.facts.name.clone();
        if !controller {
            self.forget_key_of(id);
        }
        let text = if controller {
            message!("nodes.promoted", "{name} is now a controller.", name)
        } else {
            message!("nodes.demoted", "{name} is no longer a controller.", name)
        };
        self.record(Kind::Node, About::node(id), text);
        self.routes_changed();
        Ok(())
    }

    pub(crate) fn set_controller_preference(
        &mut self,
        id: NodeId,
        preference: ControllerPreference,
    ) -> Result<(), Refusal> {
        self.node(id)?.preference = preference;
        Ok(())
    }

    /// Deletes a former controller's copy of the bramble's key. The last copy is never deleted, because all secrets
    /// would be lost.
    fn forget_key_of(&mut self, id: NodeId) {
        let keys = &mut self.state.keyring.keys;
        if keys.len() > 1 {
            keys.remove(&id);
        }
    }

    pub(crate) fn name_node(&mut self, id: NodeId, name: String) -> Result<(), Refusal> {
        let taken = |(other, node): (&NodeId, &Arc<Node>)| *other != id && node.facts.name == name;
        if self.state.nodes.iter().any(taken) {
            return Err(Refusal::NameTaken(name));
        }
        let node = self.node(id)?;
        let before = std::mem::replace(&mut node.facts.name, name.clone());
        node.given_name = Some(name.clone());
        if before != name {
            self.state.route_journal.restart(self.revision);
            let text = message!("nodes.renamed", "{before} was renamed to {name}.", before, name);
            self.record(Kind::Node, About::node(id), text);
        }
        Ok(())
    }

    pub(crate) fn update_facts(&mut self, id: NodeId, facts: NodeFacts) -> Result<(), Refusal> {
        self.node(id)?;
        self.set_facts(id, facts);
        Ok(())
    }

    fn set_facts(&mut self, id: NodeId, facts: NodeFacts) {
        let Some(node) = self.state.nodes.get_mut(&id) else {
            return;
        };
        let node = Arc::make_mut(node);
        let mut facts = facts;
        if let Some(name) = &node.given_name {
            facts.name.clone_from(name);
        }
        let placement_facts = |f: &NodeFacts| {
            (
                f.memory,
                f.cpu,
                f.platforms.clone(),
                f.engine,
                f.name.clone(),
                f.devices.clone(),
            )
        };
        if placement_facts(&node.facts) != placement_facts(&facts) {
            node.epoch = self.revision;
        }
        let moved = node.facts.address != facts.address;
        let renamed = node.facts.name != facts.name;
        node.facts = facts;
        if moved {
            self.routes_changed();
        } else if renamed {
            self.state.route_journal.restart(self.revision);
        }
    }

    /// Marks a node as up or down. When a node goes down, its reported replica phases and its draining replicas are
    /// discarded. The node stops any unwanted replicas itself when it returns.
    pub(crate) fn mark_node(&mut self, id: NodeId, phase: NodePhase) -> Result<(), Refusal> {
        let revision = self.revision;
        let node = self.node(id)?;
        let order = node.power.map(|order| order.action);
        if node.phase == phase && (phase == NodePhase::Down || order.is_none()) {
            return Ok(());
        }
        let name = node.facts.name.clone();
        node.phase = phase;
        if phase == NodePhase::Up {
            node.power = None;
        }
        node.epoch = revision;
        let awaited = std::mem::take(&mut node.awaited);
        match phase {
            // The join event was already recorded when the node was admitted.
            NodePhase::Up if awaited => {}
            NodePhase::Up => {
                let text = message!("nodes.back-online", "{name} is back online.", name);
                self.emit(EventKind::NodeReturned, None, Some(id), &text);
                self.record(Kind::Node, About::node(id), text);
            }
            NodePhase::Down => {
                let text = match order {
                    None => message!("nodes.went-offline", "{name} is unplugged or unreachable.", name),
                    Some(PowerAction::Shutdown) => {
                        message!("nodes.shutting-down", "{name} is shutting down.", name)
                    }
                    Some(PowerAction::Reboot) => message!("nodes.rebooting", "{name} is rebooting.", name),
                };
                let kind = order.map_or(EventKind::NodeLost, |_| EventKind::NodeStopped);
                self.emit(kind, None, Some(id), &text);
                self.record(Kind::Node, About::node(id), text);
                self.forget_phases(id);
            }
        }
        self.routes_changed();
        Ok(())
    }

    fn forget_phases(&mut self, node: NodeId) {
        let replicas: Vec<_> = self.state.replicas_on(node).map(|(id, _)| id).collect();
        for id in replicas {
            let Some(replica) = self
                .state
                .replicas
                .get_mut(&id)
                .filter(|replica| !replica.is_draining())
            else {
                self.state.replicas.remove(&id);
                continue;
            };
            let replica = Arc::make_mut(replica);
            if replica.phase != Phase::Starting {
                replica.phase = Phase::Starting;
                replica.since = self.at;
            }
            replica.set_reason(Message::default());
        }
    }

    /// Uncordoning also cancels a drain, a replacement, or a pending shutdown or reboot.
    pub(crate) fn cordon(&mut self, id: NodeId, cordoned: bool) -> Result<(), Refusal> {
        let revision = self.revision;
        let node = self.node(id)?;
        if node.cordoned == cordoned && (cordoned || !node.is_evacuating()) {
            return Ok(());
        }
        let name = node.facts.name.clone();
        node.cordoned = cordoned;
        if !cordoned {
            (node.drained, node.power) = (false, None);
        }
        node.epoch = revision;
        let text = if cordoned {
            message!(
                "nodes.cordoned",
                "{name} was cordoned and accepts no new replicas.",
                name
            )
        } else {
            self.state.replacements.retain(|record| record.old != id);
            message!(
                "nodes.uncordoned",
                "{name} was uncordoned and accepts replicas again.",
                name
            )
        };
        self.record(Kind::Node, About::node(id), text);
        Ok(())
    }

    /// Transfers the user's settings from the old node to the new one: the name, the controller preference, the cordon
    /// status, the allowed devices, and the apps on USB disks.
    pub(crate) fn replace_node(&mut self, id: NodeId, old: NodeId) -> Result<(), Refusal> {
        self.node(id)?;
        let old_node = self.node(old)?.clone();
        if id == old || old_node.phase == NodePhase::Up {
            return Err(Refusal::StillThere(old_node.facts.name));
        }
        self.hand_over_disks(old, id);
        self.delete_node(old);
        let revision = self.revision;
        let node = self.node(id)?;
        node.facts.name.clone_from(&old_node.facts.name);
        node.given_name = Some(old_node.facts.name.clone());
        node.preference = old_node.preference;
        node.cordoned |= old_node.cordoned;
        node.devices_allowed = old_node.devices_allowed;
        node.epoch = revision;
        let text = message!(
            "nodes.replaced",
            "{name} rejoined with a new SD card.",
            name = old_node.facts.name
        );
        self.record(Kind::Node, About::node(id), text);
        Ok(())
    }

    pub(crate) fn remove_node(&mut self, id: NodeId) -> Result<(), Refusal> {
        let name = self.node(id)?.facts.name.clone();
        self.check_no_volumes_on(id)?;
        let text = message!("nodes.removed", "{name} was removed.", name);
        self.emit(EventKind::NodeRemoved, None, Some(id), &text);
        self.delete_node(id);
        self.record(Kind::Node, About::node(id), text);
        Ok(())
    }

    fn delete_node(&mut self, id: NodeId) {
        self.state.nodes.remove(&id);
        self.state.removed.insert(id);
        self.forget_key_of(id);
        self.end_standbys_on(id);
        self.state.identify.remove(&id);
        if self.state.leader == Some(id) {
            self.state.leader = None;
        }
        let replicas: Vec<_> = self.state.replicas_on(id).map(|(id, _)| id).collect();
        for id in replicas {
            self.forget_replica(id);
        }
        self.routes_changed();
    }

    pub(crate) fn lead(&mut self, id: NodeId) -> Result<(), Refusal> {
        let name = self.node(id)?.facts.name.clone();
        if self.state.leader != Some(id) {
            self.state.leader = Some(id);
            self.routes_changed();
            let text = message!("nodes.elected", "{name} is now the leader.", name);
            self.emit(EventKind::LeaderChanged, None, Some(id), &text);
            self.record(Kind::Node, About::node(id), text);
        }
        Ok(())
    }

    pub(crate) fn node(&mut self, id: NodeId) -> Result<&mut Node, Refusal> {
        let node = self.state.nodes.get_mut(&id);
        node.map(Arc::make_mut).ok_or(Refusal::NoSuchNode(id))
    }
}

#[cfg(test)]
mod tests;
