//! Validates and describes certificates that users upload.

use api::{
    Timestamp,
    https::{GivenCertificate, KeyedChain, NewCertificate},
    secrets::SecretBytes,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{Error, InconsistentKeys};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

use super::server::certified_key;

/// The maximum size of the chain and of the key, in bytes. Typical ones are a tenth of this.
const MAX_BYTES: usize = 32 << 10;

/// Why a certificate cannot be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GivenError {
    /// It is far too long.
    #[error(
        "certificate and key may have 32 KiB each: choose the files of one site, such as fullchain.pem and privkey.pem"
    )]
    TooLong,
    /// The text has no certificate.
    #[error(
        "the certificate cannot be read: choose a PEM file with BEGIN CERTIFICATE in it, such as fullchain.pem"
    )]
    NoCertificate,
    /// The text has no key.
    #[error("the key cannot be read: choose a PEM file with PRIVATE KEY in it, such as privkey.pem")]
    NoKey,
    /// The key is encrypted.
    #[error(
        "the key has a passphrase: save it without one, for example with `openssl pkey -in key.pem -out plain.pem`"
    )]
    Encrypted,
    /// The key is of a kind that is not known, or too weak.
    #[error(
        "this kind of key cannot be used: make one with RSA (2048 to 4096 bits) or ECDSA (P-256 or P-384)"
    )]
    KindOfKey,
    /// The key is that of another certificate.
    #[error(
        "the key does not belong to the certificate: choose the key that was made with it, and put the site's own certificate first in its file"
    )]
    NotAPair,
    /// It would never be used.
    #[error("the certificate names no host: get one with a DNS name among its subject alternative names")]
    NoName,
    /// The certificate expired on this date.
    #[error("the certificate ended on {0}: renew it, and give the new one")]
    Expired(String),
}

/// Validates an uploaded certificate at `now`. The returned chain contains only certificates, because it is stored
/// unencrypted and the uploaded file may also have contained the key.
///
/// # Errors
/// Returns the reason why the certificate cannot be served.
pub fn check(given: &NewCertificate, now: Timestamp) -> Result<KeyedChain, GivenError> {
    if given.chain.len().max(given.key.len()) > MAX_BYTES {
        return Err(GivenError::TooLong);
    }
    let certificates = CertificateDer::pem_slice_iter(given.chain.as_bytes());
    let chain: Result<String, _> = certificates
        .map(|certificate| certificate.map(|der| pem(&der)))
        .collect();
    let chain = chain.map_err(|_| GivenError::NoCertificate)?;
    let (about, expires) = read(&chain).ok_or(GivenError::NoCertificate)?;
    if given.key.contains("ENCRYPTED PRIVATE KEY") || given.key.contains("4,ENCRYPTED") {
        return Err(GivenError::Encrypted);
    }
    PrivateKeyDer::from_pem_slice(given.key.as_bytes()).map_err(|_| GivenError::NoKey)?;
    let key = SecretBytes(given.key.clone().into_bytes());
    let keyed = KeyedChain { chain, key };
    certified_key(&keyed).map_err(|error| match error {
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => GivenError::NotAPair,
        Error::InvalidCertificate(_) => GivenError::NoCertificate,
        _ => GivenError::KindOfKey,
    })?;
    if about.names.is_empty() {
        return Err(GivenError::NoName);
    }
    // The start date is not checked, because a Pi's clock may be years behind.
    if expires < now {
        return Err(GivenError::Expired(format!("{:.10}", about.expires)));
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
    read(chain).map(|(about, _)| about)
}

/// Like [`describe`], but also returns the expiry time.
fn read(chain: &str) -> Option<(GivenCertificate, Timestamp)> {
    let der = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let (_, certificate) = parse_x509_certificate(&der).ok()?;
    let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    let expires = Timestamp::from_millis(seconds.saturating_mul(1000));
    let issuer = certificate.issuer();
    let mut called = issuer.iter_organization().chain(issuer.iter_common_name());
    let about = GivenCertificate {
        names: host_names(&certificate),
        issuer: called
            .find_map(|name| name.as_str().ok())
            .unwrap_or_default()
            .to_owned(),
        expires: expires.to_rfc3339(),
    };
    Some((about, expires))
}

fn host_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let listed = certificate.subject_alternative_name().ok().flatten();
    let names = listed.iter().flat_map(|listed| &listed.value.general_names);
    let hosts = names.filter_map(|name| match name {
        GeneralName::DNSName(host) => Some((*host).to_owned()),
        _ => None,
    });
    hosts.collect()
}
