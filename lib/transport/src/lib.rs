//! Connections between nodes: keys, certificates, the mutual-TLS listener and pooled clients.
//!
//! ```text
//!   Authority ── issues ──► Identity ──┬──► serve()   every request carries its PeerId
//!  (the bramble's CA)    (a node's key │
//!                      and certificate)└──► Client    pooled HTTP/2; HTTP/1.1 for upgrades and heavy traffic
//! ```
//!
//! A node is identified by its key. Its [`NodeId`](api::NodeId) is the hash of the public key, and its certificate
//! names that id. Both ends of every connection check that the peer's key matches the name in its certificate, and that
//! the bramble's authority signed the certificate (`verify.rs`). Certificate dates are ignored, because a Pi has no
//! clock when it boots (`tls.rs`). For each connection and each request, a callback checks that the authenticated node
//! is still a member.
//!
//! A node without a certificate gets one through the [`join`] protocol, on the same port. [`https`] provides TLS for
//! browsers and other clients, and [`frames`] carries streams to a process on any node.
//!
//! The `cluster` crate decides which nodes to admit, `api` defines the messages, and `gateway` serves HTTP to users.

#![cfg_attr(not(test), warn(missing_docs))]

mod authority;
mod body;
mod bounded;
mod ciphers;
mod client;
mod dial;
mod exchange;
pub mod frames;
mod guarded;
mod hello;
pub mod https;
mod identity;
pub mod join;
mod limits;
mod liveness;
mod network;
mod peers;
mod pending;
mod reach;
mod read_ahead;
mod response_body;
mod serial;
mod server;
mod stream;
mod system_roots;
mod tls;
mod verify;

pub use authority::{Authority, AuthorityError};
pub use body::{Body, BoxError};
pub use bounded::{read_body, read_value};
pub use ciphers::default_provider;
pub use client::Client;
pub use dial::{ClientError, ConnectError, Peer};
pub use identity::{Identity, IdentityError, NodeKey};
pub use network::Network;
pub use response_body::ResponseBody;
pub use serial::{SerialHost, SerialPeer};
pub use server::{EPOCH_HEADER, Hosts, PeerId, PeerStatus, REMOVED, serve, serve_with};
pub use stream::Stream;
pub use system_roots::system_roots;
