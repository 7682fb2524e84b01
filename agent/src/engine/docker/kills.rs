//! Finds out whether the kernel killed a container at its own limit, or because the node was full.
//!
//! Docker's `OOMKilled` cannot tell: with cgroup v2 it is set for both, and with v1 it is missing if the whole machine
//! ran out. The container's own counters have gone with its control group. This module therefore follows those of the
//! machine and of the group that holds the containers, and looks at how they changed around the last kill.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs::{self, File},
    io::{self, Read as _},
    os::fd::AsRawFd as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::event::{EventfdFlags, eventfd};

use super::{
    cgroups::Cgroups,
    usage::{entry, read_text},
};
use crate::engine::Exhausted;

/// The exit code of a program that was killed with SIGKILL.
pub(super) const KILLED: i64 = 137;

/// The shortest time between two stored readings.
const SPACING: Duration = Duration::from_secs(1);

/// The counters that explain a kill rise up to this long before it.
const LEAD: Duration = Duration::from_secs(3);

/// Docker reports an exit within this time of the kill, even on a Pi that is short of memory.
const EXIT_DELAY: Duration = Duration::from_secs(60);

/// With cgroup v1, a group without a limit shows one of at least this many bytes.
const UNLIMITED: u64 = 1 << 42;

/// What Docker knows about an exit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Signs {
    pub(super) code: i64,
    /// Docker's `OOMKilled`, which may stem from any earlier process in the container.
    pub(super) is_flagged: bool,
    /// Whether the watchdog has exited because its function got SIGKILL.
    pub(super) lost_function: bool,
}

impl Signs {
    /// Whether a lack of memory could have caused the exit.
    pub(super) fn are_suspect(self) -> bool {
        self.code == KILLED || self.is_flagged || self.lost_function
    }
}

/// Totals of the kernel's events, or their increase over some time.
#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    /// The processes that were killed anywhere on the machine.
    kills: u64,
    /// How often the whole machine had to free memory at once, as it does before it kills.
    stalls: u64,
    /// The number of times that the containers' parent group reached its limit. Only a simulated Pi has one.
    cap_hits: u64,
    /// With cgroup v2, the processes that were killed in that group.
    inner_kills: u64,
    /// With cgroup v2, how often the containers in that group ran out at their own limits.
    limit_hits: u64,
}

impl Counters {
    fn since(self, earlier: Self) -> Self {
        Self {
            kills: self.kills.saturating_sub(earlier.kills),
            stalls: self.stalls.saturating_sub(earlier.stalls),
            cap_hits: self.cap_hits.saturating_sub(earlier.cap_hits),
            inner_kills: self.inner_kills.saturating_sub(earlier.inner_kills),
            limit_hits: self.limit_hits.saturating_sub(earlier.limit_hits),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    V2,
    V1,
    /// The group that holds the containers has a limit, and its events cannot be counted.
    V1WithHiddenCap,
}

/// Explains the kills in `change`. If they had different causes, it is unknown which of them hit the container.
fn explain(change: Counters, version: Version, is_flagged: bool) -> Exhausted {
    match version {
        Version::V2 if change.inner_kills == 0 && change.stalls + change.cap_hits > 0 => Exhausted::Unknown,
        Version::V2 if change.limit_hits >= change.inner_kills => Exhausted::Limit,
        Version::V2 if change.limit_hits == 0 => Exhausted::Node,
        Version::V2 | Version::V1WithHiddenCap => Exhausted::Unknown,
        Version::V1 if change.cap_hits >= change.kills => Exhausted::Node,
        Version::V1 if change.cap_hits > 0 => Exhausted::Unknown,
        Version::V1 if is_flagged || change.stalls == 0 => Exhausted::Limit,
        Version::V1 => Exhausted::Node,
    }
}

/// Counts how often a cgroup v1 group has run out. The kernel only signals that, and keeps no total.
#[derive(Debug)]
struct CapWatch {
    signals: Option<File>,
    hits: u64,
    is_capped: bool,
}

impl CapWatch {
    fn new(group: &Path) -> Self {
        let subscribe = || -> io::Result<File> {
            let signals = File::from(eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?);
            let control = File::open(group.join("memory.oom_control"))?;
            let request = format!("{} {}", signals.as_raw_fd(), control.as_raw_fd());
            fs::write(group.join("cgroup.event_control"), request)?;
            Ok(signals)
        };
        let limit = entry(
            &read_text(&group.join("memory.stat")),
            "hierarchical_memory_limit",
        );
        Self {
            signals: subscribe().ok(),
            hits: 0,
            is_capped: limit.is_some_and(|limit| limit < UNLIMITED),
        }
    }

    fn hits(&mut self) -> u64 {
        let mut count = [0; 8];
        if let Some(signals) = &mut self.signals
            && signals.read_exact(&mut count).is_ok()
        {
            self.hits += u64::from_ne_bytes(count);
        }
        self.hits
    }
}

#[derive(Debug, Default)]
struct Log {
    readings: VecDeque<(Instant, Counters)>,
    caps: BTreeMap<PathBuf, CapWatch>,
}

impl Log {
    fn read(&mut self, cgroups: &Cgroups) -> (Counters, Version) {
        let machine = read_text(&cgroups.vmstat);
        let stalls = machine.lines().filter(|line| line.starts_with("allocstall"));
        let mut counters = Counters {
            kills: entry(&machine, "oom_kill").unwrap_or(0),
            stalls: stalls
                .filter_map(|line| line.split_once(' ')?.1.parse::<u64>().ok())
                .sum(),
            ..Counters::default()
        };
        let parents: BTreeSet<_> = cgroups
            .names("container")
            .filter_map(|name| Some(name.rsplit_once('/')?.0.to_owned()))
            .collect();
        if cgroups.root.join("cgroup.controllers").exists() {
            for group in parents.iter().map(|name| cgroups.root.join(name)) {
                let [all, own] =
                    ["memory.events", "memory.events.local"].map(|file| read_text(&group.join(file)));
                let [hits, cap_hits] = [&all, &own].map(|events| entry(events, "oom").unwrap_or(0));
                counters.inner_kills += entry(&all, "oom_kill").unwrap_or(0);
                counters.limit_hits += hits.saturating_sub(cap_hits);
                counters.cap_hits += cap_hits;
            }
            return (counters, Version::V2);
        }
        let mut version = Version::V1;
        let groups = parents.iter().map(|name| cgroups.root.join("memory").join(name));
        for group in groups.filter(|group| group.exists()) {
            let watch = self
                .caps
                .entry(group)
                .or_insert_with_key(|group| CapWatch::new(group));
            counters.cap_hits += watch.hits();
            if watch.is_capped && watch.signals.is_none() {
                version = Version::V1WithHiddenCap;
            }
        }
        (counters, version)
    }

    /// Returns how the counters have changed since shortly before the last kill, if that was recent.
    fn around_last_kill(&self, current: Counters, now: Instant) -> Option<Counters> {
        let readings = &self.readings;
        let last = readings
            .iter()
            .rposition(|(_, read)| read.kills < current.kills)?;
        let noticed = readings.get(last + 1).map_or(now, |(at, _)| *at);
        let earlier = readings.iter().rfind(|(at, _)| *at + LEAD <= readings[last].0);
        (now <= noticed + EXIT_DELAY).then(|| current.since(earlier.unwrap_or(&readings[0]).1))
    }
}

/// The last minutes of the counters.
#[derive(Debug)]
pub(super) struct KillLog {
    cgroups: Cgroups,
    log: Mutex<Log>,
}

impl KillLog {
    pub(super) fn new(cgroups: Cgroups) -> Self {
        Self {
            cgroups,
            log: Mutex::default(),
        }
    }

    /// Reads the counters. The more often that happens, the fewer kills are confused.
    pub(super) fn update(&self, now: Instant) {
        let mut log = self.log.lock();
        if log.readings.back().is_some_and(|(at, _)| now < *at + SPACING) {
            return;
        }
        let (counters, _) = log.read(&self.cgroups);
        log.readings.push_back((now, counters));
        while log.readings.get(2).is_some_and(|(at, _)| *at + EXIT_DELAY < now) {
            log.readings.pop_front();
        }
    }

    /// Returns the memory whose lack has ended a container that has just exited, or `None` if something else did.
    pub(super) fn cause(&self, signs: Signs, now: Instant) -> Option<Exhausted> {
        let mut log = self.log.lock();
        let (current, version) = log.read(&self.cgroups);
        let Some(change) = log.around_last_kill(current, now) else {
            // The kill may have happened before the agent started.
            let was_killed = signs.code == KILLED || signs.lost_function;
            return (signs.is_flagged && was_killed).then_some(Exhausted::Unknown);
        };
        let cause = explain(change, version, signs.is_flagged);
        // Anybody can send SIGKILL, so the code alone counts only where Docker would have had no other sign.
        let is_unnoticed = signs.code == KILLED && version == Version::V1 && change.cap_hits == 0;
        (signs.is_flagged || signs.lost_function || is_unnoticed && cause == Exhausted::Node).then_some(cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLAGGED: Signs = Signs {
        code: KILLED,
        is_flagged: true,
        lost_function: false,
    };
    const UNFLAGGED: Signs = Signs {
        is_flagged: false,
        ..FLAGGED
    };

    struct Machine {
        root: tempfile::TempDir,
        log: KillLog,
        now: Instant,
    }

    impl Machine {
        fn with(files: &[(&str, &str)]) -> Self {
            let root = tempfile::tempdir().unwrap();
            let cgroups = Cgroups {
                vmstat: root.path().join("vmstat"),
                ..Cgroups::new(root.path())
            };
            let mut machine = Self {
                root,
                log: KillLog::new(cgroups),
                now: Instant::now(),
            };
            files.iter().for_each(|(file, text)| machine.write(file, text));
            machine.count(0, 0, [0, 0]);
            machine.wait(10);
            machine
        }

        fn v2() -> Self {
            Self::with(&[("cgroup.controllers", "memory")])
        }

        fn write(&self, file: &str, text: &str) {
            let file = self.root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }

        /// Sets the totals. The last two are the events at the containers' limits and at the limit of their parent.
        fn count(&self, kills: u64, stalls: u64, [limit_hits, cap_hits]: [u64; 2]) {
            let machine = format!("allocstall_dma 0\nallocstall_normal {stalls}\noom_kill {kills}\n");
            let events = format!("max 99\noom {}\noom_kill {kills}\n", limit_hits + cap_hits);
            self.write("vmstat", &machine);
            self.write("system.slice/memory.events", &events);
            self.write("system.slice/memory.events.local", &format!("oom {cap_hits}\n"));
        }

        fn wait(&mut self, seconds: u32) {
            for _ in 0..seconds {
                self.log.update(self.now);
                self.now += Duration::from_secs(1);
            }
        }

        fn cause(&self, signs: Signs) -> Option<Exhausted> {
            self.log.cause(signs, self.now)
        }
    }

    #[test]
    fn with_cgroup_v2_the_parent_group_tells_a_full_pi_from_a_limit() {
        for (kills, stalls, hits, expected) in [
            (1, 0, [1, 0], Exhausted::Limit),
            (1, 40, [1, 0], Exhausted::Limit),
            (1, 40, [0, 0], Exhausted::Node),
            (1, 0, [0, 1], Exhausted::Node),
            (2, 40, [1, 0], Exhausted::Unknown),
        ] {
            let machine = Machine::v2();
            machine.count(kills, stalls, hits);
            assert_eq!(
                machine.cause(FLAGGED),
                Some(expected),
                "{kills} {stalls} {hits:?}"
            );
            assert_eq!(machine.cause(UNFLAGGED), None, "another container was killed");
        }
    }

    #[test]
    fn with_cgroup_v1_a_kill_on_a_full_machine_has_no_flag() {
        let lost_function = Signs {
            code: 1,
            lost_function: true,
            ..UNFLAGGED
        };
        for (stalls, signs, expected) in [
            (0, FLAGGED, Some(Exhausted::Limit)),
            (0, lost_function, Some(Exhausted::Limit)),
            (0, UNFLAGGED, None),
            (40, FLAGGED, Some(Exhausted::Limit)),
            (40, lost_function, Some(Exhausted::Node)),
            (40, UNFLAGGED, Some(Exhausted::Node)),
        ] {
            let machine = Machine::with(&[]);
            machine.count(1, stalls, [0, 0]);
            assert_eq!(machine.cause(signs), expected, "{stalls} {signs:?}");
        }
    }

    #[test]
    fn with_cgroup_v1_the_limit_of_the_parent_group_is_the_pi_s() {
        let change = Counters {
            kills: 1,
            cap_hits: 1,
            ..Counters::default()
        };
        assert_eq!(explain(change, Version::V1, true), Exhausted::Node);

        let stats = (
            "memory/docker/memory.stat",
            "hierarchical_memory_limit 536870912\n",
        );
        let unwatched = Machine::with(&[stats]);
        unwatched.count(1, 0, [0, 0]);
        assert_eq!(unwatched.cause(FLAGGED), Some(Exhausted::Unknown));
    }

    #[test]
    fn each_kill_is_judged_by_the_counters_of_its_own_time() {
        let mut machine = Machine::v2();
        // A reading falls between the hit and its kill, and Docker is slow to report the exit.
        machine.count(0, 0, [1, 0]);
        machine.wait(1);
        machine.count(1, 0, [1, 0]);
        machine.wait(30);
        assert_eq!(machine.cause(FLAGGED), Some(Exhausted::Limit));

        machine.count(2, 40, [1, 0]);
        assert_eq!(machine.cause(FLAGGED), Some(Exhausted::Node));

        machine.wait(100);
        assert_eq!(machine.cause(FLAGGED), Some(Exhausted::Unknown));
        assert_eq!(
            machine.cause(Signs { code: 1, ..FLAGGED }),
            None,
            "the flag is old"
        );
    }
}
