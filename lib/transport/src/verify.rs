//! Verifies the peer's identity, on both sides of a handshake.
//!
//! A peer's identity is valid if its certificate is signed by this bramble's authority, the certificate's name is
//! `<node id>.bramble`, and that id is the hash of the certificate's own key. The connecting side also checks that
//! the name is that of the expected node. The handshake itself proves that the peer holds the key.

use std::sync::Arc;

use api::NodeId;
use rustls::{
    CertificateError, DistinguishedName, Error, RootCertStore,
    client::{
        WebPkiServerVerifier,
        danger::{ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::CryptoProvider,
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};

/// Implements the handshake signature checks that server and client verifiers share, using the algorithms of
/// `self.provider`.
macro_rules! tls13_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            Err(Error::General("nodes speak TLS 1.3 only".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            self.provider
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}
pub(crate) use tls13_signatures;

/// Returns the subject alternative name for a node's certificate.
pub(crate) fn san_of(node: NodeId) -> String {
    format!("{node}.bramble")
}

/// The server name for connections to `node`.
pub(crate) fn server_name(node: NodeId) -> ServerName<'static> {
    ServerName::try_from(san_of(node)).expect("32 hexadecimal digits and a word are a DNS name")
}

/// Extracts the public key (SubjectPublicKeyInfo, DER) from a certificate.
pub(crate) fn public_key_of(
    certificate: &CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    Ok(ParsedCertificate::try_from(certificate)?.subject_public_key_info())
}

/// Derives the node id from a certificate's key, and checks that the certificate names that id.
pub(crate) fn node_of(certificate: &CertificateDer<'_>) -> Result<NodeId, Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    let node = NodeId::from_public_key(&parsed.subject_public_key_info());
    verify_server_name(&parsed, &server_name(node))?;
    Ok(node)
}

/// Every certificate is validated as of 1 January 2026, because a Pi has no clock at boot and may be switched off for
/// years. A membership check on each request takes the place of expiry.
pub(crate) const VALIDATION_TIME: UnixTime =
    UnixTime::since_unix_epoch(std::time::Duration::from_secs(1_767_225_600));

/// Returns whether `authority` issued `certificate` to `node`.
pub(crate) fn has_issued(
    authority: &CertificateDer<'_>,
    certificate: &CertificateDer<'_>,
    node: NodeId,
) -> bool {
    let provider = crate::ciphers::provider();
    PeerVerifier::new(authority, &provider).is_ok_and(|verifier| {
        verifier
            .verify_server_cert(certificate, &[], &server_name(node), &[], VALIDATION_TIME)
            .is_ok()
    })
}

/// Verifies client and server certificates against one bramble's authority.
#[derive(Debug)]
pub(crate) struct PeerVerifier {
    as_client: Arc<WebPkiServerVerifier>,
    as_server: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
}

impl PeerVerifier {
    /// Creates a verifier that trusts only `authority`.
    pub(crate) fn new(authority: &CertificateDer<'_>, provider: &Arc<CryptoProvider>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone().into_owned())?;
        let roots = Arc::new(roots);
        let build_error = |error: rustls::server::VerifierBuilderError| Error::General(error.to_string());
        Ok(Self {
            as_client: WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
                .build()
                .map_err(build_error)?,
            as_server: WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
                .build()
                .map_err(build_error)?,
            provider: Arc::clone(provider),
        })
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.as_client.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            VALIDATION_TIME,
        )?;
        node_of(end_entity)?;
        Ok(verified)
    }

    tls13_signatures!();
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.as_server.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self
            .as_server
            .verify_client_cert(end_entity, intermediates, VALIDATION_TIME)?;
        node_of(end_entity).map_err(|_| CertificateError::ApplicationVerificationFailure)?;
        Ok(verified)
    }

    tls13_signatures!();
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Authority, Identity};

    #[test]
    fn certificate_verification_ignores_the_system_clock() {
        let authority = Authority::create().unwrap();
        let identity = Identity::issued_by(&authority).unwrap();
        let provider = Arc::new(crate::default_provider());
        let verifier = PeerVerifier::new(authority.certificate(), &provider).unwrap();
        let name = server_name(identity.id());
        for seconds in [0, 3_786_912_000] {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
            let certificate = identity.certificate();
            assert!(
                verifier
                    .verify_server_cert(certificate, &[], &name, &[], now)
                    .is_ok()
            );
            assert!(verifier.verify_client_cert(certificate, &[], now).is_ok());
        }
    }

    #[test]
    fn node_id_is_derived_from_the_certificate() {
        let identity = Identity::issued_by(&Authority::create().unwrap()).unwrap();
        assert_eq!(node_of(identity.certificate()).unwrap(), identity.id());
    }
}
