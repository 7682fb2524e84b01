//! The self-test of a node: its report, and the requests with which a controller runs it.
//!
//! Reports are attached to public bug reports, so they have no field for addresses, serial numbers or settings.
//!
//! The checks themselves are in `hardware::doctor` and `agent::doctor`.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, Timestamp, encoding::versioned::Versioned, i18n, message};

/// The path on the node-to-node port at which a controller sends an [`Order`] and receives a [`Report`].
pub const SELF_TEST_PATH: &str = "/v1/self-test";

/// The path on the node-to-node port at which any other node can fetch a [`ClockReading`].
pub const CLOCK_READING_PATH: &str = "/v1/self-test/clock";

/// A controller's request to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Run the self-test.
    Run,
    /// Return the latest report.
    Latest,
    /// Add the user's answer about the status light to the latest report.
    Light(LightAnswer),
}

impl Versioned for Order {
    const NAME: &'static str = "self-test request";
    const VERSION: u32 = 1;
}

/// The user's answer to whether the status light blinked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LightAnswer {
    /// Whether the user saw the light blink.
    pub blinked: bool,
}

/// The time on a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The time at which the node responded.
    pub now: Timestamp,
}

impl Versioned for ClockReading {
    const NAME: &'static str = "clock reading";
    const VERSION: u32 = 1;
}

/// The results of a node's self-test. It contains no secrets, network addresses or serial numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "SelfTestReport")]
pub struct Report {
    /// The node's name.
    pub node: String,
    /// The time of the test on the node's clock, in RFC 3339 format.
    pub time: String,
    /// The version of Bramble that ran the test.
    pub version: String,
    /// The board's model name.
    pub board: String,
    /// The board's revision code in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// The operating system.
    pub os: String,
    /// The kernel's release and architecture.
    pub kernel: String,
    /// The version of the system image, on cards with two system slots (A/B partitions).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system_version: Option<String>,
    /// The running system slot: `a` or `b`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system_slot: Option<String>,
    /// The version of Docker Engine, if it responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub docker_version: Option<String>,
    /// The time from starting a Python function in a running container to its first response, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cold_start_us: Option<u32>,
    /// The time for each further call to that function, without the gateway, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_call_us: Option<u32>,
    /// The number of small synced writes that the card manages per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card_writes_per_s: Option<u32>,
    /// One result for each part of the node.
    pub checks: Vec<Check>,
    /// Whether the test blinked the status light and is still waiting for the user to say whether they saw it.
    pub light_unconfirmed: bool,
}

impl Versioned for Report {
    const NAME: &'static str = "self-test report";
    const VERSION: u32 = 1;
}

/// The result of testing one part of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SelfTestCheck")]
pub struct Check {
    /// The part that was tested.
    pub part: Part,
    /// The verdict.
    #[serde(default)]
    pub verdict: Verdict,
    /// The measurements, and any problems found.
    #[serde(flatten, with = "i18n::measured")]
    #[schemars(!flatten, with = "Message")]
    pub measured: Message,
    /// How to fix the problems. Omitted if there are none.
    #[serde(flatten, with = "i18n::fix::or_empty")]
    #[schemars(!flatten, with = "Message", default, skip_serializing_if = "str::is_empty")]
    pub fix: Message,
}

/// A part of a node that the self-test covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SelfTestPart")]
pub enum Part {
    /// The model, temperature, memory and load.
    Board,
    /// The power supply.
    Power,
    /// The card or disk that holds the node's data.
    Card,
    /// The network links, and the connections to other nodes.
    Network,
    /// The clock.
    Clock,
    /// Docker Engine.
    Docker,
    /// The memory limits of containers.
    MemoryLimits,
    /// The status light.
    Light,
    /// The hardware watchdog.
    Watchdog,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Board => "Board",
            Self::Power => "Power",
            Self::Card => "Card",
            Self::Network => "Network",
            Self::Clock => "Clock",
            Self::Docker => "Docker",
            Self::MemoryLimits => "Memory limits",
            Self::Light => "Status light",
            Self::Watchdog => "Watchdog",
        })
    }
}

/// The verdict of a check, from best to worst. An unknown verdict is treated as `warning`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SelfTestVerdict")]
pub enum Verdict {
    /// This part is missing or cannot be tested on this node.
    NotApplicable,
    /// No problem was found.
    Passed,
    /// The part works, but needs attention.
    #[default]
    Warning,
    /// The part does not work.
    Failed,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::NotApplicable => "not applicable",
            Self::Passed => "passed",
            Self::Warning => "warning",
            Self::Failed => "FAILED",
        })
    }
}

impl Report {
    /// Returns the number of checks with this verdict.
    pub fn count(&self, verdict: Verdict) -> usize {
        self.checks
            .iter()
            .filter(|check| check.verdict == verdict)
            .count()
    }

    /// Summarises the results in one sentence.
    pub fn summary(&self) -> Message {
        let node = &self.node;
        match (self.count(Verdict::Failed), self.count(Verdict::Warning)) {
            (0, 0) => message!("doctor.passed", "{node} passed its self-test.", node),
            (0, count) => message!(
                "doctor.passed-with-warnings",
                [
                    "{node} passed its self-test with one warning.",
                    "{node} passed its self-test with {count} warnings."
                ],
                node,
                count
            ),
            (count, _) => message!(
                "doctor.failed",
                [
                    "{node} failed one check of its self-test.",
                    "{node} failed {count} checks of its self-test."
                ],
                node,
                count
            ),
        }
    }
}

/// The report as plain English text, ending with a line break.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Bramble self-test of {}\n", self.node)?;
        for (title, value) in [
            ("Time", Some(&self.time)),
            ("Bramble", Some(&self.version)),
            ("Model", Some(&self.board)),
            ("Revision", self.revision.as_ref()),
            ("OS", Some(&self.os)),
            ("Kernel", Some(&self.kernel)),
            ("System image", self.system_version.as_ref()),
            ("System slot", self.system_slot.as_ref()),
            ("Docker Engine", self.docker_version.as_ref()),
        ] {
            if let Some(value) = value {
                writeln!(f, "{title:15}{value}")?;
            }
        }
        for check in &self.checks {
            writeln!(f, "\n{:15}{}\n  {}", check.part, check.verdict, check.measured)?;
            if !check.fix.is_empty() {
                writeln!(f, "  Fix: {}", check.fix)?;
            }
        }
        writeln!(f, "\n{}", self.summary())
    }
}
