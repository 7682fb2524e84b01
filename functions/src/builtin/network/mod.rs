//! Functions that send requests to other servers, with time and size limits.
//!
//! ```text
//!   resolve      resolves names without libc, whose resolver a static program cannot use
//!   connect      opens a plain or TLS connection to a URL's server
//!   exchange     sends HTTP requests over a connection
//! ```

pub(super) mod certinfo;
mod connect;
pub(super) mod curl;
pub(crate) mod exchange;
pub(super) mod hey;
pub(super) mod nslookup;
mod resolve;
mod tls;
mod words;
