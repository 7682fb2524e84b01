//! The TLS server configuration for browsers and other clients.

use std::sync::Arc;

use api::settings::https::KeyedChain;
use rustls::{
    Error, ServerConfig,
    client::verify_server_name,
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _};

use crate::tls::{FixedClock, HTTP_1_1};

/// Builds the configuration for TLS 1.2 and 1.3. Each certificate in `others` is served only for its own names, and the
/// first match wins. Requests by IP address always get `own`, so a bad upload cannot make the portal unreachable.
///
/// # Errors
/// If a certificate or key cannot be read, or they do not match.
pub fn server_config<'a>(
    own: &KeyedChain,
    others: impl IntoIterator<Item = &'a KeyedChain>,
) -> Result<Arc<ServerConfig>, Error> {
    let certificates = SniResolver {
        own: certified_key(own)?,
        others: others.into_iter().map(certified_key).collect::<Result<_, _>>()?,
    };
    let mut config =
        ServerConfig::builder_with_details(Arc::new(crate::default_provider()), Arc::new(FixedClock))
            .with_protocol_versions(&[&TLS13, &TLS12])?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(certificates));
    config.alpn_protocols = vec![HTTP_1_1.to_vec()];
    Ok(Arc::new(config))
}

pub(super) fn certified_key(keyed: &KeyedChain) -> Result<Arc<CertifiedKey>, Error> {
    let unreadable = |_| Error::General("a certificate or its key cannot be read".to_owned());
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(keyed.chain.as_bytes()).collect();
    let key = PrivateKeyDer::from_pem_slice(&keyed.key.0).map_err(unreadable)?;
    CertifiedKey::from_der(chain.map_err(unreadable)?, key, &crate::default_provider()).map(Arc::new)
}

/// Selects a certificate by the server name that the client requests.
#[derive(Debug)]
struct SniResolver {
    own: Arc<CertifiedKey>,
    others: Vec<Arc<CertifiedKey>>,
}

impl SniResolver {
    fn find_by_name(&self, name: &str) -> Option<&Arc<CertifiedKey>> {
        let name = ServerName::try_from(name).ok()?;
        self.others.iter().find(|other| {
            let certificate = other.end_entity_cert().and_then(ParsedCertificate::try_from);
            certificate.is_ok_and(|certificate| verify_server_name(&certificate, &name).is_ok())
        })
    }
}

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let other = hello.server_name().and_then(|name| self.find_by_name(name));
        Some(Arc::clone(other.unwrap_or(&self.own)))
    }
}
