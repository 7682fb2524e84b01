//! HTTPS for browsers and API clients: the API types, and how nodes get their certificates (docs/operating/https.md).
//!
//! The `transport` crate handles TLS between nodes.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{encoding::versioned::Versioned, functions::secrets::SecretBytes};

/// The default port.
pub const PORT: u16 = 443;

/// Path on the node-to-node port where a controller takes a [`CertificatesRequest`].
pub const CERTIFICATES_PATH: &str = "/v1/certificates";

/// A node's request for its HTTPS certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificatesRequest {
    /// The names and addresses at which people reach the node.
    pub names: BTreeSet<String>,
}

impl Versioned for CertificatesRequest {
    const NAME: &'static str = "request for certificates";
    const VERSION: u32 = 1;
}

/// The certificates and settings with which a node serves HTTPS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The revision of the HTTPS settings ([`Routes::https`](crate::leader::sync::Routes::https)) that these
    /// certificates belong to.
    pub revision: u64,
    /// Whether plain HTTP is refused.
    #[serde(default)]
    pub only: bool,
    /// The names that the node asked for.
    pub names: BTreeSet<String>,
    /// The certificate from the bramble's own authority.
    pub own: KeyedChain,
    /// The certificate that a user uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given: Option<KeyedChain>,
}

impl Versioned for Certificates {
    const NAME: &'static str = "certificates";
    const VERSION: u32 = 1;
}

/// A certificate with its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedChain {
    /// The certificate followed by its issuers' certificates, in PEM format.
    pub chain: String,
    /// The private key, in PEM format.
    pub key: SecretBytes,
}

/// The bramble's HTTPS configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Https {
    /// Whether plain HTTP is redirected or refused.
    pub only: bool,
    /// Whether a restored backup will turn `only` on, as soon as an admin connects over HTTPS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_pending: bool,
    /// The SHA-256 fingerprint of the bramble's certificate authority, as browsers display it. Omitted if the authority
    /// cannot be created yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// The certificate that a user uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<GivenCertificate>,
    /// The HTTPS port of the node that handled the request. Omitted if it does not serve HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// The details of an uploaded certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GivenCertificate {
    /// The host names that the certificate is served for.
    pub names: Vec<String>,
    /// The issuer.
    pub issuer: String,
    /// The expiry time, in RFC 3339 format.
    pub expires: String,
}

/// Whether plain HTTP is redirected or refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpsOnly {
    /// Whether HTTPS is required. Only a request made over HTTPS can enable this setting.
    pub only: bool,
}

/// A certificate to upload.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCertificate {
    /// The certificate followed by its issuers' certificates, in PEM format.
    pub chain: String,
    /// The unencrypted private key, in PEM format. The API never returns it.
    pub key: String,
}

impl std::fmt::Debug for NewCertificate {
    /// Omits the key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewCertificate").finish_non_exhaustive()
    }
}
