//! Creates the supervisor that starts and stops this node's controller.

use std::sync::Arc;

use controller::ControllerConfig;
use zeroize::Zeroizing;

use super::Member;
use crate::control::{
    card_password,
    raft_peers::RaftPeers,
    supervisor::{ControllerSlot, ControllerSupervisor, founding},
};

impl Member<'_> {
    /// Creates the supervisor. Whenever this node should be a controller, the supervisor starts one and stores it in
    /// `slot`.
    pub(super) fn controller_supervisor(&self, slot: ControllerSlot) -> ControllerSupervisor {
        let (home, node_config) = (&self.node.home, &self.node.config);
        let config = ControllerConfig {
            id: self.identity.id(),
            dir: home.raft_dir(),
            founding: founding(home, &self.membership.name, &node_config.settings),
            admin_password: node_config.admin_password.clone(),
            vault_key: Zeroizing::new(self.identity.derive("vault")),
            bulk: self.clients.bulk.clone(),
            queue_dir: home.queue_dir(),
            wheels_dir: home.wheels_dir(),
            gateway: self.gateway.clone(),
            catalogue: node_config.catalogue.clone(),
        };
        let peers = Arc::new(RaftPeers::new(
            self.clients.control.clone(),
            self.members.clone(),
            self.controller.clone(),
        ));
        let plugs = node_config.plugs.clone();
        ControllerSupervisor::new(home.clone(), config, peers, self.members.clone(), plugs, slot)
    }

    /// If the SD card sets an admin password, sends that password to the leader in the background.
    pub(super) fn send_card_password(&self) {
        if let Some(password) = self.node.config.settings.admin_password.clone() {
            let (client, members) = (self.clients.control.clone(), self.members.clone());
            self.spawn_background(card_password::send(
                password,
                client,
                members,
                self.controller.clone(),
            ));
        }
    }
}
