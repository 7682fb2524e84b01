//! Reads update files, and verifies the programs unpacked from them. An update file is a gzipped tar archive:
//!
//! ```text
//! manifest                  the version, and the SHA-256 of each program (`api::updates::Manifest`)
//! signature                 the manifest's Ed25519 signature
//! arm64/bramble             the programs for each architecture
//! arm64/builtin/fwatchdog
//! arm64/builtin/functions
//! ```

use std::{
    env,
    fs::{self, File, OpenOptions},
    io::{self, BufReader, Read, Write},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use api::{
    Message, ToMessage, message,
    text::hex,
    updates::{Manifest, Version},
};
use flate2::read::GzDecoder;
use ring::{
    digest::{Context, SHA256},
    signature::{ED25519, UnparsedPublicKey},
};
use rustls_pki_types::{SubjectPublicKeyInfoDer, pem::PemObject as _};
use tar::{Archive, Entries};

/// The programs that an update contains for each architecture.
const PROGRAMS: [&str; 3] = ["bramble", "builtin/fwatchdog", "builtin/functions"];

const MANIFEST: &str = "manifest";
const SIGNATURE: &str = "signature";

/// The maximum size of a manifest.
const MAX_MANIFEST_BYTES: u64 = 64 << 10;

/// The maximum size of a program.
const MAX_PROGRAM_BYTES: u64 = 128 << 20;

/// The prefix before the 32 bytes of an Ed25519 key in a public key file (RFC 8410).
const KEY_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// The reason why an update was rejected, including the fix.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum UpdateError {
    /// There is no key to verify the update with.
    NoKey(Message),
    /// The file is not an update.
    NotAnUpdate,
    /// It has no signature.
    Unsigned,
    /// The signature does not match.
    Signature,
    /// A program is missing, or differs from the signed one.
    Damaged,
    /// The update contains no programs for this node's architecture.
    OtherMachine(&'static str),
    /// The new program fails to report its version.
    Unusable(String),
    /// The file exceeds the maximum size of an update.
    TooLong,
    /// The card is too full.
    NoRoom {
        /// The megabytes needed for the file and its programs.
        needed_mb: u64,
        /// Free megabytes.
        free_mb: u64,
    },
    /// The USB stick was removed.
    Unplugged,
    /// The transfer failed.
    Broken(Message),
    /// The card reports an error.
    Card(#[from] io::Error),
}

impl ToMessage for UpdateError {
    fn message(&self) -> Message {
        match self {
            Self::NoKey(reason) => message!(
                "updates.no-key",
                "this Pi has no key to verify updates ({reason}); install the new version as a package, or \
                 reflash its card",
                reason
            ),
            Self::NotAnUpdate => message!(
                "updates.not-an-update",
                "this is not a Bramble update; choose a file such as bramble-0.6.0.update"
            ),
            Self::Unsigned => message!(
                "updates.unsigned",
                "the update is not signed; `make dist` signs it with the key in BRAMBLE_SIGNING_KEY"
            ),
            Self::Signature => message!(
                "updates.bad-signature",
                "the update was altered, or signed with a key that this Pi does not trust; get it from the \
                 same source as the card image or package"
            ),
            Self::Damaged => message!(
                "updates.damaged",
                "the update is incomplete or was altered; copy or download it again"
            ),
            Self::OtherMachine(machine) => message!(
                "updates.wrong-architecture",
                "the update has no programs for this architecture ({machine}); build it with `make dist` \
                 without setting ARCH",
                machine
            ),
            Self::Unusable(error) => message!(
                "updates.program-unusable",
                "the new program does not run on this Pi: {error}",
                error
            ),
            Self::TooLong => message!(
                "updates.file-too-large",
                "the file is larger than {size} MB, the limit for an update",
                size = super::MAX_FILE_BYTES >> 20
            ),
            Self::NoRoom { needed_mb, free_mb } => message!(
                "updates.no-space",
                "not enough space on the card: {needed_mb} MB are needed, but only {free_mb} MB are free; \
                 remove some images",
                needed_mb,
                free_mb
            ),
            Self::Unplugged => message!(
                "updates.stick-unplugged",
                "the USB stick with the update was removed; plug it in again and wait a few seconds"
            ),
            Self::Broken(reason) => message!(
                "updates.transfer-failed",
                "the file could not be transferred: {reason}",
                reason
            ),
            Self::Card(error) => message!("updates.card-error", "failed to access the card: {error}", error),
        }
    }
}

/// The public key with which a node checks updates.
#[derive(Clone, Debug)]
pub struct UpdateKey(Result<[u8; 32], Message>);

impl UpdateKey {
    /// Reads a public key as openssl writes it (PEM). Without a valid one, all updates are refused.
    pub fn read(path: &Path) -> Self {
        let key = fs::read(path).map_err(|error| format!("{}: {error}", path.display()).into());
        Self(key.and_then(|pem| {
            let der = SubjectPublicKeyInfoDer::from_pem_slice(&pem).ok();
            let key = der.and_then(|der| der.strip_prefix(&KEY_PREFIX)?.try_into().ok());
            key.ok_or_else(|| {
                message!(
                    "updates.key-invalid",
                    "{path} is not an Ed25519 public key",
                    path = path.display()
                )
            })
        }))
    }

    /// The manifest in `text`, if this key signed it.
    fn check(&self, text: &[u8], signature: &[u8]) -> Result<Manifest, UpdateError> {
        let key = self
            .0
            .as_ref()
            .map_err(|reason| UpdateError::NoKey(reason.clone()))?;
        let signed = UnparsedPublicKey::new(&ED25519, key).verify(text, signature);
        signed.map_err(|_| UpdateError::Signature)?;
        let manifest = str::from_utf8(text).ok().and_then(Manifest::parse);
        manifest.ok_or(UpdateError::NotAnUpdate)
    }
}

/// Returns the name that `make dist` uses for this architecture.
fn machine() -> &'static str {
    match env::consts::ARCH {
        "aarch64" => "arm64",
        "arm" => "armv7",
        other => other,
    }
}

type Packed = GzDecoder<BufReader<File>>;

fn open(path: &Path) -> io::Result<Archive<Packed>> {
    Ok(Archive::new(GzDecoder::new(BufReader::new(File::open(path)?))))
}

/// Reads the start of an update file. If `key` signed the manifest, returns it with its text and signature.
fn read_head(
    entries: &mut Entries<'_, Packed>,
    key: &UpdateKey,
) -> Result<(Manifest, [Vec<u8>; 2]), UpdateError> {
    let mut head = |name: &str| {
        let entry = entries.next()?.ok()?;
        if *entry.path_bytes() != *name.as_bytes() || entry.size() > MAX_MANIFEST_BYTES {
            return None;
        }
        let mut text = Vec::new();
        entry.take(MAX_MANIFEST_BYTES).read_to_end(&mut text).ok()?;
        Some(text)
    };
    let text = head(MANIFEST).ok_or(UpdateError::NotAnUpdate)?;
    let signature = head(SIGNATURE).ok_or(UpdateError::Unsigned)?;
    Ok((key.check(&text, &signature)?, [text, signature]))
}

/// The manifest of an update file. The programs in the file are not checked.
pub(super) fn read_manifest(path: &Path, key: &UpdateKey) -> Result<Manifest, UpdateError> {
    let mut archive = open(path)?;
    // Reads raw entries, here and below. Otherwise, unsigned file names of any length would be loaded into memory.
    let mut entries = archive.entries()?.raw(true);
    let (manifest, _) = read_head(&mut entries, key)?;
    Ok(manifest)
}

/// Verifies a whole update file, and unpacks this machine's programs into the folder `into`, if one is given.
pub(super) fn read(path: &Path, key: &UpdateKey, into: Option<&Path>) -> Result<Manifest, UpdateError> {
    let mut archive = open(path)?;
    let mut entries = archive.entries()?.raw(true);
    let (manifest, [text, signature]) = read_head(&mut entries, key)?;
    let mut missing = manifest.programs.clone();
    for entry in entries {
        let mut entry = entry.map_err(|_| UpdateError::Damaged)?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let sum = missing.remove(&path).ok_or(UpdateError::Damaged)?;
        if entry.size() > MAX_PROGRAM_BYTES {
            return Err(UpdateError::Damaged);
        }
        let program = path
            .strip_prefix(machine())
            .and_then(|path| path.strip_prefix('/'));
        let program = program.filter(|program| PROGRAMS.contains(program));
        let mut file = match into.zip(program) {
            Some((folder, program)) => {
                let mut new = OpenOptions::new();
                Some(
                    new.write(true)
                        .create_new(true)
                        .mode(0o755)
                        .open(folder.join(program))?,
                )
            }
            None => None,
        };
        if copy(&mut entry, file.as_mut())? != sum {
            return Err(UpdateError::Damaged);
        }
        file.map_or(Ok(()), |file| file.sync_all())?;
    }
    if !missing.is_empty() {
        return Err(UpdateError::Damaged);
    }
    if let Some(folder) = into {
        let has = |program: &&str| {
            manifest
                .programs
                .contains_key(&format!("{}/{program}", machine()))
        };
        if !PROGRAMS.iter().all(has) {
            return Err(UpdateError::OtherMachine(machine()));
        }
        for (name, content) in [(MANIFEST, text), (SIGNATURE, signature)] {
            let mut file = File::create(folder.join(name))?;
            file.write_all(&content)?;
            file.sync_all()?;
        }
    }
    Ok(manifest)
}

/// Verifies the unpacked programs of `version` in `folder`. Cards can corrupt data, and only signed programs may run.
pub(super) fn verify(folder: &Path, version: Version, key: &UpdateKey) -> Result<(), UpdateError> {
    let (text, signature) = (
        fs::read(folder.join(MANIFEST))?,
        fs::read(folder.join(SIGNATURE))?,
    );
    let manifest = key.check(&text, &signature)?;
    for program in PROGRAMS {
        let sum = copy(&mut File::open(folder.join(program))?, None)?;
        let signed = manifest.programs.get(&format!("{}/{program}", machine()));
        if signed != Some(&sum) || manifest.version != version {
            return Err(UpdateError::Damaged);
        }
    }
    Ok(())
}

/// Copies a program to a file, if one is given. Returns its SHA-256 in hexadecimal.
fn copy(from: &mut impl Read, mut to: Option<&mut File>) -> Result<String, UpdateError> {
    let (mut sum, mut piece) = (Context::new(&SHA256), vec![0; 64 << 10]);
    loop {
        let read = from.read(&mut piece).map_err(|_| UpdateError::Damaged)?;
        if read == 0 {
            return Ok(hex(sum.finish().as_ref()));
        }
        sum.update(&piece[..read]);
        if let Some(file) = &mut to {
            file.write_all(&piece[..read])?;
        }
    }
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

    /// Returns the error for the update in `bytes`, on a Pi with the standard key.
    fn refused(bytes: &[u8]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("update");
        fs::write(&path, bytes).unwrap();
        read(&path, &key(folder.path(), PUBLIC_KEY), None)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn a_signed_update_is_unpacked_for_this_machine_and_checked_again_later() {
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
    fn unsigned_altered_or_untrusted_updates_are_rejected_with_the_fix() {
        let update = || UpdateFile::new("0.6.0", "#!/bin/sh\n");
        assert!(refused(b"hello").contains("not a Bramble update"));
        assert!(refused(&update().unsigned().pack()).contains("BRAMBLE_SIGNING_KEY"));
        assert!(refused(&update().signed_by_another().pack()).contains("a key that this Pi does not trust"));
        assert!(refused(&update().with_version_altered("0.7.0").pack()).contains("was altered"));
        assert!(refused(&update().with_program_altered().pack()).contains("was altered"));
    }

    #[test]
    fn an_update_truncated_at_any_point_is_rejected() {
        let whole = UpdateFile::new("0.6.0", &"a program ".repeat(1000)).pack();
        for length in (0..whole.len() - 100).step_by(97) {
            refused(&whole[..length]);
        }
    }

    #[test]
    fn without_a_key_every_update_is_refused() {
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
