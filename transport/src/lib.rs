//! Connections between nodes: keys, certificates, the mutual-TLS listener and pooled clients.
//!
//! ```text
//!   Authority ── issues ──► Identity ──┬──► serve()   every request carries its PeerId
//!  (the bramble's CA)    (a node's key │
//!                      and certificate)└──► Client    pooled HTTP/2; HTTP/1.1 for upgrades and busy hops
//! ```
//!
//! A node is identified by its key: its [`NodeId`](api::NodeId) is the hash of the public key, its certificate names
//! that id, and both ends of every connection check that the key, the name and the bramble's authority belong
//! together (`verify.rs`). Dates in certificates are ignored, because a Pi has no clock when it boots (`tls.rs`).
//! Whether an authenticated node is still a member is asked of the caller, per connection and per request.
//!
//! May touch: sockets, and the directory of an [`Identity`].
//!
//! A node without a certificate gets one by the [`join`] protocol, on the same port.
//!
//! [`https`] is the TLS with browsers and other clients. [`frames`] carries streams to a process on any node.
//!
//! Not here: the decision on admission (the `cluster` crate), the content of messages (the `api` crate), HTTP for
//! users (`gateway`).

#![cfg_attr(not(test), warn(missing_docs))]

mod answer;
mod authority;
mod body;
mod client;
mod exchange;
pub mod frames;
mod guarded;
pub mod https;
mod identity;
pub mod join;
mod liveness;
mod network;
mod peers;
mod pending;
mod reach;
mod read_ahead;
mod serial;
mod server;
mod stream;
mod system_roots;
mod tls;
mod verify;

pub use answer::Answer;
pub use authority::{Authority, AuthorityError};
pub use body::{Body, BoxError};
pub use client::{Client, ClientError, ConnectError, Peer};
pub use identity::{Identity, IdentityError, NodeKey};
pub use network::Network;
pub use serial::{SerialHost, SerialPeer};
pub use server::{Hosts, PeerId, PeerStatus, REMOVED, serve, serve_with};
pub use stream::Stream;
pub use system_roots::system_roots;
