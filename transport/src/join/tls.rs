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
    tls::{NoClock, provider, without_aes},
    verify::{node_of, public_key_of, tls13_signatures},
};

/// The ALPN name of the join protocol.
pub(crate) const JOIN: &[u8] = b"bramble-join/1";

/// Accepts any certificate, and identifies the node by its key.
#[derive(Debug)]
struct AnyNode {
    provider: Arc<CryptoProvider>,
    /// The only accepted node, if known.
    meant: Option<NodeId>,
}

impl AnyNode {
    fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let found = node_of(certificate)?;
        match self.meant {
            Some(meant) if meant != found => {
                Err(Error::General(format!("{found} answered instead of {meant}")))
            }
            _ => Ok(()),
        }
    }
}

impl ServerCertVerifier for AnyNode {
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

impl ClientCertVerifier for AnyNode {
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
pub(super) fn joiner(key: &NodeKey, meant: Option<NodeId>) -> Result<Arc<ClientConfig>, IdentityError> {
    let refuse = |source| IdentityError::NotValid {
        node: key.id(),
        source,
    };
    let provider = provider();
    let verifier = AnyNode {
        provider: Arc::clone(&provider),
        meant,
    };
    let mut config = ClientConfig::builder_with_details(provider, Arc::new(NoClock))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(refuse)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(vec![key.self_signed()?], key.private())
        .map_err(refuse)?;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config.alpn_protocols = vec![JOIN.to_vec()];
    Ok(Arc::new(config))
}

/// Builds the TLS server configuration for a candidate.
pub(super) fn candidate(key: &NodeKey) -> Result<Arc<ServerConfig>, IdentityError> {
    host(key.id(), key.self_signed()?, key.private())
}

/// Builds the TLS server configuration for a member.
pub(super) fn member(identity: &Identity) -> Result<Arc<ServerConfig>, IdentityError> {
    host(identity.id(), identity.certificate().clone(), identity.private())
}

fn host(
    node: NodeId,
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, IdentityError> {
    let refuse = |source| IdentityError::NotValid { node, source };
    let provider = provider();
    let verifier = AnyNode {
        provider: Arc::clone(&provider),
        meant: None,
    };
    let mut config = ServerConfig::builder_with_details(provider, Arc::new(NoClock))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(refuse)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(vec![certificate], key)
        .map_err(refuse)?;
    config.alpn_protocols = vec![JOIN.to_vec()];
    config.send_tls13_tickets = 0;
    config.ignore_client_order = without_aes();
    Ok(Arc::new(config))
}

/// Returns the peer's id and certificate after a completed handshake.
pub(super) fn other_end(connection: &CommonState) -> Result<(NodeId, CertificateDer<'static>), Error> {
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
