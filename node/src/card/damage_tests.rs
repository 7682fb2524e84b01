//! Tests how the node recovers when any file managed by the `home` module has a flipped bit or is truncated. Other
//! files on the SD card are tested where they are read (docs/internals/decisions/0031-files-on-the-card.md).

use std::{collections::BTreeSet, fs, path::Path};

use agent::SavedMembers;
use api::{NodeId, nodes::join::BrambleId, settings::https::Certificates};
use transport::Authority;

use crate::card::home::{
    NodeDirectory,
    tests::{home, join_new_bramble},
};

/// The expected result of reading a damaged file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The data is unchanged.
    Unchanged,
    /// The file is treated as missing.
    Missing,
}

/// A file, the function that reads it, and the expected outcome.
type Row = (&'static str, fn(&NodeDirectory) -> Option<String>, Outcome);

const FILES: &[Row] = &[
    // Each of these files can be restored from a duplicate.
    ("identity/key.pem", member, Outcome::Unchanged),
    ("identity/certificate.pem", member, Outcome::Unchanged),
    ("identity/authority.pem", member, Outcome::Unchanged),
    ("identity/copy/key.pem", member, Outcome::Unchanged),
    ("identity/copy/certificate.pem", member, Outcome::Unchanged),
    ("identity/copy/authority.pem", member, Outcome::Unchanged),
    ("identity/copy/member.toml", member, Outcome::Unchanged),
    ("member.toml", member, Outcome::Unchanged),
    // The node rewrites this file if it is damaged.
    ("name", name, Outcome::Unchanged),
    // Only the file's existence matters.
    ("removed", removed, Outcome::Unchanged),
    // If this file is damaged, the leader sends the member list again.
    ("nodes", members, Outcome::Missing),
    // If this file is damaged, the leader sends a new certificate.
    ("https", certificates, Outcome::Missing),
    // If this file is damaged, the leader sends the current app names again.
    ("app-names", app_names, Outcome::Missing),
    // If this file is damaged, the node founds a new bramble. That is safe because the old bramble had no other members
    // yet.
    ("founding.pem", authority, Outcome::Missing),
];

fn member(home: &NodeDirectory) -> Option<String> {
    let (identity, membership) = home.membership().ok()??;
    let bramble = BrambleId::from_authority(identity.authority());
    Some(format!("{} of {bramble}: {membership:?}", identity.id()))
}

fn name(home: &NodeDirectory) -> Option<String> {
    home.save_host_name("pi-4b-7f2a").ok()?;
    fs::read_to_string(home.path().join("name")).ok()
}

fn removed(home: &NodeDirectory) -> Option<String> {
    home.removed_from().map(|_| "it was".to_owned())
}

fn members(home: &NodeDirectory) -> Option<String> {
    Some(format!("{:?}", home.saved_members().ok()??))
}

fn certificates(home: &NodeDirectory) -> Option<String> {
    serde_json::to_string(&home.certificates()?).ok()
}

fn app_names(home: &NodeDirectory) -> Option<String> {
    Some(home.app_names().join(" ")).filter(|names| !names.is_empty())
}

fn authority(home: &NodeDirectory) -> Option<String> {
    Some(format!("{:?}", home.founding()?.certificate()))
}

/// Returns the files under `folder`, with paths relative to `home`.
fn files(folder: &Path, home: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = entries.flat_map(|path| {
        if path.is_dir() {
            files(&path, home)
        } else {
            [path.strip_prefix(home).unwrap().display().to_string()].into()
        }
    });
    files.collect()
}

#[test]
fn flipped_bits_and_truncated_files_never_change_the_node_identity() {
    let (_folder, home) = home();
    join_new_bramble(&home);
    home.save_name("window").unwrap();
    let known = SavedMembers {
        nodes: [NodeId::from_number(1), NodeId::from_number(2)].into(),
        removed: [NodeId::from_number(3)].into(),
        epoch: 1,
    };
    home.save_members(&known).unwrap();
    let certificates = Certificates {
        revision: 7,
        only: true,
        names: ["bramble.local".to_owned()].into(),
        own: transport::https::new_authority("garden").unwrap(),
        given: None,
    };
    home.save_certificates(&certificates).unwrap();
    let names = ["shop-garden", "wiki-garden"].map(str::to_owned);
    home.save_app_names(&names).unwrap();
    assert_eq!(home.app_names(), names);
    home.mark_removed("garden").unwrap();
    home.begin_founding(&Authority::create().unwrap()).unwrap();
    let listed: BTreeSet<String> = FILES.iter().map(|(file, ..)| (*file).to_owned()).collect();
    assert_eq!(files(home.path(), home.path()), listed, "each file has a row");

    for (file, read, outcome) in FILES {
        let path = home.path().join(file);
        let original = fs::read(&path).unwrap();
        let before = read(&home);
        assert!(before.is_some(), "{file}");
        // Damaging a sample of byte positions is enough, because the tests of `api::encoding::checksum` and
        // `api::encoding::versioned` cover every bit and length.
        for at in (0..original.len()).step_by(original.len() / 25 + 1) {
            let mut flipped = original.clone();
            flipped[at] ^= 1 << (at % 8);
            for damaged in [&original[..at], &flipped] {
                fs::write(&path, damaged).unwrap();
                let after = read(&home);
                let is_expected = after == before || (after.is_none() && *outcome == Outcome::Missing);
                assert!(is_expected, "{file}, byte {at}: {after:?}");
            }
        }
        fs::write(&path, original).unwrap();
    }
}

#[test]
fn founding_restarts_if_the_certificate_authority_is_damaged() {
    let (_folder, home) = home();
    let (identity, _) = join_new_bramble(&home);
    home.begin_founding(&Authority::create().unwrap()).unwrap();
    fs::write(home.path().join("founding.pem"), "damaged").unwrap();
    let home = NodeDirectory::open(home.path()).unwrap();
    assert!(home.membership().unwrap().is_none() && home.founding().is_none());
    assert_eq!(home.key().unwrap().id(), identity.id());
}
