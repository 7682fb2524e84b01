//! Checksums for the text files on a node's SD card, where single bits can flip.
//!
//! The checksum is on the first line. TOML parsers treat that line as a comment and PEM parsers skip it, so other
//! programs can read the file.
//!
//! JSON values carry their checksum in the envelope instead ([`crate::encoding::versioned::encode_checked`]).

/// The prefix of the checksum line.
const PREFIX: &str = "# crc32 ";

/// Prepends a checksum line to `text`.
pub fn add(text: &str) -> String {
    format!("{PREFIX}{:08x}\n{text}", crc32fast::hash(text.as_bytes()))
}

/// Returns the text of a file written by [`add`], or `None` if the checksum does not match. A file without a
/// checksum is returned unchanged.
pub fn check(file: &str) -> Option<&str> {
    let Some(rest) = file.strip_prefix(PREFIX) else {
        return Some(file);
    };
    let (sum, text) = rest.split_once('\n')?;
    (u32::from_str_radix(sum, 16) == Ok(crc32fast::hash(text.as_bytes()))).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"garden\"\nwork = true\n";

    #[test]
    fn text_is_read_with_or_without_a_checksum() {
        assert_eq!(check(&add(TEXT)), Some(TEXT));
        assert_eq!(check(TEXT), Some(TEXT));
    }

    #[test]
    fn bit_flips_and_truncation_never_yield_corrupt_text() {
        let file = add(TEXT);
        for bit in 0..file.len() * 8 {
            let mut damaged = file.clone().into_bytes();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let text = str::from_utf8(&damaged).ok().and_then(check);
            // If the flipped bit is in the prefix, the checksum line is not recognised, but the text after it is
            // intact.
            assert!(text.is_none_or(|text| text.ends_with(TEXT)), "bit {bit}");
        }
        for length in 0..file.len() {
            let text = check(&file[..length]);
            assert!(
                text.is_none_or(|text| PREFIX.starts_with(text)),
                "cut at {length}"
            );
        }
    }
}
