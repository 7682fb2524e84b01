//! Checks whether the time of day is known. Most Pis have no clock that runs without power.

use std::{
    path::Path,
    time::{Duration, SystemTime},
};

use api::clocks::ClockSource;

use crate::files;

/// The reliability of the clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Clock {
    /// Apparently set by a time server, an admin or a battery-backed clock.
    Set,
    /// Restored from the last shutdown. Events are in the right order, but the time is wrong.
    Restored,
    /// The clock was never set, so its time is obviously wrong.
    #[default]
    NotSet,
}

/// The start of 2026 in UTC. Earlier times predate this program, so they must be wrong.
const EARLIEST: Duration = Duration::from_secs(1_767_225_600);

impl Clock {
    pub(super) fn read(root: &Path, wall: SystemTime) -> Self {
        match clock_source(root, wall) {
            ClockSource::NotSet if is_plausible(wall) => Self::Restored,
            ClockSource::NotSet => Self::NotSet,
            _ => Self::Set,
        }
    }
}

fn is_plausible(wall: SystemTime) -> bool {
    wall.duration_since(SystemTime::UNIX_EPOCH)
        .is_ok_and(|since| since >= EARLIEST)
}

/// Returns what set the clock of the machine whose files are below `root`. `wall` is that machine's wall-clock time.
pub fn clock_source(root: &Path, wall: SystemTime) -> ClockSource {
    let service = root.join("run/systemd/timesync");
    // A hardware clock that also lost power restarts at 1970.
    let has_clock = files::number::<u64>(&root.join("sys/class/rtc/rtc0/since_epoch"))
        .is_some_and(|seconds| seconds >= EARLIEST.as_secs());
    if !is_plausible(wall) {
        ClockSource::NotSet
    } else if service.join("synchronized").exists() {
        ClockSource::TimeServer
    } else if root.join("run/bramble-clock/set").exists() {
        ClockSource::Admin
    } else if !service.exists() || has_clock {
        ClockSource::System
    } else {
        ClockSource::NotSet
    }
}

/// Returns the time since the machine booted, to a hundredth of a second. Setting the clock does not affect it.
pub fn uptime(root: &Path) -> Option<Duration> {
    Duration::try_from_secs_f64(files::number(&root.join("proc/uptime"))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn clock_is_trusted_after_time_sync_or_with_a_valid_rtc() {
        let today = SystemTime::UNIX_EPOCH + EARLIEST * 2;
        let waiting = tree(&[("run/systemd/timesync/x", "")]);
        let synced = tree(&[("run/systemd/timesync/synchronized", "")]);
        let with_clock = |seconds: &str| {
            tree(&[
                ("run/systemd/timesync/x", ""),
                ("sys/class/rtc/rtc0/since_epoch", seconds),
            ])
        };
        assert_eq!(Clock::read(waiting.path(), today), Clock::Restored);
        assert_eq!(Clock::read(synced.path(), today), Clock::Set);
        assert_eq!(Clock::read(with_clock("1800000000\n").path(), today), Clock::Set);
        assert_eq!(Clock::read(with_clock("4711\n").path(), today), Clock::Restored);
        assert_eq!(Clock::read(tree(&[]).path(), today), Clock::Set);
    }

    #[test]
    fn time_server_takes_precedence_over_a_manually_set_clock() {
        let today = SystemTime::UNIX_EPOCH + EARLIEST * 2;
        for (timesyncd, source) in [
            ("run/systemd/timesync/x", ClockSource::Admin),
            ("run/systemd/timesync/synchronized", ClockSource::TimeServer),
        ] {
            let root = tree(&[(timesyncd, ""), ("run/bramble-clock/set", "")]);
            assert_eq!(clock_source(root.path(), today), source);
            assert_eq!(Clock::read(root.path(), today), Clock::Set);
        }
    }

    #[test]
    fn year_1970_is_rejected_even_after_time_sync() {
        let synced = tree(&[("run/systemd/timesync/synchronized", "")]);
        assert_eq!(Clock::read(synced.path(), SystemTime::UNIX_EPOCH), Clock::NotSet);
    }
}
