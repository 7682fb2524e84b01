//! Resolves host names without the C library: for static programs, which would load its plug-ins from the image that
//! they run in (docs/internals/decisions/0021-names-without-the-c-library.md).
//!
//! The order is the usual one: `/etc/hosts` first, then the servers of `/etc/resolv.conf`, with its search list. Both
//! are read again for each look-up, because engines rewrite them and look-ups are rare.
//!
//! `files` reads the two files, `question` queries one server; this module sets the order. [`listen()`] is the other
//! thing that nodes and those programs share of the network.

#![cfg_attr(not(test), warn(missing_docs))]

mod files;
#[doc(hidden)]
pub mod fuzz;
mod listen;
mod question;

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use simple_dns::{
    Name, TYPE,
    rdata::{A, AAAA, RData},
};
use tokio::time::timeout;

pub use self::listen::listen;
use self::{
    files::{Settings, in_hosts},
    question::ask,
};
pub use question::Trouble;

/// The sources for look-ups.
#[derive(Clone, Debug)]
pub struct Names {
    hosts: PathBuf,
    settings: PathBuf,
    /// The port of name servers; `resolv.conf` cannot set it.
    port: u16,
    /// Longest wait for an answer, whatever `resolv.conf` allows.
    patience: Duration,
}

/// Why a look-up found nothing.
#[derive(Debug, thiserror::Error)]
pub enum NamesError {
    /// No source knows the name, or none has such records of it.
    #[error("the name `{0}` is unknown: it was not found in /etc/hosts or by the name servers")]
    Unknown(String),
    /// A part, or all of it, is too long.
    #[error("`{0}` is not a valid host name: the limits are 63 characters per label and 255 in total")]
    Invalid(String),
    /// No server gave a usable answer.
    #[error("cannot resolve `{name}`: name server {ip}: {trouble}", ip = server.ip())]
    Unanswered {
        /// The name.
        name: String,
        /// The server that was asked last.
        server: SocketAddr,
        /// The problem with its response.
        #[source]
        trouble: Trouble,
    },
}

impl From<NamesError> for io::Error {
    fn from(error: NamesError) -> Self {
        let kind = match error {
            NamesError::Unknown(_) | NamesError::Invalid(_) => io::ErrorKind::NotFound,
            NamesError::Unanswered { .. } => io::ErrorKind::TimedOut,
        };
        Self::new(kind, error)
    }
}

/// The records of a name; never none.
#[derive(Debug)]
pub struct Found {
    /// The content of the records, aliases among them.
    pub records: Vec<RData<'static>>,
    /// The server that answered; `None` for `/etc/hosts`.
    pub server: Option<SocketAddr>,
}

impl Names {
    /// The sources of this system; each query waits for an answer for `patience` at most.
    pub fn of_system(patience: Duration) -> Self {
        Self {
            hosts: "/etc/hosts".into(),
            settings: "/etc/resolv.conf".into(),
            port: 53,
            patience,
        }
    }

    /// The addresses of `name`, IPv4 first; never none.
    ///
    /// # Errors
    /// [`NamesError`] where the name is unknown, or no server answers.
    pub async fn addresses(&self, name: &str) -> Result<Vec<IpAddr>, NamesError> {
        let found = self.records(name, None, None).await?;
        Ok(found.records.iter().filter_map(address_in).collect())
    }

    /// The records of a kind, or of both kinds of address. This system's files are not read where `server` is given.
    ///
    /// # Errors
    /// As [`Self::addresses`].
    pub async fn records(
        &self,
        name: &str,
        kind: Option<TYPE>,
        server: Option<SocketAddr>,
    ) -> Result<Found, NamesError> {
        if kind.is_none() && server.is_none() {
            let known = in_hosts(&text(&self.hosts), name);
            if !known.is_empty() {
                return Ok(Found {
                    records: known.into_iter().map(record_of).collect(),
                    server: None,
                });
            }
        }
        if Name::new(name.trim_end_matches('.')).is_err() {
            return Err(NamesError::Invalid(name.to_owned()));
        }
        let settings = Settings::parse(&text(&self.settings));
        let servers = match server {
            Some(server) => vec![server],
            None => {
                let servers = settings.servers.iter();
                servers.map(|ip| SocketAddr::new(*ip, self.port)).collect()
            }
        };
        for candidate in settings.candidates(name) {
            let found = self.ask_servers(&settings, &servers, &candidate, kind).await?;
            if !found.records.is_empty() {
                return Ok(found);
            }
        }
        Err(NamesError::Unknown(name.to_owned()))
    }

    /// Queries one server after the other, until one answers; without records where it answers that there are none.
    async fn ask_servers(
        &self,
        settings: &Settings,
        servers: &[SocketAddr],
        name: &str,
        kind: Option<TYPE>,
    ) -> Result<Found, NamesError> {
        let patience = settings.timeout.min(self.patience);
        let mut last = None;
        for _ in 0..settings.attempts {
            for server in servers {
                match ask_one(*server, name, kind, patience).await {
                    Ok(records) => {
                        let server = Some(*server);
                        return Ok(Found { records, server });
                    }
                    Err(trouble) => last = Some((*server, trouble)),
                }
            }
        }
        let (server, trouble) = last.expect("there is a server, and at least one attempt");
        Err(NamesError::Unanswered {
            name: name.to_owned(),
            server,
            trouble,
        })
    }
}

/// Queries both kinds of address at once where no `kind` is given. One of them is enough: not every server handles
/// IPv6 queries.
async fn ask_one(
    server: SocketAddr,
    name: &str,
    kind: Option<TYPE>,
    patience: Duration,
) -> Result<Vec<RData<'static>>, Trouble> {
    let one = |kind| async move {
        let answer = timeout(patience, ask(server, name, kind)).await;
        answer.unwrap_or(Err(Trouble::Silent))
    };
    if let Some(kind) = kind {
        return one(kind).await;
    }
    let has_address = |found: &[RData<'_>]| found.iter().any(|record| address_in(record).is_some());
    match tokio::join!(one(TYPE::A), one(TYPE::AAAA)) {
        (Ok(found), Err(_)) | (Err(_), Ok(found)) if has_address(&found) => Ok(found),
        (Err(trouble), _) | (_, Err(trouble)) => Err(trouble),
        (Ok(four), Ok(six)) => {
            let found = [four, six].concat();
            // Aliases that lead nowhere are of no use.
            Ok(if has_address(&found) { found } else { Vec::new() })
        }
    }
}

/// The address in a record, if it has one.
fn address_in(record: &RData<'_>) -> Option<IpAddr> {
    match record {
        RData::A(a) => Some(Ipv4Addr::from(a.address).into()),
        RData::AAAA(a) => Some(Ipv6Addr::from(a.address).into()),
        _ => None,
    }
}

fn record_of(address: IpAddr) -> RData<'static> {
    match address {
        IpAddr::V4(address) => RData::A(A::from(address)),
        IpAddr::V6(address) => RData::AAAA(AAAA::from(address)),
    }
}

/// The content of a file; empty where it is missing, as in an image that has none.
fn text(path: &Path) -> String {
    std::fs::read(path).map_or_else(
        |_| String::new(),
        |bytes| String::from_utf8_lossy(&bytes).into_owned(),
    )
}

#[cfg(test)]
mod tests;
