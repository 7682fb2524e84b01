//! Follows a boot from the network onwards, and decides when waiting has become a failure. Does no I/O.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::{Failure, Portal, Stage, Status};

/// The time that a Pi has to get its first address.
const NETWORK_PATIENCE: Duration = Duration::from_secs(60);
/// The time that a Pi may be without a portal.
const PORTAL_PATIENCE: Duration = Duration::from_secs(5 * 60);
/// The node is crashing if it has failed this often, without ever responding for [`RECOVERY`] in between.
const CRASHES: u32 = 3;
const RECOVERY: Duration = Duration::from_secs(60);

/// The node's response to a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    /// The node did not respond.
    None,
    /// The node responded, but has no controller.
    Unavailable,
    /// The portal works.
    Healthy,
}

/// What a boot has achieved so far. Times are measured from the first check.
#[derive(Debug, Default)]
pub struct Progress {
    reached: Stage,
    /// When the portal last worked.
    healthy_at: Option<Duration>,
    /// Since when the node has responded without interruption.
    responding_since: Option<Duration>,
    crashes: u32,
}

impl Progress {
    /// Records that the node has failed.
    pub fn crashed(&mut self) {
        self.crashes = self.crashes.saturating_add(1);
        self.responding_since = None;
    }

    /// Records a check, and sets the stage, the failure and the portal's state in `status`.
    pub fn update(&mut self, status: &mut Status, response: Response, now: Duration) {
        let is_online = !status.addresses.is_empty();
        self.responding_since = (response != Response::None).then(|| self.responding_since.unwrap_or(now));
        if self.responding_since.is_some_and(|since| now >= since + RECOVERY) {
            self.crashes = 0;
        }
        self.reached = self.reached.max(match (is_online, response) {
            (false, _) => Stage::Network,
            (true, Response::None) => Stage::Node,
            (true, _) => Stage::Running,
        });
        let is_healthy = is_online && response == Response::Healthy;
        if is_healthy {
            self.healthy_at = Some(now);
        }
        status.portal_state = match self.healthy_at {
            None => Portal::Starting,
            Some(_) if is_healthy => Portal::Ready,
            Some(_) => Portal::Unresponsive,
        };
        status.failure = if self.crashes >= CRASHES {
            Some(Failure::Crashing)
        } else if !is_online {
            (now >= NETWORK_PATIENCE).then(|| offline_cause(status))
        } else if now < self.healthy_at.unwrap_or_default() + PORTAL_PATIENCE {
            None
        } else if response == Response::None {
            Some(Failure::Silent)
        } else {
            Some(Failure::NoController)
        };
        status.stage = match status.failure {
            Some(Failure::Crashing | Failure::Silent) => Stage::Node,
            _ => self.reached,
        };
    }
}

fn offline_cause(status: &Status) -> Failure {
    let wants_wifi = !status.wifi.networks.is_empty() || status.wifi.access_point.is_some();
    let has_no_socket = ["Zero", "Model A"].iter().any(|name| status.board.contains(name));
    match (wants_wifi, status.wifi.works) {
        (true, true) => Failure::Wifi,
        (true, false) if status.has_ethernet => Failure::NoWifi,
        (false, _) if status.has_ethernet || has_no_socket => Failure::NoCable,
        _ => Failure::MissingDriver,
    }
}
