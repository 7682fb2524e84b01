//! Packs files whose blocks cannot be read.

use std::{
    fs,
    io::{self, Read},
    path::Path,
};

use tar::EntryType;

use super::{create, files};
use crate::{
    Boundary, Destination, FileError, Owners, UNREADABLE, find_losses,
    packer::{Entry, Packer},
};

struct BadBlock;

impl Read for BadBlock {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("bad block"))
    }
}

/// Packs `a` and `z`, and between them three entries that fail in different ways.
fn pack(skip_unreadable: bool) -> Result<Vec<u8>, FileError> {
    let file = |content: &str| Entry::made_up(EntryType::Regular, content.into());
    let torn = Entry {
        content: Box::new(b"half".chain(BadBlock)),
        ..file("the whole file")
    };
    let (mut archive, unlisted) = (Vec::new(), format!("folder/{UNREADABLE}"));
    let mut packer = Packer::new(&mut archive, skip_unreadable);
    for (name, entry) in [
        ("a", Ok(file("first"))),
        ("torn", Ok(torn)),
        ("closed", Err(io::Error::other("bad inode"))),
        (&unlisted, Err(io::Error::other("bad folder"))),
        ("z", Ok(file("last"))),
    ] {
        packer.add(Path::new(name), Path::new(name), entry)?;
    }
    packer.finish().map(|()| archive)
}

#[test]
fn unreadable_files_are_named_and_replace_no_good_copy() {
    let (archive, folder) = (pack(true).unwrap(), tempfile::tempdir().unwrap());
    create(folder.path(), &["torn"]);
    let destination = Destination {
        path: folder.path(),
        as_copy: false,
        owners: Owners::Caller,
        boundary: &Boundary::none(),
    };
    let losses = destination.unpack(&mut &archive[..]).unwrap();
    assert_eq!(losses.names(), "torn, closed, folder/*");
    assert_eq!(files(folder.path()), ["a=first", "torn=torn", "z=last"]);
    assert_eq!(find_losses(&mut &archive[..]).unwrap(), losses);
}

#[test]
fn other_tar_programs_leave_no_file_with_wrong_content() {
    let folder = tempfile::tempdir().unwrap();
    tar::Archive::new(&pack(true).unwrap()[..])
        .unpack(&folder)
        .unwrap();
    assert_eq!(
        fs::read_link(folder.path().join("torn")).unwrap(),
        Path::new(UNREADABLE)
    );
}

#[test]
fn unreadable_file_is_an_error_unless_it_may_be_skipped() {
    let error = pack(false).unwrap_err().to_string();
    assert!(error.contains("torn: bad block"), "{error}");
}
