//! The certificate authority that issues the nodes' HTTPS certificates.
//!
//! Users install this authority on their devices, so it is restricted to server certificates for local names and
//! addresses. A stolen key cannot be used to impersonate a public website.

use std::net::IpAddr;

use api::{access::namespaces::Network, functions::secrets::SecretBytes, settings::https::KeyedChain};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, DnsName, pem::PemObject as _};
use sha2::{Digest as _, Sha256};

/// The domains that the authority may certify, including their subdomains.
const DOMAINS: [&str; 2] = ["local", "localhost"];

/// The networks that the authority may certify. None of them is routed on the Internet.
const NETWORKS: [&str; 8] = [
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "::1/128",
    "fc00::/7",
];

/// Returns whether the authority may certify this name or address. A single disallowed name would invalidate the whole
/// certificate.
pub fn can_certify(name: &str) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => {
            let mut networks = NETWORKS
                .iter()
                .filter_map(|network| network.parse::<Network>().ok());
            networks.any(|network| network.contains(address.into()))
        }
        Err(_) => {
            DnsName::try_from(name).is_ok()
                && name
                    .rsplit('.')
                    .next()
                    .is_some_and(|last| DOMAINS.contains(&last))
        }
    }
}

/// Returns the parameters that all HTTPS certificates share.
///
/// The dates are fixed, because an offline Pi has no reliable clock. Apple devices accept the long validity period,
/// because their 825-day limit applies only to certificates issued after 1 July 2019, and their 398-day limit only to
/// public authorities.
fn params(names: Vec<String>, subject: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.not_before = date_time_ymd(2019, 6, 1);
    params.not_after = date_time_ymd(2049, 12, 31);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    Ok(params)
}

fn keyed_chain(chain: String, key: &KeyPair) -> KeyedChain {
    let key = SecretBytes(key.serialize_pem().into_bytes());
    KeyedChain { chain, key }
}

/// Creates a certificate authority named after the bramble, so that users can recognise the authority on their devices.
///
/// # Errors
/// If the system provides no random numbers.
pub fn new_authority(bramble: &str) -> Result<KeyedChain, rcgen::Error> {
    let key = KeyPair::generate()?;
    // Add a suffix, because many brambles have the same name. Truncate the bramble's name, because a certificate's
    // common name is limited to 64 characters.
    let suffix = api::text::hex(&Sha256::digest(key.public_key_raw())[..4]);
    let mut params = params(Vec::new(), &format!("Bramble authority {bramble:.32} {suffix}"))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let domains = DOMAINS.map(|domain| GeneralSubtree::DnsName(domain.to_owned()));
    let networks = NETWORKS
        .iter()
        .filter_map(|network| network.parse::<CidrSubnet>().ok());
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: domains
            .into_iter()
            .chain(networks.map(GeneralSubtree::IpAddress))
            .collect(),
        excluded_subtrees: Vec::new(),
    });
    Ok(keyed_chain(params.self_signed(&key)?.pem(), &key))
}

/// Generates a key and a certificate for `names`, skipping any that `authority` [cannot certify](can_certify). The
/// chain ends with the authority, so that a browser can show its fingerprint.
///
/// # Errors
/// If the authority is corrupt, or the system provides no random numbers.
pub fn certify<'a>(
    authority: &KeyedChain,
    names: impl IntoIterator<Item = &'a String>,
) -> Result<KeyedChain, rcgen::Error> {
    let authority_key = str::from_utf8(&authority.key.0).map_err(|_| rcgen::Error::CouldNotParseKeyPair)?;
    let issuer = Issuer::from_ca_cert_pem(&authority.chain, KeyPair::from_pem(authority_key)?)?;
    let names = names.into_iter().filter(|name| can_certify(name)).cloned();
    let mut params = params(names.collect(), "Bramble node")?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, &issuer)?;
    Ok(keyed_chain(certificate.pem() + &authority.chain, &key))
}

/// Returns the SHA-256 fingerprint of the authority at the end of `chain`, formatted as in browsers (`3F:A2:…`).
pub fn fingerprint(chain: &str) -> Option<String> {
    let authority = CertificateDer::pem_slice_iter(chain.as_bytes()).last()?.ok()?;
    let bytes: Vec<_> = Sha256::digest(&authority)
        .iter()
        .map(|byte| format!("{byte:02X}"))
        .collect();
    Some(bytes.join(":"))
}
