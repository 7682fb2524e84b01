//! Finds out from the kernel's counters what happened in a container between two measurements: how much memory it held
//! at most, and whether the node's own lack of memory got a process killed.

use std::{
    collections::HashMap,
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use api::Memory;
use bollard::models::ContainerSummary;
use parking_lot::Mutex;

use super::{
    cgroups::Cgroups,
    usage::{entry, read_number},
};

const MARK_V1: &str = "memory.max_usage_in_bytes";
const MARK_V2: &str = "memory.peak";

/// One reading of a control group. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    used: u64,
    /// The part of `used` that the kernel cannot drop: processes' own pages, and files in memory.
    held: u64,
    /// The most that `used` has been. Zero with cgroup v2 before Linux 5.19.
    high_water: u64,
    kills: u64,
    /// How often the group has reached its own limit.
    limit_hits: u64,
}

#[derive(Debug, Default)]
struct Record {
    counters: Counters,
    /// The file with the high-water mark, if it is writable. With cgroup v2, a reset applies only to this handle.
    mark: Option<File>,
    /// A kill follows the hit that caused it, so a reading can fall between the two.
    has_just_hit_limit: bool,
}

impl Record {
    /// Reads the high-water mark in `file`, and resets it if the kernel allows that. Returns the mark if it has risen.
    fn take_mark(&mut self, file: &Path, ever: u64) -> Option<u64> {
        let mut digits = [0; 24];
        let length = self
            .mark
            .as_ref()
            .and_then(|mark| mark.read_at(&mut digits, 0).ok());
        let since_reset =
            length.and_then(|length| str::from_utf8(&digits[..length]).ok()?.trim().parse().ok());
        let mark = self
            .mark
            .take()
            .or_else(|| File::options().read(true).write(true).open(file).ok());
        self.mark = mark.filter(|mark| mark.write_at(b"0", 0).is_ok());
        since_reset.or((ever > self.counters.high_water).then_some(ever))
    }
}

/// The last reading of each container, by its id.
#[derive(Debug, Default)]
pub(super) struct PeakLog(Mutex<HashMap<String, Record>>);

impl PeakLog {
    /// Counts all that has happened in a container that has just been started.
    pub(super) fn begin(&self, id: &str) {
        self.0.lock().insert(id.to_owned(), Record::default());
    }

    pub(super) fn keep_only(&self, containers: &[ContainerSummary]) {
        let exists = |id: &String| {
            containers
                .iter()
                .any(|container| container.id.as_ref() == Some(id))
        };
        self.0.lock().retain(|id, _| exists(id));
    }

    /// Returns the peak of the container `id` since the last call, and whether it has lost a process to the node's lack of
    /// memory.
    pub(super) fn measure(&self, cgroups: &Cgroups, id: &str) -> (Memory, bool) {
        let Some((now, mark_file)) = read(cgroups, id) else {
            return Default::default();
        };
        let mut records = self.0.lock();
        let first = Record {
            counters: now,
            ..Record::default()
        };
        let record = records.entry(id.to_owned()).or_insert(first);
        let mark = record.take_mark(&mark_file, now.high_water);
        let before = std::mem::replace(&mut record.counters, now);
        let has_hit_limit = now.limit_hits > before.limit_hits;
        let is_own_fault = std::mem::replace(&mut record.has_just_hit_limit, has_hit_limit) || has_hit_limit;
        // A call may have come and gone since the last reading. The files that it cached are probably still there.
        let freed = mark.unwrap_or(0).saturating_sub(now.used);
        (
            Memory::from_bytes(now.held + freed),
            now.kills > before.kills && !is_own_fault,
        )
    }
}

/// Returns a container's counters, and the file with its high-water mark.
fn read(cgroups: &Cgroups, id: &str) -> Option<(Counters, PathBuf)> {
    cgroups.names(id).find_map(|name| {
        let (v2, v1) = (cgroups.root.join(&name), cgroups.root.join("memory").join(&name));
        let found = read_v2(&v2).map(|counters| (counters, v2.join(MARK_V2)));
        found.or_else(|| Some((read_v1(&v1)?, v1.join(MARK_V1))))
    })
}

fn read_v2(group: &Path) -> Option<Counters> {
    let used = read_number(&group.join("memory.current"))?;
    let [stats, events] = ["memory.stat", "memory.events"].map(|file| read_text(&group.join(file)));
    Some(Counters {
        used,
        held: entry(&stats, "anon")? + entry(&stats, "shmem").unwrap_or(0),
        high_water: read_number(&group.join(MARK_V2)).unwrap_or(0),
        kills: entry(&events, "oom_kill").unwrap_or(0),
        limit_hits: entry(&events, "oom").unwrap_or(0),
    })
}

fn read_v1(group: &Path) -> Option<Counters> {
    let number = |file: &str| read_number(&group.join(file));
    let used = number("memory.usage_in_bytes")?;
    let [stats, control] = ["memory.stat", "memory.oom_control"].map(|file| read_text(&group.join(file)));
    Some(Counters {
        used,
        held: entry(&stats, "total_rss")? + entry(&stats, "total_shmem").unwrap_or(0),
        high_water: number(MARK_V1).unwrap_or(0),
        kills: entry(&control, "oom_kill").unwrap_or(0),
        limit_hits: ["memory.failcnt", "memory.memsw.failcnt"]
            .into_iter()
            .filter_map(number)
            .sum(),
    })
}

fn read_text(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes the files of a cgroup v2 group that holds 10 bytes and has 5 cached, and measures it.
    fn measure(log: &PeakLog, root: &Path, high_water: u64, limit_hits: u64, kills: u64) -> (u64, bool) {
        let group = root.join("system.slice/docker-c0ffee.scope");
        fs::create_dir_all(&group).unwrap();
        for (file, text) in [
            ("memory.current", "15".to_owned()),
            ("memory.stat", "anon 8\nfile 7\nshmem 2\nanon_thp 0\n".to_owned()),
            ("memory.peak", high_water.to_string()),
            (
                "memory.events",
                format!("max 99\noom {limit_hits}\noom_kill {kills}\n"),
            ),
        ] {
            fs::write(group.join(file), text).unwrap();
        }
        let (peak, was_killed) = log.measure(&Cgroups::new(root), "c0ffee");
        (peak.bytes(), was_killed)
    }

    #[test]
    fn each_peak_between_two_readings_counts() {
        let (log, root) = (PeakLog::default(), tempfile::tempdir().unwrap());
        assert_eq!(
            measure(&log, root.path(), 50, 0, 3),
            (10, false),
            "it may stem from another function"
        );
        assert_eq!(measure(&log, root.path(), 85, 0, 3), (80, false));
        assert_eq!(measure(&log, root.path(), 15, 0, 3), (10, false));
        assert_eq!(measure(&log, root.path(), 85, 0, 3), (80, false));
    }

    #[test]
    fn a_kill_at_the_container_s_own_limit_is_not_the_node_s() {
        let (log, root) = (PeakLog::default(), tempfile::tempdir().unwrap());
        log.begin("c0ffee");
        let kills = [(1, 1), (2, 1), (2, 2), (2, 2), (2, 3)]
            .map(|(hits, kills)| measure(&log, root.path(), 15, hits, kills).1);
        assert_eq!(kills, [false, false, false, false, true]);
    }
}
