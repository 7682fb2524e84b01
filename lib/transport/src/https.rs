//! TLS for browsers and API clients: the certificate authority, uploaded certificates, and the server configuration
//! (docs/operating/https.md).
//!
//! HTTPS and node-to-node TLS use separate keys, so a certificate for one is never valid for the other.

mod authority;
mod server;
#[cfg(test)]
mod tests;
mod uploaded;

pub use authority::{can_certify, certify, fingerprint, new_authority};
pub use server::server_config;
pub use uploaded::{UploadError, check, describe};
