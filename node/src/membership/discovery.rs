//! Discovers other nodes: by multicast, by a list of addresses, or by both at once.

use std::{sync::Arc, time::Duration};

use agent::discovery::{Discovery as _, Event, Interfaces, Mdns, Peers};
use api::{nodes::join::Announcement, settings::file::Peer};
use tracing::warn;
use transport::NodeKey;

/// The interval between polls of each configured peer address, once this node belongs to a bramble.
pub(crate) const MEMBER_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The settings for discovery.
#[derive(Clone, Debug)]
pub(crate) struct DiscoveryConfig {
    /// The interfaces for multicast; `None` disables multicast.
    pub(crate) multicast: Option<Interfaces>,
    /// The addresses and host names to poll.
    pub(crate) peers: Vec<Peer>,
    /// The name that this node publishes on the network.
    pub(crate) name: String,
    /// This node's node-to-node port.
    pub(crate) port: u16,
}

/// The sources of discovery events.
pub(crate) struct NodeDiscovery {
    mdns: Option<Mdns>,
    peers: Peers,
}

impl NodeDiscovery {
    /// Starts discovery. A machine without multicast uses only the configured peer list.
    pub(crate) fn start(
        discovery_config: &DiscoveryConfig,
        key: &Arc<NodeKey>,
        poll_interval: Duration,
    ) -> Self {
        let mdns = discovery_config.multicast.clone().and_then(|interfaces| {
            Mdns::start(interfaces, &discovery_config.name, discovery_config.port)
                .inspect_err(|error| warn!(%error, "multicast is unavailable on this machine"))
                .ok()
        });
        Self {
            mdns,
            peers: Peers::start(
                Arc::clone(key),
                discovery_config.peers.iter().cloned(),
                poll_interval,
            ),
        }
    }

    /// Replaces this node's announcement.
    pub(crate) fn announce(&mut self, announcement: &Announcement) {
        if let Some(mdns) = &mut self.mdns
            && let Err(error) = mdns.announce(announcement)
        {
            warn!(%error, "failed to announce this node");
        }
    }

    /// Repeats the multicast query and announcement now.
    pub(crate) fn refresh(&mut self) {
        if let Some(mdns) = &mut self.mdns {
            mdns.refresh();
        }
    }

    /// Publishes this name instead of the previous one.
    pub(crate) fn rename(&mut self, name: &str) {
        if let Some(mdns) = &mut self.mdns {
            mdns.rename(name);
        }
    }

    /// Waits for the next event. This method is cancel safe.
    pub(crate) async fn next(&mut self) -> Event {
        match &mut self.mdns {
            None => self.peers.next().await,
            Some(mdns) => tokio::select! {
                event = mdns.next() => event,
                event = self.peers.next() => event,
            },
        }
    }
}
