//! Holds this node's HTTPS state: its certificates, its port, and whether plain HTTP is also served
//! (docs/operating/https.md).
//!
//! `certificates` obtains the certificates, and `plain` handles plain HTTP when HTTPS is required.

pub(crate) mod certificates;
pub(crate) mod plain;

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU16, Ordering::Relaxed},
    },
};

use api::settings::https::PORT;
use tokio::{
    net::TcpStream,
    sync::{Notify, watch},
};
use tokio_rustls::{TlsAcceptor, rustls::ServerConfig, server::TlsStream};

/// The maximum number of bytes that TLS buffers for a slow client, equal to one record.
const MAX_UNSENT_BYTES: usize = 16 << 10;

/// Returns the HTTPS port, given the `setting` and the `http` addresses. The default is 443 only if the node listens on
/// port 80. Otherwise, the node is assumed to share its machine, possibly with an Internet-facing proxy.
pub(crate) fn port(setting: Option<u16>, http: &[SocketAddr]) -> Option<u16> {
    let uses_port_80 = http.iter().any(|address| address.port() == 80);
    setting.or(uses_port_80.then_some(PORT)).filter(|port| *port != 0)
}

/// This node's HTTPS state, shared by all clones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Https(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// The TLS configuration, or `None` until the node has a certificate.
    config: watch::Sender<Option<Arc<ServerConfig>>>,
    /// Notified when a client is waiting for a certificate.
    wanted: Notify,
    /// Whether the bramble is set to serve only HTTPS.
    https_only: AtomicBool,
    /// The port that the node listens on, or 0 if it is not listening.
    port: AtomicU16,
}

impl Https {
    /// Returns the HTTPS port, if the node is listening.
    pub(crate) fn port(&self) -> Option<u16> {
        Some(self.0.port.load(Relaxed)).filter(|port| *port != 0)
    }

    pub(crate) fn set_port(&self, port: u16) {
        self.0.port.store(port, Relaxed);
    }

    /// Returns the port to which plain HTTP is redirected in HTTPS-only mode. A node without an HTTPS port serves HTTP
    /// even in that mode, so that users can regain access.
    pub(crate) fn redirect_port(&self) -> Option<u16> {
        self.0.https_only.load(Relaxed).then(|| self.port()).flatten()
    }

    /// Waits for a certificate, then performs the TLS handshake with a client.
    pub(crate) async fn accept(&self, stream: TcpStream) -> Option<TlsStream<TcpStream>> {
        let mut config = self.0.config.subscribe();
        if config.borrow().is_none() {
            self.0.wanted.notify_one();
        }
        let config = config.wait_for(Option::is_some).await.ok()?.clone()?;
        let mut stream = TlsAcceptor::from(config).accept(stream).await.ok()?;
        stream.get_mut().1.set_buffer_limit(Some(MAX_UNSENT_BYTES));
        Some(stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn https_port_defaults_to_443_only_if_http_uses_port_80() {
        let at = |port| SocketAddr::from(([0, 0, 0, 0], port));
        assert_eq!(port(None, &[]), None);
        assert_eq!(port(None, &[at(8080), at(80)]), Some(443));
        assert_eq!(port(None, &[at(9000)]), None);
        assert_eq!(port(Some(8443), &[at(9000)]), Some(8443));
        assert_eq!(port(Some(0), &[at(80)]), None);
    }
}
