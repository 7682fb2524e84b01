//! A simulated machine with its own network, host name and mounts.
//!
//! An idle process keeps the Linux namespaces alive. That process exits whenever the test program exits or crashes, and
//! the kernel then removes the machine's interfaces.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    os::{fd::AsFd, unix::fs::MetadataExt},
    panic::resume_unwind,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rustix::{
    process::{Pid, Signal, kill_process},
    thread::{LinkNameSpaceType, move_into_link_name_space},
};

/// The host name of every machine. Nodes must work even though they all have the same host name.
pub const HOSTNAME: &str = "raspberrypi";

/// How long killed processes may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// A machine that starts with only a loopback interface.
#[derive(Debug)]
pub(super) struct Machine {
    holder: Child,
    network: File,
}

impl Machine {
    /// Creates the namespaces, or returns the reason why that is not possible.
    pub(super) fn start() -> Result<Self, String> {
        // Mount /sys again, because it lists the interfaces of the network namespace that mounted it.
        let script = format!(
            "mount -t sysfs sysfs /sys && hostname {HOSTNAME} && ip link set lo up && echo ready && exec cat"
        );
        let mut holder = Command::new("unshare")
            .args(["--net", "--uts", "--mount", "--propagation", "slave"])
            .args(["sh", "-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("there is no `unshare` program ({error})"))?;
        let mut line = String::new();
        let stdout = holder.stdout.take().expect("piped above");
        _ = BufReader::new(stdout).read_line(&mut line);
        let network = File::open(format!("/proc/{}/ns/net", holder.id()));
        match network {
            Ok(network) if line == "ready\n" => Ok(Self { holder, network }),
            _ => {
                let output = holder.wait_with_output();
                let reason = output.map_or_else(
                    |error| error.to_string(),
                    |output| String::from_utf8_lossy(&output.stderr).trim().to_owned(),
                );
                Err(format!("no network namespace can be made here ({reason})"))
            }
        }
    }

    /// Returns the id of the process that holds the namespaces, for `ip link add … netns PID`.
    pub(super) fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Returns a command that runs on this machine.
    pub(super) fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.pid().to_string()])
            .args(["--net", "--uts", "--mount", "--"])
            .arg(program);
        command
    }

    /// Returns a command that uses this machine's network, but the test program's mounts.
    pub(super) fn command_in_network(&self, program: &str) -> Command {
        // A daemon must not outlive the test, even if the test is killed.
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "TERM", "nsenter"])
            .args(["--target", &self.pid().to_string()])
            .args(["--net", "--uts", "--", program]);
        command
    }

    /// Runs a shell command that must succeed, and returns its output.
    pub(super) fn run(&self, line: &str) -> String {
        let output = self.command("sh").args(["-c", line]).output();
        let output = output.expect("nsenter and sh are installed");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        assert!(output.status.success(), "{line}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    /// Runs `work` in this machine's network namespace. Any sockets that it creates stay in that namespace.
    pub(super) fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            let worker = scope.spawn(|| {
                enter(&self.network);
                work()
            });
            worker.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Returns a handle to the network namespace, for [`enter`].
    pub(super) fn network(&self) -> File {
        self.network.try_clone().expect("there are file descriptors left")
    }

    /// Stops every process on this machine, without ending it.
    pub(super) fn stop_all(&self) {
        // The second pass finds processes that were started during the first.
        for _ in 0..2 {
            for pid in self.processes() {
                _ = kill_process(pid, Signal::STOP);
            }
        }
    }

    /// Kills every process on this machine, as a power cut would.
    pub(super) fn kill_all(&self) {
        let deadline = Instant::now() + KILL_TIMEOUT;
        loop {
            let remaining = self.processes();
            if remaining.is_empty() || Instant::now() > deadline {
                return;
            }
            for pid in remaining {
                // The process may have exited already.
                _ = kill_process(pid, Signal::KILL);
            }
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Returns all processes in the network namespace, except the idle process that keeps the namespace alive.
    fn processes(&self) -> Vec<Pid> {
        let inode = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        let namespace = self.network.metadata().map(inode).ok();
        let all = fs::read_dir("/proc").into_iter().flatten().flatten();
        all.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok())
            .filter(|pid| *pid != self.pid())
            .filter(|pid| {
                let network = fs::metadata(format!("/proc/{pid}/ns/net"));
                namespace.is_some() && network.map(inode).ok() == namespace
            })
            .filter_map(|pid| Pid::from_raw(i32::try_from(pid).ok()?))
            .collect()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill_all();
        drop(self.holder.stdin.take());
        _ = self.holder.wait();
    }
}

/// Moves only the current thread into a network namespace.
pub(super) fn enter(network: &File) {
    move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
        .expect("the namespace can be entered");
}
