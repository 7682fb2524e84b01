use std::{sync::Arc, time::Duration};

use api::{
    Timestamp,
    settings::https::{KeyedChain, NewCertificate},
};
use rcgen::{CertificateParams, Issuer, KeyPair, date_time_ymd};
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier as _},
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _};

use super::*;
use crate::{Authority, Identity, verify::has_issued};

/// A day in 2027.
const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

fn first_certificate(chain: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(chain.as_bytes()).unwrap()
}

/// Returns whether a client that trusts `authority` accepts `chain` for `name` in `year`.
fn is_trusted(authority: &KeyedChain, chain: &str, name: &str, year: u64) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add(first_certificate(&authority.chain)).unwrap();
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(crate::default_provider()));
    let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_557_600));
    let name = ServerName::try_from(name).unwrap();
    let verifier = verifier.build().unwrap();
    verifier
        .verify_server_cert(&first_certificate(chain), &[], &name, &[], now)
        .is_ok()
}

#[test]
fn node_certificate_covers_only_local_names_and_addresses() {
    let authority = new_authority("class-4b").unwrap();
    let local = [
        "class-4b.local",
        "localhost",
        "192.168.1.20",
        "10.42.0.1",
        "169.254.3.4",
        "fd00::7",
        "::1",
    ];
    let others = ["bank.example", "notlocal", "8.8.8.8", "2001:db8::1"];
    let names: Vec<String> = local
        .iter()
        .chain(&others)
        .map(|name| (*name).to_owned())
        .collect();
    let own = certify(&authority, &names).unwrap();
    for name in local {
        assert!(is_trusted(&authority, &own.chain, name, 2026), "{name}");
        assert!(is_trusted(&authority, &own.chain, name, 2045), "{name}");
    }
    for name in others {
        assert!(!is_trusted(&authority, &own.chain, name, 2026), "{name}");
    }
    assert_eq!(fingerprint(&own.chain), fingerprint(&authority.chain));
    let der = first_certificate(&own.chain);
    let not_before = x509_parser::parse_x509_certificate(&der)
        .unwrap()
        .1
        .validity()
        .not_before;
    assert!(
        not_before.timestamp() < 1_561_939_200,
        "Apple limits certificates issued after 1 July 2019 to 825 days"
    );
}

#[test]
fn authority_cannot_certify_public_sites() {
    let authority = new_authority("class-4b").unwrap();
    let key = KeyPair::from_pem(str::from_utf8(&authority.key.0).unwrap()).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&authority.chain, key).unwrap();
    for (name, expected) in [
        ("a.local", true),
        ("bank.example", false),
        ("8.8.8.8", false),
        ("2001:db8::1", false),
    ] {
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        let signed = params.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap();
        assert_eq!(
            is_trusted(&authority, &signed.pem(), name, 2026),
            expected,
            "{name}"
        );
    }
}

#[test]
fn https_certificate_is_not_valid_between_nodes() {
    let node_authority = Authority::create().unwrap();
    let node = Identity::issued_by(&node_authority).unwrap().id();
    let name = format!("{node}.bramble");
    assert!(!can_certify(&name));
    let own = certify(&new_authority("class-4b").unwrap(), [&name]).unwrap();
    assert!(!has_issued(
        node_authority.certificate(),
        &first_certificate(&own.chain),
        node
    ));
}

/// Creates a self-signed certificate for `name` that expires at the end of `year`.
fn site_certificate(name: &str, year: i32) -> NewCertificate {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 12, 31);
    NewCertificate {
        chain: params.self_signed(&key).unwrap().pem(),
        key: key.serialize_pem(),
    }
}

#[test]
fn private_key_is_stripped_from_uploaded_certificate_chain() {
    let NewCertificate { chain, key } = site_certificate("pi.example.org", 2030);
    let combined = format!("Bag Attributes\n{key}{chain}").replace('\n', "\r\n");
    let uploaded = NewCertificate {
        chain: combined.clone(),
        key: combined,
    };
    for now in [NOW, Timestamp::default()] {
        assert_eq!(check(&uploaded, now).unwrap().chain, chain);
    }
    let details = describe(&chain).unwrap();
    assert_eq!(details.names, ["pi.example.org"]);
    assert_eq!(details.expires, "2030-12-31T00:00:00Z");
}

#[test]
fn invalid_uploads_are_rejected_with_a_reason() {
    let good = site_certificate("pi.example.org", 2030);
    let upload = |chain: &str, key: &str| NewCertificate {
        chain: chain.to_owned(),
        key: key.to_owned(),
    };
    let block = |kind: &str| format!("-----BEGIN {kind}-----\nMAA=\n-----END {kind}-----\n");
    for (uploaded, error) in [
        (upload(&"x".repeat(40_000), &good.key), UploadError::TooLarge),
        (upload(&good.key, &good.chain), UploadError::NoCertificate),
        (
            upload(&block("CERTIFICATE"), &good.key),
            UploadError::NoCertificate,
        ),
        (upload(&good.chain, &good.chain), UploadError::NoKey),
        (
            upload(&good.chain, &block("ENCRYPTED PRIVATE KEY")),
            UploadError::Encrypted,
        ),
        (
            upload(&good.chain, &block("PRIVATE KEY")),
            UploadError::UnsupportedKey,
        ),
        (
            upload(&good.chain, &site_certificate("pi.example.org", 2030).key),
            UploadError::KeyMismatch,
        ),
        (site_certificate("192.168.1.20", 2030), UploadError::NoName),
        (
            site_certificate("pi.example.org", 2025),
            UploadError::Expired("2025-12-31".to_owned()),
        ),
    ] {
        assert_eq!(check(&uploaded, NOW), Err(error));
    }
}

#[test]
fn certificates_for_nodes_and_apps_need_no_renewal_until_2049() {
    let authority = new_authority("class-4b").unwrap();
    for name in ["class-4b.local", "wiki.local"] {
        let issued = certify(&authority, &[name.to_owned()]).unwrap();
        for year in 2020..=2049 {
            assert!(
                is_trusted(&authority, &issued.chain, name, year),
                "{name} in {year}"
            );
        }
    }
    // Browsers also check the authority's own dates, which rustls does not.
    assert!(
        describe(&authority.chain)
            .unwrap()
            .expires
            .starts_with("2049-12-31")
    );
}

#[test]
fn expired_uploaded_certificate_does_not_break_https() {
    let uploaded = site_certificate("pi.example.org", 2001);
    assert!(check(&uploaded, NOW).is_err());
    let expired = check(&uploaded, Timestamp::default()).unwrap();
    let own = certify(
        &new_authority("class-4b").unwrap(),
        &["class-4b.local".to_owned()],
    )
    .unwrap();
    assert!(server_config(&own, [&expired]).is_ok());
}
