//! Detects a file's type from its name and its first bytes. Pure.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// A compression format.
struct Packing {
    /// Its file extension.
    end: &'static str,
    /// Its magic number, where it has one.
    begins: Option<&'static [u8]>,
    /// The command that unpacks it.
    unpack: &'static str,
}

/// All compression formats that a name may indicate.
const PACKINGS: &[Packing] = &[
    packing(
        "xz",
        Some(&[0xfd, b'7', b'z', b'X', b'Z', 0]),
        "xz --decompress --keep",
    ),
    packing("gz", Some(&[0x1f, 0x8b]), "gunzip --keep"),
    packing("zst", Some(&[0x28, 0xb5, 0x2f, 0xfd]), "unzstd"),
    packing("zip", Some(b"PK\x03\x04"), "unzip"),
    packing("bz2", Some(b"BZh"), "bunzip2 --keep"),
    packing("7z", Some(b"7z\xbc\xaf\x27\x1c"), "7z x"),
    packing("lz4", Some(&[0x04, 0x22, 0x4d, 0x18]), "unlz4"),
    packing("lzma", None, "unlzma --keep"),
    packing("tar", None, "tar --extract --file"),
];

const fn packing(end: &'static str, begins: Option<&'static [u8]>, unpack: &'static str) -> Packing {
    Packing { end, begins, unpack }
}

/// The command that unpacks a file with this beginning, without the file's name; `None` where it is not compressed.
pub(crate) fn how_to_unpack(bytes: &[u8]) -> Option<&'static str> {
    let mut packings = PACKINGS.iter();
    let of_these = |packing: &&Packing| packing.begins.is_some_and(|begins| bytes.starts_with(begins));
    packings.find(of_these).map(|packing| packing.unpack)
}

/// The compression format that the name of `path` indicates by its extension; `None` where there is none.
pub(crate) fn packed_by_its_name(path: &Path) -> Option<&'static str> {
    let end = end(path);
    PACKINGS
        .iter()
        .map(|packing| packing.end)
        .find(|packed| *packed == end)
}

/// The extension of a name, in lower case.
pub(crate) fn end(path: &Path) -> String {
    let end = path.extension().unwrap_or_default();
    end.to_string_lossy().to_ascii_lowercase()
}

/// The last part of a path.
pub(crate) fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// The folder that a path is in.
pub(crate) fn folder(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if folder != Path::new("") => folder,
        _ => Path::new("."),
    }
}

/// The path with a dot and `end` appended to its name.
pub(crate) fn beside(path: &Path, end: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(end);
    name.into()
}

/// Fails when tools for file systems would misread a part of `path`: they expect the offset of a partition there.
pub(crate) fn tools_can_take(path: &Path) -> Result<()> {
    let name = path.to_string_lossy();
    if name.contains('?') || name.contains("@@") {
        bail!("{name} contains ? or @@, which the file system tools do not support: choose another name");
    }
    Ok(())
}

/// A name that a shell reads as one word.
pub(crate) fn for_shell(path: &Path) -> String {
    let name = path.to_string_lossy();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+:,@%".contains(letter);
    if !name.is_empty() && name.chars().all(is_plain) {
        name.into_owned()
    } else {
        in_quotes(&name)
    }
}

/// Text in quotes that a shell reads as one word, whatever it contains.
pub(crate) fn in_quotes(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_packed_is_known_by_its_name_and_by_its_first_bytes() {
        assert_eq!(packed_by_its_name(Path::new("a/class.img.XZ")), Some("xz"));
        assert_eq!(packed_by_its_name(Path::new("class.4b")), None);
        assert_eq!(packed_by_its_name(Path::new("class")), None);
        assert_eq!(how_to_unpack(b"\x1f\x8b\x08"), Some("gunzip --keep"));
        assert_eq!(how_to_unpack(&[0; 512]), None);
        assert_eq!(how_to_unpack(&[]), None);
    }

    #[test]
    fn a_name_for_a_shell_is_one_word() {
        for (name, word) in [
            ("images/class-4b.img", "images/class-4b.img"),
            ("my class.img", "'my class.img'"),
            ("Tom's.img", "'Tom'\\''s.img'"),
            ("$HOME", "'$HOME'"),
        ] {
            assert_eq!(for_shell(Path::new(name)), word);
        }
    }

    #[test]
    fn a_name_alone_is_in_this_folder() {
        assert_eq!(folder(Path::new("a.img")), Path::new("."));
        assert_eq!(folder(Path::new("b/a.img")), Path::new("b"));
        assert_eq!(beside(Path::new("b/a.img"), "svg"), Path::new("b/a.img.svg"));
    }
}
