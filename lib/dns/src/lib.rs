//! Resolves host names without the C library, which in a static program would load plug-ins from the surrounding
//! container image (docs/internals/architecture.md#runtimes).
//!
//! A look-up checks `/etc/hosts` first, and then queries the servers in `/etc/resolv.conf` using its search list. Both
//! files are read for every look-up, because container engines rewrite them and look-ups are rare.
//!
//! The crate also provides [`listen()`], which nodes and these static programs share.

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
    files::{Settings, find_in_hosts},
    question::send_query,
};
pub use question::QueryError;

/// A host name resolver.
#[derive(Clone, Debug)]
pub struct Resolver {
    hosts: PathBuf,
    settings: PathBuf,
    /// The port of name servers; `resolv.conf` cannot set it.
    port: u16,
    /// The upper limit for the query timeout in `resolv.conf`.
    max_timeout: Duration,
}

/// Why a look-up found nothing.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    /// The name does not exist, or has no records of the requested type.
    #[error("the name `{0}` is unknown: it was not found in /etc/hosts or by the name servers")]
    Unknown(String),
    /// The name or one of its labels is too long.
    #[error("`{0}` is not a valid host name: the limits are 63 characters per label and 255 in total")]
    Invalid(String),
    /// No server sent a usable response.
    #[error("cannot resolve `{name}`: name server {ip}: {error}", ip = server.ip())]
    QueryFailed {
        /// The name.
        name: String,
        /// The last server that was queried.
        server: SocketAddr,
        /// Why the last query failed.
        #[source]
        error: QueryError,
    },
}

impl From<ResolveError> for io::Error {
    fn from(error: ResolveError) -> Self {
        let kind = match error {
            ResolveError::Unknown(_) | ResolveError::Invalid(_) => io::ErrorKind::NotFound,
            ResolveError::QueryFailed { .. } => io::ErrorKind::TimedOut,
        };
        Self::new(kind, error)
    }
}

/// The result of a successful look-up, which has at least one record.
#[derive(Debug)]
pub struct Lookup {
    /// The record data, including aliases.
    pub records: Vec<RData<'static>>,
    /// The server that responded, or `None` for `/etc/hosts`.
    pub server: Option<SocketAddr>,
}

impl Resolver {
    /// Creates a resolver that uses the system's configuration. Each query waits for at most `max_timeout`.
    pub fn system(max_timeout: Duration) -> Self {
        Self {
            hosts: "/etc/hosts".into(),
            settings: "/etc/resolv.conf".into(),
            port: 53,
            max_timeout,
        }
    }

    /// Resolves `name` to at least one address, IPv4 first.
    ///
    /// # Errors
    /// [`ResolveError`] if the name is unknown or no server responds.
    pub async fn addresses(&self, name: &str) -> Result<Vec<IpAddr>, ResolveError> {
        let found = self.records(name, None, None).await?;
        Ok(found.records.iter().filter_map(address_in).collect())
    }

    /// Looks up records of type `kind`, or A and AAAA records by default. If `server` is given, it is used instead of
    /// `/etc/hosts` and the system's name servers.
    ///
    /// # Errors
    /// See [`Self::addresses`].
    pub async fn records(
        &self,
        name: &str,
        kind: Option<TYPE>,
        server: Option<SocketAddr>,
    ) -> Result<Lookup, ResolveError> {
        if kind.is_none() && server.is_none() {
            let known = find_in_hosts(&read_or_empty(&self.hosts), name);
            if !known.is_empty() {
                return Ok(Lookup {
                    records: known.into_iter().map(record_of).collect(),
                    server: None,
                });
            }
        }
        if Name::new(name.trim_end_matches('.')).is_err() {
            return Err(ResolveError::Invalid(name.to_owned()));
        }
        let settings = Settings::parse(&read_or_empty(&self.settings));
        let servers = match server {
            Some(server) => vec![server],
            None => {
                let servers = settings.servers.iter();
                servers.map(|ip| SocketAddr::new(*ip, self.port)).collect()
            }
        };
        for candidate in settings.candidates(name) {
            let found = self.query_servers(&settings, &servers, &candidate, kind).await?;
            if !found.records.is_empty() {
                return Ok(found);
            }
        }
        Err(ResolveError::Unknown(name.to_owned()))
    }

    /// Queries the servers in turn until one responds. The result is empty if that server has no matching records.
    async fn query_servers(
        &self,
        settings: &Settings,
        servers: &[SocketAddr],
        name: &str,
        kind: Option<TYPE>,
    ) -> Result<Lookup, ResolveError> {
        let query_timeout = settings.timeout.min(self.max_timeout);
        let mut last_failure = None;
        for _ in 0..settings.attempts {
            for server in servers {
                match query_server(*server, name, kind, query_timeout).await {
                    Ok(records) => {
                        let server = Some(*server);
                        return Ok(Lookup { records, server });
                    }
                    Err(error) => last_failure = Some((*server, error)),
                }
            }
        }
        let (server, error) = last_failure.expect("there is a server, and at least one attempt");
        Err(ResolveError::QueryFailed {
            name: name.to_owned(),
            server,
            error,
        })
    }
}

/// Queries one server. Without a `kind`, it sends A and AAAA queries concurrently. Only one has to succeed, because not
/// every server handles AAAA queries.
async fn query_server(
    server: SocketAddr,
    name: &str,
    kind: Option<TYPE>,
    query_timeout: Duration,
) -> Result<Vec<RData<'static>>, QueryError> {
    let query_kind = |kind| async move {
        let response = timeout(query_timeout, send_query(server, name, kind)).await;
        response.unwrap_or(Err(QueryError::TimedOut))
    };
    if let Some(kind) = kind {
        return query_kind(kind).await;
    }
    let has_address = |found: &[RData<'_>]| found.iter().any(|record| address_in(record).is_some());
    match tokio::join!(query_kind(TYPE::A), query_kind(TYPE::AAAA)) {
        (Ok(found), Err(_)) | (Err(_), Ok(found)) if has_address(&found) => Ok(found),
        (Err(error), _) | (_, Err(error)) => Err(error),
        (Ok(ipv4), Ok(ipv6)) => {
            let found = [ipv4, ipv6].concat();
            // Discard aliases that do not resolve to an address.
            Ok(if has_address(&found) { found } else { Vec::new() })
        }
    }
}

/// Returns the address in an A or AAAA record.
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

/// Reads a file, or returns an empty string if it is missing, as it is in some images.
fn read_or_empty(path: &Path) -> String {
    std::fs::read(path).map_or_else(
        |_| String::new(),
        |bytes| String::from_utf8_lossy(&bytes).into_owned(),
    )
}

#[cfg(test)]
mod tests;
