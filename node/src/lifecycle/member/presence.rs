//! Assembles the parts that announce a member on the network and admit other nodes.

use std::sync::Arc;

use agent::{Agent, AgentConfig};
use anyhow::Result;
use api::nodes::join::{Announcement, Role, Standing};
use parking_lot::RwLock;
use transport::join::JoinHost;

use super::Member;
use crate::{
    membership::{
        candidate, discovery::DiscoveryConfig, join_handler::MemberJoinHandler, meetings::Meetings,
        presence::Presence,
    },
    names::{Names, OwnAnnouncement},
};

impl Member<'_> {
    /// Creates the node's initial announcement, which [`Presence`] keeps up to date.
    pub(super) fn announcement(&self, config: &AgentConfig) -> OwnAnnouncement {
        let facts = config.facts();
        Arc::new(RwLock::new(Announcement {
            node: self.identity.id(),
            standing: Standing::Member {
                bramble: self.bramble(),
                key: self.node.secret.as_ref().map(|secret| secret.tag()),
                role: Role::Node,
                modified_by_user: self.membership.work,
                young: Some(self.is_new),
            },
            board: facts.board,
            memory: facts.memory,
            version: facts.version,
        }))
    }

    /// Creates the handler for join requests from other nodes.
    pub(super) fn join_host(&self, announcement: &OwnAnnouncement) -> Result<JoinHost> {
        let handler = MemberJoinHandler {
            announced: Arc::clone(announcement),
            authority: self.identity.authority().clone(),
            secret: self.node.secret.clone(),
            local_controller: self.controller.clone(),
            members: self.members.clone(),
            rejected_peers: self.node.rejected_peers.clone(),
        };
        Ok(JoinHost::for_member(&self.identity, Arc::new(handler))?)
    }

    pub(super) fn presence(&self, agent: &Agent, announcement: OwnAnnouncement) -> Presence {
        let node = self.node;
        let mut names = Names::new(
            self.name.clone(),
            self.membership.local_name.clone(),
            self.members.clone(),
            node.home.clone(),
            node.name_message.clone(),
        );
        if let Some(interfaces) = node.discovery_config.multicast.clone() {
            let has_port_80 = node.config.http.iter().any(|address| address.port() == 80);
            names.publish(
                interfaces,
                if has_port_80 { 80 } else { node.http_port },
                Arc::clone(&self.identity),
                Arc::clone(&announcement),
            );
        }
        Presence {
            key: Arc::clone(&node.key),
            discovery_config: DiscoveryConfig {
                name: node.name_in(self.membership),
                ..node.discovery_config.clone()
            },
            bramble: self.bramble(),
            key_tag: node.secret.as_ref().map(|secret| secret.tag()),
            names,
            announced: announcement,
            local_controller: self.controller.clone(),
            gateway: self.gateway.clone(),
            members: self.members.clone(),
            clients: self.clients.all(),
            notice: agent.leader_notice(),
            leave: agent.leave(),
            empty: Box::pin(agent.wait_until_empty()),
            meetings: Meetings::new(Arc::clone(&node.key), node.secret.clone(), node.http_port),
            home: node.home.clone(),
            modification_saved: self.membership.work,
            is_new: self.is_new,
            timings: candidate::timings(node.config.fast_start),
        }
    }
}
