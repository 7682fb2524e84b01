//! Builds the table of static files. It holds a plain and a gzipped copy of each file, so a Pi never has to compress
//! them. It also holds one hash of all files, so browsers never request an unchanged file twice.

use std::{
    fmt::Write as _,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use sha2::{Digest, Sha256};

use crate::texts::Versions;

/// The files added so far.
pub(crate) struct Pack {
    out: PathBuf,
    rows: Vec<String>,
    hash: Sha256,
}

impl Pack {
    /// Creates an empty pack that writes its files to `out`.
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

    /// Adds one version of a file per language, or a single shared version if they are all identical.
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
    pub(crate) fn add_for(&mut self, language: Option<&str>, path: &str, content: impl AsRef<[u8]>) {
        let content = content.as_ref();
        for part in [language.unwrap_or_default().as_bytes(), path.as_bytes(), content] {
            self.hash.update(part);
            self.hash.update([0]);
        }
        let plain = self.out.join(self.rows.len().to_string());
        fs::write(&plain, content).expect("OUT_DIR can be written");
        let gzip = match compress(content) {
            Some(compressed) => {
                let gzip_path = plain.with_extension("gz");
                fs::write(&gzip_path, compressed).expect("OUT_DIR can be written");
                format!("Some(include_bytes!({gzip_path:?}))")
            }
            None => "None".to_owned(),
        };
        self.rows.push(format!(
            "File {{ path: {path:?}, language: {language:?}, content: include_bytes!({plain:?}), gzip: {gzip} }},\n"
        ));
    }

    /// Returns the code that `src/assets.rs` includes.
    pub(crate) fn into_rust(self) -> String {
        let mut version = String::new();
        for byte in self.hash.finalize().iter().take(8) {
            write!(version, "{byte:02x}").expect("writing to a String cannot fail");
        }
        format!(
            "pub(super) static FILES: &[File] = &[\n{}];\n\
             /// Changes with any of the files.\npub(super) const VERSION: &str = {version:?};\n",
            self.rows.concat()
        )
    }
}

/// Returns `content` gzipped, unless that saves too little to justify a second copy in the program, as with a PNG file.
fn compress(content: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(content).expect("writing to memory cannot fail");
    let compressed = encoder.finish().expect("writing to memory cannot fail");
    (compressed.len() < content.len() / 5 * 4).then_some(compressed)
}
