//! Resolves host names, with error messages that pupils can understand.

use std::net::IpAddr;
use std::time::Duration;

use dns::{QueryError, ResolveError, Resolver};
use rustix::io::Errno;

/// How long to wait for a name server.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a resolver that uses the system's configuration.
pub(super) fn resolver() -> Resolver {
    Resolver::system(TIMEOUT)
}

/// Resolves a host name or an IP literal. IPv4 addresses come first, because classroom networks use IPv4.
pub(super) async fn addresses(name: &str) -> Result<Vec<IpAddr>, String> {
    let literal = name.trim_start_matches('[').trim_end_matches(']');
    match literal.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => resolver()
            .addresses(name)
            .await
            .map_err(|error| describe_error(&error)),
    }
}

/// Explains a failed lookup.
pub(super) fn describe_error(error: &ResolveError) -> String {
    match error {
        ResolveError::Unknown(name) => {
            format!("the name `{name}` is unknown; check the spelling")
        }
        ResolveError::Invalid(_) => error.to_string(),
        ResolveError::QueryFailed {
            server,
            error: QueryError::Refused(code),
            ..
        } => format!("the name server {server} refused the query ({code:?})"),
        ResolveError::QueryFailed {
            error: QueryError::Unreachable(error),
            ..
        } if Errno::from_io_error(error) == Some(Errno::MFILE) => {
            format!("{error}; make fewer requests at once, and check for a function that calls itself")
        }
        ResolveError::QueryFailed { server, name, .. } if name.split('.').next() == Some("gateway") => {
            format!("the name server {server} is not responding; this Pi may be overloaded")
        }
        ResolveError::QueryFailed { server, .. } => {
            format!("the name server {server} is not responding; check the Internet connection")
        }
    }
}
