//! A volume's marker file, which records the files that were uploaded for the volume with the Compose file.
//!
//! ```text
//! FINGERPRINT       of the latest files
//! file HASH PATH
//! skipped PATH
//! ```
//!
//! A path starts with a slash, or is empty if the volume is a single file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use super::is_safe;

/// The placeholder hash for an uploaded file that is not known to have ever been copied into the volume.
pub(super) const UNKNOWN: &str = "-";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) fingerprint: String,
    /// Maps the path of every file ever uploaded to the hash of the version that was last copied into the volume.
    pub(super) files: BTreeMap<String, String>,
    /// The paths of the files whose latest version was not copied into the volume.
    pub(super) skipped: BTreeSet<String>,
    /// The file hashes that the marker lists without a path. [`crate::migrate::marker_paths`] finds their paths.
    pub(super) hashes: Vec<String>,
}

impl Marker {
    pub(super) fn parse(text: &str) -> Self {
        let mut lines = text.lines();
        let mut marker = Self {
            fingerprint: lines.next().unwrap_or_default().to_owned(),
            ..Self::default()
        };
        for line in lines {
            match line.split_once(' ') {
                Some(("skipped", path)) => _ = marker.skipped.insert(path.to_owned()),
                Some(("file", rest))
                    if let Some((hash, path)) = rest.split_once(' ')
                        && (path.is_empty() || path.strip_prefix('/').is_some_and(is_safe)) =>
                {
                    marker.files.insert(path.to_owned(), hash.to_owned());
                }
                Some(_) => {}
                None => marker.hashes.push(line.to_owned()),
            }
        }
        marker
    }

    /// Whether the marker has hashes but no paths.
    pub(super) fn lacks_paths(&self) -> bool {
        self.files.is_empty() && !self.hashes.is_empty()
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.fingerprint)?;
        for (path, hash) in &self.files {
            writeln!(f, "file {hash} {path}")?;
        }
        self.skipped
            .iter()
            .try_for_each(|path| writeln!(f, "skipped {path}"))
    }
}
