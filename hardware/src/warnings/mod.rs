//! Detects hardware problems, and describes each one with its fix.
//!
//! Pure: turns [`Readings`], the other known facts and the time into a list. Each warning has a code that never
//! changes, for programs to rely on; the sentences may be reworded at any time.

use std::{fmt, time::Duration};

use api::{
    Message,
    nodes::{
        light::LightSignal,
        sensors::{CARD_READ_ONLY, Severity},
    },
};

use crate::{Board, CardSpeed, History, Readings, System};

mod card_network;
mod rules;

pub(crate) use rules::size;

/// A problem of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Identifies it, for programs.
    pub code: Code,
    /// The problem, in one sentence.
    pub sentence: Message,
    /// The fix.
    pub cure: Message,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident $code:tt $severity:ident $light:expr;)*) => {
        /// Identifies the kind of a warning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code { $($(#[$doc])* $name),* }

        impl Code {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The code as a word that never changes.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $code),* }
            }

            /// Its severity.
            pub const fn severity(self) -> Severity {
                match self { $(Self::$name => Severity::$severity),* }
            }

            /// The light signal for it; `None` for problems that need not be seen from afar.
            pub const fn light(self) -> Option<LightSignal> {
                match self { $(Self::$name => $light),* }
            }
        }
    };
}

codes! {
    /// The voltage is too low.
    PowerLow "power-low" Serious Some(LightSignal::WarningPower);
    /// The voltage was too low.
    PowerDipped "power-dipped" Warning Some(LightSignal::WarningPower);
    /// So hot that the firmware slows everything.
    TooHot "too-hot" Serious Some(LightSignal::WarningHeat);
    /// Hot.
    Hot "hot" Warning Some(LightSignal::WarningHeat);
    /// Slower than it could be.
    Slowed "slowed" Notice None;
    /// No file can be written.
    ReadOnly CARD_READ_ONLY Serious Some(LightSignal::WarningCard);
    /// No file of the system can be written, though it should.
    RootReadOnly "root-read-only" Serious Some(LightSignal::WarningCard);
    /// The file system met errors.
    CardErrors "card-errors" Serious Some(LightSignal::WarningCard);
    /// No space is left.
    DiskFull "disk-full" Serious Some(LightSignal::WarningCard);
    /// Hardly any space is left.
    DiskNearlyFull "disk-nearly-full" Warning Some(LightSignal::WarningCard);
    /// The card is worn out.
    CardWorn "card-worn" Warning Some(LightSignal::WarningCard);
    /// The card is slow.
    CardSlow "card-slow" Notice None;
    /// More is written to the card than it can bear for long.
    CardBusy "card-busy" Notice None;
    /// Hardly any memory is left.
    MemoryLow "memory-low" Warning None;
    /// Programs wait for memory.
    MemoryPressure "memory-pressure" Warning None;
    /// There is more to do than the cores can.
    Overloaded "overloaded" Notice None;
    /// Memory limits are not kept.
    MemoryLimitsOff "memory-limits-off" Warning None;
    /// The cable carries little.
    NetworkSlow "network-slow" Warning None;
    /// The signal is weak.
    WifiWeak "wifi-weak" Notice None;
    /// This machine is an access point, which supports only a few devices.
    AccessPointLimit "access-point-limit" Notice None;
    /// The access point is full or nearly full.
    AccessPointFull "access-point-full" Warning None;
    /// Another device is using this machine's fixed address.
    AddressInUse "address-in-use" Warning None;
    /// The time of day is not known.
    ClockNotSet "clock-not-set" Notice None;
    /// Memory pages that some programs cannot do with.
    LargePages "large-pages" Notice None;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The problem, followed by the fix.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sentence, self.cure)
    }
}

/// The known facts about a machine besides its readings.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The board.
    pub board: &'a Board,
    /// The system that runs on it.
    pub system: &'a System,
    /// The past problems.
    pub history: &'a History,
    /// The speed of its card, once it was measured.
    pub card_speed: Option<&'a CardSpeed>,
    /// The time, of the same origin as the history's.
    pub now: Duration,
}

/// The machine's problems, the worst first.
pub fn warnings(readings: &Readings, known: &Known<'_>) -> Vec<Warning> {
    let mut found: Vec<Warning> = rules::ALL
        .iter()
        .filter_map(|rule| {
            let (code, sentence, cure) = rule(readings, known)?;
            Some(Warning { code, sentence, cure })
        })
        .collect();
    found.sort_by_key(|warning| (std::cmp::Reverse(warning.code.severity()), warning.code));
    found
}
