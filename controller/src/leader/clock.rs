//! Reads the monotonic clock, the wall clock and the time zone for the decisions in `cluster`.

use std::time::{SystemTime, UNIX_EPOCH};

use api::Timestamp;
use cluster::{Moment, State, leader::lights};
use jiff::{ZonedDateTime, tz::TimeZone};
use tokio::time::Instant;

/// The clocks of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: Instant,
    /// The wall-clock time at which this controller started.
    pub(crate) started: Timestamp,
}

impl Clock {
    /// Starts the monotonic clock.
    pub(crate) fn new() -> Self {
        Self {
            start: Instant::now(),
            started: wall(),
        }
    }

    /// Returns the monotonic time, which decisions are based on.
    pub(crate) fn now(&self) -> Moment {
        Moment::new(self.start.elapsed())
    }

    /// Returns the time for the status lights, including the minute of the day in the bramble's time zone.
    pub(crate) fn lights(&self, state: &State) -> lights::Now {
        let local = self.local(state);
        lights::Now {
            wall: self.wall(),
            minute_of_day: u16::from(local.hour().unsigned_abs()) * 60
                + u16::from(local.minute().unsigned_abs()),
        }
    }

    /// Returns the name of the bramble's time zone, or of this controller's time zone if no user has set one.
    pub(crate) fn zone(&self, state: &State) -> String {
        state.time_zone().map_or_else(|| self.own_zone(), str::to_owned)
    }

    /// Returns the name of this controller's time zone, or UTC if it has none.
    pub(crate) fn own_zone(&self) -> String {
        // jiff follows only one symlink to find the time zone's name, but on a card's read-only root file system,
        // `/etc/localtime` is a chain of two symlinks.
        let linked = || {
            let path = std::env::var_os("TZ").unwrap_or_else(|| "/etc/localtime".into());
            let file = std::fs::canonicalize(path).ok()?;
            Some(file.to_str()?.rsplit_once("/zoneinfo/")?.1.to_owned())
        };
        let name = TimeZone::system().iana_name().map(str::to_owned);
        name.or_else(linked).unwrap_or_else(|| "UTC".to_owned())
    }

    /// Returns the date and time in the bramble's time zone.
    pub(crate) fn local(&self, state: &State) -> ZonedDateTime {
        let configured = state.time_zone().and_then(|name| TimeZone::get(name).ok());
        jiff::Timestamp::now().to_zoned_datetime(configured.unwrap_or_else(TimeZone::system))
    }

    /// Returns the wall-clock time, for display. It may be wrong on a Pi without a network.
    pub(crate) fn wall(&self) -> Timestamp {
        wall()
    }
}

fn wall() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
}
