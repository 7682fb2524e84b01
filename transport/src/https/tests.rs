use std::{sync::Arc, time::Duration};

use api::{
    Timestamp,
    settings::https::{KeyedChain, NewCertificate},
};
use rcgen::{CertificateParams, Issuer, KeyPair, date_time_ymd};
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier as _},
    crypto::ring,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _};

use super::*;
use crate::{Authority, Identity, verify::vouches_for};

/// A day in 2027.
const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

fn first(chain: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(chain.as_bytes()).unwrap()
}

/// Returns whether a client that trusts `authority` accepts `chain` for `name` in `year`.
fn is_trusted(authority: &KeyedChain, chain: &str, name: &str, year: u64) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add(first(&authority.chain)).unwrap();
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(ring::default_provider()));
    let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_557_600));
    let name = ServerName::try_from(name).unwrap();
    let verifier = verifier.build().unwrap();
    verifier
        .verify_server_cert(&first(chain), &[], &name, &[], now)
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
    let der = first(&own.chain);
    let begins = x509_parser::parse_x509_certificate(&der)
        .unwrap()
        .1
        .validity()
        .not_before;
    assert!(
        begins.timestamp() < 1_561_939_200,
        "from 1 July 2019 on, Apple allows 825 days"
    );
}

#[test]
fn authority_cannot_certify_public_sites() {
    let authority = new_authority("class-4b").unwrap();
    let key = KeyPair::from_pem(str::from_utf8(&authority.key.0).unwrap()).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&authority.chain, key).unwrap();
    for (name, counts) in [
        ("a.local", true),
        ("bank.example", false),
        ("8.8.8.8", false),
        ("2001:db8::1", false),
    ] {
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        let signed = params.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap();
        assert_eq!(
            is_trusted(&authority, &signed.pem(), name, 2026),
            counts,
            "{name}"
        );
    }
}

#[test]
fn https_certificate_is_not_valid_between_nodes() {
    let members = Authority::create().unwrap();
    let node = Identity::issued_by(&members).unwrap().id();
    let name = format!("{node}.bramble");
    assert!(!can_certify(&name));
    let own = certify(&new_authority("class-4b").unwrap(), [&name]).unwrap();
    assert!(!vouches_for(members.certificate(), &first(&own.chain), node));
}

/// Creates a self-signed certificate for `name` that expires at the end of `year`.
fn site(name: &str, year: i32) -> NewCertificate {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 12, 31);
    NewCertificate {
        chain: params.self_signed(&key).unwrap().pem(),
        key: key.serialize_pem(),
    }
}

#[test]
fn only_the_certificate_of_a_combined_file_is_stored_unencrypted() {
    let NewCertificate { chain, key } = site("pi.example.org", 2030);
    let both = format!("Bag Attributes\n{key}{chain}").replace('\n', "\r\n");
    let given = NewCertificate {
        chain: both.clone(),
        key: both,
    };
    for now in [NOW, Timestamp::default()] {
        assert_eq!(check(&given, now).unwrap().chain, chain);
    }
    let about = describe(&chain).unwrap();
    assert_eq!(about.names, ["pi.example.org"]);
    assert_eq!(about.expires, "2030-12-31T00:00:00Z");
}

#[test]
fn invalid_uploads_are_rejected_with_a_reason() {
    let good = site("pi.example.org", 2030);
    let with = |chain: &str, key: &str| NewCertificate {
        chain: chain.to_owned(),
        key: key.to_owned(),
    };
    let block = |kind: &str| format!("-----BEGIN {kind}-----\nMAA=\n-----END {kind}-----\n");
    for (given, error) in [
        (with(&"x".repeat(40_000), &good.key), GivenError::TooLong),
        (with(&good.key, &good.chain), GivenError::NoCertificate),
        (with(&block("CERTIFICATE"), &good.key), GivenError::NoCertificate),
        (with(&good.chain, &good.chain), GivenError::NoKey),
        (
            with(&good.chain, &block("ENCRYPTED PRIVATE KEY")),
            GivenError::Encrypted,
        ),
        (with(&good.chain, &block("PRIVATE KEY")), GivenError::KindOfKey),
        (
            with(&good.chain, &site("pi.example.org", 2030).key),
            GivenError::NotAPair,
        ),
        (site("192.168.1.20", 2030), GivenError::NoName),
        (
            site("pi.example.org", 2025),
            GivenError::Expired("2025-12-31".to_owned()),
        ),
    ] {
        assert_eq!(check(&given, NOW), Err(error));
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
    let uploaded = site("pi.example.org", 2001);
    assert!(check(&uploaded, NOW).is_err());
    let expired = check(&uploaded, Timestamp::default()).unwrap();
    let own = certify(
        &new_authority("class-4b").unwrap(),
        &["class-4b.local".to_owned()],
    )
    .unwrap();
    assert!(server_config(&own, [&expired]).is_ok());
}
