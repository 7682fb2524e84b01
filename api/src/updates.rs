//! Software updates: version numbers, the manifest of an update file, and the messages between leader and nodes.
//!
//! The `update` crate reads and verifies the file, and `cluster` decides which node is updated next.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, i18n, ids::NodeId, message};

/// The path on the node-to-node port where a controller uploads an update file. The response is the file's
/// [`UpdateId`]. Other nodes download the file by appending `/ID` to this path.
pub const UPDATE_PATH: &str = "/v1/update";

/// The path on the node-to-node port where a controller asks a node to import an update from its USB stick (POST). The
/// query is the [`UpdateId`], which defaults to the newest program update. The response is the file's id.
pub const STICK_UPDATE_PATH: &str = "/v1/stick-update";

/// The text that precedes the version at the start of a program update's manifest. The `1` identifies the manifest
/// format.
const MANIFEST: &str = "bramble-update 1 ";

/// The start of a system update's manifest, followed by the version and the architecture.
const SYSTEM_MANIFEST: &str = "bramble-system-update 1 ";

/// A version of this program, such as `1.2.0`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(pub(crate) [u32; 3]);

impl Version {
    /// Returns the version of this program.
    pub fn current() -> Self {
        Self::parse_or_zero(env!("CARGO_PKG_VERSION"))
    }

    /// Parses a version that a node reported. Returns 0.0.0 if it is invalid.
    pub fn parse_or_zero(text: &str) -> Self {
        text.parse().unwrap_or_default()
    }
}

/// A string that is not a valid version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct InvalidVersion(String);

impl ToMessage for InvalidVersion {
    fn message(&self) -> Message {
        message!(
            "updates.version-invalid",
            "invalid version `{text}`: expected a version such as 1.2.0",
            text = self.0
        )
    }
}

impl FromStr for Version {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let numbers: Result<Vec<u32>, _> = text.split('.').map(str::parse).collect();
        let version = numbers
            .ok()
            .and_then(|numbers| Some(Self(numbers.try_into().ok()?)));
        // Versions are used as folder names, so only the canonical spelling is accepted.
        let version = version.filter(|version| version.to_string() == text);
        version.ok_or_else(|| InvalidVersion(text.to_owned()))
    }
}

impl TryFrom<String> for Version {
    type Error = InvalidVersion;

    fn try_from(text: String) -> Result<Self, InvalidVersion> {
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

/// The architecture of a card image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Architecture {
    /// 64-bit ARM.
    Arm64,
    /// 32-bit ARM.
    Armhf,
}

impl Architecture {
    /// Returns Debian's name for the architecture.
    pub fn name(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armhf",
        }
    }

    /// Parses a name from [`Self::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Arm64, Self::Armhf]
            .into_iter()
            .find(|architecture| architecture.name() == name)
    }
}

/// Identifies an update file. It is written as in the file's name: `1.2.0` for a program update, and
/// `1.2.0-arm64-system` for a system update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UpdateId {
    /// The version.
    pub version: Version,
    /// The architecture of a system update, or `None` for a program update.
    pub system: Option<Architecture>,
}

impl UpdateId {
    /// Returns the file's usual name, such as `bramble-1.2.0.update`.
    pub fn file_name(self) -> String {
        format!("bramble-{self}.update")
    }
}

impl From<Version> for UpdateId {
    fn from(version: Version) -> Self {
        Self {
            version,
            system: None,
        }
    }
}

impl FromStr for UpdateId {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let system = text.strip_suffix("-system").and_then(|rest| {
            let (version, architecture) = rest.split_once('-')?;
            Some((version, Some(Architecture::from_name(architecture)?)))
        });
        let (version, system) = system.unwrap_or((text, None));
        let version = version.parse()?;
        Ok(Self { version, system })
    }
}

impl fmt::Display for UpdateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.system {
            Some(architecture) => write!(f, "{}-{}-system", self.version, architecture.name()),
            None => write!(f, "{}", self.version),
        }
    }
}

/// The operating system that boots by default on an SD card with two system partitions. The fields are plain strings,
/// because they are replicated and a controller would stop on a value that it cannot parse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemFacts {
    /// The operating system's version. A new version is reported only after its trial boot succeeds.
    pub version: String,
    /// The name of the system's [`Architecture`].
    pub architecture: String,
}

/// The signed part of an update file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The version and kind of the update.
    pub id: UpdateId,
    /// The SHA-256 of each file, in hexadecimal, by its path in the update, such as `arm64/bramble`.
    pub files: BTreeMap<String, String>,
}

impl Manifest {
    /// Parses the manifest that `scripts/pack-update.sh` writes. Returns `None` if it is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let id = Self::id_in(lines.next()?)?;
        let file = |line: &str| {
            let (sum, path) = line.split_once("  ")?;
            Some((path.to_owned(), sum.to_owned()))
        };
        let files = lines.map(file).collect::<Option<_>>()?;
        Some(Self { id, files })
    }

    /// Parses the first line of a manifest.
    pub fn id_in(line: &str) -> Option<UpdateId> {
        if let Some(version) = line.strip_prefix(MANIFEST) {
            return version.parse::<Version>().ok().map(UpdateId::from);
        }
        let (version, architecture) = line.strip_prefix(SYSTEM_MANIFEST)?.split_once(' ')?;
        Some(UpdateId {
            version: version.parse().ok()?,
            system: Some(Architecture::from_name(architecture)?),
        })
    }
}

/// The leader's instruction to a node to install another version. The version is a string, so that an invalid value
/// cannot make the whole sync response unreadable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateOrder {
    /// The number that identifies this update in the node's reports.
    pub number: u64,
    /// The [`UpdateId`].
    pub version: String,
    /// The nodes that have the update file, in the order in which to try them.
    #[serde(default)]
    pub holders: Vec<NodeId>,
}

/// A node's report on an update that it was ordered to install.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateReport {
    /// Number of the update.
    pub number: u64,
    /// The node's progress, or why the update failed, as a phrase to embed in a sentence about the node.
    #[serde(flatten, with = "i18n::words")]
    pub words: Message,
    /// Whether the update failed, in which case the node keeps running its previous version.
    #[serde(default)]
    pub failed: bool,
    /// Whether the node has written a new operating system to its card, and is waiting for the leader to request a
    /// reboot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_reboot: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_numerically_and_must_be_canonical() {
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
        assert!(
            Version::parse_or_zero("unknown") < version("0.0.1") && Version::current() >= version("0.5.0")
        );
    }

    #[test]
    fn program_update_manifest_is_parsed() {
        let text = "bramble-update 1 0.6.0\n00ff  arm64/bramble\n11ee  arm64/builtin/functions\n";
        let manifest = Manifest::parse(text).unwrap();
        assert_eq!(manifest.id.to_string(), "0.6.0");
        assert_eq!(manifest.files["arm64/builtin/functions"], "11ee");
        for text in ["", "bramble-update 2 0.6.0\n", "bramble-update 1 0.6.0\nhello\n"] {
            assert_eq!(Manifest::parse(text), None, "{text}");
        }
    }

    #[test]
    fn system_update_id_includes_the_architecture() {
        let id = Manifest::id_in("bramble-system-update 1 0.8.0 armhf").unwrap();
        assert_eq!(id.file_name(), "bramble-0.8.0-armhf-system.update");
        assert_eq!(id.to_string().parse(), Ok(id));
        assert!(id.to_string().parse::<Version>().is_err());
        for line in [
            "bramble-system-update 1 0.8.0",
            "bramble-system-update 1 0.8.0 ../x",
            "bramble-update 1 0.8.0-armhf-system",
        ] {
            assert_eq!(Manifest::id_in(line), None, "{line}");
        }
    }
}
