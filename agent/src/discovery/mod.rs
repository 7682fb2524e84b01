//! Finds the other nodes on the network.
//!
//! ```text
//!   multicast (Mdns) ───┐                      ┌─► cluster::nodes::bootstrap, while this node has no bramble
//!                       ├─► Event ──► node ────┤
//!   addresses (Peers) ──┘                      └─► cluster::nodes::bootstrap::meet, and leadership claims
//! ```
//!
//! There are two sources of [`Event`]s: multicast DNS, and a list of addresses for networks without multicast. Events
//! from both are unauthenticated claims.
//!
//! [`name`] publishes and looks up other names, such as `bramble.local`, on individual [`Network`]s. The `node` crate
//! decides which node publishes them.
//!
//! `cluster::nodes::bootstrap` decides what to do about discovered nodes, and `transport::join` sends join requests.

pub mod interfaces;
mod mdns;
pub mod name;
mod network;
mod peers;
pub(crate) mod rejected_peers;
mod txt;

use std::future::Future;

use api::{
    NodeId,
    nodes::join::{Announcement, Sighting},
};

pub use interfaces::Interfaces;
pub use mdns::Mdns;
pub use network::{Network, Reach};
pub use peers::Peers;

/// A node appeared, changed its announcement, or disappeared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node was discovered. The `Sighting` contains everything known about that node.
    Sighted(Sighting),
    /// A node sent a goodbye packet or timed out.
    Lost(NodeId),
}

/// A source of discovery events.
pub trait Discovery: Send {
    /// Replaces this node's announcement.
    ///
    /// # Errors
    /// Fails if the announcement cannot be published.
    fn announce(&mut self, announcement: &Announcement) -> Result<(), DiscoveryError>;

    /// Waits for the next event. This method is cancel safe.
    fn next(&mut self) -> impl Future<Output = Event> + Send;
}

/// An error that prevents discovery.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// Multicast DNS does not work on this machine.
    #[error("multicast DNS is unavailable; list the other nodes under `peers` in bramble.toml instead")]
    Mdns(#[source] mdns_sd::Error),
}
