//! Finds out from the kernel's counters what happened in a container between two measurements: how much memory it held
//! at most, and whether the node's own lack of memory got a process killed.

use std::{
    collections::HashMap,
    fs::File,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use api::Memory;
use bollard::models::ContainerSummary;
use parking_lot::Mutex;

use super::{
    cgroups::Cgroups,
    usage::{entry, read_number, read_text},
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

impl Counters {
    /// Returns the part of `used` that does not count, which is mostly cached files.
    fn cached(&self) -> u64 {
        self.used.saturating_sub(self.held)
    }
}

#[derive(Debug, Default)]
struct Record {
    counters: Counters,
    /// The [`PeakLog::disk_traffic`] just before `counters` were read.
    traffic: u64,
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
#[derive(Debug)]
pub(super) struct PeakLog {
    cgroups: Cgroups,
    records: Mutex<HashMap<String, Record>>,
}

impl PeakLog {
    pub(super) fn new(cgroups: Cgroups) -> Self {
        Self {
            cgroups,
            records: Mutex::default(),
        }
    }

    /// Returns the bytes that have entered the machine's file cache from disks or on their way there. They include files that
    /// were deleted before they were written out, which no counter of a control group does. Files in memory do not count.
    pub(super) fn disk_traffic(&self) -> u64 {
        let machine = read_text(&self.cgroups.vmstat);
        let [written_pages, read_kib] = ["nr_dirtied", "pgpgin"].map(|key| entry(&machine, key).unwrap_or(0));
        written_pages * rustix::param::page_size() as u64 + read_kib * 1024
    }

    /// Counts all that has happened in a container that has just been started.
    pub(super) fn begin(&self, id: &str) {
        let record = Record {
            traffic: self.disk_traffic(),
            ..Record::default()
        };
        self.records.lock().insert(id.to_owned(), record);
    }

    /// Disregards all that has happened in a container so far.
    pub(super) fn skip(&self, id: &str) {
        self.measure(id, self.disk_traffic());
    }

    pub(super) fn keep_only(&self, containers: &[ContainerSummary]) {
        let exists = |id: &String| {
            containers
                .iter()
                .any(|container| container.id.as_ref() == Some(id))
        };
        self.records.lock().retain(|id, _| exists(id));
    }

    /// Returns the peak of the container `id` since the last call, and whether it has lost a process to the node's lack of
    /// memory. `traffic` is the latest [`PeakLog::disk_traffic`].
    pub(super) fn measure(&self, id: &str, traffic: u64) -> (Memory, bool) {
        let Some((now, mark_file)) = read(&self.cgroups, id) else {
            return Default::default();
        };
        let mut records = self.records.lock();
        let first = Record {
            counters: now,
            traffic,
            ..Record::default()
        };
        let record = records.entry(id.to_owned()).or_insert(first);
        let mark = record.take_mark(&mark_file, now.high_water);
        let before = std::mem::replace(&mut record.counters, now);
        let has_hit_limit = now.limit_hits > before.limit_hits;
        let is_own_fault = std::mem::replace(&mut record.has_just_hit_limit, has_hit_limit) || has_hit_limit;
        let earlier_traffic = std::mem::replace(&mut record.traffic, traffic);
        // A call may have come and gone since the last reading. The mark includes the files that were cached at that
        // moment, which may have been dropped or deleted since, so only the part that files cannot explain counts.
        let passed = mark.filter(|mark| *mark > now.used).map(|mark| {
            let added = self.disk_traffic().saturating_sub(earlier_traffic);
            mark.saturating_sub(now.cached().max(before.cached() + added))
        });
        (
            Memory::from_bytes(now.held.max(passed.unwrap_or(0))),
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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn new_log() -> (PeakLog, tempfile::TempDir) {
        let root = tempfile::tempdir().unwrap();
        let cgroups = Cgroups {
            vmstat: root.path().join("vmstat"),
            ..Cgroups::new(root.path())
        };
        (PeakLog::new(cgroups), root)
    }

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
        let (peak, was_killed) = log.measure("c0ffee", 0);
        (peak.bytes(), was_killed)
    }

    #[test]
    fn each_peak_between_two_readings_counts() {
        let (log, root) = new_log();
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
        let (log, root) = new_log();
        log.begin("c0ffee");
        let kills = [(1, 1), (2, 1), (2, 2), (2, 2), (2, 3)]
            .map(|(hits, kills)| measure(&log, root.path(), 15, hits, kills).1);
        assert_eq!(kills, [false, false, false, false, true]);
    }

    /// Measures a container that holds 1 MiB, with both versions of control groups. Each reading has the MiB that it has
    /// cached, its mark, and the MiB that the machine has written to and read from disks so far.
    fn peaks(readings: &[[u64; 4]]) -> Vec<u64> {
        let v1 = [
            "memory/docker/c0ffee",
            "memory.usage_in_bytes",
            MARK_V1,
            "total_rss",
        ];
        let v2 = ["docker/c0ffee", "memory.current", MARK_V2, "anon"];
        let [v1, v2] = [v1, v2].map(|[group, used_file, mark_file, key]| {
            let (log, root) = new_log();
            let group = root.path().join(group);
            fs::create_dir_all(&group).unwrap();
            fs::write(group.join("memory.stat"), format!("{key} {MIB}\n")).unwrap();
            log.begin("c0ffee");
            let peaks = readings.iter().map(|[cached, mark, written, read]| {
                let pages = written * MIB / rustix::param::page_size() as u64;
                let machine = format!("nr_dirtied {pages}\npgpgin {}\n", read * 1024);
                fs::write(&log.cgroups.vmstat, machine).unwrap();
                fs::write(group.join(used_file), ((cached + 1) * MIB).to_string()).unwrap();
                fs::write(group.join(mark_file), (mark * MIB).to_string()).unwrap();
                log.measure("c0ffee", log.disk_traffic()).0.bytes() / MIB
            });
            peaks.collect::<Vec<_>>()
        });
        assert_eq!(v1, v2);
        v2
    }

    #[test]
    fn cached_files_are_no_peak_even_if_they_have_gone() {
        assert_eq!(peaks(&[[0, 339, 338, 0]]), [1], "written and deleted at once");
        assert_eq!(
            peaks(&[[200, 201, 200, 0], [0, 339, 338, 0]]),
            [1, 1],
            "written slowly"
        );
        assert_eq!(
            peaks(&[[338, 339, 0, 338], [0, 339, 0, 338]]),
            [1, 1],
            "dropped later"
        );
        assert_eq!(peaks(&[[0, 339, 0, 338]]), [1], "read and dropped at once");
    }

    #[test]
    fn memory_that_a_short_call_freed_counts_beside_its_files() {
        assert_eq!(peaks(&[[0, 180, 100, 0], [0, 80, 100, 0]]), [80, 80]);
        assert_eq!(peaks(&[[20, 100, 0, 20]]), [80]);
    }
}
