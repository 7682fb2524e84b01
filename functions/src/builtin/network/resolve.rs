//! Resolves host names, with error messages that pupils can understand.

use std::net::IpAddr;
use std::time::Duration;

use dns::{Names, NamesError, Trouble};

/// How long to wait for a name server.
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns a resolver that uses the system's configuration.
pub(super) fn names() -> Names {
    Names::of_system(PATIENCE)
}

/// Resolves a host name or an IP literal. IPv4 addresses come first, because classroom networks use IPv4.
pub(super) async fn addresses(name: &str) -> Result<Vec<IpAddr>, String> {
    let literal = name.trim_start_matches('[').trim_end_matches(']');
    match literal.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => names().addresses(name).await.map_err(|error| sentence(&error)),
    }
}

/// Explains a failed lookup.
pub(super) fn sentence(error: &NamesError) -> String {
    match error {
        NamesError::Unknown(name) => {
            format!("the name `{name}` is unknown; check the spelling")
        }
        NamesError::Invalid(_) => error.to_string(),
        NamesError::Unanswered {
            server,
            trouble: Trouble::Refused(code),
            ..
        } => format!("the name server {server} refused the query ({code:?})"),
        NamesError::Unanswered { server, .. } => {
            format!("the name server {server} is not responding; check the Internet connection")
        }
    }
}
