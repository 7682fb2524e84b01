//! Finds the other nodes on this network.
//!
//! ```text
//!   multicast (Mdns) ───┐                      ┌─► cluster::nodes::bootstrap, while this node is part of nothing
//!                       ├─► Event ──► node ────┤
//!   addresses (Peers) ──┘                      └─► cluster::nodes::bootstrap::meet, and who claims to lead
//! ```
//!
//! Two sources of the same [`Event`]s: multicast DNS where the network carries it, and a list of addresses where it
//! does not. Both report unauthenticated claims; nothing of it is proof. Besides, the leader's node publishes the
//! bramble's own name, `bramble.local` ([`BrambleName`]).
//!
//! Decided without I/O: which interfaces count ([`interfaces`]), what an announcement looks like in a TXT record, and
//! whether to answer for the bramble's name ([`OneName`]).
//!
//! Not here: how to act on discovered nodes (`cluster::nodes::bootstrap`), asking to join (`transport::join`).

pub mod interfaces;
mod mdns;
mod name;
mod one_name;
mod peers;
pub(crate) mod rejected_peers;
mod txt;

use std::future::Future;

use api::{
    NodeId,
    join::{Announcement, Sighting},
};

pub use interfaces::Interfaces;
pub use mdns::Mdns;
pub use name::BrambleName;
pub use one_name::{NameStep, OneName};
pub use peers::Peers;

/// A node appeared, changed its announcement, or disappeared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node is there, with all that is known of it.
    Sighted(Sighting),
    /// A node is gone: it said goodbye, or has been silent for long.
    Lost(NodeId),
}

/// A source of discovery events.
pub trait Discovery: Send {
    /// From now on, announces this to all listeners.
    ///
    /// # Errors
    /// [`DiscoveryError`] where it cannot be said.
    fn announce(&mut self, announcement: &Announcement) -> Result<(), DiscoveryError>;

    /// Waits for the next event. May be dropped and called again without losing anything.
    fn next(&mut self) -> impl Future<Output = Event> + Send;
}

/// Why discovery cannot work.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// Multicast DNS does not work on this machine.
    #[error("multicast DNS does not work here; name other nodes with `peers` in bramble.toml instead")]
    Mdns(#[source] mdns_sd::Error),
}
