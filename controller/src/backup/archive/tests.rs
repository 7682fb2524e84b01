use api::backup::{Header as Summary, MAX_HEAD_BYTES};
use axum::body::Body;
use futures_util::stream;

use super::*;
use crate::backup::file::{Head, PassphraseKey, Sealer};

const PASSPHRASE: &str = "otter paper violet engine";
const STREAM: &str = "apps/shop/volumes.tar";
const AT: Timestamp = Timestamp::from_millis(1_800_000_000_000);

fn key(salt: [u8; 16], cost: u8) -> PassphraseKey {
    let key = password::age_key(PASSPHRASE, &salt, cost).unwrap().into();
    PassphraseKey { salt, key }
}

fn volumes(length: usize) -> Vec<u8> {
    (0..=250).cycle().take(length).collect()
}

fn archive(volumes: &[u8]) -> Vec<u8> {
    let long = format!("apps/shop/files/{}", "long/".repeat(30) + "name");
    let mut archive = file(&long, b"text", 0o600, AT).to_vec();
    let mut parts = Parts::new(STREAM.to_owned(), AT);
    for chunk in volumes.chunks(100_003) {
        archive.extend_from_slice(&parts.add(chunk));
    }
    [&archive[..], &parts.flush(), &END].concat()
}

fn encrypted(key: &PassphraseKey, content: &[u8]) -> Vec<u8> {
    let (mut sealer, head) = age::Sealer::begin(key).unwrap();
    [head, sealer.add(content), sealer.finish()].concat()
}

fn upload(file: &[u8]) -> Upload {
    let chunks = file.chunks(9001).map(|chunk| Ok::<_, BadBackup>(chunk.to_vec()));
    Upload::new(Body::from_stream(stream::iter(chunks.collect::<Vec<_>>())))
}

async fn read_stream(reader: &mut Reader<'_>, stream: &str) -> Result<Vec<u8>, BadBackup> {
    reader.start(stream).await?;
    let mut content = Vec::new();
    while let Some(bytes) = reader.next(stream).await? {
        content.extend_from_slice(&bytes);
    }
    Ok(content)
}

async fn read_volumes(key: &PassphraseKey, mut file: &[u8]) -> Result<Vec<u8>, BadBackup> {
    let decryptor = if file.starts_with(b"bramble") {
        Decryptor::Native(Head::read(&mut file)?.open(key, VecDeque::new())?)
    } else {
        Decryptor::Age(age::Head::read(&mut file)?.open(key)?)
    };
    read_stream(&mut Reader::new(&mut upload(file), decryptor), STREAM).await
}

#[tokio::test]
async fn missing_archive_part_is_reported_as_damage() {
    let key = key([7; 16], 1);
    let parts = [0, 2].map(|number| file(&part_path(STREAM, number), b"x", 0o600, AT).to_vec());
    let backup = encrypted(&key, &[&parts.concat()[..], &END].concat());
    assert!(matches!(
        read_volumes(&key, &backup).await,
        Err(BadBackup::Damaged)
    ));
}

#[tokio::test]
async fn incomplete_app_in_a_backup_does_not_affect_the_next_app() {
    let key = key([7; 16], 1);
    for length in [0, PART_BYTES] {
        let mut parts = Parts::new("apps/wiki/volumes.tar".to_owned(), AT);
        let written = parts.add(&volumes(length));
        let content = [&written[..], &parts.abandon("offline"), &archive(b"x")].concat();
        let file = encrypted(&key, &content);
        let mut rest = &file[..];
        let decryptor = Decryptor::Age(age::Head::read(&mut rest).unwrap().open(&key).unwrap());
        let mut upload = upload(rest);
        let mut reader = Reader::new(&mut upload, decryptor);
        let abandoned = read_stream(&mut reader, "apps/wiki/volumes.tar").await;
        assert!(matches!(abandoned, Err(BadBackup::Abandoned)));
        assert_eq!(read_stream(&mut reader, STREAM).await.unwrap(), b"x");
    }
}

#[tokio::test]
async fn archive_that_ends_on_a_chunk_boundary_is_readable() {
    let key = key([7; 16], 1);
    let volumes = volumes((64 << 10) - archive(&[]).len());
    let backup = encrypted(&key, &archive(&volumes));
    assert_eq!(backup.len(), encrypted(&key, &[]).len() + (64 << 10));
    assert!(read_volumes(&key, &backup).await.unwrap() == volumes);
}

#[tokio::test]
async fn reading_volumes_fails_if_the_backup_is_truncated_or_modified() {
    let key = key([7; 16], 1);
    let volumes = volumes(PART_BYTES + 200_000);
    let content = archive(&volumes);
    let (mut sealer, head) = Sealer::begin(&key, String::new(), String::new()).unwrap();
    let native = [head, sealer.add(&content), sealer.finish()].concat();
    let age = encrypted(&key, &content);
    let first_chunk = encrypted(&key, &[]).len() - 16;
    for file in [native, age] {
        assert!(read_volumes(&key, &file).await.unwrap() == volumes);
        let chunk_ends = (first_chunk..file.len()).step_by((64 << 10) + 16);
        for at in (0..first_chunk).chain(chunk_ends).chain([file.len() - 1]) {
            assert!(read_volumes(&key, &file[..at]).await.is_err(), "cut at {at}");
            let mut modified = file.clone();
            modified[at] ^= 1;
            assert!(read_volumes(&key, &modified).await.is_err(), "byte {at}");
        }
    }
    let without_end = encrypted(&key, &content[..content.len() - END.len()]);
    assert!(matches!(
        read_volumes(&key, &without_end).await,
        Err(BadBackup::Truncated)
    ));
}

#[tokio::test]
async fn wrong_passphrase_or_excessive_scrypt_cost_is_rejected() {
    let mut file = encrypted(&key([7; 16], 1), &archive(b"x"));
    let wrong = read_volumes(&key([7; 16], 2), &file).await;
    assert!(matches!(wrong, Err(BadBackup::WrongPassphrase)));
    let cost = file.windows(4).position(|bytes| bytes == b" 16\n").unwrap();
    file[cost + 2] = b'9';
    assert!(matches!(
        age::Head::read(&mut &file[..]),
        Err(BadBackup::CostTooHigh)
    ));
}

#[test]
fn backups_with_the_same_key_share_a_salt_but_differ_in_ciphertext() {
    let key = key([7; 16], 1);
    let [one, two] = [(); 2].map(|()| encrypted(&key, &[0; 2 * MAX_HEAD_BYTES]));
    assert_ne!(one[MAX_HEAD_BYTES..], two[MAX_HEAD_BYTES..]);
    let [one, two] = [one, two].map(|file| Summary::from_age("name", &file[..MAX_HEAD_BYTES]).unwrap());
    assert!(one.salt == "07".repeat(16) && one.salt == two.salt && one.content != two.content);
}
