//! Detects hardware problems from [`Readings`], and describes each one with its fix.
//!
//! This module does no I/O. Each warning has a stable code that programs can rely on, but its text may change at any
//! time.

use std::{fmt, time::Duration};

use api::{
    Message,
    nodes::{light::LightSignal, sensors::Severity},
    problems::ProblemKind,
};

use crate::{Board, CardSpeed, History, Readings, System};

mod card_network;
mod rules;

pub(crate) use rules::size;

/// A hardware problem and its fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The stable, machine-readable code.
    pub code: Code,
    /// The problem, in one sentence.
    pub sentence: Message,
    /// How to fix the problem.
    pub fix: Message,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident $severity:ident $light:expr;)*) => {
        /// The kinds of warning that the hardware can cause. Each has the name of its [`ProblemKind`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code { $($(#[$doc])* $name),* }

        impl Code {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the kind of problem.
            pub const fn kind(self) -> ProblemKind {
                match self { $(Self::$name => ProblemKind::$name),* }
            }

            /// Returns the severity of this kind of warning.
            pub const fn severity(self) -> Severity {
                match self { $(Self::$name => Severity::$severity),* }
            }

            /// Returns the signal for the status light, or `None` if the light does not show this warning.
            pub const fn light(self) -> Option<LightSignal> {
                match self { $(Self::$name => $light),* }
            }
        }
    };
}

codes! {
    /// The voltage is too low.
    PowerLow Serious Some(LightSignal::WarningPower);
    /// The voltage was too low.
    PowerDipped Warning Some(LightSignal::WarningPower);
    /// The processor is hot enough for the firmware to throttle it.
    TooHot Serious Some(LightSignal::WarningHeat);
    /// The processor is close to its thermal limit.
    Hot Warning Some(LightSignal::WarningHeat);
    /// The processor is running below full speed.
    Slowed Notice None;
    /// The data file system is read-only.
    CardReadOnly Serious Some(LightSignal::WarningCard);
    /// The root file system has unexpectedly become read-only.
    RootReadOnly Serious Some(LightSignal::WarningCard);
    /// The file system has recorded errors.
    CardErrors Serious Some(LightSignal::WarningCard);
    /// No space is left.
    DiskFull Serious Some(LightSignal::WarningCard);
    /// Hardly any space is left.
    DiskNearlyFull Warning Some(LightSignal::WarningCard);
    /// The card is worn out.
    CardWorn Warning Some(LightSignal::WarningCard);
    /// The card is slow.
    CardSlow Notice None;
    /// The write rate will wear out the card quickly.
    CardBusy Notice None;
    /// Hardly any memory is left.
    MemoryLow Warning None;
    /// Programs are often stalled waiting for memory.
    MemoryPressure Warning None;
    /// The load average is too high for the number of cores.
    Overloaded Notice None;
    /// Memory limits are not enforced.
    MemoryLimitsOff Warning None;
    /// The Ethernet link is running at 10 Mbit/s or less.
    NetworkSlow Warning None;
    /// The Wi-Fi signal is weak.
    WifiWeak Notice None;
    /// This machine is an access point, which supports only a few devices.
    AccessPointLimit Notice None;
    /// The access point is full or nearly full.
    AccessPointFull Warning None;
    /// Another device is using this machine's fixed address.
    AddressInUse Warning None;
    /// The time of day is not known.
    ClockNotSet Notice None;
    /// Memory pages are larger than 4 KiB, which some programs do not support.
    LargePages Notice None;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind().as_str())
    }
}

/// The problem, followed by the fix.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sentence, self.fix)
    }
}

/// The inputs to the warning rules, other than the current readings.
#[derive(Clone, Copy, Debug)]
pub struct WarningContext<'a> {
    /// The board.
    pub board: &'a Board,
    /// The operating system.
    pub system: &'a System,
    /// Past undervoltage and throttling events.
    pub history: &'a History,
    /// The card's speed, if it has been measured.
    pub card_speed: Option<&'a CardSpeed>,
    /// The current time, on the same clock as `history`.
    pub now: Duration,
}

/// Returns the machine's warnings, most severe first.
pub fn warnings(readings: &Readings, context: &WarningContext<'_>) -> Vec<Warning> {
    let mut found: Vec<Warning> = rules::ALL
        .iter()
        .filter_map(|rule| {
            let (code, sentence, fix) = rule(readings, context)?;
            Some(Warning { code, sentence, fix })
        })
        .collect();
    found.sort_by_key(|warning| (std::cmp::Reverse(warning.code.severity()), warning.code));
    found
}
