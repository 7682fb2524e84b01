//! Reads small kernel files, returning `None` for missing or invalid ones.

use std::{
    fs,
    path::{Path, PathBuf},
    str::FromStr,
};

/// Reads a file and trims whitespace and NULs. Returns `None` if it is missing or empty.
pub(crate) fn text(file: &Path) -> Option<String> {
    let bytes = fs::read(file).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let text = text.trim_matches(|c: char| c == '\0' || c.is_whitespace());
    (!text.is_empty()).then(|| text.to_owned())
}

/// Parses the first word of a file as a number.
pub(crate) fn number<T: FromStr>(file: &Path) -> Option<T> {
    text(file)?.split_whitespace().next()?.parse().ok()
}

/// Parses a load figure, rejecting negative and implausibly large values.
pub(crate) fn parse_load(word: &str) -> Option<f64> {
    word.parse().ok().filter(|number| (0.0..1e6).contains(number))
}

/// Parses a hexadecimal number, with or without `0x`.
pub(crate) fn hexadecimal(word: &str) -> Option<u32> {
    let word = word.trim();
    u32::from_str_radix(word.strip_prefix("0x").unwrap_or(word), 16).ok()
}

/// Lists a directory, sorted by name so that results are deterministic.
pub(crate) fn entries(directory: &Path) -> Vec<(String, PathBuf)> {
    let mut found: Vec<_> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.path())))
        .collect();
    found.sort();
    found
}
