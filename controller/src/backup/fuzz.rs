//! Exposes the backup reader to the `fuzz` crate, with a fixed key instead of one derived from a passphrase.

use std::io::BufReader;

use api::versioned::encode;
use cluster::backup::Item;

use super::{
    Record,
    file::{Head, PassphraseKey, Sealer},
    restore::Records,
};

fn key() -> PassphraseKey {
    PassphraseKey {
        salt: [1; 16],
        key: [2; 32].into(),
    }
}

/// A backup file with this content.
pub fn seal_backup(content: &[u8]) -> Vec<u8> {
    let begun = Sealer::begin(&key(), "name".to_owned(), "content".to_owned());
    let (mut sealer, head) = begun.expect("the system has random numbers");
    [head, sealer.add(content), sealer.end()].concat()
}

/// The content of a backup file as this version would write it, and the items in it; `None` if the file is refused.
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
