//! A test host: a simulated machine with a network link, an IP address as if leased by DHCP, and a folder as its SD
//! card.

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

use api::Memory;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use transport::NodeKey;

use super::{PASSWORD, Resolver, Software, laptop::Lease, machine::Machine};
use crate::{
    demo::{Client, program},
    docker::DockerEngine,
};

/// The response timeout, which is needed because a host that is cut off from the network never responds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// A machine that runs one node.
#[derive(Debug)]
pub struct Host {
    /// The host's Docker Engine, if any.
    pub docker: Option<DockerEngine>,
    /// The program to run at the next start.
    pub program: PathBuf,
    /// Additional environment variables for the next start.
    pub environment: Vec<(&'static str, String)>,
    /// The memory of the board at the next start.
    pub memory: Memory,
    pub(super) machine: Machine,
    /// The interface that has the leased address.
    uplink: String,
    lease: Lease,
    proxy: SocketAddr,
    folder: PathBuf,
    node: Option<Child>,
    log: Arc<Mutex<String>>,
}

impl Host {
    pub(super) fn new(machine: Machine, lease: Lease, proxy: SocketAddr, folder: PathBuf) -> Self {
        fs::create_dir_all(&folder).expect("the test folder is writable");
        Self {
            docker: None,
            program: std::env::var_os("BRAMBLE_HOST_PROGRAM").map_or_else(program, PathBuf::from),
            environment: Vec::new(),
            memory: Memory::from_mib(1024),
            machine,
            uplink: "eth0".to_owned(),
            lease,
            proxy,
            folder,
            node: None,
            log: Arc::default(),
        }
    }

    /// Writes the host's `bramble.toml`.
    pub fn set_card(&self, card: &str) {
        fs::write(self.folder.join("bramble.toml"), card).expect("the test folder is writable");
    }

    /// Adds the default HTTPS port to `bramble.toml`.
    pub fn enable_https(&self) {
        let card = fs::read_to_string(self.folder.join("bramble.toml")).expect("bramble.toml exists");
        self.set_card(&format!("{card}https_port = 443\n"));
    }

    /// Returns the folder with the host's files.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the fake root folder in which the node looks for devices. The node uses this folder only if it exists at
    /// power-on.
    pub fn root(&self) -> PathBuf {
        self.folder.join("root")
    }

    /// Starts the node with the settings on its card, as a Pi does.
    pub fn power_on(&mut self) {
        self.start(&[]);
    }

    /// Starts the node with a short discovery phase, so that it founds a bramble quickly.
    pub fn power_on_alone(&mut self) {
        self.start(&["--brisk"]);
    }

    fn start(&mut self, extra_args: &[&str]) {
        let board = json!({"short": "pi-4b", "model": "Raspberry Pi 4 Model B", "memory_bytes": self.memory.bytes(), "cores": 4});
        let mut command = self.machine.command(&self.program);
        command
            // The appliance's systemd unit and the demo use the same settings.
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
            // Omit `--virtual-board` if the test has created fake devices, because a node with a virtual board offers
            // no devices.
            .args((!self.root().join("dev").exists()).then(|| format!("--virtual-board={board}")))
            .args(extra_args)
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
        let mut node = command.spawn().expect("nsenter is installed");
        // Collect the log in memory, because a file would count towards the node's disk writes.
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

    /// Kills every process on the host.
    pub fn unplug(&mut self) {
        if let Some(mut node) = self.node.take() {
            // The node's children may not notice that it has exited, so kill them too.
            _ = node.kill();
            self.machine.kill_all();
            _ = node.wait();
        }
    }

    /// Stops the node gracefully.
    pub fn shut_down(&mut self) {
        if let Some(mut node) = self.node.take() {
            drop(node.stdin.take());
            _ = node.wait();
        }
    }

    /// Starts avahi or systemd-resolved on the host.
    pub fn resolver(&self, software: Software, name: &str) -> Resolver {
        Resolver::start(&self.machine, software, name)
    }

    /// Returns the bramble name that the node reports for the screen and the status file.
    pub fn name_on_screen(&self) -> String {
        fs::read_to_string(self.folder.join("sign.name")).unwrap_or_default()
    }

    /// Kills the node, the containers and the Docker Engine, and discards the node's in-memory files.
    pub fn cut_power(&mut self) {
        self.pause(true);
        let engine = self.docker.as_mut().expect("the host has Docker");
        let ids = engine.docker(&["ps", "-q"]).unwrap_or_default();
        _ = engine.docker(&Vec::from_iter(["kill"].into_iter().chain(ids.lines())));
        engine.stop(Signal::KILL);
        self.unplug();
        let key = NodeKey::load(&self.folder.join("state/identity")).expect("the node has a key");
        _ = fs::remove_dir_all(format!("/run/bramble-{}", key.id()));
    }

    /// Restarts the Docker Engine and the node after [`Self::cut_power`].
    pub fn restore_power(&mut self) {
        self.docker.as_mut().expect("the host has Docker").respawn();
        self.repair_docker_if_failed();
        self.power_on();
    }

    /// Pauses or resumes the node. Its connections stay open.
    pub fn pause(&self, is_paused: bool) {
        let node = Pid::from_child(self.node.as_ref().expect("the host is on"));
        let signal = if is_paused { Signal::STOP } else { Signal::CONT };
        kill_process(node, signal).expect("the node is a child process");
    }

    /// Suspends every process of this host.
    pub(crate) fn stop_all(&self) {
        self.machine.stop_all();
    }

    /// Returns the node's process id.
    pub fn pid(&self) -> i32 {
        self.node.as_ref().expect("the host is on").id().cast_signed()
    }

    /// Returns whether the host is powered on.
    pub fn is_on(&self) -> bool {
        self.node.is_some()
    }

    /// Mounts the control groups, which the host's own `/sys` hides. The node can then measure its containers.
    pub fn mount_control_groups(&self) {
        let mounts = fs::read_to_string("/proc/mounts").expect("Linux lists its mounts");
        for line in mounts.lines() {
            if let [source, folder, kind, options, ..] = Vec::from_iter(line.split(' '))[..]
                && folder.starts_with("/sys/fs/cgroup")
            {
                self.run(&format!(
                    "mkdir -p {folder} && mount -t {kind} -o {options} {source} {folder}"
                ));
            }
        }
    }

    /// Starts a dedicated Docker Engine for this host.
    pub fn start_docker(&mut self, extra_args: &[&str]) {
        let command = self.machine.command_in_network("dockerd");
        self.docker = Some(DockerEngine::start(
            command,
            self.folder.join("docker"),
            extra_args,
        ));
    }

    /// Runs `work` on a thread in the host's network namespace. Any sockets and processes that it creates stay in that
    /// namespace.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.machine.inside(work)
    }

    /// Runs a shell command that must succeed, and returns its output.
    pub fn run(&self, line: &str) -> String {
        self.machine.run(line)
    }

    /// Returns the host's leased address.
    pub fn address(&self) -> Ipv4Addr {
        *self.lease.lock()
    }

    /// Changes the host's address. The old address is not reused.
    pub fn set_address(&mut self, address: Ipv4Addr) {
        let uplink = &self.uplink;
        self.run(&format!(
            "ip -4 addr flush dev {uplink} && ip addr add {address}/24 brd + dev {uplink}"
        ));
        *self.lease.lock() = address;
    }

    /// Adds `eth0` to a new bridge, and moves the host's address to that bridge.
    pub fn bridge_uplink(&mut self, bridge: &str) {
        let address = self.address();
        self.run(&format!(
            "ip link add {bridge} type bridge mcast_snooping 0 && ip link set {bridge} up \
             && ip addr flush dev eth0 && ip link set eth0 master {bridge}"
        ));
        self.uplink = bridge.to_owned();
        self.set_address(address);
    }

    /// Returns the node's whole log, including earlier runs.
    pub fn log(&self) -> String {
        self.log.lock().clone()
    }

    /// Returns the node's name, parsed from its log.
    pub fn name(&self) -> Option<String> {
        let log = self.log();
        let (_, name) = log.split_once("starts name=\"")?;
        Some(name.split_once('"')?.0.to_owned())
    }

    /// Returns the URL at which the test program reaches the host's portal.
    pub fn url(&self) -> String {
        format!("http://{}", self.proxy)
    }

    /// Returns a client for this host, signed in as admin.
    pub fn client(&self) -> Client {
        Client::new(&self.url())
            .signed_in("admin", PASSWORD)
            .with_timeout(RESPONSE_TIMEOUT)
    }

    /// Returns this host's node list, or an empty list if the request fails.
    pub fn nodes(&self) -> Vec<Value> {
        let response = self.client().try_send("GET", "/api/v1/nodes", "");
        let list = response.filter(|response| response.status == 200);
        list.and_then(|response| response.json().as_array().cloned())
            .unwrap_or_default()
    }

    /// Returns the CA certificate that identifies the host's bramble, or `None` if it is not in one.
    pub fn authority(&self) -> Option<Vec<u8>> {
        let file = fs::read_to_string(self.folder.join("state/identity/authority.pem")).ok()?;
        api::encoding::checksum::check(&file).map(Vec::from)
    }

    /// Returns the number of bytes that the node has written to disk since it started.
    pub fn written_bytes(&self) -> u64 {
        self.proc_value("io", "write_bytes:")
    }

    /// Returns the node's total and anonymous resident memory, in KiB.
    pub fn memory_kib(&self) -> (u64, u64) {
        (
            self.proc_value("status", "VmRSS:"),
            self.proc_value("status", "RssAnon:"),
        )
    }

    /// Reads the number after `label` in one of the node's `/proc` files.
    fn proc_value(&self, file: &str, label: &str) -> u64 {
        let text = fs::read_to_string(format!("/proc/{}/{file}", self.pid())).unwrap_or_default();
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
            // Stop the node first, or it would restart the containers as they are removed. Unplug the host last,
            // because removing containers requires a running Docker Engine.
            if let Some(mut node) = self.node.take() {
                _ = node.kill();
                _ = node.wait();
            }
            self.docker = None;
        }
        self.unplug();
    }
}
