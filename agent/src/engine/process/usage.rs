//! Sums the resource usage of each replica's processes, in a single scan of `/proc`.

use std::{collections::BTreeMap, fs, iter, path::Path, time::Duration};

use api::{Memory, ReplicaId};

use crate::engine::Measured;

/// The maximum depth of a process tree. It prevents an endless loop if a reused process id forms a cycle.
const MAX_DEPTH: usize = 64;

#[derive(Debug)]
struct Process {
    parent: u32,
    measured: Measured,
}

/// Returns the usage of replicas, given the ids of their first processes. Shared memory is counted once per process.
pub(super) fn of(proc: &Path, leaders: &BTreeMap<u32, ReplicaId>) -> BTreeMap<ReplicaId, Measured> {
    let entries = fs::read_dir(proc).into_iter().flatten().flatten();
    let processes: BTreeMap<u32, Process> = entries
        .filter_map(|entry| {
            let id = entry.file_name().to_str()?.parse().ok()?;
            Some((
                id,
                parse_stat(&fs::read_to_string(entry.path().join("stat")).ok()?)?,
            ))
        })
        .collect();
    let mut sums: BTreeMap<ReplicaId, Measured> = BTreeMap::new();
    for (id, process) in &processes {
        let parent = |id: &u32| Some(processes.get(id)?.parent);
        let mut ancestors = iter::successors(Some(*id), parent).take(MAX_DEPTH);
        if let Some(replica) = ancestors.find_map(|id| leaders.get(&id)) {
            let sum = sums.entry(*replica).or_default();
            sum.cpu_time += process.measured.cpu_time;
            sum.memory = sum.memory.saturating_add(process.measured.memory);
        }
    }
    sums
}

/// Parses `/proc/PID/stat`. The name is in parentheses, and may contain any character.
fn parse_stat(stat: &str) -> Option<Process> {
    let (_, fields) = stat.rsplit_once(") ")?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let number = |index: usize| fields.get(index)?.parse::<u64>().ok();
    // User and system time of the process, then of its reaped children.
    let ticks = number(11)? + number(12)? + number(13)? + number(14)?;
    let pages = number(21)?;
    Some(Process {
        parent: fields.get(1)?.parse().ok()?,
        measured: Measured {
            cpu_time: Duration::from_millis(ticks * 1000 / rustix::param::clock_ticks_per_second()),
            memory: Memory::from_bytes(pages * rustix::param::page_size() as u64),
            ..Measured::default()
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_includes_running_and_exited_processes() {
        let proc = tempfile::tempdir().unwrap();
        let second = rustix::param::clock_ticks_per_second();
        // (id, name, parent, own seconds, seconds of reaped children, pages)
        for (id, name, parent, own, reaped, pages) in [
            (1, "init", 0, 900, 900, 900),
            (10, "fwatchdog", 1, 1, 5, 3),
            (11, "sh) S 1 (", 10, 2, 0, 4),
            (12, "cat", 11, 3, 0, 5),
            (20, "other", 1, 7, 0, 1),
        ] {
            let directory = proc.path().join(id.to_string());
            fs::create_dir(&directory).unwrap();
            let stat = format!(
                "{id} ({name}) S {parent} 1 1 0 -1 0 0 0 0 0 {} 0 0 {} 20 0 1 0 100 4096 {pages} 0\n",
                own * second,
                reaped * second
            );
            fs::write(directory.join("stat"), stat).unwrap();
        }
        let measured = of(proc.path(), &[(10, ReplicaId(1)), (99, ReplicaId(2))].into());
        let sum = Measured {
            cpu_time: Duration::from_secs(11),
            memory: Memory::from_bytes(12 * rustix::param::page_size() as u64),
            ..Measured::default()
        };
        assert_eq!(measured, [(ReplicaId(1), sum)].into());
    }
}
