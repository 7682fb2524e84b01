//! Removes what a function has left in its container, and detects what cannot be removed.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};

use rustix::io::{Errno, ioctl_fionread};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, test_kill_process, wait};
use rustix::stdio::{stderr, stdout};

use crate::parent::Parent;
use crate::scratch;

/// Every folder that a function can write to.
const WRITABLE: [&str; 3] = ["/tmp", "/dev/shm", "/dev/mqueue"];

/// How long to wait for the kernel to close the function's connections, and for Docker to read the function's last
/// output.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long killed processes may take to disappear before the parent is given up.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of a container before a function's code runs.
pub(super) struct Baseline {
    settings: String,
    sockets: Vec<u64>,
}

impl Baseline {
    pub(super) fn read(has_parent: bool) -> io::Result<Self> {
        Ok(Self {
            settings: settings()?,
            sockets: sockets(has_parent)?,
        })
    }

    /// Restores the container to this baseline state. Returns the parent if the function has left it intact.
    pub(super) fn restore(&self, parent: Option<Parent>) -> io::Result<Option<Parent>> {
        let parent = parent.filter(|parent| kill_all_except(parent).unwrap_or(false));
        if parent.is_none() {
            kill_all();
        }
        for folder in WRITABLE
            .map(Path::new)
            .into_iter()
            .filter(|folder| folder.exists())
        {
            scratch::empty(folder)?;
        }
        if settings()? != self.settings {
            return Err(io::Error::other(
                "the function changed its limits or left shared memory",
            ));
        }
        let started = Instant::now();
        while sockets(parent.is_some())?
            .iter()
            .zip(&self.sockets)
            .any(|(now, before)| now > before)
            || ioctl_fionread(stdout())? + ioctl_fionread(stderr())? > 0
        {
            if started.elapsed() > SETTLE_TIMEOUT {
                return Err(io::Error::other("the function left connections or unread output"));
            }
            sleep(Duration::from_millis(1));
        }
        Ok(parent)
    }
}

/// Kills and reaps every other process in the container.
pub(super) fn kill_all() {
    // This is `kill(-1)`, which reaches them all, however fast they fork.
    _ = kill_process_group(Pid::INIT, Signal::KILL);
    while matches!(wait(WaitOptions::empty()), Ok(_) | Err(Errno::INTR)) {}
}

/// Kills and reaps the function's processes. Returns whether they are all gone, and `parent` is unchanged.
fn kill_all_except(parent: &Parent) -> io::Result<bool> {
    // Suspended processes cannot fork while they are listed.
    kill_process_group(Pid::INIT, Signal::STOP)?;
    let (mut remaining, started) = (processes_except(parent)?, Instant::now());
    for pid in &remaining {
        _ = kill_process(*pid, Signal::KILL);
    }
    kill_process(parent.pid, Signal::CONT)?;
    while !remaining.is_empty() && started.elapsed() < EXIT_TIMEOUT {
        if !matches!(wait(WaitOptions::NOHANG), Ok(Some(_))) {
            sleep((started.elapsed() / 4).max(Duration::from_micros(500)));
        }
        remaining.retain(|pid| test_kill_process(*pid).is_ok());
    }
    // No process can evade the second listing by forking. It descends from a child of the watchdog, which stays listed
    // until it is reaped.
    Ok(parent.responds()
        && processes_except(parent)?.is_empty()
        && process_settings(parent.pid)? == process_settings(Pid::INIT)?)
}

fn processes_except(parent: &Parent) -> io::Result<Vec<Pid>> {
    let entries = fs::read_dir("/proc")?.collect::<io::Result<Vec<_>>>()?;
    let all = entries
        .iter()
        .filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    Ok(all.filter(|pid| !pid.is_init() && *pid != parent.pid).collect())
}

/// Returns a text snapshot of the container's System V IPC objects and of this process's settings.
fn settings() -> io::Result<String> {
    let mut text = process_settings(Pid::INIT)?;
    for kind in ["shm", "sem", "msg"] {
        text += &fs::read_to_string(format!("/proc/sysvipc/{kind}"))?;
    }
    Ok(text)
}

/// Returns the settings of a process that another one could change and that its children would inherit.
fn process_settings(pid: Pid) -> io::Result<String> {
    let read = |file: &str| fs::read_to_string(format!("/proc/{}/{file}", pid.as_raw_nonzero()));
    let (mut text, status, stat) = (read("limits")?, read("status")?, read("stat")?);
    text.extend(status.lines().filter(|line| line.starts_with("Cpus_allowed")));
    // These fields are the niceness and the scheduling policy.
    text.extend(
        [18, 40]
            .into_iter()
            .filter_map(|field| stat.split_inclusive(' ').nth(field)),
    );
    Ok(text)
}

/// Counts the container's sockets by kind, including those that outlive their process, but not the parent's pair.
fn sockets(has_parent: bool) -> io::Result<Vec<u64>> {
    let text = fs::read_to_string("/proc/net/sockstat")?;
    let words: Vec<_> = text.split_whitespace().collect();
    // Only these counters are per container. The others cover the whole machine.
    let counters = words
        .windows(2)
        .filter(|pair| matches!(pair[0], "used" | "inuse" | "tw"));
    counters
        .map(|pair| {
            let count: u64 = pair[1].parse().map_err(io::Error::other)?;
            Ok(count.saturating_sub(if has_parent && pair[0] == "used" { 2 } else { 0 }))
        })
        .collect()
}
