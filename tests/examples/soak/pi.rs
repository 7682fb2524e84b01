//! One node's machine: its program, its card, its clock and its replicas.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use agent::engine::fake::{FakeEngine, SharedFakeEngine};
use api::{Memory, settings::file::NODE_PORT};
use fastrand::Rng;
use node::{ExitReason, NodeConfig};
use serde_json::json;
use tests::{
    http_client::Client,
    in_process::node_config,
    table::{KEY, PASSWORD},
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::{
    card::Card,
    switch::Switch,
    system,
    turns::Turns,
    users::{REPLICA_ADDRESS, REQUEST_MIB},
};

const HTTP_PORT: u16 = 8080;

/// The maximum write latency of a healthy card.
pub(crate) const MAX_WRITE_LATENCY: Duration = Duration::from_millis(60);

/// The delay before systemd restarts a failed program.
const RESTART_DELAY: Duration = Duration::from_secs(2);

pub(crate) struct Pi {
    pub(crate) address: Ipv4Addr,
    pub(crate) card: Card,
    pub(crate) engine: SharedFakeEngine,
    /// Whether the program is paused. The clocks keep running.
    pub(crate) is_paused: bool,
    /// The offset of the wall clock from simulated time.
    pub(crate) wall_offset: Duration,
    pub(crate) max_write_latency: Duration,
    next_write: Duration,
    /// The content of `bramble.toml`.
    settings: String,
    /// The root folder that contains the fake `/proc`.
    root: PathBuf,
    switch: Switch,
    on_since: Option<Duration>,
    program: Option<Program>,
    next_start: Duration,
}

struct Program {
    turns: Turns,
    task: JoinHandle<anyhow::Result<ExitReason>>,
    last_turn: Duration,
}

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, number + 1)
}

impl Pi {
    /// Creates a powered-off Pi with index `number`, for a bramble of `count` Pis.
    pub(crate) fn new(number: u8, count: u8, switch: Switch, random: Rng) -> Self {
        let root = PathBuf::from(format!("/run/pi{number}"));
        fs::create_dir_all(root.join("proc")).unwrap();
        let peers: Vec<_> = (0..count.min(6)).map(|peer| address(peer).to_string()).collect();
        Self {
            address: address(number),
            card: Card::new(root.join("card"), random),
            engine: SharedFakeEngine::default(),
            is_paused: false,
            wall_offset: Duration::ZERO,
            max_write_latency: MAX_WRITE_LATENCY,
            next_write: Duration::ZERO,
            settings: format!("{KEY}peers = {}", json!(peers)),
            root,
            switch,
            on_since: None,
            program: None,
            next_start: Duration::ZERO,
        }
    }

    /// Returns an admin client for this node.
    pub(crate) fn client(&self) -> Client {
        Client::new(&format!("http://{}:{HTTP_PORT}", self.address)).signed_in("admin", PASSWORD)
    }

    pub(crate) fn power_on(&mut self, now: Duration) {
        if self.card.has_lost_power() {
            self.unplug();
        }
        self.card.power_on();
        if self.on_since.is_none() {
            self.on_since = Some(now);
            self.engine = SharedFakeEngine::new(FakeEngine::listening_at(REPLICA_ADDRESS));
            self.switch.links().off.remove(&self.address.into());
        }
    }

    pub(crate) fn unplug(&mut self) {
        self.card.cut_power();
        self.switch.links().off.insert(self.address.into());
        (self.program, self.on_since) = (None, None);
        self.engine = SharedFakeEngine::default();
    }

    /// Kills the node program. Its replicas keep running, and unsynced writes survive because the kernel is still up.
    pub(crate) fn crash(&mut self, until: Duration) {
        (self.program, self.next_start) = (None, until);
    }

    /// Runs the node at time `now` until it is idle.
    pub(crate) fn take_turn(&mut self, now: Duration) {
        let Some(on_since) = self
            .on_since
            .filter(|_| !self.is_paused && now >= self.next_start)
        else {
            return;
        };
        system::begin_turn(now, self.wall_offset + now, Some(self.address));
        if self.program.is_none() || now.subsec_millis().is_multiple_of(100) {
            self.write_proc_files(now - on_since);
        }
        let mut program = self.program.take().unwrap_or_else(|| self.start(now));
        if now >= self.next_write {
            program.turns.run_blocking_work();
            self.next_write = now + self.max_write_latency.mul_f64(fastrand::f64());
        }
        if self.card.has_lost_power() {
            return self.unplug();
        }
        program.turns.run_tasks(now - program.last_turn);
        program.last_turn = now;
        if program.task.is_finished() {
            let ended = program
                .turns
                .outcome(program.task)
                .map_err(|error| format!("{error:#}"));
            tracing::warn!(?ended, "the program exited unexpectedly");
            return self.crash(now + RESTART_DELAY);
        }
        self.program = Some(program);
    }

    /// Returns the total memory that the replicas request. Simulated replicas use all of it.
    pub(crate) fn requested(&self) -> Memory {
        Memory::from_mib(u32::try_from(self.engine.lock().list().len()).unwrap() * REQUEST_MIB)
    }

    fn write_proc_files(&self, since_power_on: Duration) {
        // A Pi takes about 20 seconds to boot, and its operating system uses about 100 MiB.
        let uptime = since_power_on.as_secs() + 20;
        let available = Memory::from_mib(924).saturating_sub(self.requested()).bytes() >> 10;
        let memory = format!("MemTotal: 1048576 kB\nMemAvailable: {available} kB\n");
        fs::write(self.root.join("proc/uptime"), uptime.to_string()).unwrap();
        fs::write(self.root.join("proc/meminfo"), memory).unwrap();
    }

    fn start(&self, now: Duration) -> Program {
        let socket_address = |port| SocketAddr::from((self.address, port));
        let serial = format!("10000000{:08x}", self.address.to_bits());
        let config = NodeConfig {
            http: vec![socket_address(HTTP_PORT)],
            node_port: Some(socket_address(NODE_PORT)),
            root: self.root.clone(),
            admin_password: Some(PASSWORD.to_owned()),
            ..node_config(&self.card.folder, &self.settings, &serial, &self.engine)
        };
        let turns = Turns::new();
        let task = turns.spawn(node::run(config, CancellationToken::new()));
        Program {
            turns,
            task,
            last_turn: now,
        }
    }
}
