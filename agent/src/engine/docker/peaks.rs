//! Finds out from the kernel's counters what happened in a container between two measurements: how much memory it held
//! at most, and whether the node's own lack of memory got a process killed.

use std::{collections::HashMap, fs, path::Path};

use api::Memory;
use bollard::models::ContainerSummary;
use parking_lot::Mutex;

use super::{
    cgroups::Cgroups,
    usage::{entry, read_number},
};

/// One reading of a control group. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    used: u64,
    /// The part of `used` that the kernel cannot drop: processes' own pages, and files in memory.
    held: u64,
    /// The most that `used` has ever been. Zero with cgroup v2 before Linux 5.19.
    high_water: u64,
    kills: u64,
    /// How often the group has reached its own limit.
    limit_hits: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Record {
    counters: Counters,
    /// A kill follows the hit that caused it, so a reading can fall between the two.
    has_just_hit_limit: bool,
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
        let Some(now) = read(cgroups, id) else {
            return Default::default();
        };
        let mut records = self.0.lock();
        let first = Record {
            counters: now,
            has_just_hit_limit: false,
        };
        let record = records.entry(id.to_owned()).or_insert(first);
        let before = std::mem::replace(&mut record.counters, now);
        let has_hit_limit = now.limit_hits > before.limit_hits;
        let is_own_fault = std::mem::replace(&mut record.has_just_hit_limit, has_hit_limit) || has_hit_limit;
        // A call may have come and gone since the last reading. The files that it cached are probably still there.
        let freed = if now.high_water > before.high_water {
            now.high_water.saturating_sub(now.used)
        } else {
            0
        };
        (
            Memory::from_bytes(now.held + freed),
            now.kills > before.kills && !is_own_fault,
        )
    }
}

fn read(cgroups: &Cgroups, id: &str) -> Option<Counters> {
    let root = &cgroups.root;
    cgroups
        .names(id)
        .find_map(|name| read_v2(&root.join(&name)).or_else(|| read_v1(&root.join("memory").join(&name))))
}

fn read_v2(group: &Path) -> Option<Counters> {
    let used = read_number(&group.join("memory.current"))?;
    let [stats, events] = ["memory.stat", "memory.events"].map(|file| read_text(&group.join(file)));
    Some(Counters {
        used,
        held: entry(&stats, "anon")? + entry(&stats, "shmem").unwrap_or(0),
        high_water: read_number(&group.join("memory.peak")).unwrap_or(0),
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
        high_water: number("memory.max_usage_in_bytes").unwrap_or(0),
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
    fn measure(log: &PeakLog, high_water: u64, limit_hits: u64, kills: u64) -> (u64, bool) {
        let root = tempfile::tempdir().unwrap();
        let group = root.path().join("system.slice/docker-c0ffee.scope");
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
        let (peak, was_killed) = log.measure(&Cgroups::new(root.path()), "c0ffee");
        (peak.bytes(), was_killed)
    }

    #[test]
    fn a_peak_between_two_readings_counts_once() {
        let log = PeakLog::default();
        assert_eq!(
            measure(&log, 50, 0, 3),
            (10, false),
            "it may stem from another function"
        );
        assert_eq!(measure(&log, 85, 0, 3), (80, false));
        assert_eq!(measure(&log, 85, 0, 3), (10, false));
    }

    #[test]
    fn a_kill_at_the_container_s_own_limit_is_not_the_node_s() {
        let log = PeakLog::default();
        log.begin("c0ffee");
        let kills =
            [(1, 1), (2, 1), (2, 2), (2, 2), (2, 3)].map(|(hits, kills)| measure(&log, 15, hits, kills).1);
        assert_eq!(kills, [false, false, false, false, true]);
    }
}
