//! Reads a process's CPU time, memory and writes, and raises its limit on open files.

use std::fs;

use rustix::process::{Resource, getrlimit, setrlimit};

/// Lets this process and its children open as many files as the system allows. Most shells allow only 1,024.
pub fn raise_open_file_limit() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).expect("a soft limit can be raised");
}

/// Returns the CPU time that `pid` has used, in hundredths of a second.
pub fn ticks(pid: i32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    fields
        .skip(11)
        .take(2)
        .filter_map(|field| field.parse::<u64>().ok())
        .sum()
}

/// Returns a field of the process's status, such as `RssAnon`, in MiB.
pub fn resident(pid: i32, key: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
    let kib = status.lines().find_map(|line| {
        line.strip_prefix(key)?
            .split_whitespace()
            .nth(1)?
            .parse::<f64>()
            .ok()
    });
    kib.expect("the status has this field") / 1024.0
}

/// Returns the bytes that `pid` has caused to be written to disks.
pub fn written(pid: i32) -> u64 {
    let counters = fs::read_to_string(format!("/proc/{pid}/io")).expect("the process is running");
    let bytes = counters
        .lines()
        .find_map(|line| line.strip_prefix("write_bytes: ")?.parse().ok());
    bytes.expect("the kernel counts writes")
}
