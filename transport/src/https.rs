//! TLS for browsers and API clients: the certificate authority, uploaded certificates, and the server configuration
//! (docs/operating/https.md).
//!
//! It shares no key with the TLS between nodes: no certificate made here passes for a member's, and the other way round.

mod authority;
mod given;
mod server;
#[cfg(test)]
mod tests;

pub use authority::{can_certify, certify, fingerprint, new_authority};
pub use given::{GivenError, check, describe};
pub use server::server_config;
