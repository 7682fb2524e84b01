//! Python packages from `requirements.txt` (docs/internals/architecture.md#runtimes).
//!
//! The leader resolves a function's [`Requirements`] to a *lock*: a fixed set of wheels for each kind of Python
//! installation in the bramble ([`PythonFacts`]). Nodes receive the lock with the source code, and fetch each wheel
//! from a controller by its hash.

mod requirements;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

pub use requirements::{REQUIREMENTS_FILE, Requirements};

use crate::{Message, ToMessage, message, text::hex};

/// The path prefix for downloading a wheel from a controller's node-to-node port. Append the wheel's SHA-256.
pub const WHEELS_PREFIX: &str = "/v1/wheels/";

/// The maximum size of a wheel, in bytes.
pub const MAX_WHEEL_BYTES: u64 = 100 << 20;

/// The Python script that checks and unpacks wheels.
pub const WHEEL_SCRIPT: &str = include_str!("wheel.py");

/// The SHA-256 of each wheel that a function needs, by [`PythonFacts::target`] or [`PythonFacts::exact_target`].
pub type WheelsByTarget = BTreeMap<String, BTreeSet<String>>;

/// The properties of a node's Python that decide which wheels it needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PythonFacts {
    /// The version without its patch level, such as `3.13`.
    pub version: String,
    /// The patch level: 2 for Python 3.11.2. The previous release does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patch: Option<u32>,
    /// The architecture as written in wheel file names: `aarch64`, `armv7l` or `x86_64`.
    pub machine: String,
    /// The minor version of the C library: 41 for glibc 2.41.
    pub glibc: u32,
    /// The version of each preinstalled package (the Python kit), by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub kit: BTreeMap<String, String>,
}

impl PythonFacts {
    /// Returns an id for this kind of Python installation, such as `3.13-aarch64-1a2b3c4d`. Locked package versions are
    /// stored under this id, so the way it is computed must not change.
    pub fn target(&self) -> String {
        let mut hasher = Sha256::new_with_prefix(self.glibc.to_string());
        for (name, version) in &self.kit {
            hasher.update(format!("\n{name}=={version}"));
        }
        format!(
            "{}-{}-{}",
            self.version,
            self.machine,
            hex(&hasher.finalize()[..4])
        )
    }

    /// Returns the id with the patch level, such as `3.13-aarch64-1a2b3c4d.5`, because requirements can depend on it.
    pub fn exact_target(&self) -> String {
        let target = self.target();
        self.patch
            .map_or_else(|| target.clone(), |patch| format!("{target}.{patch}"))
    }

    /// Returns the wheels that were resolved for this patch level, or until then those for another one.
    pub fn wheels<'a>(&self, lock: &'a WheelsByTarget) -> Option<&'a BTreeSet<String>> {
        lock.get(&self.exact_target())
            .or_else(|| lock.get(&self.target()))
    }
}

impl ToMessage for PythonFacts {
    fn message(&self) -> Message {
        message!(
            "packages.python",
            "Python {version} on {machine}",
            version = self.version,
            machine = self.machine
        )
    }
}

/// Whether `text` is a SHA-256 in lower-case hexadecimal, and therefore safe in a path.
pub fn is_sha256(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Normalises a package name, as package indexes do before comparing names.
fn normalised(name: &str) -> String {
    let words = name.split(['-', '_', '.']).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}

/// Returns the normalised name and the version of the package in the wheel named `file`.
///
/// # Errors
/// Fails if `file` is not the name of a wheel.
pub fn wheel_name(file: &str) -> Result<(String, &str), Message> {
    let is_part = |part: &&str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.+!".contains(c))
    };
    let parts: Vec<&str> = file.strip_suffix(".whl").unwrap_or_default().split('-').collect();
    if file.len() <= 200 && matches!(parts.len(), 5 | 6) && parts.iter().all(is_part) {
        return Ok((normalised(parts[0]), parts[1]));
    }
    Err(message!(
        "packages.not-a-wheel-name",
        "`{file}` is not the name of a wheel: use a file such as dice-1.0-py3-none-any.whl, without renaming it",
        file = format!("{file:.100}")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wheel_names_are_parsed_and_paths_are_rejected() {
        let name = wheel_name("Dice_Cup-1.0+x-2-cp313-abi3-manylinux_2_17_aarch64.manylinux2014_aarch64.whl");
        assert_eq!(name, Ok(("dice-cup".to_owned(), "1.0+x")));
        for invalid in [
            "",
            "dice.whl",
            "dice-1.0.tar.gz",
            "../dice-1.0-py3-none-any.whl",
            "dice-1.0-py3-none-any (1).whl",
            "-1.0-py3-none-any.whl",
        ] {
            assert!(wheel_name(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn python_target_id_changes_with_the_preinstalled_packages() {
        let mut python = PythonFacts {
            version: "3.13".to_owned(),
            patch: Some(5),
            machine: "aarch64".to_owned(),
            glibc: 41,
            kit: BTreeMap::new(),
        };
        assert_eq!(python.target(), "3.13-aarch64-3d914f93");
        python.kit.insert("numpy".to_owned(), "2.2.4".to_owned());
        assert_ne!(python.target(), "3.13-aarch64-3d914f93");
    }

    #[test]
    fn wheels_for_the_patch_level_take_precedence() {
        let [old, new, unknown] = [Some(2), Some(9), None].map(|patch| PythonFacts {
            patch,
            ..PythonFacts::default()
        });
        let wheels = |names: &[&str]| BTreeSet::from_iter(names.iter().map(|name| (*name).to_owned()));
        let (any, exact) = (wheels(&["redis"]), wheels(&["redis", "async-timeout"]));
        let lock = [(old.target(), any.clone()), (old.exact_target(), exact.clone())].into();
        assert_eq!(old.wheels(&lock), Some(&exact));
        assert_eq!([new.wheels(&lock), unknown.wheels(&lock)], [Some(&any); 2]);
    }
}
