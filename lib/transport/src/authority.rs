//! The bramble's certificate authority.
//!
//! Each bramble has one authority, and its nodes trust no other. A certificate states only that the node with this key
//! was admitted to the bramble at some point. Everything in a certificate request except the key is ignored.

use api::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, CertificateSigningRequestDer, pem::PemObject};

use crate::verify::san_of;

/// An error in creating or loading the authority, or in issuing a certificate.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The authority could not be created.
    #[error("failed to create the bramble's certificate authority")]
    Create(#[source] rcgen::Error),
    /// The stored authority could not be read.
    #[error("failed to read the bramble's certificate authority")]
    Read(#[source] rcgen::Error),
    /// The stored certificate and key are not a pair.
    #[error("the authority's certificate does not match its key")]
    KeyMismatch,
    /// The certificate request is corrupt, or not signed by the key that it names.
    #[error("failed to read a node's certificate request")]
    Request(#[source] rcgen::Error),
    /// The key in the certificate request is not the key that the sender authenticated with.
    #[error("node {sender} requested a certificate for the key of {key_owner}")]
    WrongKey {
        /// The sender.
        sender: NodeId,
        /// The node that owns the key in the certificate request.
        key_owner: NodeId,
    },
    /// Signing failed.
    #[error("failed to issue a certificate for node {node}")]
    Issue {
        /// The node.
        node: NodeId,
        /// The cause.
        #[source]
        source: rcgen::Error,
    },
}

/// The bramble's certificate authority: its key, and its own certificate, which every node holds.
pub struct Authority {
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

/// Sets the widest validity period that other tools can parse. Nodes ignore these dates (see the `tls` module).
fn set_max_validity(params: &mut CertificateParams) {
    params.not_before = date_time_ymd(2000, 1, 1);
    params.not_after = date_time_ymd(9999, 12, 31);
}

impl Authority {
    /// Creates the authority of a new bramble, with a new key.
    ///
    /// # Errors
    /// [`AuthorityError::Create`] if the system provides no random numbers.
    pub fn create() -> Result<Self, AuthorityError> {
        let key = KeyPair::generate().map_err(AuthorityError::Create)?;
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.distinguished_name = name("bramble authority");
        set_max_validity(&mut params);
        let certificate = params.self_signed(&key).map_err(AuthorityError::Create)?;
        Ok(Self {
            certificate: certificate.der().clone(),
            certificate_pem: certificate.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Loads an authority from the output of [`certificate_pem`](Self::certificate_pem) and [`key_pem`](Self::key_pem).
    ///
    /// # Errors
    /// [`AuthorityError::Read`] if either is corrupt, [`AuthorityError::KeyMismatch`] if they do not match.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Self, AuthorityError> {
        let key = KeyPair::from_pem(key_pem).map_err(AuthorityError::Read)?;
        let certificate = CertificateDer::from_pem_slice(certificate_pem.as_bytes())
            .map_err(|_| AuthorityError::Read(rcgen::Error::CouldNotParseCertificate))?;
        let public_key = crate::verify::public_key_of(&certificate)
            .map_err(|_| AuthorityError::Read(rcgen::Error::CouldNotParseCertificate))?;
        if public_key.as_ref() != key.subject_public_key_info() {
            return Err(AuthorityError::KeyMismatch);
        }
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(AuthorityError::Read)?;
        Ok(Self {
            certificate: certificate.into_owned(),
            certificate_pem: certificate_pem.to_owned(),
            issuer,
        })
    }

    /// Issues a certificate to the node that signed `request` ([`NodeKey::request`](crate::NodeKey::request), DER).
    /// Returns the node's id and the certificate. The caller decides whether to admit the node.
    ///
    /// # Errors
    /// [`AuthorityError::Request`] if the request is corrupt or not signed by the key that it contains.
    pub fn issue(&self, request: &[u8]) -> Result<(NodeId, CertificateDer<'static>), AuthorityError> {
        let request = CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(request))
            .map_err(AuthorityError::Request)?;
        let public_key = request.public_key;
        let node = NodeId::from_public_key(&public_key.subject_public_key_info());
        let certificate = self.certify(node, &public_key)?;
        Ok((node, certificate))
    }

    /// Certifies that `public_key` is the key of `node`; peers reject the certificate if the id does not match.
    pub(crate) fn certify(
        &self,
        node: NodeId,
        public_key: &impl PublicKeyData,
    ) -> Result<CertificateDer<'static>, AuthorityError> {
        let issue_error = |source| AuthorityError::Issue { node, source };
        let mut params = CertificateParams::new([san_of(node)]).map_err(issue_error)?;
        params.distinguished_name = name(&node.to_string());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        set_max_validity(&mut params);
        let certificate = params.signed_by(public_key, &self.issuer).map_err(issue_error)?;
        Ok(certificate.der().clone())
    }

    /// Returns the authority's certificate as DER. Nodes use it to verify each other.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns the authority's certificate as PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the authority's private key as PEM. Anyone who has this key can admit nodes.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }
}

/// Builds a distinguished name that contains only a common name.
fn name(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}
