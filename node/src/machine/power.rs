//! Stops the node when the leader orders a shutdown or reboot. The process's supervisor carries out the order, based on
//! the exit code.

use std::time::Duration;

use agent::{LeaderNotice, NodeLight, Stage};
use api::nodes::power::PowerAction;
use tokio::{sync::watch, time::sleep};
use tracing::info;

use crate::{control::supervisor::LocalController, membership::presence::linger_time};

/// The time allowed for all gateways to learn that they must avoid this node.
const REROUTE_DELAY: Duration = Duration::from_secs(1);

/// Completes when the node must stop for a shutdown or reboot. The leader stops last.
pub(crate) async fn wait_for_order(
    mut notice: watch::Receiver<LeaderNotice>,
    local_controller: LocalController,
    light: NodeLight,
) -> PowerAction {
    let order = notice.wait_for(|notice| notice.power.is_some()).await;
    let Some(action) = order.ok().and_then(|notice| notice.power) else {
        // The agent has stopped, so the node is stopping anyway.
        return std::future::pending().await;
    };
    info!("stopping so that this machine can {action}");
    light.set_stage(Stage::Leaving);
    sleep(linger_time(&local_controller).max(REROUTE_DELAY)).await;
    action
}
