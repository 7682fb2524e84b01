//! TLS for the join protocol. Each side presents its own key, which need not be certified yet.

use std::sync::Arc;

use api::NodeId;
use rustls::{
    ClientConfig, CommonState, ConnectionCommon, DistinguishedName, Error, ServerConfig,
    client::{
        Resumption,
        danger::{ServerCertVerified, ServerCertVerifier},
    },
    crypto::CryptoProvider,
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};

use super::proof::{Channel, hash};
use crate::{
    Identity, IdentityError, NodeKey,
    ciphers::{lacks_aes, provider},
    tls::{FixedClock, JOIN},
    verify::{node_of, public_key_of, tls13_signatures},
};

/// Accepts any certificate, and identifies the node by its key.
#[derive(Debug)]
struct AnyNodeVerifier {
    provider: Arc<CryptoProvider>,
    /// If set, the verifier accepts only this node.
    expected: Option<NodeId>,
}

impl AnyNodeVerifier {
    fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let actual = node_of(certificate)?;
        match self.expected {
            Some(expected) if expected != actual => {
                Err(Error::General(format!("{actual} answered instead of {expected}")))
            }
            _ => Ok(()),
        }
    }
}

impl ServerCertVerifier for AnyNodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(end_entity)?;
        Ok(ServerCertVerified::assertion())
    }

    tls13_signatures!();
}

impl ClientCertVerifier for AnyNodeVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    tls13_signatures!();
}

/// Builds the joiner's TLS configuration. It accepts only the `expected` host, or any host if that is `None`.
pub(super) fn joiner_config(
    key: &NodeKey,
    expected: Option<NodeId>,
) -> Result<Arc<ClientConfig>, IdentityError> {
    let invalid = |source| IdentityError::InvalidCertificate {
        node: key.id(),
        source,
    };
    let provider = provider();
    let verifier = AnyNodeVerifier {
        provider: Arc::clone(&provider),
        expected,
    };
    let mut config = ClientConfig::builder_with_details(provider, Arc::new(FixedClock))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(invalid)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(vec![key.self_signed()?], key.private_key())
        .map_err(invalid)?;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config.alpn_protocols = vec![JOIN.to_vec()];
    Ok(Arc::new(config))
}

/// Builds the TLS server configuration for a node that is not in a bramble yet.
pub(super) fn candidate_config(key: &NodeKey) -> Result<Arc<ServerConfig>, IdentityError> {
    host_config(key.id(), key.self_signed()?, key.private_key())
}

/// Builds the TLS server configuration for a node that is already in a bramble.
pub(super) fn member_config(identity: &Identity) -> Result<Arc<ServerConfig>, IdentityError> {
    host_config(
        identity.id(),
        identity.certificate().clone(),
        identity.private_key(),
    )
}

fn host_config(
    node: NodeId,
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, IdentityError> {
    let invalid = |source| IdentityError::InvalidCertificate { node, source };
    let provider = provider();
    let verifier = AnyNodeVerifier {
        provider: Arc::clone(&provider),
        expected: None,
    };
    let mut config = ServerConfig::builder_with_details(provider, Arc::new(FixedClock))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(invalid)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(vec![certificate], key)
        .map_err(invalid)?;
    config.alpn_protocols = vec![JOIN.to_vec()];
    config.send_tls13_tickets = 0;
    config.ignore_client_order = lacks_aes();
    Ok(Arc::new(config))
}

/// Returns the peer's id and certificate after a completed handshake.
pub(super) fn peer_identity(connection: &CommonState) -> Result<(NodeId, CertificateDer<'static>), Error> {
    let certificate = connection.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.ok_or(Error::NoCertificatesPresented)?;
    Ok((node_of(certificate)?, certificate.clone().into_owned()))
}

/// Returns the values that bind proofs to this connection.
pub(super) fn channel<Data>(
    connection: &ConnectionCommon<Data>,
    host: &CertificateDer<'_>,
    joiner: &CertificateDer<'_>,
) -> Result<Channel, Error> {
    Ok(Channel {
        exporter: connection.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", Some(&[]))?,
        host_key: hash(&public_key_of(host)?),
        joiner_key: hash(&public_key_of(joiner)?),
    })
}
