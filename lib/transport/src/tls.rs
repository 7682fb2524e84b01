//! The TLS configuration between nodes. It uses TLS 1.3 with mutual authentication, and ignores the system clock.
//!
//! Session resumption is disabled, because it would skip the certificate check and gain little for a few long-lived
//! connections.

use std::sync::Arc;

use rustls::{
    ClientConfig, Error, ServerConfig,
    client::{Resumption, danger::ServerCertVerifier as _},
    server::danger::ClientCertVerifier as _,
    time_provider::TimeProvider,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use crate::{
    ciphers::{lacks_aes, provider},
    verify::{PeerVerifier, VALIDATION_TIME, node_of, server_name},
};

/// The ALPN names of HTTP on the node-to-node port.
pub(crate) const H2: &[u8] = b"h2";
pub(crate) const HTTP_1_1: &[u8] = b"http/1.1";

/// The ALPN name for serial connections. The protocol guarantees that a request was not processed if the connection
/// closes cleanly without a response.
pub(crate) const SERIAL: &[u8] = b"bramble-serial/1";

/// The ALPN name of the join protocol.
pub(crate) const JOIN: &[u8] = b"bramble-join/1";

/// A clock that always returns the same time.
#[derive(Debug)]
pub(crate) struct FixedClock;

impl TimeProvider for FixedClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(VALIDATION_TIME)
    }
}

/// The TLS configuration of a node, as server and client.
#[derive(Debug)]
pub(crate) struct Configs {
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) client_h2: Arc<ClientConfig>,
    pub(crate) client_http1: Arc<ClientConfig>,
    pub(crate) client_serial: Arc<ClientConfig>,
}

impl Configs {
    pub(crate) fn new(
        key: &PrivateKeyDer<'static>,
        certificate: &CertificateDer<'static>,
        authority: &CertificateDer<'static>,
    ) -> Result<Self, Error> {
        let provider = provider();
        let verifier = Arc::new(PeerVerifier::new(authority, &provider)?);
        // Verify our own certificate now, so that a problem shows at startup instead of in a later handshake.
        let name = server_name(node_of(certificate)?);
        verifier.verify_server_cert(certificate, &[], &name, &[], VALIDATION_TIME)?;
        verifier.verify_client_cert(certificate, &[], VALIDATION_TIME)?;
        let versions = &[&rustls::version::TLS13];

        let mut server = ServerConfig::builder_with_details(provider.clone(), Arc::new(FixedClock))
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(vec![certificate.clone()], key.clone_key())?;
        server.alpn_protocols = vec![H2.to_vec(), HTTP_1_1.to_vec(), SERIAL.to_vec()];
        server.send_tls13_tickets = 0;
        // The slower end limits the connection's speed, so a server without AES instructions enforces its own cipher
        // order.
        server.ignore_client_order = lacks_aes();

        let mut client = ClientConfig::builder_with_details(provider, Arc::new(FixedClock))
            .with_protocol_versions(versions)?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_auth_cert(vec![certificate.clone()], key.clone_key())?;
        client.resumption = Resumption::disabled();
        client.enable_sni = false;
        let client_for = |protocol: &[u8]| {
            let mut client = client.clone();
            client.alpn_protocols = vec![protocol.to_vec()];
            Arc::new(client)
        };

        Ok(Self {
            server: Arc::new(server),
            client_h2: client_for(H2),
            client_http1: client_for(HTTP_1_1),
            client_serial: client_for(SERIAL),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_clock_is_fixed() {
        assert_eq!(FixedClock.current_time(), FixedClock.current_time());
    }
}
