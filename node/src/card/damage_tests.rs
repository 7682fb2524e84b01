//! Tests how the node recovers when each file of `home` has a flipped bit or is truncated. Other files on the SD card
//! are tested where they are read (docs/internals/decisions/0031-files-on-the-card.md).

use std::{collections::BTreeSet, fs, path::Path};

use agent::SavedMembers;
use api::{NodeId, nodes::join::BrambleId, settings::https::Certificates};
use transport::Authority;

use crate::card::home::{
    NodeDirectory,
    tests::{home, joins},
};

/// The expected result of reading a damaged file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Then {
    /// The data is unchanged.
    Same,
    /// The file is treated as missing.
    Without,
}

/// A file, the function that reads it, and the expected outcome.
type Row = (&'static str, fn(&NodeDirectory) -> Option<String>, Then);

const FILES: &[Row] = &[
    // Each of these files has a copy.
    ("identity/key.pem", member, Then::Same),
    ("identity/certificate.pem", member, Then::Same),
    ("identity/authority.pem", member, Then::Same),
    ("identity/copy/key.pem", member, Then::Same),
    ("identity/copy/certificate.pem", member, Then::Same),
    ("identity/copy/authority.pem", member, Then::Same),
    ("identity/copy/member.toml", member, Then::Same),
    ("member.toml", member, Then::Same),
    // The file is rewritten.
    ("name", name, Then::Same),
    // Only the file's existence matters.
    ("removed", removed, Then::Same),
    // The leader sends the list again.
    ("nodes", members, Then::Without),
    // The leader sends a new certificate.
    ("https", certificates, Then::Without),
    // The leader sends the current names again.
    ("app-names", app_names, Then::Without),
    // The bramble has no other members yet, so a new one is founded.
    ("founding.pem", authority, Then::Without),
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
    Some(format!("{:?}", home.known().ok()??))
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
    joins(&home);
    home.note_name("window").unwrap();
    let known = SavedMembers {
        nodes: [NodeId::from_number(1), NodeId::from_number(2)].into(),
        removed: [NodeId::from_number(3)].into(),
        epoch: 1,
    };
    home.keep_known(&known).unwrap();
    let certificates = Certificates {
        revision: 7,
        only: true,
        names: ["bramble.local".to_owned()].into(),
        own: transport::https::new_authority("garden").unwrap(),
        given: None,
    };
    home.keep_certificates(&certificates).unwrap();
    let names = ["shop-garden", "wiki-garden"].map(str::to_owned);
    home.keep_app_names(&names).unwrap();
    assert_eq!(home.app_names(), names);
    home.note_removed("garden").unwrap();
    home.begin_founding(&Authority::create().unwrap()).unwrap();
    let listed: BTreeSet<String> = FILES.iter().map(|(file, ..)| (*file).to_owned()).collect();
    assert_eq!(files(home.path(), home.path()), listed, "each file has a row");

    for (file, read, then) in FILES {
        let path = home.path().join(file);
        let whole = fs::read(&path).unwrap();
        let before = read(&home);
        assert!(before.is_some(), "{file}");
        // A sample is enough, because `api::encoding::checksum` and `api::encoding::versioned` test every bit and
        // length.
        for at in (0..whole.len()).step_by(whole.len() / 25 + 1) {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << (at % 8);
            for damaged in [&whole[..at], &flipped] {
                fs::write(&path, damaged).unwrap();
                let after = read(&home);
                let is_right = after == before || (after.is_none() && *then == Then::Without);
                assert!(is_right, "{file}, byte {at}: {after:?}");
            }
        }
        fs::write(&path, whole).unwrap();
    }
}

#[test]
fn a_founder_with_a_damaged_authority_starts_over_as_the_same_node() {
    let (_folder, home) = home();
    let (identity, _) = joins(&home);
    home.begin_founding(&Authority::create().unwrap()).unwrap();
    fs::write(home.path().join("founding.pem"), "damaged").unwrap();
    let home = NodeDirectory::open(home.path()).unwrap();
    assert!(home.membership().unwrap().is_none() && home.founding().is_none());
    assert_eq!(home.key().unwrap().id(), identity.id());
}
