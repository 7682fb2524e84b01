//! Validates and describes certificates that users upload.

use api::{
    Message, Timestamp, ToMessage,
    functions::secrets::SecretBytes,
    message,
    settings::https::{GivenCertificate, KeyedChain, NewCertificate},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{Error, InconsistentKeys};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

use super::server::certified_key;

/// The size limit in bytes, applied separately to the certificate chain and the key. Typical files are a tenth of this
/// size.
const MAX_BYTES: usize = 32 << 10;

/// Why a certificate cannot be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum UploadError {
    /// The chain or the key exceeds the size limit.
    TooLarge,
    /// The uploaded text contains no certificate.
    NoCertificate,
    /// The uploaded text contains no private key.
    NoKey,
    /// The key is encrypted.
    Encrypted,
    /// The key type is unsupported, or the key is too weak.
    UnsupportedKey,
    /// The key belongs to a different certificate.
    KeyMismatch,
    /// The certificate has no host name, so it would never be served.
    NoName,
    /// The certificate expired on this date.
    Expired(String),
}

impl ToMessage for UploadError {
    fn message(&self) -> Message {
        match self {
            Self::TooLarge => message!(
                "https.upload-too-large",
                "the certificate or key is larger than 32 KiB: choose the files for a single site, such as \
                 fullchain.pem and privkey.pem"
            ),
            Self::NoCertificate => message!(
                "https.certificate-unreadable",
                "the certificate cannot be read: choose a PEM file that contains BEGIN CERTIFICATE, such as \
                 fullchain.pem"
            ),
            Self::NoKey => message!(
                "https.key-unreadable",
                "the key cannot be read: choose a PEM file that contains PRIVATE KEY, such as privkey.pem"
            ),
            Self::Encrypted => message!(
                "https.key-encrypted",
                "the key has a passphrase: remove it, for example with `openssl pkey -in key.pem -out plain.pem`"
            ),
            Self::UnsupportedKey => message!(
                "https.key-unsupported",
                "this type of key is not supported: use RSA (2048 to 4096 bits) or ECDSA (P-256 or P-384)"
            ),
            Self::KeyMismatch => message!(
                "https.key-mismatch",
                "the key does not belong to the certificate: choose the matching key, and make sure that the \
                 site's certificate comes first in its file"
            ),
            Self::NoName => message!(
                "https.certificate-no-name",
                "the certificate has no host name: use one with a DNS name among its subject alternative names"
            ),
            Self::Expired(date) => message!(
                "https.certificate-expired",
                "the certificate expired on {date}: renew it and upload the new one",
                date
            ),
        }
    }
}

/// Validates an uploaded certificate at `now`. The returned chain contains only certificates, because it is stored
/// unencrypted and the uploaded file may also have contained the key.
///
/// # Errors
/// Returns the reason why the certificate cannot be served.
pub fn check(uploaded: &NewCertificate, now: Timestamp) -> Result<KeyedChain, UploadError> {
    if uploaded.chain.len().max(uploaded.key.len()) > MAX_BYTES {
        return Err(UploadError::TooLarge);
    }
    let certificates = CertificateDer::pem_slice_iter(uploaded.chain.as_bytes());
    let chain: Result<String, _> = certificates
        .map(|certificate| certificate.map(|der| pem(&der)))
        .collect();
    let chain = chain.map_err(|_| UploadError::NoCertificate)?;
    let (details, expires) = read(&chain).ok_or(UploadError::NoCertificate)?;
    if uploaded.key.contains("ENCRYPTED PRIVATE KEY") || uploaded.key.contains("4,ENCRYPTED") {
        return Err(UploadError::Encrypted);
    }
    PrivateKeyDer::from_pem_slice(uploaded.key.as_bytes()).map_err(|_| UploadError::NoKey)?;
    let key = SecretBytes(uploaded.key.clone().into_bytes());
    let keyed = KeyedChain { chain, key };
    certified_key(&keyed).map_err(|error| match error {
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => UploadError::KeyMismatch,
        Error::InvalidCertificate(_) => UploadError::NoCertificate,
        _ => UploadError::UnsupportedKey,
    })?;
    if details.names.is_empty() {
        return Err(UploadError::NoName);
    }
    // The start date is not checked, because a Pi's clock may be years behind.
    if expires < now {
        return Err(UploadError::Expired(format!("{:.10}", details.expires)));
    }
    Ok(keyed)
}

fn pem(certificate: &[u8]) -> String {
    let lines: Vec<_> = certificate.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        lines.join("\n")
    )
}

/// Returns the details of the first certificate in `chain`.
pub fn describe(chain: &str) -> Option<GivenCertificate> {
    read(chain).map(|(details, _)| details)
}

/// Like [`describe`], but also returns the expiry time.
fn read(chain: &str) -> Option<(GivenCertificate, Timestamp)> {
    let der = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let (_, certificate) = parse_x509_certificate(&der).ok()?;
    let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    let expires = Timestamp::from_millis(seconds.saturating_mul(1000));
    let issuer = certificate.issuer();
    let mut issuer_names = issuer.iter_organization().chain(issuer.iter_common_name());
    let details = GivenCertificate {
        names: host_names(&certificate),
        issuer: issuer_names
            .find_map(|name| name.as_str().ok())
            .unwrap_or_default()
            .to_owned(),
        expires: expires.to_rfc3339(),
    };
    Some((details, expires))
}

fn host_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    let names = extension
        .iter()
        .flat_map(|extension| &extension.value.general_names);
    let hosts = names.filter_map(|name| match name {
        GeneralName::DNSName(host) => Some((*host).to_owned()),
        _ => None,
    });
    hosts.collect()
}
