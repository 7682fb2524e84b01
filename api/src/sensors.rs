//! Sensor readings and warnings of a machine.
//!
//! Not here: reading and evaluating sensors (`hardware`).

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, MessageId, ToMessage, light::LightSignal};

/// Sensor readings besides load and memory. Fields are absent if the machine cannot measure them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Sensors {
    /// Clock rate of the first core, in MHz.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frequency_mhz: Option<u32>,
    /// Whether the voltage is too low at this moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under_voltage: Option<bool>,
    /// Seconds since the voltage was last too low, as far as this node's program has observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under_voltage_ago_s: Option<u64>,
    /// Whether the voltage was too low at some time between the machine's start and the first reading, and not since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub under_voltage_before: bool,
    /// Whether the cores are throttled at this moment, because of low voltage or heat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled: Option<bool>,
    /// Seconds since the cores were last throttled, as far as this node's program has observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled_ago_s: Option<u64>,
    /// Whether the cores were throttled at some time between the machine's start and the first reading, and not
    /// since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub throttled_before: bool,
    /// Share of the last minute in which some program waited for memory, in percent.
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
    /// Whether the time of day is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_set: Option<bool>,
    /// Whether the root file system is read-only.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub root_read_only: bool,
}

impl Sensors {
    /// Whether there are no readings at all.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the machine has readings, but none that reveals a weak power supply.
    pub fn leave_power_open(&self) -> bool {
        !self.is_empty() && self.under_voltage.is_none()
    }
}

/// A card or disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Card {
    /// The kernel's name for it: `mmcblk0`.
    pub device: String,
    /// Its kind.
    pub kind: CardKind,
    /// The name that it reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its manufacturer, where known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maker: Option<String>,
    /// Month and year of manufacture: `09/2023`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub made: Option<String>,
    /// Its serial number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// Its size, in bytes.
    pub size_bytes: u64,
    /// Bytes written to it since the machine started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_since_boot_bytes: Option<u64>,
    /// Bytes ever written to its file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_ever_bytes: Option<u64>,
    /// Median time until a small write is durable, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_p50_us: Option<u64>,
    /// The same: all but one in a hundred take no longer.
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
    /// The kernel's name for it: `eth0`.
    pub name: String,
    /// Whether it is connected.
    pub up: bool,
    /// Whether it is wireless.
    pub wireless: bool,
    /// Speed of a cable, in Mbit/s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speed_mbit: Option<u32>,
    /// Signal strength of a radio, in dBm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signal_dbm: Option<i32>,
}

/// The [`Warning::code`] of a node whose controller should run and does not.
pub const CONTROLLER_STOPPED: &str = "controller-stopped";

/// The [`Warning::code`] of a node that takes no new replicas for want of memory.
pub const MEMORY_SHORT: &str = "memory-short";

/// The [`Warning::code`] of a node on whose card nothing can be written any more.
pub const CARD_READ_ONLY: &str = "card-read-only";

/// A problem of a machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// Its identifier, which never changes: `power-low`.
    pub code: String,
    /// Its severity.
    #[serde(default)]
    pub severity: Severity,
    /// The problem, in one sentence.
    pub sentence: String,
    /// The message id of `sentence`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentence_i18n: Option<MessageId>,
    /// The remedy.
    pub cure: String,
    /// The message id of `cure`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cure_i18n: Option<MessageId>,
    /// The light signal for it; absent if it need not be seen from afar.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub light: Option<LightSignal>,
}

impl Warning {
    /// Creates a warning without a light signal.
    pub fn new(code: &str, severity: Severity, sentence: Message, cure: Message) -> Self {
        let (sentence, sentence_i18n) = sentence.into_parts();
        let (cure, cure_i18n) = cure.into_parts();
        Self {
            code: code.to_owned(),
            severity,
            sentence,
            sentence_i18n,
            cure,
            cure_i18n,
            light: None,
        }
    }
}

/// The problem, followed by the fix.
impl ToMessage for Warning {
    fn message(&self) -> Message {
        let sentence = Message::from_parts(&self.sentence, self.sentence_i18n.clone());
        let cure = Message::from_parts(&self.cure, self.cure_i18n.clone());
        Message::join(" ", [sentence, cure])
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sentence, self.cure)
    }
}

/// The severity of a warning. One that only a newer version knows needs attention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// For information.
    Notice,
    /// Needs attention.
    #[default]
    Warning,
    /// Something fails, or is about to.
    Serious,
}
