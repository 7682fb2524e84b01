//! Reads uptime, load and memory from the host or from a fake root directory.

use std::path::Path;

use sysinfo::{MemoryRefreshKind, System};

use crate::{files, system::meminfo_bytes};

/// Uptime, load and memory. Unavailable values are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Load {
    pub(super) uptime_s: u64,
    /// The one-minute and five-minute load averages.
    pub(super) averages: (f64, f64),
    pub(super) memory_total_bytes: u64,
    pub(super) memory_available_bytes: u64,
}

impl Load {
    /// Queries the host if `root` is `/`, and otherwise parses the files under `root`.
    pub(super) fn read(root: &Path) -> Self {
        if root == Path::new("/") {
            Self::from_host()
        } else {
            Self::from_files(root)
        }
    }

    fn from_host() -> Self {
        let mut load = Self {
            uptime_s: System::uptime().unwrap_or(0),
            averages: System::load_average().map_or((0.0, 0.0), |load| (load.one, load.five)),
            ..Self::default()
        };
        if let Ok(mut system) = System::new() {
            system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
            load.memory_total_bytes = system.total_memory();
            load.memory_available_bytes = system.available_memory();
        }
        load
    }

    fn from_files(root: &Path) -> Self {
        let uptime = files::text(&root.join("proc/uptime"));
        Self {
            uptime_s: uptime
                .and_then(|text| text.split(['.', ' ']).next()?.parse().ok())
                .unwrap_or(0),
            averages: averages(root).unwrap_or_default(),
            memory_total_bytes: meminfo_bytes(root, "MemTotal").unwrap_or(0),
            memory_available_bytes: meminfo_bytes(root, "MemAvailable").unwrap_or(0),
        }
    }
}

fn averages(root: &Path) -> Option<(f64, f64)> {
    let text = files::text(&root.join("proc/loadavg"))?;
    let mut words = text.split_whitespace().map(files::parse_load);
    Some((words.next()??, words.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_memory_and_uptime_match_the_proc_files() {
        let (queried, parsed) = (Load::read(Path::new("/")), Load::from_files(Path::new("/")));
        assert_eq!(queried.memory_total_bytes, parsed.memory_total_bytes);
        assert!(queried.uptime_s.abs_diff(parsed.uptime_s) <= 2);
    }
}
