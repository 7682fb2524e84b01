//! Opens a connection to the server in a URL.

use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::resolve;
use crate::builtin::call::CallError;

/// The time limit for each connection attempt, and for the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A bidirectional byte stream.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

/// The server to connect to, and whether to use TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) tls: bool,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Target {
    /// Parses an `http://` or `https://` URL. The scheme defaults to `http://`.
    pub(super) fn parse(address: &str) -> Result<(Self, Uri), CallError> {
        let invalid = || {
            CallError::new(format!(
                "`{address}` is not a valid URL; use one such as http://gateway:8080/healthz."
            ))
        };
        let url = if address.contains("://") {
            address.to_owned()
        } else {
            format!("http://{address}")
        };
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let tls = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(invalid()),
        };
        let target = Self {
            tls,
            host: uri
                .host()
                .filter(|host| !host.is_empty())
                .ok_or_else(invalid)?
                .to_owned(),
            port: uri.port_u16().unwrap_or(if tls { 443 } else { 80 }),
        };
        Ok((target, uri))
    }

    /// Returns `host:port`, omitting a default port.
    pub(super) fn authority(&self) -> String {
        match (self.tls, self.port) {
            (true, 443) | (false, 80) => self.host.clone(),
            _ => format!("{}:{}", self.host, self.port),
        }
    }

    /// Returns the name that the server's certificate must contain.
    pub(super) fn server_name(&self) -> Result<ServerName<'static>, CallError> {
        let host = self.host.trim_start_matches('[').trim_end_matches(']').to_owned();
        ServerName::try_from(host).map_err(|_| unreachable(&self.host, "the server name is invalid"))
    }

    /// Opens a TCP connection, trying each of the host's addresses in turn.
    pub(super) async fn tcp(&self) -> Result<TcpStream, CallError> {
        let addresses = resolve::addresses(&self.host)
            .await
            .map_err(|error| unreachable(&self.host, error))?;
        let mut reason = String::new();
        for address in addresses {
            match timeout(CONNECT_TIMEOUT, TcpStream::connect((address, self.port))).await {
                Ok(Ok(stream)) => {
                    _ = stream.set_nodelay(true);
                    return Ok(stream);
                }
                Ok(Err(error)) => reason = format!("{address} port {}: {error}", self.port),
                Err(_) => reason = format!("{address} port {} is not responding", self.port),
            }
        }
        Err(unreachable(&self.host, reason))
    }

    /// Opens a TLS connection, regardless of the URL's scheme.
    pub(super) async fn tls(&self, config: Arc<ClientConfig>) -> Result<TlsStream<TcpStream>, CallError> {
        let stream = self.tcp().await?;
        let connected = TlsConnector::from(config).connect(self.server_name()?, stream);
        match timeout(CONNECT_TIMEOUT, connected).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(unreachable(&self.host, error)),
            Err(_) => Err(unreachable(&self.host, "it does not support TLS")),
        }
    }

    /// Opens a plain or TLS connection, according to the URL's scheme.
    pub(super) async fn open(&self, config: &Arc<ClientConfig>) -> Result<Box<dyn Stream>, CallError> {
        Ok(if self.tls {
            Box::new(self.tls(config.clone()).await?)
        } else {
            Box::new(self.tcp().await?)
        })
    }
}

fn unreachable(host: &str, reason: impl std::fmt::Display) -> CallError {
    CallError::with_status(502, format!("{host} cannot be reached: {reason}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_with_default_scheme_and_port() {
        let target = |text: &str| Target::parse(text).unwrap().0;
        assert_eq!(
            target("https://a.b/c?d"),
            Target {
                tls: true,
                host: "a.b".into(),
                port: 443
            }
        );
        assert_eq!(
            target("gateway:8080/x"),
            Target {
                tls: false,
                host: "gateway".into(),
                port: 8080
            }
        );
        assert_eq!(target("http://[::1]:81/").authority(), "[::1]:81");
        assert!(Target::parse("ftp://a").is_err());
        assert!(Target::parse("http://").is_err());
        assert!(Target::parse("a b").is_err());
    }
}
