//! Tests node identities and authorities that are stored in files and read back.

use std::os::unix::fs::PermissionsExt as _;

use transport::{Authority, Identity, NodeKey};

#[test]
fn identity_is_stored_in_private_files() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("identity");
    let authority = Authority::create().unwrap();
    let written = Identity::issued_by(&authority).unwrap();
    written.save(&home).unwrap();
    written.save(&home).unwrap();

    let read = Identity::load(&home).unwrap();
    assert_eq!(read.id(), written.id());
    assert_eq!(read.certificate(), written.certificate());
    assert_eq!(read.authority(), authority.certificate());
    let mut files: Vec<_> = std::fs::read_dir(&home)
        .unwrap()
        .map(|entry| entry.unwrap())
        .collect();
    files.sort_by_key(std::fs::DirEntry::file_name);
    assert_eq!(
        files
            .iter()
            .map(|file| file.file_name().into_string().unwrap())
            .collect::<Vec<_>>(),
        ["authority.pem", "certificate.pem", "key.pem"]
    );
    for file in files {
        assert_eq!(
            file.metadata().unwrap().permissions().mode() & 0o777,
            0o600,
            "{file:?}"
        );
    }
}

#[test]
fn loading_an_invalid_identity_reports_the_cause() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path();
    let load_error = || Identity::load(home).unwrap_err().to_string();
    assert!(load_error().contains("key.pem"));

    let authority = Authority::create().unwrap();
    let (identity, other_identity) = (
        Identity::issued_by(&authority).unwrap(),
        Identity::issued_by(&authority).unwrap(),
    );
    other_identity.save(home).unwrap();
    let other_certificate = std::fs::read(home.join("certificate.pem")).unwrap();
    identity.save(home).unwrap();
    std::fs::write(home.join("certificate.pem"), other_certificate).unwrap();
    assert!(
        load_error().contains(&other_identity.id().to_string()),
        "{}",
        load_error()
    );

    identity.save(home).unwrap();
    std::fs::write(home.join("certificate.pem"), "not a certificate").unwrap();
    assert!(
        load_error().contains("certificate.pem` is damaged"),
        "{}",
        load_error()
    );

    identity.save(home).unwrap();
    let other_authority = Authority::create().unwrap();
    std::fs::write(home.join("authority.pem"), other_authority.certificate_pem()).unwrap();
    assert!(
        load_error().contains("not valid in this bramble"),
        "{}",
        load_error()
    );
}

#[test]
fn reloaded_authority_still_issues_certificates() {
    let original = Authority::create().unwrap();
    let reloaded = Authority::from_pem(original.certificate_pem(), &original.key_pem()).unwrap();
    let key = NodeKey::generate().unwrap();
    let (node, certificate) = reloaded.issue(&key.request().unwrap()).unwrap();
    assert_eq!(node, key.id());
    let identity = Identity::new(key, certificate, original.certificate().clone()).unwrap();
    assert_eq!(identity.id(), node);

    let another = Authority::create().unwrap();
    assert!(Authority::from_pem(original.certificate_pem(), &another.key_pem()).is_err());
}

#[test]
fn tampered_certificate_request_is_rejected() {
    let authority = Authority::create().unwrap();
    let mut request = NodeKey::generate().unwrap().request().unwrap();
    assert!(authority.issue(b"nonsense").is_err());
    // Flips a bit of the public key.
    let middle = request.len() / 3;
    request[middle] ^= 1;
    assert!(authority.issue(&request).is_err());
}
