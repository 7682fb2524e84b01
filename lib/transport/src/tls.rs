//! The TLS configuration between nodes. It uses TLS 1.3 with mutual authentication, and ignores the system clock.
//!
//! Session resumption is disabled, because it would skip the certificate check and gain little for a few long-lived
//! connections.

use std::sync::{Arc, LazyLock};

use rustls::{
    ClientConfig, Error, ServerConfig, SupportedCipherSuite,
    client::{Resumption, danger::ServerCertVerifier as _},
    crypto::{CryptoProvider, ring},
    server::danger::ClientCertVerifier as _,
    time_provider::TimeProvider,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use crate::{
    serial::SERIAL,
    verify::{PeerVerifier, VALIDATION_TIME, node_of, server_name},
};

/// The ALPN protocol names on the node-to-node port.
pub(crate) const H2: &[u8] = b"h2";
pub(crate) const HTTP_1_1: &[u8] = b"http/1.1";

/// A clock that always returns the same time.
#[derive(Debug)]
pub(crate) struct FixedClock;

impl TimeProvider for FixedClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(VALIDATION_TIME)
    }
}

/// Returns whether the CPU has AES instructions. Models before the Pi 5 lack them, which makes ChaCha20-Poly1305
/// several times faster than AES.
fn has_aes(cpuinfo: &str) -> bool {
    cpuinfo
        .lines()
        .filter(|line| line.starts_with("flags") || line.starts_with("Features"))
        .any(|line| line.split_whitespace().any(|feature| feature == "aes"))
}

static CPU_HAS_AES: LazyLock<bool> =
    LazyLock::new(|| has_aes(&std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default()));

/// Returns whether this CPU lacks AES instructions. If so, this node enforces its own cipher order when it acts as a
/// server.
pub(crate) fn lacks_aes() -> bool {
    !*CPU_HAS_AES
}

/// Returns the cipher suites, fastest first.
fn suites(has_aes: bool) -> Vec<SupportedCipherSuite> {
    let (chacha, aes) = (
        ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
    );
    if has_aes {
        vec![aes, chacha]
    } else {
        vec![chacha, aes]
    }
}

/// Returns a crypto provider that prefers the fastest cipher suite for this CPU.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        cipher_suites: suites(*CPU_HAS_AES),
        ..ring::default_provider()
    })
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
    use rustls::CipherSuite;

    use super::*;

    #[test]
    fn aes_support_is_detected_from_cpuinfo() {
        assert!(!has_aes(
            "model name : ARMv8\nFeatures\t: fp asimd evtstrm crc32 cpuid\n"
        ));
        assert!(has_aes(
            "Features\t: fp asimd evtstrm aes pmull sha1 sha2 crc32 atomics\n"
        ));
        assert!(has_aes("flags\t\t: fpu vme aes avx\n"));
        assert!(!has_aes(""));
    }

    #[test]
    fn chacha20_is_preferred_without_hardware_aes() {
        let names = |has_aes| {
            suites(has_aes)
                .iter()
                .map(|suite| suite.suite())
                .collect::<Vec<_>>()
        };
        let (chacha, aes) = (
            CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
            CipherSuite::TLS13_AES_128_GCM_SHA256,
        );
        assert_eq!(names(false), [chacha, aes]);
        assert_eq!(names(true), [aes, chacha]);
    }

    #[test]
    fn tls_clock_is_fixed() {
        assert_eq!(FixedClock.current_time(), FixedClock.current_time());
    }
}
