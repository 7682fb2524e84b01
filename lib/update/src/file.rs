//! Reads and verifies update files as a stream.

use std::{
    fs::{self, File},
    io::{self, BufReader, Read, Write as _},
    path::Path,
};

use api::{
    Message, message,
    text::hex,
    updates::{Manifest, UpdateId},
};
use flate2::read::GzDecoder;
use ring::{
    digest::{Context, SHA256},
    signature::{ED25519, UnparsedPublicKey},
};
use rustls_pki_types::{SubjectPublicKeyInfoDer, pem::PemObject as _};
use tar::{Archive, Entries};

use crate::UpdateError;

/// The name of the manifest in an update file.
pub const MANIFEST: &str = "manifest";

/// The name of the signature in an update file.
pub const SIGNATURE: &str = "signature";

/// The number of bytes at the start of a file that [`peek`] needs.
pub const HEAD_BYTES: usize = 4096;

/// The amount of data to write between syncs. A larger backlog would delay Raft's writes to the same card.
pub const SYNC_BYTES: usize = 4 << 20;

/// The length of a tar header.
const TAR_HEADER_BYTES: usize = 512;

/// The maximum size of a manifest.
const MAX_MANIFEST_BYTES: u64 = 64 << 10;

/// The maximum size of a program.
const MAX_PROGRAM_BYTES: u64 = 128 << 20;

/// The maximum size of a system update, and of each file in it.
const MAX_SYSTEM_BYTES: u64 = 768 << 20;

/// The prefix before the 32 bytes of an Ed25519 key in a public key file (RFC 8410).
const KEY_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// The public key with which a node checks updates.
#[derive(Clone, Debug)]
pub struct UpdateKey(Result<[u8; 32], Message>);

impl UpdateKey {
    /// Reads a public key in OpenSSL's PEM format. If the key is missing or invalid, all updates are rejected.
    pub fn read(path: &Path) -> Self {
        let key = fs::read(path).map_err(|error| format!("{}: {error}", path.display()).into());
        Self(key.and_then(|pem| {
            Self::parse(&pem).ok_or_else(|| {
                message!(
                    "updates.key-invalid",
                    "{path} is not an Ed25519 public key",
                    path = path.display()
                )
            })
        }))
    }

    /// Returns the key in the contents of a PEM file, if it is an Ed25519 public key.
    pub fn parse(pem: &[u8]) -> Option<[u8; 32]> {
        let der = SubjectPublicKeyInfoDer::from_pem_slice(pem).ok()?;
        der.strip_prefix(&KEY_PREFIX)?.try_into().ok()
    }

    /// Verifies and parses the manifest in `text`.
    ///
    /// # Errors
    /// Fails unless the manifest was signed with this key.
    pub fn check(&self, text: &[u8], signature: &[u8]) -> Result<Manifest, UpdateError> {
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

/// A verified manifest, with the bytes needed to verify it again.
#[derive(Debug)]
pub struct Signed {
    pub manifest: Manifest,
    /// The manifest's original bytes.
    pub text: Vec<u8>,
    /// The manifest's signature.
    pub signature: Vec<u8>,
}

/// Returns the unverified id of the update file that starts with `head`.
pub fn peek(head: &[u8]) -> Option<UpdateId> {
    let mut text = Vec::new();
    // Ignore the read error, which is expected because `head` ends in the middle of the archive.
    _ = GzDecoder::new(head)
        .take(TAR_HEADER_BYTES as u64 * 2)
        .read_to_end(&mut text);
    let line = text
        .get(TAR_HEADER_BYTES..)?
        .split(|byte| *byte == b'\n')
        .next()?;
    Manifest::id_in(str::from_utf8(line).ok()?)
}

/// Returns the maximum size of a system update or a program update.
pub fn max_file_bytes(is_system: bool) -> u64 {
    if is_system { MAX_SYSTEM_BYTES } else { 256 << 20 }
}

type Packed = GzDecoder<BufReader<File>>;

fn open(path: &Path) -> io::Result<Archive<Packed>> {
    Ok(Archive::new(GzDecoder::new(BufReader::new(File::open(path)?))))
}

/// Reads the start of an update file, and checks that `key` signed the manifest.
fn read_head(entries: &mut Entries<'_, Packed>, key: &UpdateKey) -> Result<Signed, UpdateError> {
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
    Ok(Signed {
        manifest: key.check(&text, &signature)?,
        text,
        signature,
    })
}

/// Returns the manifest of an update file, without checking the files that it lists.
///
/// # Errors
/// Fails if the file is not an update that `key` signed.
pub fn read_manifest(path: &Path, key: &UpdateKey) -> Result<Manifest, UpdateError> {
    let mut archive = open(path)?;
    // Read raw tar entries, here and in `unpack`. Otherwise, file names of any length would be loaded into memory
    // before they are verified.
    let mut entries = archive.entries()?.raw(true);
    Ok(read_head(&mut entries, key)?.manifest)
}

/// Verifies and unpacks a whole update file. For each file in the archive, `target` is called with the manifest, the
/// path and the size, and may return a destination for the contents. The written files must not be used unless this
/// function succeeds.
///
/// # Errors
/// Fails if the update differs from what `key` signed, or if a destination cannot be written.
pub fn unpack(
    path: &Path,
    key: &UpdateKey,
    mut target: impl FnMut(&Manifest, &str, u64) -> Result<Option<File>, UpdateError>,
) -> Result<Signed, UpdateError> {
    let mut archive = open(path)?;
    let mut entries = archive.entries()?.raw(true);
    let signed = read_head(&mut entries, key)?;
    let limit = match signed.manifest.id.system {
        Some(_) => MAX_SYSTEM_BYTES,
        None => MAX_PROGRAM_BYTES,
    };
    let mut missing = signed.manifest.files.clone();
    for entry in entries {
        let mut entry = entry.map_err(|_| UpdateError::Damaged)?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let sum = missing.remove(&path).ok_or(UpdateError::Damaged)?;
        if entry.size() > limit {
            return Err(UpdateError::Damaged);
        }
        let mut file = target(&signed.manifest, &path, entry.size())?;
        if copy(&mut entry, file.as_mut())? != sum {
            return Err(UpdateError::Damaged);
        }
        file.map_or(Ok(()), |file| file.sync_all())?;
    }
    if missing.is_empty() {
        Ok(signed)
    } else {
        Err(UpdateError::Damaged)
    }
}

/// Returns the SHA-256 of the data in hexadecimal.
///
/// # Errors
/// [`UpdateError::Damaged`] if the data cannot be read.
pub fn sha256(mut data: impl Read) -> Result<String, UpdateError> {
    copy(&mut data, None)
}

/// Returns the SHA-256 of the data in hexadecimal, and also copies the data to the file `to`, if given.
fn copy(from: &mut impl Read, mut to: Option<&mut File>) -> Result<String, UpdateError> {
    let (mut sum, mut chunk, mut unsynced) = (Context::new(&SHA256), Vec::new(), 0);
    loop {
        // Write whole blocks, so that the kernel need not read a block from the card before overwriting it.
        chunk.clear();
        let read = from.by_ref().take(256 << 10).read_to_end(&mut chunk);
        if read.map_err(|_| UpdateError::Damaged)? == 0 {
            return Ok(hex(sum.finish().as_ref()));
        }
        sum.update(&chunk);
        if let Some(file) = &mut to {
            file.write_all(&chunk)?;
            unsynced += chunk.len();
            if unsynced >= SYNC_BYTES {
                file.sync_data()?;
                unsynced = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use fixtures::update::UpdateFile;

    use super::*;

    #[test]
    fn update_id_is_read_from_the_first_bytes_of_a_large_file() {
        let long: String = (0..50_000).map(|number| format!("{number} ")).collect();
        for (file, id) in [
            (UpdateFile::new("0.6.0", &long), "0.6.0"),
            (UpdateFile::system("0.8.0", "arm64", &long), "0.8.0-arm64-system"),
        ] {
            assert_eq!(peek(&file.pack()[..HEAD_BYTES]).unwrap().to_string(), id);
        }
        assert_eq!(peek(b"hello"), None);
    }
}
