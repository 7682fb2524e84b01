//! The join protocol: admits a node to a bramble, over the node-to-node port that also carries everything else.
//!
//! ```text
//!   joiner                                                     host (a controller, or a candidate)
//!     │── TLS 1.3, ALPN bramble-join/1, own key in a self-signed certificate ──►│
//!     │── Hello: with a join key or without; commitment to a nonce ────────────►│
//!     │◄─ Greeting: who I am, the authority, a nonce; proof of the join key ────│
//!     │   (a joiner with a key disconnects here if the proof is not right)      │
//!     │── Request: nonce, proof of the join key, who I am ─────────────────────►│──► Admission::decide
//!     │◄─ Answer: certificate | wait | not yet | elsewhere | no ────────────────│
//! ```
//!
//! The join key is never sent. Both proofs are MACs over the channel itself (the exporter of TLS, as in RFC 9266),
//! both sides' keys and all messages so far, made with the stretched join key: a proof that is relayed or recorded is
//! worthless on another channel, and the joiner has revealed nothing but its public key before it knows the bramble.
//!
//! Without a join key a user decides, and compares a [`Fingerprint`] that node and portal show. It binds the joiner's
//! key, the bramble's authority and the channel. The joiner commits to its nonce before it sees the host's, so that a
//! man in the middle has one guess in 2^40, not as many as a computer can make.
//!
//! All decisions are made without I/O ([`protocol`](self) on bytes, limits on times); `request_join` and the host's
//! part of the listener connect them to sockets.
//!
//! Not here: the decision on admission ([`Admission`] is implemented by the controller or the candidate), when to
//! send join requests (`cluster::nodes::bootstrap`).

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

pub use attempt::{Admitted, Answer, JoinAttempt, JoinError, WaitingLine, look, prove, request_join};
pub use fingerprint::Fingerprint;
pub use host::{Admission, Attempt, Decision, Grant, HostSelf, JoinHost, serve_candidate};
pub use key::{JoinKeyError, JoinSecret, as_it_looks};
pub use message::Refusal;
pub use protocol::{Introduction, JoinRequest};
pub(crate) use tls::JOIN;
