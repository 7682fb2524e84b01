//! Turns a function's `requirements.txt` into wheels, and stores them (docs/internals/architecture.md#runtimes).
//!
//! ```text
//! save ─► locking ─► pip ─► index ─► store ─► the other controllers (copies)
//!            │                         ▲  └─► nodes that run the function, backups
//!            └─► Raft: the lock        └── http: uploads
//! ```

pub(super) mod http;
pub(super) mod index;
pub(super) mod locking;
mod pip;
