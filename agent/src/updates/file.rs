//! Extracts the executables for this machine's architecture from an update file, and verifies them again before they
//! are started.

use std::{
    env,
    fs::{self, File, OpenOptions},
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use api::updates::{UpdateId, Version};
use update::{
    UpdateError, UpdateKey,
    file::{MANIFEST, SIGNATURE, sha256, unpack},
};

/// The programs that an update contains for each architecture.
const PROGRAMS: [&str; 3] = ["bramble", "builtin/fwatchdog", "builtin/functions"];

/// Returns the name that `make dist` uses for this architecture.
fn architecture() -> &'static str {
    match env::consts::ARCH {
        "aarch64" => "arm64",
        "arm" => "armv7",
        other => other,
    }
}

/// Verifies a whole update file, and unpacks this machine's programs into the folder `into`, if one is given.
pub(super) fn read(path: &Path, key: &UpdateKey, into: Option<&Path>) -> Result<UpdateId, UpdateError> {
    let signed = unpack(path, key, |_, path, _| {
        let program = path
            .strip_prefix(architecture())
            .and_then(|path| path.strip_prefix('/'));
        let program = program.filter(|program| PROGRAMS.contains(program));
        let Some((folder, program)) = into.zip(program) else {
            return Ok(None);
        };
        let mut options = OpenOptions::new();
        Ok(Some(
            options
                .write(true)
                .create_new(true)
                .mode(0o755)
                .open(folder.join(program))?,
        ))
    })?;
    if let Some(folder) = into {
        let has = |program: &&str| {
            signed
                .manifest
                .files
                .contains_key(&format!("{}/{program}", architecture()))
        };
        if !PROGRAMS.iter().all(has) {
            return Err(UpdateError::WrongArchitecture(architecture()));
        }
        for (name, content) in [(MANIFEST, signed.text), (SIGNATURE, signed.signature)] {
            let mut file = File::create(folder.join(name))?;
            file.write_all(&content)?;
            file.sync_all()?;
        }
    }
    Ok(signed.manifest.id)
}

/// Verifies the unpacked programs of `version` in `folder`. Cards can corrupt data, and only signed programs may run.
pub(super) fn verify(folder: &Path, version: Version, key: &UpdateKey) -> Result<(), UpdateError> {
    let (text, signature) = (
        fs::read(folder.join(MANIFEST))?,
        fs::read(folder.join(SIGNATURE))?,
    );
    let manifest = key.check(&text, &signature)?;
    for program in PROGRAMS {
        let sum = sha256(File::open(folder.join(program))?)?;
        let signed = manifest.files.get(&format!("{}/{program}", architecture()));
        if signed != Some(&sum) || manifest.id != version.into() {
            return Err(UpdateError::Damaged);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fixtures::update::{PUBLIC_KEY, UpdateFile};

    use super::*;

    fn key(folder: &Path, pem: &str) -> UpdateKey {
        let path = folder.join("update.pub");
        fs::write(&path, pem).unwrap();
        UpdateKey::read(&path)
    }

    /// Returns the message with which the update in `bytes` is rejected by a Pi that trusts the test signing key.
    fn rejection_message(bytes: &[u8]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("update");
        fs::write(&path, bytes).unwrap();
        read(&path, &key(folder.path(), PUBLIC_KEY), None)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn signed_update_is_unpacked_and_later_corruption_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let (path, key) = (folder.path().join("update"), key(folder.path(), PUBLIC_KEY));
        fs::write(&path, UpdateFile::new("0.6.0", "#!/bin/sh\n").pack()).unwrap();
        let into = folder.path().join("0.6.0");
        fs::create_dir_all(into.join("builtin")).unwrap();
        let version = read(&path, &key, Some(&into)).unwrap().version;
        assert_eq!(fs::read_to_string(into.join("bramble")).unwrap(), "#!/bin/sh\n");
        verify(&into, version, &key).unwrap();
        fs::write(into.join("builtin/functions"), "flipped").unwrap();
        assert!(matches!(verify(&into, version, &key), Err(UpdateError::Damaged)));
    }

    #[test]
    fn unsigned_altered_or_untrusted_updates_are_rejected() {
        let update = || UpdateFile::new("0.6.0", "#!/bin/sh\n");
        assert!(rejection_message(b"hello").contains("not a Bramble update"));
        assert!(rejection_message(&update().unsigned().pack()).contains("BRAMBLE_SIGNING_KEY"));
        assert!(
            rejection_message(&update().signed_by_another().pack())
                .contains("a key that this Pi does not trust")
        );
        assert!(rejection_message(&update().with_version_altered("0.7.0").pack()).contains("was altered"));
        assert!(rejection_message(&update().with_program_altered().pack()).contains("was altered"));
    }

    #[test]
    fn an_update_truncated_at_any_point_is_rejected() {
        let whole = UpdateFile::new("0.6.0", &"a program ".repeat(1000)).pack();
        for length in (0..whole.len() - 100).step_by(97) {
            rejection_message(&whole[..length]);
        }
    }

    #[test]
    fn updates_are_rejected_without_a_valid_verification_key() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("update");
        fs::write(&path, UpdateFile::new("0.6.0", "").pack()).unwrap();
        let keys = [
            UpdateKey::read(&folder.path().join("nowhere")),
            key(folder.path(), "hello"),
        ];
        for key in keys {
            let error = read(&path, &key, None).unwrap_err();
            assert!(matches!(error, UpdateError::NoKey(_)), "{error}");
        }
    }
}
