//! The backup file format, encrypted with a key derived from a passphrase. Pure, except for random numbers.
//!
//! ```text
//! bramble backup 1a2b3c4d               with the checksum of the next line
//! {"v":1,"body":{"name":…,"salt":…}}    not encrypted (`api::backup::Header`)
//! [length][sealed chunk] …              the content, in chunks; the last one is marked
//! ```
//!
//! Each chunk is encrypted with ChaCha20-Poly1305 under a key that is unique to the file. The chunk's number, its
//! last-chunk flag and the header are authenticated with it. This distinguishes a wrong passphrase from a truncated or
//! modified file.

use std::{
    collections::VecDeque,
    io::{self, BufRead, Read},
};

use api::{
    Message, ToMessage,
    backup::{Header, MAGIC, MAX_HEAD_BYTES},
    encoding::versioned::{DecodeError, decode, encode},
    message,
    text::{hex, unhex},
};
use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use ring::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};
use sha2::Sha256;
use zeroize::Zeroizing;

use super::upload::Upload;
use crate::leader::{VaultError, cipher_key};

/// The maximum content size of one chunk, in bytes. Only one chunk and one line are in memory at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// The length of a chunk's authentication tag.
const TAG_BYTES: usize = 16;

/// The bit in the length field that marks the last chunk.
const LAST_CHUNK_FLAG: u32 = 1 << 31;

/// [`Header::content`] starts with this prefix if the backup contains a tar [archive](super::archive) instead of JSON
/// lines.
pub(super) const ARCHIVE_MARK: &str = "apps-";

/// A key derived from a passphrase.
#[derive(Clone)]
pub(super) struct PassphraseKey {
    pub(super) salt: [u8; 16],
    pub(super) key: Zeroizing<[u8; 32]>,
}

impl PassphraseKey {
    /// Derives a subkey that is specific to `purpose` and to the backup file with this `id`.
    pub(super) fn derive(&self, purpose: &str, id: &str) -> Zeroizing<[u8; 32]> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&*self.key).expect("HMAC takes keys of any length");
        mac.update(purpose.as_bytes());
        mac.update(id.as_bytes());
        Zeroizing::new(mac.finalize().into_bytes().into())
    }

    fn proof(&self, id: &str) -> String {
        hex(&*self.derive("proof ", id))
    }

    fn content_key(&self, id: &str) -> LessSafeKey {
        cipher_key(&self.derive("content ", id))
    }
}

fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[0] = is_last.into();
    nonce[4..].copy_from_slice(&number.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

/// Encrypts a backup file incrementally.
pub(super) struct Sealer {
    key: LessSafeKey,
    header: Vec<u8>,
    number: u64,
    /// Buffered content that does not fill a chunk yet.
    rest: Zeroizing<Vec<u8>>,
}

impl Sealer {
    /// Starts encrypting a file. Returns the encryptor and the file's header bytes.
    pub(super) fn begin(
        key: &PassphraseKey,
        name: String,
        content: String,
    ) -> Result<(Self, Vec<u8>), VaultError> {
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(|_| VaultError::Random)?;
        let id = hex(&id);
        let header = encode(&Header {
            name,
            content,
            salt: hex(&key.salt),
            proof: key.proof(&id),
            id: id.clone(),
        });
        let mut head = format!("{MAGIC}{:08x}\n", crc32fast::hash(&header)).into_bytes();
        head.extend_from_slice(&header);
        head.push(b'\n');
        let sealer = Self {
            key: key.content_key(&id),
            header,
            number: 0,
            rest: Zeroizing::default(),
        };
        Ok((sealer, head))
    }

    /// Adds content, and returns the bytes to append to the file.
    pub(super) fn add(&mut self, content: &[u8]) -> Vec<u8> {
        self.rest.extend_from_slice(content);
        // Keep at least one byte buffered, so that `finish` has content for the last chunk.
        let whole = self.rest.len().saturating_sub(1) / CHUNK_BYTES * CHUNK_BYTES;
        let rest = Zeroizing::new(self.rest.split_off(whole));
        let whole = std::mem::replace(&mut self.rest, rest);
        let mut sealed = Vec::with_capacity(whole.len() + whole.len() / CHUNK_BYTES * (TAG_BYTES + 4));
        whole
            .chunks(CHUNK_BYTES)
            .for_each(|chunk| self.seal(chunk, false, &mut sealed));
        sealed
    }

    /// Returns the final bytes of the file.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let (last, mut sealed) = (std::mem::take(&mut self.rest), Vec::new());
        self.seal(&last, true, &mut sealed);
        sealed
    }

    fn seal(&mut self, chunk: &[u8], is_last: bool, file: &mut Vec<u8>) {
        let length = u32::try_from(chunk.len() + TAG_BYTES).expect("a chunk is short");
        file.extend_from_slice(&(length | if is_last { LAST_CHUNK_FLAG } else { 0 }).to_be_bytes());
        let start = file.len();
        file.extend_from_slice(chunk);
        let (nonce, header) = (nonce(self.number, is_last), Aad::from(&self.header));
        let tag = self
            .key
            .seal_in_place_separate_tag(nonce, header, &mut file[start..]);
        file.extend_from_slice(tag.expect("a chunk is short").as_ref());
        self.number += 1;
    }
}

/// Why a file cannot be restored.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub(crate) enum BadBackup {
    NotABackup,
    WrongPassphrase,
    Truncated,
    Damaged,
    NewerVersion,
    CostTooHigh,
    Interrupted,
    /// An app's volumes are incomplete, because saving them failed when the backup was created.
    Abandoned,
    NoSpace {
        needed_mb: u64,
        free_mb: u64,
    },
    Io(io::Error),
}

impl From<DecodeError> for BadBackup {
    fn from(error: DecodeError) -> Self {
        if error.is_newer() {
            Self::NewerVersion
        } else {
            Self::Damaged
        }
    }
}

impl ToMessage for BadBackup {
    fn message(&self) -> Message {
        match self {
            Self::NotABackup => message!(
                "backup.not-a-backup",
                "this file is not a Bramble backup; choose a file that ends in .bramble"
            ),
            Self::WrongPassphrase => message!(
                "backup.wrong-passphrase",
                "wrong passphrase; enter the one that this backup was created with"
            ),
            Self::Truncated => message!(
                "backup.truncated",
                "this backup is incomplete; copy the file again, or use an earlier backup"
            ),
            Self::Damaged => message!(
                "backup.damaged",
                "this backup is damaged; copy the file again, or use an earlier backup"
            ),
            Self::NewerVersion => message!(
                "backup.newer-version",
                "this backup was created by a newer version of Bramble; update this bramble first"
            ),
            Self::CostTooHigh => message!(
                "backup.too-costly",
                "this file needs too much memory to decrypt on a Pi; use the backup as Bramble wrote it"
            ),
            Self::Interrupted => message!(
                "backup.upload-interrupted",
                "the upload was interrupted; send the file again"
            ),
            Self::Abandoned => message!(
                "backup.app-abandoned",
                "the app was unavailable when this backup was created; use an earlier backup"
            ),
            Self::NoSpace { needed_mb, free_mb } => message!(
                "backup.no-space",
                "not enough space on the card ({needed_mb} MB needed, {free_mb} MB free); remove some images",
                needed_mb,
                free_mb
            ),
            Self::Io(error) => message!(
                "backup.store-failed",
                "failed to store the uploaded file on this Pi's card: {error}",
                error
            ),
        }
    }
}

impl From<io::Error> for BadBackup {
    fn from(error: io::Error) -> Self {
        match error.downcast::<Self>() {
            Ok(inner) => inner,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Self::Truncated,
            Err(error) => Self::Io(error),
        }
    }
}

/// The header of a file.
#[derive(Debug)]
pub(super) struct Head {
    line: Vec<u8>,
    header: Header,
}

impl Head {
    /// Reads the header, and leaves `file` at the start of the content.
    pub(super) fn read(file: &mut impl BufRead) -> Result<Self, BadBackup> {
        let mut line = || -> Result<Vec<u8>, BadBackup> {
            let mut line = Vec::new();
            let mut head = file.by_ref().take(MAX_HEAD_BYTES as u64);
            head.read_until(b'\n', &mut line)?;
            Ok(line)
        };
        let first = line()?;
        let sum = first
            .strip_prefix(MAGIC.as_bytes())
            .ok_or(BadBackup::NotABackup)?;
        let mut line = line()?;
        if line.pop() != Some(b'\n') {
            return Err(BadBackup::Truncated);
        }
        if sum != format!("{:08x}\n", crc32fast::hash(&line)).as_bytes() {
            return Err(BadBackup::Damaged);
        }
        let header = decode(&line)?;
        Ok(Self { line, header })
    }

    /// Whether the content is an archive with apps.
    pub(super) fn has_archive(&self) -> bool {
        self.header.content.starts_with(ARCHIVE_MARK)
    }

    /// Returns the salt for deriving the key from the passphrase.
    pub(super) fn salt(&self) -> Result<[u8; 16], BadBackup> {
        let salt = unhex(&self.header.salt).and_then(|salt| salt.try_into().ok());
        salt.ok_or(BadBackup::Damaged)
    }

    /// Checks `key`, and returns a reader that decrypts `file`. `file` must be positioned just after the header.
    pub(super) fn open<R: Read>(self, key: &PassphraseKey, file: R) -> Result<Content<R>, BadBackup> {
        if key.proof(&self.header.id) != self.header.proof {
            return Err(BadBackup::WrongPassphrase);
        }
        Ok(Content {
            file,
            key: key.content_key(&self.header.id),
            header: self.line,
            number: 0,
            chunk: Zeroizing::default(),
            read: 0,
            is_last: false,
        })
    }
}

/// A reader that decrypts a backup's content. The I/O errors that it returns wrap a [`BadBackup`].
pub(super) struct Content<R> {
    file: R,
    key: LessSafeKey,
    header: Vec<u8>,
    /// The number of the next chunk.
    number: u64,
    chunk: Zeroizing<Vec<u8>>,
    /// The number of bytes already read from `chunk`.
    read: usize,
    is_last: bool,
}

impl<R: Read> Content<R> {
    fn next_chunk(&mut self) -> Result<(), BadBackup> {
        let mut length = [0; 4];
        self.file.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        self.is_last = length & LAST_CHUNK_FLAG != 0;
        let length = usize::try_from(length & !LAST_CHUNK_FLAG).unwrap_or(usize::MAX);
        if !(TAG_BYTES..=CHUNK_BYTES + TAG_BYTES).contains(&length) {
            return Err(BadBackup::Damaged);
        }
        self.chunk.resize(length, 0);
        self.file.read_exact(&mut self.chunk)?;
        let (nonce, header) = (nonce(self.number, self.is_last), Aad::from(&self.header));
        let opened = self.key.open_in_place(nonce, header, &mut self.chunk);
        let length = opened.map_err(|_| BadBackup::Damaged)?.len();
        self.chunk.truncate(length);
        (self.number, self.read) = (self.number + 1, 0);
        if self.is_last && self.file.read(&mut [0])? > 0 {
            Err(BadBackup::Damaged)
        } else {
            Ok(())
        }
    }
}

impl Content<VecDeque<u8>> {
    /// Returns the verified content of an upload's next chunk, and whether it is the last.
    pub(super) async fn next_from(&mut self, upload: &mut Upload) -> Result<(Bytes, bool), BadBackup> {
        let length = upload.peek(4).await?.first_chunk().ok_or(BadBackup::Truncated)?;
        let length = usize::try_from(u32::from_be_bytes(*length) & !LAST_CHUNK_FLAG).unwrap_or(usize::MAX);
        self.file
            .extend(&upload.take(4 + length.min(CHUNK_BYTES + TAG_BYTES)).await?[..]);
        self.next_chunk()?;
        Ok((Bytes::copy_from_slice(&self.chunk), self.is_last))
    }
}

impl<R: Read> Read for Content<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.read == self.chunk.len() && !self.is_last {
            self.next_chunk().map_err(io::Error::other)?;
        }
        let read = (&self.chunk[self.read..]).read(buffer)?;
        self.read += read;
        Ok(read)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::backup) fn key(passphrase: &str) -> PassphraseKey {
        let salt = [7; 16];
        let key = Zeroizing::new(password::key(passphrase, &salt).unwrap());
        PassphraseKey { salt, key }
    }

    fn sealed(key: &PassphraseKey, content: &[u8]) -> Vec<u8> {
        let name = "class-4b-2026-11-21".to_owned();
        let (mut sealer, mut file) = Sealer::begin(key, name, "a".to_owned()).unwrap();
        for part in content.chunks(100_000) {
            file.extend(sealer.add(part));
        }
        file.extend(sealer.finish());
        file
    }

    fn opened(key: &PassphraseKey, mut file: &[u8]) -> Result<Vec<u8>, BadBackup> {
        let head = Head::read(&mut file)?;
        let mut content = Vec::new();
        head.open(key, file)?.read_to_end(&mut content)?;
        Ok(content)
    }

    #[test]
    fn encrypted_content_of_any_length_round_trips() {
        let key = key("otter paper violet engine");
        for length in [
            0,
            1,
            CHUNK_BYTES - 1,
            CHUNK_BYTES,
            CHUNK_BYTES + 1,
            5 * CHUNK_BYTES / 2,
            4 * CHUNK_BYTES,
        ] {
            let content: Vec<u8> = (0..length).map(|at| b"hunter2 "[at % 8]).collect();
            let file = sealed(&key, &content);
            assert!(!file.windows(7).any(|bytes| bytes == b"hunter2"));
            assert!(opened(&key, &file).unwrap() == content, "{length} bytes");
        }
    }

    #[test]
    fn wrong_passphrase_and_damaged_file_give_different_errors() {
        let correct_key = key("otter paper violet engine");
        let file = sealed(&correct_key, &[b'x'; 300]);
        let wrong = opened(&key("otter paper violet engines"), &file);
        assert!(matches!(wrong, Err(BadBackup::WrongPassphrase)));
        for cut in 0..file.len() {
            let error = opened(&correct_key, &file[..cut]).unwrap_err();
            assert!(
                matches!(error, BadBackup::Truncated | BadBackup::NotABackup),
                "cut at {cut}: {error:?}"
            );
        }
        for at in 0..file.len() {
            let mut altered = file.clone();
            altered[at] ^= 1;
            let error = opened(&correct_key, &altered).unwrap_err();
            assert!(
                matches!(
                    error,
                    BadBackup::Damaged | BadBackup::Truncated | BadBackup::NotABackup
                ),
                "byte {at}: {error:?}"
            );
        }
        let longer = [&file[..], b"x"].concat();
        assert!(matches!(opened(&correct_key, &longer), Err(BadBackup::Damaged)));
    }

    #[test]
    fn chunks_cannot_be_reordered_or_omitted() {
        let key = key("otter paper violet engine");
        let file = sealed(&key, &vec![b'x'; 3 * CHUNK_BYTES]);
        let start = file.len() - 3 * (4 + CHUNK_BYTES + TAG_BYTES);
        let chunk = |number: usize| {
            &file[start + number * (4 + CHUNK_BYTES + TAG_BYTES)..][..4 + CHUNK_BYTES + TAG_BYTES]
        };
        let assemble = |chunks: &[&[u8]]| [&[&file[..start]][..], chunks].concat().concat();
        assert!(opened(&key, &assemble(&[chunk(0), chunk(1), chunk(2)])).is_ok());
        assert!(matches!(
            opened(&key, &assemble(&[chunk(1), chunk(0), chunk(2)])),
            Err(BadBackup::Damaged)
        ));
        assert!(matches!(
            opened(&key, &assemble(&[chunk(0), chunk(2)])),
            Err(BadBackup::Damaged)
        ));
        assert!(matches!(
            opened(&key, &assemble(&[chunk(0), chunk(1)])),
            Err(BadBackup::Truncated)
        ));
    }

    #[test]
    fn backup_from_a_newer_version_is_rejected() {
        let header = br#"{"v":2,"body":{}}"#;
        let head = format!("{MAGIC}{:08x}\n", crc32fast::hash(header));
        let file = [head.as_bytes(), header, b"\n"].concat();
        assert!(matches!(Head::read(&mut &file[..]), Err(BadBackup::NewerVersion)));
    }
}
