//! The hardware side of the self-test. [`probes`] gather [`Facts`], and [`report`] turns them into verdicts.
//!
//! The report may be published. It is therefore built only from the fields named in `verdicts`, never from whole files
//! or settings, and error text from other programs is filtered through [`RedactedText`].
//!
//! `agent::doctor` runs the tests in order, and also tests Docker and the other nodes.

pub mod probes;
#[cfg(test)]
mod tests;
mod verdicts;

use std::{fmt, fs, net::Ipv4Addr, path::Path, time::Duration};

use api::{
    Memory, Timestamp,
    nodes::{
        bootloader::{self, Bootloader},
        sensors::Sensors,
    },
};

use crate::{Board, CardSpeed, History, Readings, System, files};
pub use verdicts::{gateway_blocked, report};

/// The measurements from a self-test.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The node's name.
    pub node: String,
    /// The version of this program.
    pub version: String,
    /// The time of the test.
    pub time: Timestamp,
    /// The model that a virtual Pi imitates. If set, the host's hardware is not evaluated.
    pub virtual_board: Option<String>,
    /// The state of the machine.
    pub machine: Machine,
    /// How long all cores were kept busy to test the power supply.
    pub stressed_for: Option<Duration>,
    /// The result of writing to the card.
    pub card: CardTest,
    /// Whether this node is the leader.
    pub is_leader: bool,
    /// The other nodes.
    pub peers: Vec<PeerTest>,
    /// The result of starting containers, or `None` if the node does not use Docker.
    pub docker: Option<DockerTest>,
    /// The result of calling a function, or `None` if no container ran.
    pub calls: Option<Result<CallTimes, RedactedText>>,
    /// Whether a container could connect to the gateway, or `None` if that was not tested.
    pub reaches_gateway: Option<bool>,
    /// The state of the status lights.
    pub light: LightTest,
    /// The errors in the node's settings.
    pub settings_problems: Vec<RedactedText>,
}

/// The facts that the kernel provides without a test.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The board.
    pub board: Board,
    /// The bootloader, on boards that store their own.
    pub bootloader: Option<Bootloader>,
    /// The operating system.
    pub system: System,
    /// The kernel's release.
    pub kernel: String,
    /// The version of the system image, from `bramble.system=` on the kernel's command line.
    pub system_version: Option<String>,
    /// The A/B system slot (partition) that holds the root file system.
    pub system_slot: Option<&'static str>,
    /// The sensors.
    pub readings: Readings,
    /// Earlier problems with the power supply.
    pub history: History,
    /// The current time, measured from the same origin as the times in `history`.
    pub now: Duration,
    /// The hardware watchdog, if there is one.
    pub watchdog: Option<Watchdog>,
}

impl Machine {
    /// Reads the machine's state from the files below `root`. `disk` is the node's directory, and `earlier` is the
    /// running node's last sensor report.
    pub fn read(root: &Path, disk: &Path, earlier: &Sensors) -> Self {
        let readings = crate::sensors::read(root, disk);
        let (mut history, now) = History::resume(earlier);
        history.record(readings.power, now);
        let command_line = files::text(&root.join("proc/cmdline")).unwrap_or_default();
        let value = |key: &str| {
            let mut arguments = command_line.split_whitespace();
            arguments.find_map(|argument| argument.strip_prefix(key))
        };
        let system_version = value("bramble.system=").map(str::to_owned);
        let system_slot = match value("root=").and_then(|root| root.rsplit('-').next()) {
            Some("02") => Some("a"),
            Some("03") => Some("b"),
            _ => None,
        };
        let read = |path| fs::read(root.join(path)).unwrap_or_default();
        Self {
            board: crate::board::read(root),
            bootloader: Bootloader::parse(
                &read(bootloader::COMPATIBLE_FILE),
                &read(bootloader::TIMESTAMP_FILE),
            ),
            system: System::read(root),
            kernel: files::text(&root.join("proc/sys/kernel/osrelease"))
                .unwrap_or_else(|| rustix::system::uname().release().to_string_lossy().into_owned()),
            system_slot: system_slot.filter(|_| system_version.is_some()),
            system_version,
            readings,
            history,
            now,
            watchdog: Watchdog::read(root),
        }
    }

    /// Returns whether this is a Raspberry Pi.
    pub fn is_pi(&self) -> bool {
        self.board.processor.is_some()
    }

    /// Returns whether the board can detect undervoltage.
    pub fn measures_voltage(&self) -> bool {
        let power = self.readings.power;
        self.board.measures_voltage() && (power.alarm.is_some() || power.throttled.is_some())
    }

    /// Returns whether a load test is both useful and safe. The test could crash a Pi whose power supply is known to be
    /// weak.
    pub fn may_be_stressed(&self) -> bool {
        let dips = self.history.low_power;
        let has_dipped = dips.ago(self.now).is_some() || dips.only_before();
        let is_cool = self.readings.temperature_c.is_none_or(|celsius| celsius < 80.0);
        self.measures_voltage() && !has_dipped && is_cool
    }
}

/// A hardware watchdog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watchdog {
    /// The name that the driver reports.
    pub name: String,
    /// Whether the watchdog is armed, or `None` if the kernel does not report that.
    pub armed: Option<bool>,
    /// The time after which the watchdog resets a hung machine, in seconds.
    pub timeout_s: Option<u32>,
}

impl Watchdog {
    /// Reads the watchdog's details from sysfs, preferring an armed watchdog if there are several. The device file is
    /// never opened, because that would arm the watchdog.
    fn read(root: &Path) -> Option<Self> {
        let all = files::entries(&root.join("sys/class/watchdog")).into_iter();
        let all = all.map(|(device, path)| Self {
            name: files::text(&path.join("identity")).unwrap_or(device),
            armed: files::text(&path.join("state")).map(|state| state == "active"),
            timeout_s: files::number(&path.join("timeout")),
        });
        all.max_by_key(|watchdog| watchdog.armed)
    }
}

/// The result of writing to the card and reading the data back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CardTest {
    /// Nothing was written, because the card is read-only or nearly full, or the Pi is virtual.
    Skipped,
    /// The data was read back unchanged.
    Intact {
        /// The time to write and sync [`probes::CARD_TEST_MIB`].
        took: Duration,
        /// The latency of small writes.
        speed: CardSpeed,
        /// The sustained rate of small synced writes.
        writes_per_s: u32,
    },
    /// Different data was read back.
    Corrupted,
    /// Writing or reading failed.
    Failed(RedactedText),
    /// The card did not finish within this time.
    TimedOut(Duration),
}

/// The result of contacting another node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerTest {
    /// The peer's name.
    pub name: String,
    /// Whether the peer is the leader.
    pub is_leader: bool,
    /// The shortest round-trip time, or `None` if the peer did not respond.
    pub round_trip: Option<Duration>,
    /// How far this node's clock is ahead of the other node's, in milliseconds. Negative if it is behind.
    pub ahead_ms: Option<i64>,
}

/// The result of starting containers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DockerTest {
    /// Docker did not respond.
    Unreachable(RedactedText),
    /// The test did not finish within this time.
    TimedOut(Duration),
    /// Docker responded, but the container did not run.
    Failed {
        /// Docker's version.
        version: String,
        /// The cause.
        error: RedactedText,
    },
    /// A container ran.
    Ran {
        /// Docker's version.
        version: String,
        /// The time from creating the container to its exit.
        took: Duration,
        /// The result of exceeding a memory limit in a second container.
        limit: LimitTest,
    },
}

/// The median response times of a small Python function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallTimes {
    /// The time from starting the function in a running container to its first response.
    pub cold_start_us: u32,
    /// The time for each further call.
    pub warm_call_us: u32,
}

/// The memory limit that a test container exceeds.
pub const TEST_LIMIT: Memory = Memory::from_mib(32);

/// The result of allocating twice [`TEST_LIMIT`] in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitTest {
    /// The kernel killed the program.
    Enforced,
    /// The program got the memory, or Docker reports that the kernel cannot limit it.
    Ignored,
    /// The machine has too little free memory for the test.
    Skipped,
    /// The container did not run as expected.
    Failed(RedactedText),
}

/// The state of the status lights during the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LightTest {
    /// The lights could not be tested, because a running node controls them and the test ran in a separate process.
    InUse,
    /// The lights were set to blink.
    Blinked {
        /// Each light's name from the settings, such as `onboard`, and an error if that light does not work.
        lamps: Vec<(String, Option<RedactedText>)>,
        /// Whether the user saw the lights blink, or `None` until the user answers.
        seen: Option<bool>,
    },
}

/// Error text from another program or the system, made safe to publish.
///
/// Docker's errors can quote its address, a proxy's URL or an environment variable, so words that look like any of these
/// are removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedactedText(String);

impl RedactedText {
    /// The maximum length, in characters.
    const MAX_CHARS: usize = 300;

    /// Redacts and truncates `text`.
    pub fn new(text: &str) -> Self {
        let is_private = |word: &str| {
            let is_address = word.split(|c: char| !c.is_ascii_digit() && c != '.').any(|part| {
                let part = part.trim_matches('.');
                part.parse::<Ipv4Addr>().is_ok()
            });
            let bare = word.trim_matches(['"', '`', ',', ':', ';', '(', ')']);
            let is_light = ["led:", "gpio:", "rgb:"]
                .iter()
                .any(|kind| bare.starts_with(kind));
            let has_port_or_password = word.trim_end_matches(':').contains(':') && !is_light;
            is_address || has_port_or_password || word.contains('@') || (word.contains('=') && bare != "=")
        };
        let words = text.split_whitespace();
        let words: Vec<_> = words
            .map(|word| if is_private(word) { "[removed]" } else { word })
            .collect();
        let text = words.join(" ");
        let chars = text.trim_end_matches('.').chars().filter(|c| !c.is_control());
        Self(chars.take(Self::MAX_CHARS).collect())
    }
}

impl fmt::Display for RedactedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
