//! Detects a file's type from its name and its first bytes, without I/O.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// A compression format.
struct Compression {
    extension: &'static str,
    /// The bytes that such files start with, if there are any.
    magic: Option<&'static [u8]>,
    /// The command that unpacks this format.
    unpack: &'static str,
}

/// The compression formats that are recognised by their file extension or first bytes.
const COMPRESSIONS: &[Compression] = &[
    compression(
        "xz",
        Some(&[0xfd, b'7', b'z', b'X', b'Z', 0]),
        "xz --decompress --keep",
    ),
    compression("gz", Some(&[0x1f, 0x8b]), "gunzip --keep"),
    compression("zst", Some(&[0x28, 0xb5, 0x2f, 0xfd]), "unzstd"),
    compression("zip", Some(b"PK\x03\x04"), "unzip"),
    compression("bz2", Some(b"BZh"), "bunzip2 --keep"),
    compression("7z", Some(b"7z\xbc\xaf\x27\x1c"), "7z x"),
    compression("lz4", Some(&[0x04, 0x22, 0x4d, 0x18]), "unlz4"),
    compression("lzma", None, "unlzma --keep"),
    compression("tar", None, "tar --extract --file"),
];

const fn compression(
    extension: &'static str,
    magic: Option<&'static [u8]>,
    unpack: &'static str,
) -> Compression {
    Compression {
        extension,
        magic,
        unpack,
    }
}

/// Detects a file's compression from its first `bytes`, and returns the command that unpacks it, without the file name.
/// Returns `None` if the file is not compressed.
pub(crate) fn unpack_command(bytes: &[u8]) -> Option<&'static str> {
    let mut formats = COMPRESSIONS.iter();
    let has_magic = |format: &&Compression| format.magic.is_some_and(|magic| bytes.starts_with(magic));
    formats.find(has_magic).map(|format| format.unpack)
}

/// Returns the extension of `path` if it indicates a compression format.
pub(crate) fn compression_extension(path: &Path) -> Option<&'static str> {
    let actual = extension(path);
    COMPRESSIONS
        .iter()
        .map(|format| format.extension)
        .find(|known| *known == actual)
}

/// Returns a path's extension in lower case.
pub(crate) fn extension(path: &Path) -> String {
    let end = path.extension().unwrap_or_default();
    end.to_string_lossy().to_ascii_lowercase()
}

/// Returns the last component of a path.
pub(crate) fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Returns a path's parent folder, or `.` for a bare file name.
pub(crate) fn folder(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if folder != Path::new("") => folder,
        _ => Path::new("."),
    }
}

/// Appends a dot and `suffix` to the file name.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(suffix);
    name.into()
}

/// Rejects paths that contain `?` or `@@`, which the file system tools interpret as the start of a partition offset.
pub(crate) fn check_tool_path(path: &Path) -> Result<()> {
    let name = path.to_string_lossy();
    if name.contains('?') || name.contains("@@") {
        bail!("{name} contains ? or @@, which the file system tools do not support: choose another name");
    }
    Ok(())
}

/// Quotes a path for the shell if necessary.
pub(crate) fn for_shell(path: &Path) -> String {
    let name = path.to_string_lossy();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+:,@%".contains(letter);
    if !name.is_empty() && name.chars().all(is_plain) {
        name.into_owned()
    } else {
        shell_quote(&name)
    }
}

/// Quotes any text so that a shell reads it as one word.
pub(crate) fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_is_detected_by_extension_and_magic_number() {
        assert_eq!(compression_extension(Path::new("a/class.img.XZ")), Some("xz"));
        assert_eq!(compression_extension(Path::new("class.4b")), None);
        assert_eq!(compression_extension(Path::new("class")), None);
        assert_eq!(unpack_command(b"\x1f\x8b\x08"), Some("gunzip --keep"));
        assert_eq!(unpack_command(&[0; 512]), None);
        assert_eq!(unpack_command(&[]), None);
    }

    #[test]
    fn paths_are_shell_quoted_when_needed() {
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
    fn parent_of_a_bare_file_name_is_the_current_folder() {
        assert_eq!(folder(Path::new("a.img")), Path::new("."));
        assert_eq!(folder(Path::new("b/a.img")), Path::new("b"));
        assert_eq!(with_suffix(Path::new("b/a.img"), "svg"), Path::new("b/a.img.svg"));
    }
}
