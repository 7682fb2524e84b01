//! A node's sensor readings and hardware warnings.
//!
//! The `hardware` crate reads and evaluates the sensors.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, i18n, nodes::light::LightSignal, problem_kind::ProblemKind};

/// The approximate number of devices that a Pi's Wi-Fi chip supports as an access point.
pub const ACCESS_POINT_LIMIT: usize = 8;

/// The file with the number of devices connected to the Pi's Wi-Fi access point. The path is relative to the root
/// directory.
pub const WIFI_CLIENTS_FILE: &str = "run/bramble/wifi-clients";

/// The file which reports that another device is using the Pi's static IP address. The path is relative to the root
/// directory.
pub const ADDRESS_IN_USE_FILE: &str = "run/bramble/address-in-use";

/// Sensor readings other than load and memory. Fields are omitted if the node cannot measure them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Sensors {
    /// The clock speed of the first core, in MHz.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frequency_mhz: Option<u32>,
    /// Whether the supply voltage is currently too low.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under_voltage: Option<bool>,
    /// Seconds since Bramble last observed undervoltage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under_voltage_ago_s: Option<u64>,
    /// Whether undervoltage occurred between boot and the first reading, but not since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub under_voltage_before: bool,
    /// Whether the CPU is currently throttled because of undervoltage or heat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled: Option<bool>,
    /// Seconds since Bramble last observed throttling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled_ago_s: Option<u64>,
    /// Whether the CPU was throttled between boot and the first reading, but not since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub throttled_before: bool,
    /// The percentage of the last minute during which at least one process was waiting for memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_pressure_percent: Option<f64>,
    /// Whether memory limits of functions are enforced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_limits: Option<bool>,
    /// The card or disk that holds the node's state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card: Option<Card>,
    /// Network interfaces.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// Whether the clock is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_set: Option<bool>,
    /// Whether the root file system is read-only.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub root_read_only: bool,
    /// Whether the board is a Pi 5 whose kernel has no driver for the fan.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fan_unsupported: bool,
}

impl Sensors {
    /// Whether there are no readings at all.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the machine has sensors, but none that can detect a weak power supply.
    pub fn lacks_voltage_sensor(&self) -> bool {
        !self.is_empty() && self.under_voltage.is_none()
    }
}

/// A card or disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Card {
    /// The kernel's device name, such as `mmcblk0`.
    pub device: String,
    /// The type of storage.
    pub kind: CardKind,
    /// The product name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The manufacturer, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maker: Option<String>,
    /// Month and year of manufacture: `09/2023`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub made: Option<String>,
    /// The serial number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// The size, in bytes.
    pub size_bytes: u64,
    /// Bytes written since boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_since_boot_bytes: Option<u64>,
    /// Bytes written over the lifetime of the file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_ever_bytes: Option<u64>,
    /// The median latency of a small synchronous write, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_p50_us: Option<u64>,
    /// The 99th percentile latency of a small synchronous write, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_p99_us: Option<u64>,
}

/// The kind of storage for a node's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CardKind {
    /// An SD card.
    Sd,
    /// Flash memory that is soldered to the board.
    Emmc,
    /// A disk, a USB stick, or a virtual device.
    #[default]
    Disk,
}

/// A network interface.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Link {
    /// The interface name, such as `eth0`.
    pub name: String,
    /// Whether the interface is connected.
    pub up: bool,
    /// Whether the interface is wireless.
    pub wireless: bool,
    /// The speed of a wired link, in Mbit/s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speed_mbit: Option<u32>,
    /// The signal strength of a wireless link, in dBm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signal_dbm: Option<i32>,
}

/// A problem with a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// A stable identifier, such as `power-low`.
    pub code: String,
    /// The severity.
    #[serde(default)]
    pub severity: Severity,
    /// The problem, in one sentence.
    #[serde(flatten, with = "i18n::sentence")]
    #[schemars(!flatten, with = "Message")]
    pub sentence: Message,
    /// How to fix the problem.
    #[serde(flatten, with = "i18n::cure")]
    #[schemars(!flatten, with = "Message")]
    pub cure: Message,
    /// The signal that the status light shows for this problem, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub light: Option<LightSignal>,
}

impl Warning {
    /// Creates a warning without a light signal.
    pub fn new(kind: ProblemKind, severity: Severity, sentence: Message, cure: Message) -> Self {
        debug_assert!(
            severity == Severity::Notice || ProblemKind::of_warning(kind.as_str()).is_some(),
            "{kind:?} is declared as a notice"
        );
        Self {
            code: kind.as_str().to_owned(),
            severity,
            sentence,
            cure,
            light: None,
        }
    }

    /// Whether this warning is of exactly this kind.
    pub fn is(&self, kind: ProblemKind) -> bool {
        self.code == kind.as_str()
    }
}

/// The problem, followed by the fix.
impl ToMessage for Warning {
    fn message(&self) -> Message {
        Message::join(" ", [self.sentence.clone(), self.cure.clone()])
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sentence, self.cure)
    }
}

/// The severity of a warning. An unknown severity is treated as `warning`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// For information.
    Notice,
    /// Needs attention.
    #[default]
    Warning,
    /// Something has failed or is about to.
    Serious,
}
