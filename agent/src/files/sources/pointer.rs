//! The file `current`, which tells a watchdog which code to run.

use std::{fmt, fs, path::Path};

/// The file's name.
pub(super) const FILE: &str = "current";

/// The contents of `current`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pointer {
    /// The version of the saved code, which is also the name of its folder.
    pub(crate) saved: u64,
    pub(crate) mode: Mode,
}

/// Which code ordinary calls run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The saved code, even if it is broken.
    Saved,
    /// The saved code once it has loaded, and otherwise this folder. Without a folder, the watchdog can only fall back
    /// on code that it has loaded before.
    OnTrial(Option<String>),
    /// This folder.
    Rejected(String),
}

/// Returns the version of the code in the folder `name`, such as `7` or `12-fallback`.
pub(super) fn version_of(name: &str) -> Option<u64> {
    name.split('-').next()?.parse().ok()
}

impl Pointer {
    /// Reads the file in `directory`.
    pub(super) fn read(directory: &Path) -> Option<Self> {
        Self::parse(&fs::read_to_string(directory.join(FILE)).ok()?)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let words = Vec::from_iter(text.split_whitespace());
        let (saved, rest) = words.split_first()?;
        let mode = match rest {
            [] => Mode::Saved,
            ["fallback"] => Mode::OnTrial(None),
            ["fallback", name] => Mode::OnTrial(Some((*name).to_owned())),
            ["rejected", name] => Mode::Rejected((*name).to_owned()),
            _ => return None,
        };
        let saved = saved.parse().ok()?;
        Some(Self { saved, mode })
    }

    fn fallback(&self) -> Option<&str> {
        match &self.mode {
            Mode::OnTrial(Some(name)) | Mode::Rejected(name) => Some(name),
            Mode::Saved | Mode::OnTrial(None) => None,
        }
    }

    /// Returns the version of the code in the fallback's folder, if there is one.
    pub(crate) fn fallback_version(&self) -> Option<u64> {
        version_of(self.fallback()?)
    }

    /// Whether a watchdog may be sent to the folder `name`.
    pub(super) fn names(&self, name: &str) -> bool {
        name == self.saved.to_string() || self.fallback() == Some(name)
    }
}

impl fmt::Display for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let saved = self.saved;
        match &self.mode {
            Mode::Saved => write!(f, "{saved}"),
            Mode::OnTrial(None) => write!(f, "{saved}\nfallback"),
            Mode::OnTrial(Some(name)) => write!(f, "{saved}\nfallback {name}"),
            Mode::Rejected(name) => write!(f, "{saved}\nrejected {name}"),
        }
    }
}
