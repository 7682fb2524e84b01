//! Adds the host's time zone data to the images of JavaScript and shell functions, so that `TZ` works in them.

use std::{fs, path::Path};

use api::text::hex;
use sha2::{Digest, Sha256};

use super::program::Program;

const FOLDER: &str = "/usr/share/zoneinfo";

/// Adds the host's time zone data, if any, to the files of `program`.
pub(super) fn add_to(program: Program) -> Program {
    add_folder(program, Path::new(FOLDER))
}

fn add_folder(mut program: Program, folder: &Path) -> Program {
    let is_added = program.add(folder).is_ok();
    // Hash only `tzdata.zi`. It defines all time zones, so it changes with every update of the data.
    let rules = fs::read(folder.join("tzdata.zi")).unwrap_or_default();
    let version = Sha256::new_with_prefix(&program.version).chain_update([u8::from(is_added)]);
    program.version = hex(&version.chain_update(rules).finalize());
    program
}

#[cfg(test)]
mod tests {
    use super::{super::Need, *};

    #[test]
    fn new_time_zone_data_changes_the_version_hash() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().canonicalize().unwrap().join("zoneinfo");
        let find = || add_folder(Program::new(Need::Zoneinfo), &folder);
        let missing = find();
        assert!(missing.files.is_empty());

        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("tzdata.zi"), "# version 2025a").unwrap();
        let installed = find();
        assert_eq!(installed.files, [folder.clone()].into());

        fs::write(folder.join("tzdata.zi"), "# version 2025b").unwrap();
        assert_ne!(missing.version, installed.version);
        assert_ne!(installed.version, find().version);
    }
}
