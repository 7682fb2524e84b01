//! The table of static files: each as it is and gzipped, with one hash over all of them, so that a Pi neither compresses anything
//! nor gets repeated requests for an unchanged file.

use std::{
    fmt::Write as _,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use sha2::{Digest, Sha256};

use crate::texts::Versions;

/// The files so far.
pub(crate) struct Pack {
    out: PathBuf,
    rows: Vec<String>,
    hash: Sha256,
}

impl Pack {
    /// An empty one, which keeps its files in `out`.
    pub(crate) fn new(out: &Path) -> Self {
        Self {
            out: out.to_owned(),
            rows: Vec::new(),
            hash: Sha256::new(),
        }
    }

    /// Adds a file that is the same in all languages.
    pub(crate) fn add(&mut self, path: &str, content: &str) {
        self.add_for(None, path, content);
    }

    /// Adds a file in each language; only once if they do not differ.
    pub(crate) fn add_versions(&mut self, path: &str, versions: Versions) {
        let (_, first) = &versions[0];
        if versions.iter().all(|(_, content)| content == first) {
            return self.add(path, first);
        }
        for (language, content) in &versions {
            self.add_for(Some(language), path, content);
        }
    }

    /// Adds a file for one language, or for all if `language` is `None`.
    pub(crate) fn add_for(&mut self, language: Option<&str>, path: &str, content: &str) {
        for part in [language.unwrap_or_default(), path, content] {
            self.hash.update(part);
            self.hash.update([0]);
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder
            .write_all(content.as_bytes())
            .expect("memory takes everything");
        let plain = self.out.join(self.rows.len().to_string());
        let packed = plain.with_extension("gz");
        fs::write(&plain, content).expect("OUT_DIR can be written");
        fs::write(&packed, encoder.finish().expect("memory takes everything"))
            .expect("OUT_DIR can be written");
        self.rows.push(format!(
            "File {{ path: {path:?}, language: {language:?}, content: include_bytes!({plain:?}), gzip: include_bytes!({packed:?}) }},\n"
        ));
    }

    /// What `src/assets.rs` includes.
    pub(crate) fn into_rust(self) -> String {
        let mut version = String::new();
        for byte in self.hash.finalize().iter().take(8) {
            write!(version, "{byte:02x}").expect("a String takes everything");
        }
        format!(
            "pub(super) static FILES: &[File] = &[\n{}];\n\
             /// Changes with any of the files.\npub(super) const VERSION: &str = {version:?};\n",
            self.rows.concat()
        )
    }
}
