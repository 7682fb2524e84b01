//! Loads the built-in functions that ship with Bramble, and creates images from them.
//!
//! A built-in function needs only two static binaries, `fwatchdog` and `functions`, plus a host [`Program`] for some
//! runtimes. `functions list --json` lists the functions. [`Archive`] packs the files as Docker images, and the process
//! engine runs them directly.
//!
//! The functions themselves are in the `functions` and `watchdog` crates.

mod archive;
pub(crate) mod elf;
mod kit;
mod layer;
mod program;
mod python;
mod shell;
mod table;
mod zones;

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use api::{
    Message, Platform, ToMessage,
    functions::images::{HeldImage, built_in},
    message,
    text::hex,
};
use ring::digest;
use sha2::{Digest, Sha256};

pub use archive::Archive;
pub use elf::ElfError;
pub(crate) use kit::kit_versions;
pub use kit::{KIT_LABEL, Kit};
pub use program::{Need, Program, Programs};
pub use python::NoPython;
pub use table::{Function, Mode, Table};

/// The label that holds the hash of the binaries from which a built-in image was created.
pub const LABEL: &str = "bramble.builtin";

/// The start of the names of images that work only with the node's mounts. They are not shown to users.
pub(crate) const INTERNAL: &str = "bramble-internal/";

/// The label that holds the version of a built-in image's host program.
const PROGRAM_LABEL: &str = "bramble.program";

/// Incremented whenever the image layout changes, so that images with another layout are rebuilt.
const FORMAT: u8 = 3;

/// Why the built-in functions cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum BuiltinError {
    /// A file is missing.
    Missing {
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// A file cannot be used in an image.
    NotStatic {
        /// The file.
        path: PathBuf,
        /// The problem with the file.
        #[source]
        source: ElfError,
    },
    /// `functions list --json` does not list the functions.
    Table {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl ToMessage for BuiltinError {
    fn message(&self) -> Message {
        match self {
            Self::Missing { path, source } => message!(
                "engine.built-in-missing",
                "{path} is missing ({error}); the built-in functions belong in the builtin directory, and \
                 `cargo build` builds them",
                path = path.display(),
                error = source
            ),
            Self::NotStatic { path, source } => message!(
                "engine.built-in-not-static",
                "{path} cannot be used in an image: {error}; link it statically, as `cargo build` does",
                path = path.display(),
                error = source
            ),
            Self::Table { path, source } => message!(
                "engine.built-in-unlisted",
                "{path} failed to list its functions ({error}); check that it has the same version as this program",
                path = path.display(),
                error = source
            ),
        }
    }
}

/// The files of the built-in functions, read and checked.
#[derive(Clone, Debug)]
pub struct Builtins {
    directory: PathBuf,
    /// The available functions and tools.
    pub table: Table,
    /// The platform that the binaries were built for.
    pub platform: Platform,
    /// The SHA-256 of the binaries, the function table and the image layout's version, in hexadecimal.
    pub hash: String,
    /// The total size of the files.
    pub bytes: u64,
}

/// Returns the built-in function name for an image, such as `env` for `bramble/env` or `bramble/env:latest`.
pub fn name_of(image: &str) -> Option<&str> {
    built_in(image)
}

impl Builtins {
    /// Reads and checks the files in `directory`, and lists the functions. Blocks for a few milliseconds.
    ///
    /// # Errors
    /// Returns a [`BuiltinError`] that includes the fix.
    pub fn load(directory: &Path) -> Result<Self, BuiltinError> {
        // ring is twice as fast as sha2 on processors without SHA instructions.
        let mut hash = digest::Context::new(&digest::SHA256);
        hash.update(&[FORMAT]);
        let mut platform = None;
        let mut size = 0;
        for path in [directory.join("fwatchdog"), directory.join("functions")] {
            let bytes = fs::read(&path).map_err(|source| BuiltinError::Missing {
                path: path.clone(),
                source,
            })?;
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            size += length;
            hash.update(&length.to_le_bytes());
            hash.update(&bytes);
            let target = elf::check_static(&bytes).map_err(|source| BuiltinError::NotStatic {
                path: path.clone(),
                source,
            })?;
            platform = Some(target);
        }
        let table = Self::read_table(&directory.join("functions"))?;
        hash.update(format!("{table:?}").as_bytes());
        Ok(Self {
            directory: directory.to_owned(),
            table,
            platform: platform.expect("two files were read"),
            hash: hex(hash.finish().as_ref()),
            bytes: size,
        })
    }

    fn read_table(path: &Path) -> Result<Table, BuiltinError> {
        let fail = |source| BuiltinError::Table {
            path: path.to_owned(),
            source,
        };
        let output = Command::new(path)
            .args(["list", "--json"])
            .env_clear()
            .output()
            .map_err(fail)?;
        if !output.status.success() {
            return Err(fail(io::Error::other(
                String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            )));
        }
        Table::parse(&output.stdout).map_err(|error| fail(error.into()))
    }

    /// Returns the path of the watchdog.
    pub fn watchdog(&self) -> PathBuf {
        self.directory.join("fwatchdog")
    }

    /// Returns the path of the program that contains the functions and tools.
    pub fn functions(&self) -> PathBuf {
        self.directory.join("functions")
    }

    /// Looks up a built-in function by name.
    pub fn function(&self, name: &str) -> Option<&Function> {
        self.table.functions.iter().find(|function| function.name == name)
    }

    /// Returns the labels that an up-to-date built-in image has. `program` is the host program in the image, if any. An
    /// image with different labels belongs to another version.
    pub fn labels(&self, program: Option<&Program>) -> BTreeMap<&'static str, String> {
        let version = program.map(|program| (PROGRAM_LABEL, program.version.clone()));
        let kit = program.and_then(|program| program.kit.as_ref());
        let kit = kit.map(|_| (KIT_LABEL, "1".to_owned()));
        [(LABEL, self.hash.clone())]
            .into_iter()
            .chain(version)
            .chain(kit)
            .collect()
    }

    /// Lists the built-in functions as images, for an engine that runs them directly.
    pub fn as_images(&self) -> Vec<HeldImage> {
        let image = |function: &Function| {
            let id = format!(
                "sha256:{}",
                hex(&Sha256::digest(format!("{}{}", self.hash, function.name)))
            );
            HeldImage {
                content: id.clone(),
                id,
                platform: self.platform.clone(),
                size_bytes: self.bytes,
                created: 0,
                names: [format!("bramble/{}:latest", function.name)].into(),
                digests: Default::default(),
                brought: None,
                page_bytes: None,
                health_check: None,
            }
        };
        self.table.functions.iter().map(image).collect()
    }

    /// Lists the available images for use in messages: `bramble/env, bramble/shasum`.
    pub fn names(&self) -> String {
        let names: Vec<_> = self
            .table
            .functions
            .iter()
            .filter(|f| !f.hidden)
            .map(|f| format!("bramble/{}", f.name))
            .collect();
        names.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_binary_error_suggests_a_fix() {
        let error = Builtins::load(Path::new("/nonexistent")).unwrap_err().to_string();
        assert!(
            error.contains("/nonexistent/fwatchdog") && error.contains("cargo build"),
            "{error}"
        );
    }

    #[test]
    fn invalid_binary_error_suggests_a_fix() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("fwatchdog"), "#!/bin/sh\n").unwrap();
        let error = Builtins::load(directory.path()).unwrap_err().to_string();
        assert!(error.contains("link it statically"), "{error}");
    }
}
