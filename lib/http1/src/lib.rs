//! HTTP/1.1 as a proxy needs it, for the path that every invocation takes (docs/internals/decisions/0032-the-invocation-path.md).
//!
//! ```text
//!   client ──► server ──► Request ──► (the proxy) ──► client::Connection ──► function
//!                │                        ▲
//!                └── anything unusual ──► hyper
//! ```
//!
//! Headers stay the lines that they were on the wire ([`Headers`]), and one task carries a request from its first byte to the last
//! one of its response. The [`server`] takes only *ordinary* requests; with any other, the connection goes to hyper as it was.
//!
//! May touch: the streams that it is given, and timers.
//!
//! Not here: opening connections, pools, TLS, and what a proxy makes of a request.

#![cfg_attr(not(test), warn(missing_docs))]

pub mod client;
mod headers;
mod response;
pub mod server;
pub mod target;

pub use headers::{Headers, Name, name};
pub use response::Response;

/// Any error of a body.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
