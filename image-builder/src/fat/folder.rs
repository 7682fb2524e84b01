//! Decodes the entries of a FAT folder, without I/O.

/// A file or a folder within a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The long name if there is one, or else the short name.
    pub name: String,
    /// Whether the entry is a folder.
    pub is_folder: bool,
    /// The first cluster, or 0 for an empty file.
    pub first_cluster: u32,
    /// The size in bytes, or 0 for a folder.
    pub size: u32,
}

/// Size of an entry in bytes.
const SLOT: usize = 32;
const IS_FOLDER: u8 = 0x10;
const IS_LABEL: u8 = 0x08;
/// The attribute value of an entry that holds part of a long file name.
const IS_LONG_NAME: u8 = 0x0f;

/// Parses a folder's entries, skipping `.` and `..`.
pub(super) fn entries(bytes: &[u8]) -> Vec<Entry> {
    let mut found = Vec::new();
    // The parts of a long name precede the short name in reverse order, and each holds the short name's checksum.
    let mut long: (u8, Vec<u16>) = (0, Vec::new());
    for slot in bytes.as_chunks::<SLOT>().0 {
        match (slot[0], slot[11]) {
            (0, _) => break,
            (0xe5, _) => long.1.clear(),
            (order, IS_LONG_NAME) => {
                if order & 0x40 != 0 {
                    long = (slot[13], Vec::new());
                }
                let letters: Vec<u16> = [1..11, 14..26, 28..32]
                    .into_iter()
                    .flat_map(|range| slot[range].as_chunks().0)
                    .map(|letter| u16::from_le_bytes(*letter))
                    .take_while(|letter| *letter != 0)
                    .collect();
                long.1.splice(0..0, letters);
            }
            (first, kind) => {
                let (sum, letters) = std::mem::take(&mut long);
                if first == b'.' || kind & IS_LABEL != 0 {
                    continue;
                }
                let name = if !letters.is_empty() && sum == short_name_checksum(&slot[..11]) {
                    String::from_utf16_lossy(&letters)
                } else {
                    short_name(slot)
                };
                let cluster = [slot[26], slot[27], slot[20], slot[21]];
                found.push(Entry {
                    name,
                    is_folder: kind & IS_FOLDER != 0,
                    first_cluster: u32::from_le_bytes(cluster),
                    size: u32::from_le_bytes([slot[28], slot[29], slot[30], slot[31]]),
                });
            }
        }
    }
    found
}

/// Returns whether all entries are well formed. fatfs does not check this before writing.
pub(super) fn is_valid(bytes: &[u8]) -> bool {
    bytes
        .as_chunks::<SLOT>()
        .0
        .iter()
        .take_while(|slot| slot[0] != 0)
        .filter(|slot| slot[0] != 0xe5)
        .all(|slot| match slot[11] {
            // A long name has up to 20 parts of 13 characters, numbered from 1.
            IS_LONG_NAME => (1..=20).contains(&(slot[0] & !0x40)) && slot[12] == 0 && slot[26..28] == [0, 0],
            // A first byte of 5 stands for 0xe5, which would otherwise mark a deleted file.
            kind => kind & 0xc0 == 0 && (slot[0] == 5 || slot[..11].iter().all(|letter| *letter >= b' ')),
        })
}

fn short_name_checksum(name: &[u8]) -> u8 {
    name.iter()
        .fold(0_u8, |sum, letter| sum.rotate_right(1).wrapping_add(*letter))
}

/// Decodes an 8.3 name. Flag bits mark the stem and the extension as lower case.
fn short_name(slot: &[u8]) -> String {
    let part = |letters: &[u8], lower_case: bool| -> String {
        let letters = letters.trim_ascii_end().iter();
        letters
            .map(|letter| {
                if !letter.is_ascii() {
                    '\u{fffd}'
                } else if lower_case {
                    char::from(letter.to_ascii_lowercase())
                } else {
                    char::from(*letter)
                }
            })
            .collect()
    };
    let (name, extension) = (
        part(&slot[..8], slot[12] & 0x08 != 0),
        part(&slot[8..11], slot[12] & 0x10 != 0),
    );
    if extension.is_empty() {
        name
    } else {
        format!("{name}.{extension}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot(name: &[u8; 11], kind: u8, case_flags: u8) -> Vec<u8> {
        let mut slot = vec![0; SLOT];
        slot[..11].copy_from_slice(name);
        (slot[11], slot[12], slot[26], slot[28]) = (kind, case_flags, 7, 9);
        slot
    }

    #[test]
    fn short_names_respect_the_case_flags() {
        let bytes = [
            slot(b"BRAMBLE    ", IS_LABEL, 0),
            slot(b".          ", IS_FOLDER, 0),
            slot(b"CONFIG  TXT", 0x20, 0x18),
            slot(b"\xe5ONE    TXT", 0x20, 0),
            slot(b"OVERLAYS   ", IS_FOLDER, 0),
            vec![0; SLOT],
            slot(b"AFTER      ", 0, 0),
        ]
        .concat();
        let found = entries(&bytes);
        assert_eq!(found.len(), 2);
        assert_eq!(
            (found[0].name.as_str(), found[0].first_cluster, found[0].size),
            ("config.txt", 7, 9)
        );
        assert!(found[1].name == "OVERLAYS" && found[1].is_folder);
    }

    #[test]
    fn long_name_is_used_only_if_its_checksum_matches() {
        let short = slot(b"BRAMBL~1TOM", 0x20, 0);
        let mut long = vec![0xff; SLOT];
        let letters: Vec<u8> = "bramble.toml\0"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        (long[0], long[11], long[12], long[13]) = (0x41, IS_LONG_NAME, 0, short_name_checksum(&short[..11]));
        long[1..11].copy_from_slice(&letters[..10]);
        long[14..26].copy_from_slice(&letters[10..22]);
        long[26..28].fill(0);
        long[28..32].copy_from_slice(&letters[22..26]);
        assert_eq!(entries(&[long.clone(), short].concat())[0].name, "bramble.toml");
        assert!(is_valid(&[long.clone(), slot(b"A          ", 0x20, 0)].concat()));
        let mut invalid = long.clone();
        invalid[0] = 0x55;
        assert!(!is_valid(&invalid) && !is_valid(&slot(b"A\x01         ", 0x20, 0)));
        assert_eq!(
            entries(&[long, slot(b"OTHER      ", 0x20, 0)].concat())[0].name,
            "OTHER"
        );
    }
}
