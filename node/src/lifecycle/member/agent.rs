//! Creates the agent of a node that has joined a bramble.

use agent::{Agent, AgentConfig, AgentError};
use api::nodes::sensors::Warning;
use tokio::sync::watch;

use super::Member;

impl Member<'_> {
    /// Creates the agent, connected to the node's status light, screen, watchdog and updates.
    pub(super) fn agent(
        &self,
        mut config: AgentConfig,
        controller_warning: watch::Receiver<Option<Warning>>,
    ) -> Result<Agent, AgentError> {
        config.bramble = self.bramble().to_string();
        let (control, bulk) = (self.clients.control.clone(), self.clients.bulk.clone());
        Ok(Agent::new(config, self.members.clone(), control, bulk)?
            .with_light(self.node.light.clone())
            .with_screen_message(self.node.screen_message.clone())
            .with_heartbeat(self.node.heartbeat.clone())
            .with_app_addresses(self.node.http_addresses().into_iter().collect())
            .with_updates(self.node.updates.clone())
            .with_name_status(self.name.status.subscribe())
            .with_settings_problems(self.node.config.settings_problems.clone())
            .with_controller_warning(controller_warning))
    }
}
