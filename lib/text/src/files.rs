//! Detects and decodes the encodings that text editors write.
//!
//! Most editors write UTF-8, some write UTF-16, and old ones write Windows-1252. A guessed encoding produces a warning,
//! because it may be wrong.

use std::borrow::Cow;

/// Decodes a settings file. Also returns any problem with its encoding.
pub fn decode(bytes: &[u8]) -> (String, Option<&'static str>) {
    let (text, mut warning) = decode_verbatim(bytes);
    if text.contains('\0') {
        warning = Some(
            "the file contains zero bytes, which can happen if a card is removed during a write: save the file again",
        );
    }
    // Normalise line endings, because TOML and YAML do not accept a lone \r.
    let text = text.replace('\0', " ").replace("\r\n", "\n").replace('\r', "\n");
    if text.contains(NO_BREAK_SPACE) {
        (
            text.split('\n')
                .map(normalise_spaces)
                .collect::<Vec<_>>()
                .join("\n"),
            warning,
        )
    } else {
        (text, warning)
    }
}

const NO_BREAK_SPACE: char = '\u{a0}';

/// Removes the no-break spaces that text copied from a web page may have around a line, or between a name and its
/// value. TOML and YAML need plain spaces there. Values are left unchanged.
fn normalise_spaces(line: &str) -> String {
    let line = line.trim_end_matches(NO_BREAK_SPACE);
    let after_name = line.find([':', '=']).map(|at| at + 1);
    let after_name = after_name.filter(|at| !line[..*at].contains(['"', '\'', '#']));
    let (name, value) = line.split_at(after_name.unwrap_or_default());
    let content = value.trim_start_matches([' ', NO_BREAK_SPACE, '-']);
    let (space, content) = value.split_at(value.len() - content.len());
    format!("{name}{space}").replace(NO_BREAK_SPACE, " ") + content
}

/// Decodes `bytes` and strips any byte order mark, without normalising the text. Also returns any problem with the
/// encoding.
pub fn decode_verbatim(bytes: &[u8]) -> (Cow<'_, str>, Option<&'static str>) {
    if let Some(text) = as_utf16(bytes) {
        return (text.into(), None);
    }
    match str::from_utf8(bytes) {
        Ok(text) => (text.trim_start_matches(BOM).into(), None),
        // An incomplete last character means that the file was truncated, not that it has another encoding.
        Err(error) if error.error_len().is_none() => (
            String::from_utf8_lossy(bytes)
                .trim_start_matches(BOM)
                .to_owned()
                .into(),
            Some("the file ends in the middle of a character: save the file again"),
        ),
        Err(_) => (
            bytes.iter().map(|byte| windows_1252(*byte)).collect(),
            Some("the file is not encoded as UTF-8, so letters such as ä may be wrong: save it as UTF-8"),
        ),
    }
}

/// Decodes `bytes` only if they start with a byte order mark and are certainly text, and strips the mark. This is safe
/// to call on data that must not be altered, such as a picture or a key.
pub fn decode_with_bom(bytes: &[u8]) -> Option<String> {
    let text = match bytes {
        [0xef, 0xbb, 0xbf, ..] => str::from_utf8(bytes).ok()?.to_owned(),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] if bytes.len().is_multiple_of(2) => {
            as_utf16(bytes).filter(|text| is_plausible_text(text))?
        }
        _ => return None,
    };
    Some(text.trim_start_matches(BOM).to_owned())
}

/// Whether `bytes` is UTF-16 text without a byte order mark, which most programs would misread. Returns `false` for
/// fewer than four characters, because such short input could be binary data.
pub fn is_utf16_without_bom(bytes: &[u8]) -> bool {
    let has_bom = matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
    let is_candidate = bytes.len() >= 8 && bytes.len().is_multiple_of(2) && !has_bom;
    is_candidate && as_utf16(bytes).is_some_and(|text| is_plausible_text(&text))
}

/// Returns whether `text` stays within a few common Unicode blocks. Random bytes that are read as UTF-16 almost never
/// do.
fn is_plausible_text(text: &str) -> bool {
    text.chars()
        .all(|c| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{5ff}' | '\u{2010}'..='\u{20bf}'))
}

const BOM: char = '\u{feff}';

/// Decodes `bytes` if they appear to be UTF-16, and strips any byte order mark.
fn as_utf16(bytes: &[u8]) -> Option<String> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => return Some(utf16(rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => return Some(utf16(rest, u16::from_be_bytes)),
        _ => {}
    }
    // Without a byte order mark, Latin text in UTF-16 is recognisable because almost every second byte is zero.
    let count_zeros = |first: usize| {
        bytes
            .iter()
            .skip(first)
            .step_by(2)
            .filter(|byte| **byte == 0)
            .count()
    };
    let (even, odd, threshold) = (count_zeros(0), count_zeros(1), bytes.len().div_ceil(4));
    if odd >= threshold && even < odd / 4 {
        Some(utf16(bytes, u16::from_le_bytes))
    } else if even >= threshold && odd < even / 4 {
        Some(utf16(bytes, u16::from_be_bytes))
    } else {
        None
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units = bytes.as_chunks::<2>().0.iter().map(|pair| unit(*pair));
    char::decode_utf16(units)
        .map(|letter| letter.unwrap_or('\u{fffd}'))
        .collect()
}

fn windows_1252(byte: u8) -> char {
    const FROM_0X80: [char; 32] = [
        '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
        '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
    ];
    match byte {
        0x80..=0x9f => FROM_0X80[usize::from(byte - 0x80)],
        byte => char::from(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf_16_is_read_with_and_without_a_byte_order_mark() {
        let text = "bramble = \"gärten\"\n";
        for mark in ["", "\u{feff}"] {
            for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                let written = utf16(&format!("{mark}{text}"), bytes);
                assert_eq!(decode(&written), (text.to_owned(), None));
            }
        }
    }

    #[test]
    fn decode_with_bom_rejects_binary_data_and_missing_bom() {
        let notepad = utf16("\u{feff}s3cret-käy €\r\n", u16::to_le_bytes);
        assert_eq!(decode_with_bom(&notepad).as_deref(), Some("s3cret-käy €\r\n"));
        assert_eq!(
            decode_with_bom("\u{feff}s3cret".as_bytes()).as_deref(),
            Some("s3cret")
        );
        let random = b"\xff\xfe\x8c\x11\x93\x70\x0d\x62\x27\x48\xf1\x05\x3a\x9e\x61\x33";
        for bytes in [
            &random[..],
            b"\xef\xbb\xbf\xff",
            b"\xff\xfea",
            b"s3cret",
            b"\x30\x82",
            b"",
        ] {
            assert_eq!(decode_with_bom(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn utf_16_without_bom_is_distinguished_from_binary_data() {
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            assert!(is_utf16_without_bom(&utf16("s3cret-käy €\r\n", bytes)));
        }
        let random = b"\x8c\x11\x93\x00\x0d\x62\x27\x48\xf1\x05\x00\x9e\x61\x33";
        let numbers = [7, 0, 1, 0, 2, 0, 3, 0, 4, 0];
        let marked = utf16("\u{feff}s3cret-k3y", u16::to_le_bytes);
        for other in [
            &random[..],
            &numbers,
            &marked,
            &[0; 32],
            b"a\0b\0",
            b"s3cret-k3y",
            b"",
        ] {
            assert!(!is_utf16_without_bom(other), "{other:?}");
        }
    }

    #[test]
    fn windows_1252_is_decoded_with_a_warning() {
        let (text, warning) = decode(b"ssid = \"K\xe4se \x80\"");
        assert_eq!(text, "ssid = \"Käse €\"");
        assert!(warning.unwrap().contains("save it as UTF-8"));
    }

    #[test]
    fn text_before_a_truncated_last_character_is_decoded() {
        let (text, warning) = decode("ssid = \"Käse\"\n# ä".as_bytes().split_last().unwrap().1);
        assert!(text.starts_with("ssid = \"Käse\"\n"), "{text}");
        assert!(warning.unwrap().contains("save the file again"));
    }

    #[test]
    fn file_filled_with_nul_bytes_produces_a_warning() {
        assert!(decode(&[0; 300]).1.unwrap().contains("save the file again"));
        assert_eq!(decode(&[]), (String::new(), None));
    }

    #[test]
    fn every_kind_of_line_ending_is_recognised() {
        assert_eq!(decode(b"a = 1\rb = 2\r\nc = 3\n").0, "a = 1\nb = 2\nc = 3\n");
    }

    #[test]
    fn non_breaking_spaces_are_normalised_outside_values() {
        let copied =
            "a:\n\u{a0}\u{a0}b:\u{a0}x\u{a0}y\u{a0}\n\u{a0} -\u{a0}z\nkey\u{a0}=\u{a0}\"a:\u{a0}b\"\n";
        assert_eq!(
            decode(copied.as_bytes()).0,
            "a:\n  b: x\u{a0}y\n  - z\nkey = \"a:\u{a0}b\"\n"
        );
    }
}
