//! Finds out from `/proc` how a program that ran out of time has spent it.
//!
//! A measurement covers this process and its descendants together, so calls that only compete with each other do not
//! count as starved.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, process};

use rustix::process::Pid;

/// The unit of the times in `stat` files, in seconds.
const TICK: f64 = 0.01;

/// A share of the time that is too small to matter.
const NEGLIGIBLE: f64 = 0.1;

/// On a fully loaded machine, a program is starved if it gets less than this share of the time that it may use.
const FAIR_SHARE: f64 = 0.6;

/// The same for a machine with idle cores. A virtual Pi has a cap that its replicas cannot see, often a third of a core.
const FAIR_CAPPED_SHARE: f64 = 0.25;

/// The way in which a program spent most of its time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Spent {
    /// Also assumed if nothing could be measured.
    #[default]
    Computing,
    /// Asleep, or waiting for a response.
    Waiting,
    /// Ready to run, while other programs had the processor.
    Starved,
}

/// The kernel's counters at one moment, in seconds.
pub(crate) struct Sample {
    taken: Instant,
    running: f64,
    /// The time that each thread has waited for the processor.
    queued: BTreeMap<PathBuf, f64>,
    machine_idle: f64,
}

impl Sample {
    pub(crate) fn take() -> Self {
        let family = family();
        let threads = family
            .iter()
            .flat_map(|process| entries(format!("/proc/{}/task", process.id)));
        let queued = threads.filter_map(|thread| {
            let nanoseconds = number(thread.join("schedstat"), 1)?;
            Some((thread, nanoseconds / 1e9))
        });
        Self {
            taken: Instant::now(),
            running: family.iter().map(|process| process.running).sum(),
            queued: queued.collect(),
            machine_idle: number("/proc/stat", 4).unwrap_or_default() * TICK,
        }
    }

    pub(crate) fn age(&self) -> Duration {
        self.taken.elapsed()
    }

    /// Returns how the time between `earlier` and this sample was spent.
    pub(crate) fn since(&self, earlier: &Self) -> Spent {
        let seconds = (self.taken - earlier.taken).as_secs_f64();
        if seconds < TICK || self.queued.is_empty() {
            return Spent::default();
        }
        let queued = self
            .queued
            .iter()
            .map(|(thread, time)| time - earlier.queued.get(thread).unwrap_or(&0.0));
        classify(
            (self.running - earlier.running) / seconds / cpu_limit().unwrap_or(1.0).min(1.0),
            queued.sum::<f64>() / seconds,
            (self.machine_idle - earlier.machine_idle) / seconds,
        )
    }
}

/// `running` is a share of the time that the replica's CPU limit allows. The others are shares of the elapsed time.
fn classify(running: f64, queued: f64, machine_idle: f64) -> Spent {
    let fair = if machine_idle < NEGLIGIBLE {
        FAIR_SHARE
    } else {
        FAIR_CAPPED_SHARE
    };
    if running < fair && queued > 1.0 - FAIR_SHARE {
        Spent::Starved
    } else if running < NEGLIGIBLE {
        Spent::Waiting
    } else {
        Spent::Computing
    }
}

/// Whether a descendant of this process has a TCP connection open.
pub(crate) fn has_connection() -> bool {
    const ESTABLISHED: &str = "01";
    let tables: String = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .flat_map(fs::read_to_string)
        .collect();
    let socket = |row: &str| {
        let mut fields = row.split_whitespace();
        let state = fields.nth(3)?;
        let inode = fields.nth(5)?;
        (state == ESTABLISHED).then(|| PathBuf::from(format!("socket:[{inode}]")))
    };
    let sockets: Vec<PathBuf> = tables.lines().filter_map(socket).collect();
    let descendants = family().into_iter().skip(1);
    let files = descendants.flat_map(|process| entries(format!("/proc/{}/fd", process.id)));
    files.flat_map(fs::read_link).any(|file| sockets.contains(&file))
}

#[derive(Clone, Copy)]
struct Process {
    id: u32,
    parent: u32,
    /// The seconds of processor time, including those of children that have exited.
    running: f64,
}

impl Process {
    fn read(folder: &Path) -> Option<Self> {
        let id = folder.file_name()?.to_str()?.parse().ok()?;
        let stat = fs::read_to_string(folder.join("stat")).ok()?;
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        Some(Self {
            id,
            parent: fields.nth(1)?.parse().ok()?,
            running: fields.skip(9).take(4).flat_map(str::parse::<f64>).sum::<f64>() * TICK,
        })
    }
}

/// Returns this process, followed by its descendants.
fn family() -> Vec<Process> {
    let all = entries("/proc".to_owned()).filter_map(|folder| Process::read(&folder));
    let (mut family, others): (Vec<_>, Vec<_>) = all.partition(|found| found.id == process::id());
    let mut next = 0;
    while let Some(parent) = family.get(next).copied() {
        family.extend(others.iter().filter(|other| other.parent == parent.id));
        next += 1;
    }
    family
}

/// Returns the replica's CPU limit in cores, from either version of control groups.
fn cpu_limit() -> Option<f64> {
    let read = |file: &str, index| number(Path::new("/sys/fs/cgroup").join(file), index);
    let quota = read("cpu.max", 0).or_else(|| read("cpu/cpu.cfs_quota_us", 0))?;
    let period = read("cpu.max", 1).or_else(|| read("cpu/cpu.cfs_period_us", 0))?;
    (quota > 0.0).then_some(quota / period)
}

/// Returns how many processes the kernel has killed in this container for lack of memory, including those of earlier
/// functions.
pub(crate) fn out_of_memory_kills() -> Option<u64> {
    let text = fs::read_to_string("/sys/fs/cgroup/memory.events")
        .or_else(|_| fs::read_to_string("/sys/fs/cgroup/memory/memory.oom_control"))
        .ok()?;
    text.lines()
        .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

/// Returns the memory that a process occupies, including what it shares with others.
pub(crate) fn resident_bytes(pid: Pid) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero())).ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(size.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// The kernel's counts of kills in this container, and of the times that it reached its own memory limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryEvents {
    kills: Option<u64>,
    limit_hits: Option<u64>,
}

impl MemoryEvents {
    pub(crate) fn read() -> Self {
        let read = |file: &str| fs::read_to_string(Path::new("/sys/fs/cgroup").join(file)).ok();
        let v2 = read("memory.events").and_then(|text| {
            text.lines()
                .find_map(|line| line.strip_prefix("oom ")?.parse().ok())
        });
        let v1 = || {
            let files = ["memory/memory.failcnt", "memory/memory.memsw.failcnt"].into_iter();
            files
                .filter_map(|file| read(file)?.trim().parse::<u64>().ok())
                .reduce(u64::saturating_add)
        };
        Self {
            kills: out_of_memory_kills(),
            limit_hits: v2.or_else(v1),
        }
    }

    /// Whether the kernel has killed a process since `earlier`, although the container stayed within its limit.
    pub(crate) fn show_full_node(self, earlier: Self) -> bool {
        self.kills > earlier.kills && self.limit_hits.is_some() && self.limit_hits == earlier.limit_hits
    }
}

fn entries(folder: String) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

/// Parses the word at `index` in a file.
fn number(file: impl AsRef<Path>, index: usize) -> Option<f64> {
    fs::read_to_string(file)
        .ok()?
        .split_whitespace()
        .nth(index)?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_competition_from_other_programs_counts_as_starvation() {
        for (case, running, queued, machine_idle, expected) in [
            ("a loop", 1.0, 0.0, 3.0, Spent::Computing),
            ("ten calls of a loop", 4.0, 6.0, 0.0, Spent::Computing),
            ("a loop at its CPU limit", 1.0, 0.8, 0.0, Spent::Computing),
            ("a loop on a virtual Pi", 0.35, 0.65, 1.5, Spent::Computing),
            ("a busy Pi", 0.5, 0.5, 0.0, Spent::Starved),
            ("a busy virtual Pi", 0.1, 0.9, 1.5, Spent::Starved),
            ("asleep on a busy Pi", 0.0, 0.05, 0.0, Spent::Waiting),
        ] {
            assert_eq!(classify(running, queued, machine_idle), expected, "{case}");
        }
    }

    #[test]
    fn kill_without_a_hit_of_the_limit_shows_a_full_node() {
        let events = |kills, limit_hits| MemoryEvents {
            kills: Some(kills),
            limit_hits,
        };
        assert!(events(3, Some(2)).show_full_node(events(2, Some(2))));
        assert!(!events(3, Some(3)).show_full_node(events(2, Some(2))));
        assert!(!events(2, Some(2)).show_full_node(events(2, Some(2))));
        assert!(!events(3, None).show_full_node(events(2, None)));
    }
}
