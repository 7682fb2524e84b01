//! Software updates: version numbers, the manifest of an update file, and the messages between leader and nodes.
//!
//! Not here: reading and checking the file (`agent`), which node gets it next (`cluster`).

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{Message, MessageId, ToMessage, ids::NodeId, message};

/// Path on the node-to-node port where a node takes an update file from a controller; the response is the file's version.
/// Other nodes get the file there, too: a slash and the version follow.
pub const UPDATE_PATH: &str = "/v1/update";

/// Path on the node-to-node port where a controller asks a node to import the newest update from its USB stick (POST).
/// The response is the file's version.
pub const STICK_UPDATE_PATH: &str = "/v1/stick-update";

/// The start of a manifest, followed by the version. The number identifies the format.
const MANIFEST: &str = "bramble-update 1 ";

/// A version of this program, such as `0.5.0`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version([u32; 3]);

impl Version {
    /// The version of this program.
    pub fn own() -> Self {
        Self::of(env!("CARGO_PKG_VERSION"))
    }

    /// Parses a version that a node reported. Returns 0.0.0 if it is invalid.
    pub fn of(text: &str) -> Self {
        text.parse().unwrap_or_default()
    }
}

/// A string that is not a valid version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct NoVersion(String);

impl ToMessage for NoVersion {
    fn message(&self) -> Message {
        message!(
            "updates.version-invalid",
            "invalid version `{text}`: expected a version such as 0.7.0",
            text = self.0
        )
    }
}

impl FromStr for Version {
    type Err = NoVersion;

    fn from_str(text: &str) -> Result<Self, NoVersion> {
        let numbers: Result<Vec<u32>, _> = text.split('.').map(str::parse).collect();
        let version = numbers
            .ok()
            .and_then(|numbers| Some(Self(numbers.try_into().ok()?)));
        // Versions become names of folders: each has one spelling.
        let version = version.filter(|version| version.to_string() == text);
        version.ok_or_else(|| NoVersion(text.to_owned()))
    }
}

impl TryFrom<String> for Version {
    type Error = NoVersion;

    fn try_from(text: String) -> Result<Self, NoVersion> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.to_string()
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

/// The signed part of an update file: its version, and which programs are in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The version of the programs.
    pub version: Version,
    /// The SHA-256 of each program, in hexadecimal, by its path in the file, such as `arm64/bramble`.
    pub programs: BTreeMap<String, String>,
}

impl Manifest {
    /// Parses the manifest that `make dist` writes. Returns `None` if it is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let version = Self::version_in(lines.next()?)?;
        let program = |line: &str| {
            let (sum, path) = line.split_once("  ")?;
            Some((path.to_owned(), sum.to_owned()))
        };
        let programs = lines.map(program).collect::<Option<_>>()?;
        Some(Self { version, programs })
    }

    /// The version in the first line.
    pub fn version_in(line: &str) -> Option<Version> {
        line.strip_prefix(MANIFEST)?.parse().ok()
    }
}

/// The leader's order to run another version. The version is a string, so that an invalid one cannot make the orders
/// unreadable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateOrder {
    /// Number of the update, for reports on it.
    pub number: u64,
    /// The version.
    pub version: String,
    /// Nodes that have its file; the node asks them in this order.
    #[serde(default)]
    pub holders: Vec<NodeId>,
}

/// A node's report on an update that it was ordered to make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateReport {
    /// Number of the update.
    pub number: u64,
    /// The node's progress, or the reason for the failure, as a clause about the node.
    pub words: String,
    /// The message id of `words`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub words_i18n: Option<MessageId>,
    /// Whether the update failed, in which case the node keeps running its previous version.
    #[serde(default)]
    pub failed: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers_and_have_one_spelling() {
        let version = |text: &str| text.parse::<Version>().unwrap();
        assert!(version("0.10.0") > version("0.9.12") && version("1.0.0") > version("0.99.99"));
        assert_eq!(version("0.5.0").to_string(), "0.5.0");
        for text in [
            "",
            "0.5",
            "0.5.0.1",
            "0.05.0",
            "+0.5.0",
            "0.5.0-rc1",
            "../0.5.0",
            "0.5.4294967296",
        ] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
        assert!(Version::of("unknown") < version("0.0.1") && Version::own() >= version("0.5.0"));
    }

    #[test]
    fn a_manifest_is_read_as_it_was_always_written() {
        let text = "bramble-update 1 0.6.0\n00ff  arm64/bramble\n11ee  arm64/builtin/functions\n";
        let manifest = Manifest::parse(text).unwrap();
        assert_eq!(manifest.version.to_string(), "0.6.0");
        assert_eq!(manifest.programs["arm64/builtin/functions"], "11ee");
        for text in ["", "bramble-update 2 0.6.0\n", "bramble-update 1 0.6.0\nhello\n"] {
            assert_eq!(Manifest::parse(text), None, "{text}");
        }
    }
}
