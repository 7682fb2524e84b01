//! Nodes that run as real processes on loopback, with the process engine, and are configured as each other's peers.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};
use serde_json::{Value, json};

use crate::{
    demo::{Client, program, wait_for},
    reserved::Reserved,
};

/// The `bramble.toml` line that sets the join key.
pub const KEY: &str = "join_key = \"otter paper violet engine\"\n";

/// The admin password that is set on the first visit.
pub const PASSWORD: &str = "correct horse";

/// One node process and its files.
#[derive(Debug)]
pub struct Pi {
    /// The folder that represents the SD card.
    pub folder: PathBuf,
    /// The HTTP address.
    pub http: SocketAddr,
    /// The address for node-to-node traffic.
    pub node_port: SocketAddr,
    /// The board's serial number.
    pub serial: String,
    /// The `bramble` program to run. Defaults to this build's.
    pub program: PathBuf,
    /// Additional command-line arguments.
    pub extra_args: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    child: Option<Child>,
    /// Reserves both addresses, even while the Pi is unplugged.
    _reserved: [Reserved; 2],
}

/// A group of Pis that are configured as each other's peers.
#[derive(Debug)]
pub struct Table {
    /// The Pis, in order of creation.
    pub pis: Vec<Pi>,
    _folder: tempfile::TempDir,
}

impl Table {
    /// Creates `count` Pis, each with `card` as its `bramble.toml`.
    pub fn new(count: usize, card: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let pis = (0..count).map(|number| {
            let reserved = [Reserved::new(), Reserved::new()];
            Pi {
                folder: folder.path().join(format!("pi{number}")),
                http: reserved[0].address,
                node_port: reserved[1].address,
                serial: format!("10000000{number:08x}"),
                program: program(),
                extra_args: Vec::new(),
                environment: Vec::new(),
                child: None,
                _reserved: reserved,
            }
        });
        let pis: Vec<Pi> = pis.collect();
        let peers: Vec<_> = pis.iter().map(|pi| pi.node_port.to_string()).collect();
        for pi in &pis {
            fs::create_dir_all(&pi.folder).unwrap();
            let card = format!("engine = \"process\"\npeers = {}\n{card}", json!(peers));
            fs::write(pi.folder.join("bramble.toml"), card).unwrap();
        }
        Self { pis, _folder: folder }
    }

    /// Like [`Self::new`], but with different serial numbers.
    pub fn with_other_serials(count: usize, card: &str) -> Self {
        let mut table = Self::new(count, card);
        for (number, pi) in table.pis.iter_mut().enumerate() {
            pi.serial = format!("20000000{number:08x}");
        }
        table
    }

    /// Configures all Pis in both groups as each other's peers. This takes effect when each Pi next starts.
    pub fn connect(&self, other: &Self) {
        let all = self.pis.iter().chain(&other.pis);
        let peers: Vec<_> = all.clone().map(|pi| pi.node_port.to_string()).collect();
        for pi in all {
            pi.edit_settings(|card| {
                let lines = card.lines().map(|line| {
                    if line.starts_with("peers") {
                        format!("peers = {}", json!(peers))
                    } else {
                        line.to_owned()
                    }
                });
                lines.collect::<Vec<_>>().join("\n") + "\n"
            });
        }
    }

    /// Powers on all Pis at once.
    pub fn power_on(&mut self) {
        self.pis.iter_mut().for_each(Pi::power_on);
    }

    /// Waits until every Pi is a voting controller.
    pub fn wait_for_votes(&self) {
        wait_for("every Pi to be a voter", || {
            let nodes = self.pis[0].nodes();
            let voters = nodes
                .iter()
                .filter(|node| node["votes"] == true && node["phase"] == "up");
            (voters.count() == self.pis.len()).then_some(())
        });
    }
}

impl Pi {
    /// Starts the node's process.
    pub fn power_on(&mut self) {
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.folder.join("log"))
            .unwrap();
        let board = json!({"short": "pi-4b", "model": "Raspberry Pi 4 Model B", "memory_bytes": 1_u64 << 30, "cores": 4, "serial": self.serial});
        // Ignore SIGXFSZ, which would kill the node when it exceeds the file size limit. The write then fails with an
        // error, as on a full card.
        let child = Command::new("sh")
            .args(["-c", r#"trap "" XFSZ; exec "$0" "$@""#])
            .arg(&self.program)
            .args([
                "node",
                "--no-multicast",
                "--brisk",
                "--until-stdin-ends",
                "--state",
            ])
            .arg(self.folder.join("state"))
            .arg("--settings")
            .arg(self.folder.join("bramble.toml"))
            .args(["--http", &self.http.to_string()])
            .args(["--node-port", &self.node_port.to_string()])
            .args(["--virtual-board", &board.to_string()])
            .arg("--sign")
            .arg(self.folder.join("sign"))
            .args(&self.extra_args)
            .env_remove("BRAMBLE_ADMIN_PASSWORD")
            .envs(self.environment.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        self.child = Some(child);
    }

    /// Kills the node, as a power cut would.
    pub fn unplug(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Shuts the node down gracefully.
    pub fn shut_down(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The node exits when its standard input is closed.
            drop(child.stdin.take());
            child.wait().unwrap();
        }
    }

    /// Pauses the node as if its card had stalled, or resumes it.
    pub fn stall(&self, stalled: bool) {
        let child = self.child.as_ref().expect("the node is running");
        let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
        let signal = if stalled { Signal::STOP } else { Signal::CONT };
        kill_process(pid, signal).unwrap();
    }

    /// Returns the node's whole log, including earlier runs.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }

    /// Returns the message on the Pi's screen.
    pub fn screen(&self) -> String {
        fs::read_to_string(self.folder.join("sign")).unwrap_or_default()
    }

    /// Returns the portal's URL.
    pub fn portal(&self) -> String {
        format!("http://{}", self.http)
    }

    /// Returns an anonymous client.
    pub fn client(&self) -> Client {
        Client::new(&self.portal())
    }

    /// Returns a client with the admin's Basic credentials.
    pub fn admin(&self) -> Client {
        self.client().signed_in("admin", PASSWORD)
    }

    /// Returns a client with an admin session cookie.
    pub fn admin_in_portal(&self) -> Client {
        self.client().with_session("admin", PASSWORD)
    }

    /// Returns the first-visit code from this Pi's log.
    pub fn code(&self) -> String {
        wait_for("this Pi to show the code", || {
            let log = self.log();
            let (_, code) = log.rsplit_once("with the code ")?;
            Some(code.lines().next()?.trim().to_owned())
        })
    }

    /// Performs the first visit and sets the password.
    pub fn first_visit(&self) {
        let visit = json!({"code": self.code(), "password": PASSWORD});
        let response = self.client().post_json("/api/v1/first-visit", &visit);
        assert_eq!(response.status, 204, "{}", response.text());
    }

    /// Returns this Pi's node list, or an empty list if the request fails.
    pub fn nodes(&self) -> Vec<Value> {
        let response = self.admin().try_send("GET", "/api/v1/nodes", "");
        let list = response.filter(|response| response.status == 200);
        list.map_or_else(Vec::new, |response| response.json().as_array().cloned().unwrap())
    }

    /// Returns the nodes that are waiting for admission.
    pub fn waiting(&self) -> Vec<Value> {
        let response = self.admin().try_send("GET", "/api/v1/waiting", "");
        let list = response.filter(|response| response.status == 200);
        list.map_or_else(Vec::new, |response| response.json().as_array().cloned().unwrap())
    }
}

impl Pi {
    /// Returns the number of running replicas, which are the node's child processes.
    pub fn replicas(&self) -> usize {
        let Some(child) = &self.child else { return 0 };
        let parent = format!("PPid:\t{}\n", child.id());
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let statuses = processes.filter_map(|process| fs::read_to_string(process.path().join("status")).ok());
        let alive = |status: &String| status.contains(&parent) && !status.contains("State:\tZ");
        statuses.filter(alive).count()
    }

    /// Simulates reflashing the card with the same settings.
    pub fn flash(&mut self) {
        self.unplug();
        fs::remove_dir_all(self.folder.join("state")).unwrap();
        fs::rename(self.folder.join("log"), self.folder.join("log-before")).unwrap();
    }

    /// Limits the size of each file that the node writes, in bytes. `None` removes the limit.
    pub fn fill_card(&self, bytes: Option<u64>) {
        let child = self.child.as_ref().expect("the node is running");
        let pid = Pid::from_raw(i32::try_from(child.id()).unwrap());
        let limit = Rlimit {
            current: bytes,
            maximum: None,
        };
        prlimit(pid, Resource::Fsize, limit).unwrap();
    }

    /// Flips a bit near the start of the newest Raft log segment.
    pub fn damage_log(&self) {
        damage_log(&self.folder.join("state/raft"));
    }

    /// Returns whether the node has a Raft log whose newest segment contains `text`.
    pub fn has_logged(&self, text: &str) -> bool {
        let contains_text = |log: Vec<u8>| log.windows(text.len()).any(|bytes| bytes == text.as_bytes());
        let raft = self.folder.join("state/raft");
        raft.is_dir() && fs::read(last_log(&raft)).is_ok_and(contains_text)
    }

    /// Zeroes the newest Raft log segment from the first occurrence of `text`, like a card that loses synced writes.
    pub fn lose_log_from(&self, text: &str) {
        lose_log_from(&self.folder.join("state/raft"), text);
    }

    /// Edits the Pi's `bramble.toml`.
    pub fn edit_settings(&self, change: impl FnOnce(String) -> String) {
        let file = self.folder.join("bramble.toml");
        let card = fs::read_to_string(&file).unwrap();
        fs::write(&file, change(card)).unwrap();
    }
}

/// Zeroes the newest log segment in `raft` from the first occurrence of `text`.
pub(crate) fn lose_log_from(raft: &Path, text: &str) {
    let last = last_log(raft);
    let mut log = fs::read(&last).unwrap();
    let text = text.as_bytes();
    let lost = log.windows(text.len()).position(|bytes| bytes == text);
    log[lost.expect("the log contains the text")..].fill(0);
    fs::write(last, log).unwrap();
}

/// Returns the newest log segment in the folder `raft`.
fn last_log(raft: &Path) -> PathBuf {
    let files = fs::read_dir(raft).unwrap().map(|file| file.unwrap().path());
    let segments = files.filter(|file| file.file_name().unwrap().to_string_lossy().starts_with("log-"));
    segments.max().expect("a controller has a log")
}

/// Flips a bit near the start of the newest log segment in the folder `raft`.
pub(crate) fn damage_log(raft: &Path) {
    let log = last_log(raft);
    let mut bytes = fs::read(&log).unwrap();
    bytes[100] ^= 1;
    fs::write(log, bytes).unwrap();
}

impl Drop for Pi {
    fn drop(&mut self) {
        if self.child.is_some() {
            // Resume the node first, because a paused node would never exit.
            self.stall(false);
        }
        if let Some(mut child) = self.child.take() {
            if std::thread::panicking() {
                let log = self.log();
                let tail: Vec<_> = log.lines().rev().take(20).collect();
                eprintln!("── {}", self.folder.display());
                tail.into_iter().rev().for_each(|line| eprintln!("{line}"));
            }
            // The node shuts down gracefully when its standard input is closed.
            drop(child.stdin.take());
            _ = child.wait();
        }
    }
}
