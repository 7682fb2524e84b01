//! Starts the benchmark's child processes and measures their CPU and memory use.

use std::{
    io::{BufRead as _, BufReader},
    net::{SocketAddr, TcpStream},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result};

/// The node's systemd unit. The benchmark copies its allocator settings, because they affect performance with large
/// bodies.
const NODE_UNIT: &str =
    include_str!("../../../image-builder/appliance/files/usr/lib/systemd/system/bramble.service");

/// A child process that is killed when dropped.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            // SIGTERM makes nginx stop its workers. If `kill` fails, the process has already exited.
            _ = Command::new("kill").arg(self.0.id().to_string()).status();
        }
        _ = self.0.wait();
    }
}

impl Process {
    /// Starts this executable as a function or a gateway, depending on `role`. Returns the process and its listening
    /// addresses.
    pub(crate) fn start(role: &[&str]) -> Result<(Self, Vec<SocketAddr>)> {
        let mut command = Command::new(std::env::current_exe()?);
        let lines = NODE_UNIT
            .lines()
            .filter_map(|line| line.strip_prefix("Environment="));
        let variables = lines
            .flat_map(str::split_whitespace)
            .filter_map(|pair| pair.split_once('='));
        Self::spawn(command.envs(variables).args(role))
    }

    /// Starts a program and returns the listening addresses that it prints.
    pub(crate) fn spawn(command: &mut Command) -> Result<(Self, Vec<SocketAddr>)> {
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let stdout = child.stdout.take().context("stdout is not piped")?;
        let process = Self(child);
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line)?;
        let addresses = line.trim().split(' ').map(str::parse).collect::<Result<_, _>>();
        Ok((
            process,
            addresses.context("the process did not print its addresses")?,
        ))
    }

    /// Waits until the process listens at `address` or exits. This is slow under emulation.
    pub(crate) fn wait_until_listening(&mut self, address: SocketAddr) -> Result<bool> {
        while self.0.try_wait()?.is_none() {
            if TcpStream::connect(address).is_ok() {
                return Ok(true);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(false)
    }
}

/// Returns a free address, for a program that cannot choose one itself.
pub(crate) fn free_address() -> SocketAddr {
    ([127, 0, 0, 1], wait::free_port()).into()
}

/// Returns the user and system time of a process and its children, in 10 ms ticks.
pub(crate) fn ticks(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let after_name = stat.rsplit_once(") ").map_or("", |(_, rest)| rest);
    let own: u64 = after_name
        .split(' ')
        .skip(11)
        .take(2)
        .filter_map(|ticks| ticks.parse::<u64>().ok())
        .sum();
    own + children(pid).into_iter().map(ticks).sum::<u64>()
}

/// Returns the anonymous resident memory of a process and its children, in kB.
pub(crate) fn memory(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let own = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    own.unwrap_or(0) + children(pid).into_iter().map(memory).sum::<u64>()
}

fn children(pid: u32) -> Vec<u32> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    children
        .split_whitespace()
        .filter_map(|child| child.parse().ok())
        .collect()
}
