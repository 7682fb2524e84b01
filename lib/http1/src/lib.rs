//! A minimal HTTP/1.1 client and server for proxying function calls
//! (docs/internals/decisions/0032-the-invocation-path.md).
//!
//! ```text
//!   client ──► server ──► Request ──► (the proxy) ──► client::Connection ──► function
//!                │                        ▲
//!                └── anything unusual ──► hyper
//! ```
//!
//! [`Headers`] are stored in their wire format, and a single task handles a request and its response. The [`server`] is
//! a fast path for small, simple requests, which the code calls *ordinary*. For any other request, it hands the
//! connection to hyper unchanged.
//!
//! The caller is responsible for opening connections, pooling, TLS and routing.

#![cfg_attr(not(test), warn(missing_docs))]

pub mod client;
mod headers;
mod limits;
mod response;
pub mod server;
pub mod target;

pub use headers::{Headers, Name, name};
pub use response::Response;

/// A boxed error from a body.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
