//! The join protocol, which admits a node to a bramble over the normal node-to-node port.
//!
//! ```text
//!   joiner                                                     host (a controller, or a candidate)
//!     │── TLS 1.3, ALPN bramble-join/1, own key in a self-signed certificate ──►│
//!     │── Hello: with a join key or without; commitment to a nonce ────────────►│
//!     │◄─ Greeting: identity, the authority, a nonce; proof of the join key ────│
//!     │   (a joiner with a key disconnects here if the proof is invalid)        │
//!     │── Request: nonce, proof of the join key, identity ─────────────────────►│──► Admission::decide
//!     │◄─ Response: certificate | wait | not yet | elsewhere | refused ─────────│
//! ```
//!
//! The join key is never sent. Both proofs are MACs, keyed with the stretched join key, over the TLS exporter (RFC
//! 9266), both public keys and all earlier messages. A relayed or replayed proof is therefore invalid on any other
//! connection. The joiner reveals only its public key until it has verified the bramble.
//!
//! Without a join key, a user admits the node after comparing the [`Fingerprint`] shown by the node and the portal. The
//! fingerprint covers the joiner's key, the bramble's authority and the connection. The joiner commits to its nonce
//! before it sees the host's, so a man in the middle cannot search for a collision and has one chance in 2^40.
//!
//! The `protocol` and `limits` modules do no I/O. `request_join` and [`JoinHost`] connect them to sockets.
//!
//! The controller or candidate decides which nodes to admit by implementing [`Admission`], and
//! `cluster::nodes::bootstrap` decides when to send join requests.

mod attempt;
mod fingerprint;
mod frame;
#[doc(hidden)]
pub mod fuzz;
mod host;
mod key;
mod limits;
mod message;
mod proof;
mod protocol;
mod tls;

pub use attempt::{
    Admitted, JoinAttempt, JoinError, JoinOutcome, PendingJoin, fetch_announcement, request_join, verify_host,
};
pub use fingerprint::Fingerprint;
pub use host::{Admission, Attempt, Decision, Grant, HostInfo, JoinHost, serve_candidate};
pub use key::{JoinKeyError, JoinSecret, normalise_join_key};
pub use message::Refusal;
pub use protocol::{Introduction, JoinRequest};
