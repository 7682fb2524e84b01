//! Removes what a function has left in its container, and detects what cannot be removed.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};

use rustix::io::{Errno, ioctl_fionread};
use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, wait};
use rustix::stdio::{stderr, stdout};

use crate::scratch;

/// Every folder that a function can write to.
const WRITABLE: [&str; 3] = ["/tmp", "/dev/shm", "/dev/mqueue"];

/// How long to wait for the kernel to close the function's connections, and for Docker to read the function's last
/// output.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);

/// The state of a container before a function's code runs.
pub(super) struct Baseline {
    settings: String,
    sockets: Vec<u64>,
}

impl Baseline {
    pub(super) fn read() -> io::Result<Self> {
        Ok(Self {
            settings: settings()?,
            sockets: sockets()?,
        })
    }

    /// Restores the container to this baseline state.
    pub(super) fn restore(&self) -> io::Result<()> {
        // This is `kill(-1)`, which reaches every other process in the container, however fast they fork.
        _ = kill_process_group(Pid::INIT, Signal::KILL);
        while matches!(wait(WaitOptions::empty()), Ok(_) | Err(Errno::INTR)) {}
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
        while sockets()?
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
        Ok(())
    }
}

/// Returns a text snapshot of the container's System V IPC objects and of this process's settings. It covers the
/// settings that another process could change and that child processes would inherit.
fn settings() -> io::Result<String> {
    let mut text = fs::read_to_string("/proc/self/limits")?;
    let status = fs::read_to_string("/proc/self/status")?;
    text.extend(status.lines().filter(|line| line.starts_with("Cpus_allowed")));
    let stat = fs::read_to_string("/proc/self/stat")?;
    // These fields are the niceness and the scheduling policy.
    text.extend(
        [18, 40]
            .into_iter()
            .filter_map(|field| stat.split_inclusive(' ').nth(field)),
    );
    for kind in ["shm", "sem", "msg"] {
        text += &fs::read_to_string(format!("/proc/sysvipc/{kind}"))?;
    }
    Ok(text)
}

/// Counts the container's sockets by kind, including those that outlive their process.
fn sockets() -> io::Result<Vec<u64>> {
    let text = fs::read_to_string("/proc/net/sockstat")?;
    let words: Vec<_> = text.split_whitespace().collect();
    // Only these counters are per container. The others cover the whole machine.
    let counters = words
        .windows(2)
        .filter(|pair| matches!(pair[0], "used" | "inuse" | "tw"));
    counters
        .map(|pair| pair[1].parse().map_err(io::Error::other))
        .collect()
}
