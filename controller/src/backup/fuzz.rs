//! Exposes the backup readers to the `fuzz` crate, with a fixed key instead of one derived from a passphrase.

use std::io::BufReader;

use api::{backup::MAX_HEAD_BYTES, encoding::versioned::encode};
use axum::body::Body;
use cluster::backup::Item;
use futures_util::{FutureExt as _, stream};

use super::{
    Record, age,
    apps::{read_app, read_manifest, volumes_path},
    archive::{Decryptor, Reader},
    file::{BadBackup, Head, PassphraseKey, Sealer},
    restore::Records,
    upload::Upload,
};

fn key() -> PassphraseKey {
    PassphraseKey {
        salt: [1; 16],
        key: [2; 32].into(),
    }
}

/// Returns a backup file with this content.
pub fn seal_backup(content: &[u8]) -> Vec<u8> {
    seal_backup_with(key().salt, *key().key, content)
}

/// Like [`seal_backup`], but with a key that the caller has derived from a passphrase and `salt`.
pub fn seal_backup_with(salt: [u8; 16], key: [u8; 32], content: &[u8]) -> Vec<u8> {
    let key = PassphraseKey {
        salt,
        key: key.into(),
    };
    let result = Sealer::begin(&key, "name".to_owned(), "content".to_owned());
    let (mut sealer, head) = result.expect("the system has random numbers");
    [head, sealer.add(content), sealer.finish()].concat()
}

/// Parses a backup, and returns its re-encoded records and its state items. Returns `None` if the file is rejected.
pub fn read_backup(mut file: &[u8]) -> Option<(String, Vec<Item>)> {
    let head = Head::read(&mut file).ok()?;
    head.salt().ok()?;
    let (mut lines, mut items) = (String::new(), Vec::new());
    for record in Records(BufReader::new(head.open(&key(), file).ok()?)) {
        let (_, record) = record.ok()?;
        lines += &String::from_utf8_lossy(&encode(&record));
        lines.push('\n');
        if let Record::Item(item) = record {
            items.push(item);
        }
    }
    Some((lines, items))
}

/// Returns an age file with this content.
pub fn encrypt_age(content: &[u8]) -> Vec<u8> {
    let (mut sealer, head) = age::Sealer::begin(&key()).expect("the system has random numbers");
    [head, sealer.add(content), sealer.finish()].concat()
}

/// Opens an age file that arrives in chunks of this size.
async fn open_age(file: &[u8], chunk: usize) -> Result<(Upload, age::Chunks), BadBackup> {
    let frames: Vec<_> = file
        .chunks(chunk)
        .map(|chunk| Ok::<_, BadBackup>(chunk.to_vec()))
        .collect();
    let mut upload = Upload::new(Body::from_stream(stream::iter(frames)));
    let start = upload.peek(MAX_HEAD_BYTES).await?;
    let mut rest = start;
    let chunks = age::Head::read(&mut rest)?.open(&key())?;
    let length = start.len() - rest.len();
    upload.take(length).await?;
    Ok((upload, chunks))
}

/// Decrypts an age file. Returns the plaintext produced before any error, and whether the whole file was valid.
pub fn decrypt_age(file: &[u8], chunk_size: usize) -> (Vec<u8>, bool) {
    let mut content = Vec::new();
    let read = async {
        let (mut upload, mut chunks) = open_age(file, chunk_size).await?;
        loop {
            let (bytes, is_last) = chunks.next_from(&mut upload).await?;
            content.extend_from_slice(&bytes);
            if is_last {
                return Ok::<_, BadBackup>(());
            }
        }
    };
    let is_accepted = read.now_or_never().expect("the file is in memory").is_ok();
    (content, is_accepted)
}

/// Returns the apps that a restore of this age file would start, with their volumes.
pub fn read_archive(file: &[u8], chunk_size: usize) -> Vec<(String, Vec<u8>)> {
    async fn read_volumes(reader: &mut Reader<'_>, app: &str) -> Result<Vec<u8>, BadBackup> {
        read_app(reader, app).await?;
        let (stream, mut volumes) = (volumes_path(app), Vec::new());
        reader.start(&stream).await?;
        while let Some(bytes) = reader.next(&stream).await? {
            volumes.extend_from_slice(&bytes);
        }
        Ok(volumes)
    }
    let mut apps = Vec::new();
    let read = async {
        let (mut upload, chunks) = open_age(file, chunk_size).await?;
        let mut reader = Reader::new(&mut upload, Decryptor::Age(chunks));
        for app in read_manifest(&mut reader).await?.apps {
            match read_volumes(&mut reader, &app).await {
                Ok(volumes) => apps.push((app, volumes)),
                Err(BadBackup::Abandoned) => {}
                Err(error) => return Err(error),
            }
        }
        reader.finish().await
    };
    _ = read.now_or_never().expect("the file is in memory");
    apps
}
