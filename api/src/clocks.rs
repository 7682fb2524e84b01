//! The messages with which the leader reads and sets a node's clock.

use std::{ops::Range, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Timestamp, encoding::versioned::Versioned};

/// The path on the node-to-node port. GET returns a [`ClockReading`]. POST takes a [`ClockOrder`] and returns a
/// [`ClockResponse`].
pub const CLOCK_PATH: &str = "/v1/clock";

/// How long a node waits for its system to set the clock.
pub const SET_TIMEOUT: Duration = Duration::from_secs(20);

/// The years 2026 to 2049, in milliseconds since 1970. The appliance's `set-clock` script has the same limits.
const PLAUSIBLE_MS: Range<u64> = 1_767_225_600_000..2_524_608_000_000;

/// Whether a clock may be set to `time`.
pub fn is_plausible(time: Timestamp) -> bool {
    PLAUSIBLE_MS.contains(&time.millis())
}

/// The source of a node's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClockSource {
    /// A time server.
    TimeServer,
    /// An admin set the clock since the last boot, or the leader set it from another node.
    Admin,
    /// A hardware clock, or a service other than systemd-timesyncd.
    System,
    /// The clock has not been set since the last boot.
    NotSet,
    /// The computer that runs this virtual Pi.
    Virtual,
    /// The source is not known.
    #[default]
    Unknown,
}

/// The result of setting a node's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClockOutcome {
    /// The clock was set.
    Set,
    /// The clock was already set. This occurs only when the leader tries to set a clock automatically.
    AlreadySet,
    /// The node has a time server, so its clock was not changed.
    Synchronised,
    /// The node is a virtual Pi, which never changes its computer's clock.
    Virtual,
    /// The node is not responding.
    Unreachable,
    /// The node's system lacks the service that sets the clock.
    Unsupported,
    /// The service failed or did not respond.
    #[default]
    Failed,
}

impl ClockOutcome {
    /// Whether the clock may still be wrong.
    pub const fn is_problem(self) -> bool {
        matches!(self, Self::Unreachable | Self::Unsupported | Self::Failed)
    }
}

/// A node's wall-clock time and uptime, read at the same moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The time of day.
    pub time: Timestamp,
    /// The time since the machine booted, in milliseconds.
    pub uptime_ms: u64,
    /// The source of `time`.
    #[serde(default)]
    pub source: ClockSource,
}

impl Versioned for ClockReading {
    const NAME: &'static str = "clock reading";
    const VERSION: u32 = 1;
}

/// The leader's request to set a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockOrder {
    /// The correct time at which the machine booted. The node adds its uptime to get the current time.
    pub booted: Timestamp,
    /// Whether a clock that is already set must be left alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_if_unset: bool,
}

impl Versioned for ClockOrder {
    const NAME: &'static str = "clock order";
    const VERSION: u32 = 1;
}

/// A node's response to a [`ClockOrder`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockResponse {
    /// The result.
    #[serde(default)]
    pub outcome: ClockOutcome,
}

impl Versioned for ClockResponse {
    const NAME: &'static str = "response to a clock order";
    const VERSION: u32 = 1;
}
