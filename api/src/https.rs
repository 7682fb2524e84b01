//! HTTPS for people and programs: what the API says of it, and how a node gets its certificates (docs/operating/https.md).
//!
//! Not here: the TLS between nodes (`transport`).

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{secrets::SecretBytes, versioned::Versioned};

/// The usual port.
pub const PORT: u16 = 443;

/// Path on the node-to-node port at which a controller takes a [`CertificatesRequest`].
pub const CERTIFICATES_PATH: &str = "/v1/certificates";

/// A node's request for what it serves HTTPS with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificatesRequest {
    /// The names and addresses at which people reach the node.
    pub names: BTreeSet<String>,
}

impl Versioned for CertificatesRequest {
    const NAME: &'static str = "request for certificates";
    const VERSION: u32 = 1;
}

/// What a node serves HTTPS with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The [`Routes::https`](crate::sync::Routes::https) that this belongs to.
    pub revision: u64,
    /// Whether plain HTTP is refused.
    #[serde(default)]
    pub only: bool,
    /// The names that the node asked for.
    pub names: BTreeSet<String>,
    /// The certificate from the bramble's own authority.
    pub own: KeyedChain,
    /// The certificate that a user gave.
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
    /// The certificate, and behind it those of its issuers, PEM.
    pub chain: String,
    /// The private key, PEM.
    pub key: SecretBytes,
}

/// How a bramble serves HTTPS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Https {
    /// Whether plain HTTP is redirected or refused.
    pub only: bool,
    /// SHA-256 of the certificate of the bramble's own authority, as browsers show it; absent while the bramble cannot make one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// The certificate that a user gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<GivenCertificate>,
    /// The port for HTTPS of the node that was asked; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// What a certificate says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GivenCertificate {
    /// The names for which it is used.
    pub names: Vec<String>,
    /// Who signed it.
    pub issuer: String,
    /// When it ends, in RFC 3339.
    pub expires: String,
}

/// Whether plain HTTP is redirected or refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpsOnly {
    /// Can be switched on only by a request that comes over HTTPS.
    pub only: bool,
}

/// A certificate that a user gives.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCertificate {
    /// The certificate, and behind it those of its issuers, PEM.
    pub chain: String,
    /// Its private key, PEM, without a passphrase. It is never returned.
    pub key: String,
}

impl std::fmt::Debug for NewCertificate {
    /// Omits the key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewCertificate").finish_non_exhaustive()
    }
}
