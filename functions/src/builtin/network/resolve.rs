//! Resolves names, with sentences for pupils where that fails.

use std::net::IpAddr;
use std::time::Duration;

use dns::{Names, NamesError, Trouble};

/// How long a name server may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// The sources for look-ups.
pub(super) fn names() -> Names {
    Names::of_system(PATIENCE)
}

/// The addresses of a name, or of an address itself. IPv4 first: that is what the machines in a classroom have.
pub(super) async fn addresses(name: &str) -> Result<Vec<IpAddr>, String> {
    let literal = name.trim_start_matches('[').trim_end_matches(']');
    match literal.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => names().addresses(name).await.map_err(|error| sentence(&error)),
    }
}

/// Why there is no address.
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
