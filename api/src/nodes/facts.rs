//! A node's report on itself. Facts rarely change and are replicated. Vitals change constantly and exist only in the
//! leader's memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::SocketAddr,
    str::FromStr,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Message, i18n,
    ids::ReplicaId,
    nodes::{
        devices::Devices,
        sensors::{Sensors, Warning},
    },
    units::{Cpu, Memory},
};

/// The platform of a container image or a node: `linux/arm64`, `linux/arm/v7`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Platform {
    os: String,
    architecture: String,
    variant: String,
}

impl Platform {
    /// Creates a platform from Docker's names. An empty variant means the architecture's default.
    pub fn new(os: &str, architecture: &str, variant: &str) -> Self {
        // Docker may omit or spell out an architecture's default variant, so normalise it.
        let variant = match (architecture, variant) {
            ("arm64", "v8") | ("amd64", "v1") => "",
            ("arm", "") => "v7",
            (_, variant) => variant,
        };
        Self {
            os: os.to_owned(),
            architecture: architecture.to_owned(),
            variant: variant.to_owned(),
        }
    }

    /// The architecture in Docker's terms: `arm64`, `arm`, `amd64`.
    pub fn architecture(&self) -> &str {
        &self.architecture
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        if self.variant.is_empty() {
            Ok(())
        } else {
            write!(f, "/{}", self.variant)
        }
    }
}

impl FromStr for Platform {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parts = text.split('/');
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(os), Some(architecture), variant, None) if !os.is_empty() && !architecture.is_empty() => {
                Ok(Self::new(os, architecture, variant.unwrap_or_default()))
            }
            _ => Err(format!(
                "invalid platform `{text}`: use a value such as linux/arm64 or linux/arm/v7"
            )),
        }
    }
}

impl Serialize for Platform {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Platform {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

/// Facts about a node. They are replicated, so that any controller can place replicas on the node. Every sync request
/// includes all the facts, but they are proposed to Raft only when they change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFacts {
    /// The node's name, made from its board and the end of its id, such as `pi-3b-plus-7f2a`.
    pub name: String,
    /// The board's model name, such as `Raspberry Pi 3 Model B Plus`, or the kind of machine if it is not a Pi.
    pub board: String,
    /// Address of this node's mutual-TLS port, as the node sees itself.
    pub address: SocketAddr,
    /// Memory that the operating system sees.
    pub memory: Memory,
    /// CPU of all cores together.
    pub cpu: Cpu,
    /// Platforms whose images this node can run, the best first.
    pub platforms: Vec<Platform>,
    /// The name of the operating system: `Debian GNU/Linux 12 (bookworm)`.
    pub os: String,
    /// Size of a memory page, in bytes; some images need 4096.
    pub page_bytes: u32,
    /// The engine that runs replicas: `docker` or `process`.
    #[serde(default)]
    pub engine: EngineKind,
    /// Version of the program that this node runs.
    pub version: String,
    /// The board's serial number, if it has one. It identifies a board whose card was reflashed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// The devices that the node offers to functions.
    #[serde(default, skip_serializing_if = "Devices::is_empty")]
    pub devices: Devices,
    /// Further facts about the board.
    #[serde(default, skip_serializing_if = "BoardDetails::is_empty")]
    pub details: BoardDetails,
    /// The operating system on the node's SD card, if the card supports system updates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<crate::updates::SystemFacts>,
    /// The node's Python installation, if it has one and supports packages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python: Option<crate::packages::PythonFacts>,
}

/// Details about a board, for information only. Fields are omitted if the board does not report them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BoardDetails {
    /// The revision code in hexadecimal, such as `a020d3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// The board's version, decoded from the revision code, such as `1.3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The system on a chip, such as `BCM2837`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processor: Option<String>,
    /// Installed memory. The operating system sees slightly less.
    #[serde(rename = "memory_fitted_bytes", skip_serializing_if = "Option::is_none")]
    pub memory_fitted: Option<Memory>,
}

impl BoardDetails {
    /// Whether no details are known.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// How a node runs replicas. An unknown engine from a newer version is assumed to run any image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EngineKind {
    /// In Docker containers.
    #[default]
    Docker,
    /// As child processes, for built-in functions and source code.
    Process,
    /// Replicas are only simulated.
    Fake,
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Docker => "docker",
            Self::Process => "process",
            Self::Fake => "fake",
        })
    }
}

/// How short of memory a node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Shortage {
    /// The node has enough memory.
    #[default]
    None,
    /// The node is stopping idle replicas.
    Short,
    /// The shortage has persisted, so the node also accepts no new replicas.
    Lasting,
}

impl Shortage {
    /// Whether the node has enough memory.
    pub fn is_none(&self) -> bool {
        *self == Self::None
    }
}

/// Returns how much of the operating system's `memory` is available to replicas.
///
/// The system, the engine and this program use about 150 MiB on a trimmed 512 MB board, and 200 MiB on a 1 GB board.
/// Larger boards run more at once, so they reserve a tenth of their memory and at least 256 MiB.
pub fn memory_for_replicas(memory: Memory) -> Memory {
    // Firmware and graphics reserve some memory, so a 512 MB board reports up to 490 MiB, a 1 GB board up to 970 MiB,
    // and a 2 GB board over 1800 MiB.
    let reserve = if memory <= Memory::from_mib(640) {
        Memory::from_mib(150)
    } else if memory <= Memory::from_mib(1536) {
        Memory::from_mib(200)
    } else {
        Memory::from_bytes(memory.bytes() / 10).max(Memory::from_mib(256))
    };
    memory.saturating_sub(reserve)
}

/// The current condition of a node. Fields are absent if the machine cannot measure them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeVitals {
    /// Time since the machine started, in seconds.
    pub uptime_s: u64,
    /// The one-minute load average.
    pub load: f64,
    /// Memory that could still be used without swapping.
    pub memory_available: Memory,
    /// How short of memory the node is.
    #[serde(default, skip_serializing_if = "Shortage::is_none")]
    pub shortage: Shortage,
    /// Size of the file system that holds the node's state, in bytes.
    pub disk_total_bytes: u64,
    /// Free space on the file system that holds the node's state, in bytes.
    pub disk_free_bytes: u64,
    /// Temperature of the processor, in degrees Celsius.
    pub temperature_c: Option<f64>,
    /// What the engine and software of this node cannot do, each with its fix. These are sent as `warnings`.
    #[serde(flatten, with = "i18n::warnings")]
    pub limitations: BTreeSet<Message>,
    /// Sensor readings.
    #[serde(default, skip_serializing_if = "Sensors::is_empty")]
    pub sensors: Sensors,
    /// The machine's problems, worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Warning>,
    /// The number of calls that each replica has received from any gateway since this process started. Replicas without
    /// calls are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub calls: BTreeMap<ReplicaId, u64>,
    /// The status of the bramble's `.local` name on this node's networks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<crate::names::NameReport>,
    /// The subnets of the node's Ethernet and Wi-Fi interfaces.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub subnets: BTreeSet<crate::access::namespaces::Network>,
    /// The addresses to which apps can bind ports. The previous release omits this field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub addresses: BTreeSet<std::net::IpAddr>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_platform_variants_are_normalised() {
        assert_eq!(
            "linux/arm64/v8".parse::<Platform>().unwrap().to_string(),
            "linux/arm64"
        );
        assert_eq!(
            "linux/arm".parse::<Platform>().unwrap().to_string(),
            "linux/arm/v7"
        );
        assert_eq!(Platform::new("linux", "arm", "v6").to_string(), "linux/arm/v6");
        assert!("arm64".parse::<Platform>().is_err());
    }
}
