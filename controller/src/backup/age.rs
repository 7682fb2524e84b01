//! The [age](https://age-encryption.org/v1) format with a passphrase, for backups with apps.
//!
//! ```text
//! age-encryption.org/v1
//! -> scrypt SALT COST
//! WRAPPED FILE KEY
//! --- MAC
//! [nonce][sealed chunk] …
//! ```
//!
//! The file key is derived from the passphrase's key instead of being random. USB backups reuse that key, and age wraps
//! with a fixed nonce, so it must never wrap two different file keys. The random nonce gives each file its own payload key.

use api::backup::AGE_MAGIC;
use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};
use bytes::Bytes;
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce},
    hkdf::{HKDF_SHA256, Salt},
    hmac::{self, HMAC_SHA256},
};
use zeroize::Zeroizing;

use super::{
    file::{BadBackup, PassphraseKey},
    upload::Upload,
};
use crate::leader::{VaultError, cipher_key};

/// The scrypt cost for new files. At this cost, scrypt uses 64 MiB. Changing it would invalidate the stored keys for
/// USB backups.
pub(super) const COST: u8 = 16;

/// The highest scrypt cost that is accepted when reading a file. The `age` program uses this cost, which needs 256 MiB.
const MAX_COST: u8 = 18;

/// The size of a chunk's content, and of its authentication tag.
const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;

/// Derives the keys that protect a file's header and payload.
fn keys(file_key: &[u8], nonce: &[u8]) -> (hmac::Key, LessSafeKey) {
    let header = Salt::new(HKDF_SHA256, &[]).extract(file_key);
    let header = header.expand(&[b"header"], HMAC_SHA256);
    let payload = Salt::new(HKDF_SHA256, nonce).extract(file_key);
    let payload = payload.expand(&[b"payload"], &CHACHA20_POLY1305);
    (
        header.expect("a key is short").into(),
        LessSafeKey::new(payload.expect("a key is short").into()),
    )
}

fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[3..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = is_last.into();
    Nonce::assume_unique_for_key(nonce)
}

fn seal(key: &LessSafeKey, nonce: Nonce, content: &[u8], file: &mut Vec<u8>) {
    let start = file.len();
    file.extend_from_slice(content);
    let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut file[start..]);
    file.extend_from_slice(tag.expect("a chunk is short").as_ref());
}

/// Encrypts an age file incrementally.
pub(super) struct Sealer {
    key: LessSafeKey,
    number: u64,
    /// The content of the next chunk.
    chunk: Zeroizing<Vec<u8>>,
}

impl Sealer {
    /// Starts encrypting a file. Returns the encryptor and the file's header bytes. `key` must have been derived with
    /// [`COST`].
    pub(super) fn begin(key: &PassphraseKey) -> Result<(Self, Vec<u8>), VaultError> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|_| VaultError::Random)?;
        let file_key = &key.derive("age file key", "")[..16];
        let mut wrapped = Vec::new();
        seal(&cipher_key(&key.key), nonce(0, false), file_key, &mut wrapped);
        let (salt, wrapped) = (BASE64.encode(key.salt), BASE64.encode(wrapped));
        let header = format!("{AGE_MAGIC}{salt} {COST}\n{wrapped}\n---");
        let (header_key, key) = keys(file_key, &random);
        let mac = BASE64.encode(hmac::sign(&header_key, header.as_bytes()));
        let sealer = Self {
            key,
            number: 0,
            chunk: Zeroizing::new(Vec::with_capacity(CHUNK_BYTES)),
        };
        Ok((sealer, [format!("{header} {mac}\n").as_bytes(), &random].concat()))
    }

    /// Adds content, and returns the bytes to append to the file.
    pub(super) fn add(&mut self, mut content: &[u8]) -> Vec<u8> {
        let mut sealed =
            Vec::with_capacity((self.chunk.len() + content.len()) / CHUNK_BYTES * (CHUNK_BYTES + TAG_BYTES));
        while !content.is_empty() {
            // Encrypt a full chunk only when more content arrives, because the last chunk must be marked as such.
            if self.chunk.len() == CHUNK_BYTES {
                seal(&self.key, nonce(self.number, false), &self.chunk, &mut sealed);
                self.number += 1;
                self.chunk.clear();
            }
            let (head, rest) = content.split_at(content.len().min(CHUNK_BYTES - self.chunk.len()));
            self.chunk.extend_from_slice(head);
            content = rest;
        }
        sealed
    }

    /// Returns the final bytes of the file.
    pub(super) fn finish(self) -> Vec<u8> {
        let mut sealed = Vec::new();
        seal(&self.key, nonce(self.number, true), &self.chunk, &mut sealed);
        sealed
    }
}

/// The header and the nonce of a file.
pub(super) struct Head {
    pub(super) salt: [u8; 16],
    pub(super) cost: u8,
    wrapped: [u8; 32],
    /// The bytes that `mac` covers.
    header: Vec<u8>,
    mac: [u8; 32],
    nonce: [u8; 16],
}

impl Head {
    /// Parses the header and nonce at the start of `file`, and advances `file` to the first chunk.
    pub(super) fn read(file: &mut &[u8]) -> Result<Self, BadBackup> {
        fn field<const N: usize>(text: &[u8]) -> Result<[u8; N], BadBackup> {
            let bytes = BASE64.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
            bytes.ok_or(BadBackup::Damaged)
        }
        let rest = file
            .strip_prefix(AGE_MAGIC.as_bytes())
            .ok_or(BadBackup::NotABackup)?;
        let lines: Vec<_> = rest.splitn(4, |byte| *byte == b'\n').collect();
        let [stanza, wrapped, mac, payload] = lines[..] else {
            return Err(BadBackup::Truncated);
        };
        let stanza = str::from_utf8(stanza)
            .ok()
            .and_then(|stanza| stanza.split_once(' '));
        let (salt, cost) = stanza.ok_or(BadBackup::Damaged)?;
        let cost = match cost.parse() {
            _ if cost.starts_with(['0', '+']) => return Err(BadBackup::Damaged),
            Ok(cost @ 1..=MAX_COST) => cost,
            Ok(1..) => return Err(BadBackup::CostTooHigh),
            _ => return Err(BadBackup::Damaged),
        };
        let mac = mac.strip_prefix(b"--- ").ok_or(BadBackup::Damaged)?;
        let (nonce, chunks) = payload.split_first_chunk().ok_or(BadBackup::Truncated)?;
        let head = Self {
            salt: field(salt.as_bytes())?,
            cost,
            wrapped: field(wrapped)?,
            header: file[..file.len() - payload.len() - mac.len() - " \n".len()].to_vec(),
            mac: field(mac)?,
            nonce: *nonce,
        };
        *file = chunks;
        Ok(head)
    }

    /// Returns a decryptor for the file's chunks. `key` must have been derived with this header's salt and cost.
    pub(super) fn open(self, key: &PassphraseKey) -> Result<Chunks, BadBackup> {
        let mut wrapped = Zeroizing::new(self.wrapped);
        let file_key = cipher_key(&key.key).open_in_place(nonce(0, false), Aad::empty(), &mut *wrapped);
        let (header_key, key) = keys(file_key.map_err(|_| BadBackup::WrongPassphrase)?, &self.nonce);
        hmac::verify(&header_key, &self.header, &self.mac).map_err(|_| BadBackup::Damaged)?;
        Ok(Chunks { key, number: 0 })
    }
}

/// Reads the chunks of a file.
pub(super) struct Chunks {
    key: LessSafeKey,
    number: u64,
}

impl Chunks {
    /// Returns the verified content of the next chunk, and whether it is the last.
    pub(super) async fn next_from(&mut self, upload: &mut Upload) -> Result<(Bytes, bool), BadBackup> {
        let is_last = upload.peek(CHUNK_BYTES + TAG_BYTES + 1).await?.len() <= CHUNK_BYTES + TAG_BYTES;
        let mut chunk = upload.take(CHUNK_BYTES + TAG_BYTES).await?;
        let nonce = nonce(self.number, is_last);
        let length = match self.key.open_in_place(nonce, Aad::empty(), &mut chunk) {
            Ok(content) => content.len(),
            // age cannot tell a truncated file from a damaged last chunk.
            Err(_) if is_last => return Err(BadBackup::Truncated),
            Err(_) => return Err(BadBackup::Damaged),
        };
        self.number += 1;
        chunk.truncate(length);
        Ok((chunk.freeze(), is_last))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use api::text::hex;
    use ring::digest::{SHA256, digest};

    use super::*;

    /// The passphrase test vectors by The age Authors, from <https://c2sp.org/CCTV/age> (CC0 1.0). Each file has
    /// `key: value` lines, a blank line and an age file.
    const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/age-vectors");

    async fn decrypt_first_chunk(mut file: &[u8], passphrase: &str) -> Result<Bytes, BadBackup> {
        let head = Head::read(&mut file)?;
        let key = PassphraseKey {
            salt: head.salt,
            key: password::age_key(passphrase, &head.salt, head.cost)
                .unwrap()
                .into(),
        };
        let mut upload = Upload::new(file.to_vec().into());
        Ok(head.open(&key)?.next_from(&mut upload).await?.0)
    }

    #[tokio::test]
    async fn reader_accepts_only_the_valid_official_test_vectors() {
        let entries = Vec::from_iter(fs::read_dir(VECTORS).unwrap());
        assert_eq!(entries.len(), 25);
        for entry in entries {
            let path = entry.unwrap().path();
            let vector = fs::read(&path).unwrap();
            let blank_line = vector.windows(2).position(|pair| pair == b"\n\n").unwrap();
            let (fields, file) = vector.split_at(blank_line + 2);
            let fields = str::from_utf8(fields).unwrap();
            let field = |key: &str| fields.lines().find_map(|line| line.strip_prefix(key)).unwrap();

            let content = decrypt_first_chunk(file, field("passphrase: ")).await;
            let hash = content
                .ok()
                .map(|content| hex(digest(&SHA256, &content).as_ref()));
            let expected = (field("expect: ") == "success").then(|| field("payload: "));
            assert_eq!(hash.as_deref(), expected, "{}", path.display());
        }
    }
}
