//! Connects to hosts outside the bramble, such as registries, callback receivers and the MQTT broker.
//!
//! The system's root certificates use megabytes of memory, so they are loaded for each connection rather than cached.

mod known;

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use api::{Message, Timestamp, message};
use rustls::{CertificateError, ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, ToSocketAddrs, lookup_host},
    task::{JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_rustls::TlsConnector;
use transport::system_roots;

use known::KnownCertVerifier;

/// Time limit for each step of connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// How long one of a host's addresses is tried alone, as RFC 8305 recommends.
const HEAD_START: Duration = Duration::from_millis(250);

/// A connection, encrypted or not.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The certificates to trust.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The system's certificate authorities.
    System,
    /// Only these PEM certificates, and certificates signed by them.
    Only(Vec<u8>),
}

/// Connects to a host, using TLS if `trust` is set.
pub async fn connect(host: &str, port: u16, trust: Option<Trust>) -> io::Result<Box<dyn Stream>> {
    connect_at((host, port), host, trust).await
}

/// Like [`connect`], for a host whose `addresses` are already known.
pub(crate) async fn connect_at(
    addresses: impl ToSocketAddrs,
    host: &str,
    trust: Option<Trust>,
) -> io::Result<Box<dyn Stream>> {
    secure(open_socket(addresses).await?, host, trust).await
}

/// Connects to whichever of `addresses` responds first. The attempts overlap, because some networks announce IPv6 and
/// then silently drop it.
pub(crate) async fn open_socket(addresses: impl ToSocketAddrs) -> io::Result<TcpStream> {
    with_timeout(async {
        let mut untried = alternate_families(lookup_host(addresses).await?.collect()).into_iter();
        let mut attempts = JoinSet::new();
        let mut error = io::Error::new(io::ErrorKind::InvalidInput, "could not resolve to any address");
        loop {
            if let Some(address) = untried.next() {
                attempts.spawn(TcpStream::connect(address));
            }
            match timeout(HEAD_START, attempts.join_next()).await {
                Ok(Some(attempt)) => match attempt? {
                    Ok(socket) => return Ok(socket),
                    Err(failure) => error = failure,
                },
                Ok(None) => return Err(error),
                Err(_) => {}
            }
        }
    })
    .await
}

/// Makes IPv6 and IPv4 take turns, and otherwise keeps the resolver's order.
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut turns = [0.., 0..];
    let with_turn = |address: SocketAddr| (turns[usize::from(address.is_ipv6())].next(), address);
    let mut sorted = Vec::from_iter(addresses.into_iter().map(with_turn));
    sorted.sort_by_key(|(turn, _)| *turn);
    sorted.into_iter().map(|(_, address)| address).collect()
}

/// Starts TLS with `host` on `socket` if `trust` is set.
pub(crate) async fn secure(
    socket: TcpStream,
    host: &str,
    trust: Option<Trust>,
) -> io::Result<Box<dyn Stream>> {
    let Some(trust) = trust else {
        return Ok(Box::new(socket));
    };
    let config = spawn_blocking(move || tls_config(&trust)).await??;
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let stream = with_timeout(TlsConnector::from(config).connect(name, socket)).await?;
    Ok(Box::new(stream))
}

pub(crate) async fn with_timeout<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let timed_out = |_| {
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            message!("outbound.no-response", "no response"),
        ))
    };
    timeout(CONNECT_TIMEOUT, step).await.unwrap_or_else(timed_out)
}

/// Explains a connection error in terms that non-experts understand.
pub fn describe_error(error: &io::Error) -> Message {
    if let Some(message) = error.get_ref().and_then(|error| error.downcast_ref::<Message>()) {
        return message.clone();
    }
    let text = error.to_string();
    if text.contains("failed to lookup address") {
        return message!(
            "outbound.host-not-found",
            "the host name was not found; is this bramble connected to the Internet?"
        );
    }
    match refused_certificate(error) {
        // Hand-made certificates often fail checks other than the issuer check, and rustls reports those failures as
        // `Other`.
        Some(CertificateError::UnknownIssuer | CertificateError::Other(_)) => {
            message!(
                "outbound.certificate-untrusted",
                "its certificate is not signed by a trusted certificate authority"
            )
        }
        Some(CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }) => {
            message!(
                "outbound.certificate-wrong-name",
                "its certificate was issued for another name or address"
            )
        }
        Some(
            CertificateError::ExpiredContext { time, .. } | CertificateError::NotValidYetContext { time, .. },
        ) => {
            let time = Timestamp::from_millis(time.as_secs().saturating_mul(1000)).to_rfc3339();
            message!(
                "outbound.certificate-wrong-time",
                "its certificate is not valid at {time}, the time on this Pi's clock; if the clock is wrong, set it under Settings or with `bramble clock --set`",
                time
            )
        }
        _ => text.into(),
    }
}

/// Returns the certificate problem that caused `error`, if any.
pub fn refused_certificate(error: &io::Error) -> Option<&CertificateError> {
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        rustls::Error::InvalidCertificate(problem) => Some(problem),
        _ => None,
    }
}

fn tls_config(trust: &Trust) -> io::Result<Arc<ClientConfig>> {
    let provider = Arc::new(transport::default_provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    let config = match trust {
        Trust::System => {
            let message = message!(
                "outbound.no-ca-certificates",
                "this node has no CA certificates: install the package ca-certificates"
            );
            let roots = system_roots().ok_or_else(|| io::Error::other(message))?;
            config.with_root_certificates(roots).with_no_client_auth()
        }
        Trust::Only(pem) => config
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(KnownCertVerifier::read(pem, provider)?))
            .with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn address_families_take_turns() {
        let parse = |texts: [&str; 5]| Vec::from(texts.map(|text| text.parse().unwrap()));
        let resolved = parse(["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:1", "127.0.0.1:2"]);
        let expected = parse(["[::1]:1", "127.0.0.1:1", "[::1]:2", "127.0.0.1:2", "[::1]:3"]);
        assert_eq!(alternate_families(resolved), expected);
    }

    #[tokio::test]
    async fn connecting_fails_only_if_every_address_does() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let unused = tokio::net::TcpSocket::new_v4().unwrap();
        unused.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), unused.local_addr().unwrap());

        let socket = open_socket(&[closed, open][..]).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), open);
        let error = open_socket(&[closed, closed][..]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(open_socket(&[][..] as &[SocketAddr]).await.is_err());
    }

    #[test]
    fn certificate_date_error_shows_the_clock_time() {
        let second = |second| UnixTime::since_unix_epoch(Duration::from_secs(second));
        let early = CertificateError::NotValidYetContext {
            time: second(60),
            not_before: second(1_700_000_000),
        };
        let message = describe_error(&io::Error::other(rustls::Error::InvalidCertificate(early)));
        assert!(message.contains("1970-01-01T00:01:00Z"), "{message}");
    }

    #[test]
    fn trusted_certificate_must_be_in_pem_format() {
        let error = tls_config(&Trust::Only(b"hello".to_vec())).unwrap_err();
        assert!(error.to_string().contains("BEGIN CERTIFICATE"), "{error}");
    }
}
