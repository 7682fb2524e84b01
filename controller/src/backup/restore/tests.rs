use api::encoding::versioned::encode;
use serde_json::Value;

use super::*;
use crate::backup::file::tests::key;

/// A backup that an independent program created from the format description in the `file` module.
const SEALED: &[u8] = include_bytes!("../../../tests/golden/backup-1.bramble");

/// The decrypted content of `SEALED`.
const LINES: &str = include_str!("../../../tests/golden/backup-1.jsonl");

fn file(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    file
}

/// Returns an encrypted backup file that contains `lines`.
fn sealed(key: &PassphraseKey, lines: &str) -> File {
    let (mut sealer, mut bytes) = Sealer::begin(key, "a".to_owned(), "b".to_owned()).unwrap();
    bytes.extend(sealer.add(lines.as_bytes()));
    bytes.extend(sealer.finish());
    file(&bytes)
}

#[test]
fn independently_written_backup_round_trips() {
    let (file, key) = (file(SEALED), key("otter paper violet engine"));
    let read: Vec<Record> = records(&file, &key)
        .unwrap()
        .map(|record| record.unwrap().1)
        .collect();
    assert_eq!(read.len(), LINES.lines().count());
    for (record, line) in read.iter().zip(LINES.lines()) {
        let written: Value = serde_json::from_slice(&encode(record)).unwrap();
        assert_eq!(written, serde_json::from_str::<Value>(line).unwrap());
    }
    let backup = read_backup(&file, &key).unwrap();
    assert!(backup.calls.len() == 1 && backup.records.len() + 2 == read.len());
    assert_eq!(backup.about.bramble, "class-4b");
}

#[test]
fn records_of_the_second_golden_backup_round_trip() {
    let lines = include_str!("../../../tests/golden/backup-2.jsonl");
    let key = key("otter paper violet engine");
    let file = sealed(&key, lines);
    let written = |record| String::from_utf8(encode(&record)).unwrap() + "\n";
    let read = records(&file, &key).unwrap();
    assert_eq!(
        read.map(|record| written(record.unwrap().1)).collect::<String>(),
        lines
    );
}

#[test]
fn backup_with_unknown_records_needs_a_newer_version() {
    let key = key("otter paper violet engine");
    let about = LINES.lines().next().unwrap();
    for line in [r#"{"v":1,"body":{"song":"la"}}"#, r#"{"v":2,"body":{}}"#] {
        let read = read_backup(&sealed(&key, &format!("{about}\n{line}\n")), &key);
        assert!(matches!(read, Err(BadBackup::NewerVersion)), "{line}");
    }
    for damaged in ["", "{}\n", "{\n", &format!("{about}\n{{\n")] {
        let read = read_backup(&sealed(&key, damaged), &key);
        assert!(matches!(read, Err(BadBackup::Damaged)), "{damaged}");
    }
}

#[test]
fn restore_is_refused_without_enough_free_disk_space() {
    let mb = |mb: u64| mb << 20;
    assert!(check_free_space(Some(mb(10)), mb(276)).is_ok());
    let error = check_free_space(Some(mb(10)), mb(275)).unwrap_err().to_string();
    assert!(error.contains("276 MB needed, 275 MB free"), "{error}");
    assert!(
        check_free_space(None, mb(1023)).is_err(),
        "it may be a large file"
    );
    assert!(
        check_free_space(Some(u64::MAX), 2 * MAX_BYTES + mb(256)).is_ok(),
        "an oversized file is refused because of its size"
    );
}

#[test]
fn restored_items_are_batched_by_size_in_their_original_order() {
    let item = |seconds| Item::Setting(SavedSetting::Sleep(seconds));
    let sizes = [
        MAX_BATCH_BYTES / 2,
        MAX_BATCH_BYTES / 2,
        1,
        3 * MAX_BATCH_BYTES,
        1,
    ];
    let items = (0..).zip(sizes).map(|(number, length)| (length, item(number)));
    let batches = batches(items);
    assert_eq!(
        batches,
        [
            vec![item(0), item(1)],
            vec![item(2)],
            vec![item(3)],
            vec![item(4)]
        ]
    );
}
