//! Reads a container's resource usage from the control group that is named after its id.

use std::{fs, path::Path, time::Duration};

use api::Memory;

use super::cgroups::Cgroups;
use crate::engine::Measured;

/// Whether the container `id` has a control group in `cgroups`.
pub(super) fn has_group(cgroups: &Cgroups, id: &str) -> bool {
    let trees = [cgroups.root.clone(), cgroups.root.join("cpuacct")];
    cgroups
        .names(id)
        .any(|group| trees.iter().any(|tree| tree.join(&group).exists()))
}

/// Returns the number of processes and threads in the container `id`.
pub(super) fn tasks(cgroups: &Cgroups, id: &str) -> Option<u64> {
    let trees = [cgroups.root.clone(), cgroups.root.join("pids")];
    cgroups.names(id).find_map(|group| {
        trees
            .iter()
            .find_map(|tree| read_number(&tree.join(&group).join("pids.current")))
    })
}

/// Returns the usage of container `id`, or `None` if its control group is not found in `cgroups`.
pub(super) fn of(cgroups: &Cgroups, id: &str) -> Option<Measured> {
    let root = &cgroups.root;
    cgroups
        .names(id)
        .find_map(|group| read_v2(&root.join(&group)))
        .or_else(|| read_v1(cgroups, id))
}

/// Reads cgroup v2, which has a single hierarchy.
fn read_v2(group: &Path) -> Option<Measured> {
    let microseconds = read_entry(&group.join("cpu.stat"), "usage_usec")?;
    let (used, stats) = (group.join("memory.current"), group.join("memory.stat"));
    Some(Measured {
        cpu_time: Duration::from_micros(microseconds),
        memory: memory(read_number(&used), read_entry(&stats, "inactive_file")),
        ..Measured::default()
    })
}

/// Reads cgroup v1, which has one hierarchy per resource. A container's group may have a different path in each.
fn read_v1(cgroups: &Cgroups, id: &str) -> Option<Measured> {
    let find = |tree: &str| {
        cgroups
            .names(id)
            .map(|group| cgroups.root.join(tree).join(group))
            .find(|group| group.exists())
    };
    let cpu = find("cpuacct")?;
    let nanoseconds = read_number(&cpu.join("cpuacct.usage"))?;
    let group = find("memory").unwrap_or(cpu);
    let (used, stats) = (group.join("memory.usage_in_bytes"), group.join("memory.stat"));
    Some(Measured {
        cpu_time: Duration::from_nanos(nanoseconds),
        memory: memory(read_number(&used), read_entry(&stats, "total_inactive_file")),
        ..Measured::default()
    })
}

/// Returns the memory in use, excluding inactive file cache. Kernels for small boards may not account for memory.
fn memory(used: Option<u64>, file_cache: Option<u64>) -> Memory {
    Memory::from_bytes(used.unwrap_or(0).saturating_sub(file_cache.unwrap_or(0)))
}

pub(super) fn read_number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

/// Returns the text of a file, which is empty if it cannot be read.
pub(super) fn read_text(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default()
}

fn read_entry(file: &Path, key: &str) -> Option<u64> {
    entry(&fs::read_to_string(file).ok()?, key)
}

/// Returns the value of `key` in lines of keys and numbers.
pub(super) fn entry(text: &str, key: &str) -> Option<u64> {
    let mut numbers = text
        .lines()
        .filter_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
    numbers.next()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Measures the container `c0ffee`, given these kernel files.
    fn measured(files: &[(&str, &str)]) -> Option<(u64, u64)> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let cgroups = Cgroups {
            parent: Some("pi.slice".into()),
            ..Cgroups::new(root.path())
        };
        let measured = of(&cgroups, "c0ffee")?;
        Some((
            u64::try_from(measured.cpu_time.as_millis()).unwrap(),
            measured.memory.bytes(),
        ))
    }

    #[test]
    fn usage_is_measured_with_cgroup_v1_and_v2() {
        let scope = [
            (
                "system.slice/docker-c0ffee.scope/cpu.stat",
                "usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\n",
            ),
            ("system.slice/docker-c0ffee.scope/memory.current", "9000\n"),
            (
                "system.slice/docker-c0ffee.scope/memory.stat",
                "anon 5000\nfile 3000\ninactive_file 1000\nactive_file 2000\n",
            ),
        ];
        assert_eq!(measured(&scope), Some((2500, 8000)));
        let trees = [
            ("cpuacct/docker/c0ffee/cpuacct.usage", "2500000000\n"),
            ("memory/docker/c0ffee/memory.usage_in_bytes", "9000\n"),
            (
                "memory/docker/c0ffee/memory.stat",
                "inactive_file 7\ntotal_inactive_file 1000\n",
            ),
        ];
        assert_eq!(measured(&trees), Some((2500, 8000)));
    }

    #[test]
    fn containers_under_a_node_cgroup_are_measured() {
        for file in [
            ("pi.slice/docker-c0ffee.scope/cpu.stat", "usage_usec 1000"),
            ("cpuacct/pi.slice/c0ffee/cpuacct.usage", "1000000"),
        ] {
            assert_eq!(measured(&[file]), Some((1, 0)));
        }
    }

    #[test]
    fn cpu_time_is_measured_even_if_memory_accounting_is_off() {
        assert_eq!(
            measured(&[("docker/c0ffee/cpu.stat", "usage_usec 1000\n")]),
            Some((1, 0))
        );
        assert_eq!(
            measured(&[("docker/another/cpu.stat", "usage_usec 1000\n")]),
            None
        );
    }
}
