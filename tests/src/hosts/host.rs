//! One host: a machine with a cable, an address that it was lent, and a card.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Child, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use transport::NodeKey;

use super::{PASSWORD, Resolver, Software, laptop::Lease, machine::Machine};
use crate::{
    demo::{Client, program},
    docker::DockerEngine,
};

/// The response timeout. A host that is cut off never responds.
const ANSWER: Duration = Duration::from_secs(15);

/// One host.
#[derive(Debug)]
pub struct Host {
    /// Its Docker Engine, where it has one.
    pub docker: Option<DockerEngine>,
    /// The program that its next start runs.
    pub program: PathBuf,
    /// Additional environment variables for its next start.
    pub environment: Vec<(&'static str, String)>,
    pub(super) machine: Machine,
    /// The interface that has its address.
    uplink: String,
    lease: Lease,
    way: SocketAddr,
    folder: PathBuf,
    node: Option<Child>,
    log: Arc<Mutex<String>>,
}

impl Host {
    pub(super) fn new(machine: Machine, lease: Lease, way: SocketAddr, folder: PathBuf) -> Self {
        fs::create_dir_all(&folder).expect("the test's folder is its own");
        Self {
            docker: None,
            program: std::env::var_os("BRAMBLE_HOST_PROGRAM").map_or_else(program, PathBuf::from),
            environment: Vec::new(),
            machine,
            uplink: "eth0".to_owned(),
            lease,
            way,
            folder,
            node: None,
            log: Arc::default(),
        }
    }

    /// Writes its card.
    pub fn set_card(&self, card: &str) {
        fs::write(self.folder.join("bramble.toml"), card).expect("the test's folder is its own");
    }

    /// Adds the usual HTTPS port to its card.
    pub fn enable_https(&self) {
        let card = fs::read_to_string(self.folder.join("bramble.toml")).expect("it has a card");
        self.set_card(&format!("{card}https_port = 443\n"));
    }

    /// Returns the folder with its files.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the folder in which its node looks for devices, if it exists at power-on.
    pub fn root(&self) -> PathBuf {
        self.folder.join("root")
    }

    /// Switches it on: the one program that a Pi starts, with nothing but its card.
    pub fn power_on(&mut self) {
        self.start(&[]);
    }

    /// Powers it on as the only node, so that it searches only briefly before it founds a bramble.
    pub fn power_on_alone(&mut self) {
        self.start(&["--brisk"]);
    }

    fn start(&mut self, more: &[&str]) {
        let board = json!({"short": "pi-4b", "model": "Raspberry Pi 4 Model B", "memory_bytes": 1_u64 << 30, "cores": 4});
        let mut command = self.machine.command(&self.program);
        command
            // As the appliance's unit and the demo start it.
            .envs([
                ("MALLOC_MMAP_THRESHOLD_", "262144"),
                ("MALLOC_TRIM_THRESHOLD_", "1048576"),
                ("MALLOC_ARENA_MAX", "2"),
            ])
            .args(["node", "--until-stdin-ends", "--state"])
            .arg(self.folder.join("state"))
            .arg("--settings")
            .arg(self.folder.join("bramble.toml"))
            .arg("--sign")
            .arg(self.folder.join("sign"))
            // A virtual board offers no devices.
            .args((!self.root().join("dev").exists()).then(|| format!("--virtual-board={board}")))
            .args(more)
            .args(
                self.root()
                    .exists()
                    .then(|| ["--root".into(), self.root()])
                    .into_iter()
                    .flatten(),
            )
            .env("BRAMBLE_ADMIN_PASSWORD", PASSWORD)
            .envs(self.environment.clone())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut node = command.spawn().expect("nsenter is there where unshare is");
        // Not into a file: what a node writes to its card is counted.
        let lines = BufReader::new(node.stderr.take().expect("piped above")).lines();
        let log = Arc::clone(&self.log);
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                let mut log = log.lock();
                log.push_str(&line);
                log.push('\n');
            }
        });
        self.node = Some(node);
    }

    /// Pulls its plug: everything that runs on it ends at once.
    pub fn unplug(&mut self) {
        if let Some(mut node) = self.node.take() {
            // Whatever the node had started may not see that it ended first.
            _ = node.kill();
            self.machine.end_everything();
            _ = node.wait();
        }
    }

    /// Stops its node gracefully.
    pub fn shut_down(&mut self) {
        if let Some(mut node) = self.node.take() {
            drop(node.stdin.take());
            _ = node.wait();
        }
    }

    /// Starts avahi or systemd-resolved beside its node.
    pub fn resolver(&self, software: Software, name: &str) -> Resolver {
        Resolver::start(&self.machine, software, name)
    }

    /// Returns what its node tells the screen and the status file about the bramble's name.
    pub fn name_on_screen(&self) -> String {
        fs::read_to_string(self.folder.join("sign.name")).unwrap_or_default()
    }

    /// Kills its node, its containers and its Docker Engine, and discards the files that the node kept in memory.
    pub fn cut_power(&mut self) {
        self.pause(true);
        let engine = self.docker.as_mut().expect("it has Docker");
        let ids = engine.docker(&["ps", "-q"]).unwrap_or_default();
        _ = engine.docker(&Vec::from_iter(["kill"].into_iter().chain(ids.lines())));
        engine.stop(Signal::KILL);
        self.unplug();
        let key = NodeKey::load(&self.folder.join("state/identity")).expect("it has started");
        _ = fs::remove_dir_all(format!("/run/bramble-{}", key.id()));
    }

    /// Starts its Docker Engine and its node after [`Self::cut_power`].
    pub fn restore_power(&mut self) {
        self.docker.as_mut().expect("it has Docker").start_again();
        self.power_on();
    }

    /// Pauses its node with all connections open, or resumes it.
    pub fn pause(&self, is_paused: bool) {
        let node = Pid::from_child(self.node.as_ref().expect("it is switched on"));
        let signal = if is_paused { Signal::STOP } else { Signal::CONT };
        kill_process(node, signal).expect("it is this program's child");
    }

    /// Whether it is switched on.
    pub fn is_on(&self) -> bool {
        self.node.is_some()
    }

    /// Starts a Docker Engine that is this host's alone, with `more` arguments.
    pub fn start_docker(&mut self, more: &[&str]) {
        let command = self.machine.command_in_network("dockerd");
        self.docker = Some(DockerEngine::start(command, self.folder.join("docker"), more));
    }

    /// Does something in its network, and on a thread there: sockets that are made stay in it, and so do programs.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.machine.inside(work)
    }

    /// Runs a command line on it, which has to work; answers what it prints.
    pub fn run(&self, line: &str) -> String {
        self.machine.run(line)
    }

    /// The address that it was lent.
    pub fn address(&self) -> Ipv4Addr {
        *self.lease.lock()
    }

    /// Changes its address and leaves the old one unused.
    pub fn lend(&mut self, address: Ipv4Addr) {
        let uplink = &self.uplink;
        self.run(&format!(
            "ip -4 addr flush dev {uplink} && ip addr add {address}/24 brd + dev {uplink}"
        ));
        *self.lease.lock() = address;
    }

    /// Plugs its cable into a bridge of its own, which has the address from now on.
    pub fn put_bridge_before_cable(&mut self, bridge: &str) {
        let address = self.address();
        self.run(&format!(
            "ip link add {bridge} type bridge mcast_snooping 0 && ip link set {bridge} up \
             && ip addr flush dev eth0 && ip link set eth0 master {bridge}"
        ));
        self.uplink = bridge.to_owned();
        self.lend(address);
    }

    /// All that its node has said since the beginning.
    pub fn log(&self) -> String {
        self.log.lock().clone()
    }

    /// Its node's name, as its log says it.
    pub fn name(&self) -> Option<String> {
        let log = self.log();
        let (_, name) = log.split_once("starts name=\"")?;
        Some(name.split_once('"')?.0.to_owned())
    }

    /// Returns the URL at which the test program reaches its portal.
    pub fn url(&self) -> String {
        format!("http://{}", self.way)
    }

    /// A client of this host, signed in.
    pub fn client(&self) -> Client {
        Client::new(&self.url())
            .signed_in("admin", PASSWORD)
            .patient(ANSWER)
    }

    /// The bramble's nodes as this host shows them; none while it does not answer.
    pub fn nodes(&self) -> Vec<Value> {
        let answer = self.client().try_send("GET", "/api/v1/nodes", "");
        let list = answer.filter(|answer| answer.status == 200);
        list.and_then(|answer| answer.json().as_array().cloned())
            .unwrap_or_default()
    }

    /// The certificate of the authority of its bramble, which no other bramble has; none while it is part of none.
    pub fn authority(&self) -> Option<Vec<u8>> {
        fs::read(self.folder.join("state/identity/authority.pem")).ok()
    }

    /// Bytes that its node has given the kernel to write to its card since it was switched on.
    pub fn written_bytes(&self) -> u64 {
        self.figure("io", "write_bytes:")
    }

    /// Memory of its node in KiB: all of it, and what of it no file backs.
    pub fn memory_kib(&self) -> (u64, u64) {
        (self.figure("status", "VmRSS:"), self.figure("status", "RssAnon:"))
    }

    /// A number that the kernel has of its node.
    fn figure(&self, file: &str, label: &str) -> u64 {
        let node = self.node.as_ref().expect("it is switched on");
        let text = fs::read_to_string(format!("/proc/{}/{file}", node.id())).unwrap_or_default();
        let line = text.lines().find_map(|line| line.strip_prefix(label));
        let number = line.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
        number.unwrap_or_else(|| panic!("no {label} in {text:?}"))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if thread::panicking() && !self.log().is_empty() {
            let log = self.log();
            let tail: Vec<_> = log.lines().rev().take(25).collect();
            eprintln!("── {} {}", self.name().unwrap_or_default(), self.address());
            tail.into_iter().rev().for_each(|line| eprintln!("{line}"));
        }
        if self.docker.is_some() {
            // Stop the node first, or it would restart whatever is removed. Removing containers requires their engine.
            if let Some(mut node) = self.node.take() {
                _ = node.kill();
                _ = node.wait();
            }
            self.docker = None;
        }
        self.unplug();
    }
}
