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
use node::{End, NodeConfig};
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
    users::{REPLICAS, REQUEST_MIB},
};

const HTTP_PORT: u16 = 8080;

/// The longest time that a card takes for a write while it is well.
pub(crate) const WRITE: Duration = Duration::from_millis(60);

/// After so long, systemd starts a program again that has failed.
const RESTART: Duration = Duration::from_secs(2);

pub(crate) struct Pi {
    pub(crate) address: Ipv4Addr,
    pub(crate) card: Card,
    pub(crate) engine: SharedFakeEngine,
    /// Whether its program is paused. Its clocks keep running.
    pub(crate) is_paused: bool,
    /// The offset of its wall clock from the simulation's time.
    pub(crate) wall: Duration,
    /// The longest time that its card takes for a write.
    pub(crate) write: Duration,
    next_write: Duration,
    /// Its `bramble.toml`.
    settings: String,
    /// The files of its kernel.
    root: PathBuf,
    switch: Switch,
    on_since: Option<Duration>,
    program: Option<Program>,
    next_start: Duration,
}

struct Program {
    turns: Turns,
    ended: JoinHandle<anyhow::Result<End>>,
    last_turn: Duration,
}

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, number + 1)
}

impl Pi {
    /// One of `count`, without power.
    pub(crate) fn new(number: u8, count: u8, switch: Switch, random: Rng) -> Self {
        let root = PathBuf::from(format!("/run/pi{number}"));
        fs::create_dir_all(root.join("proc")).unwrap();
        let peers: Vec<_> = (0..count.min(6)).map(|peer| address(peer).to_string()).collect();
        Self {
            address: address(number),
            card: Card::new(root.join("card"), random),
            engine: SharedFakeEngine::default(),
            is_paused: false,
            wall: Duration::ZERO,
            write: WRITE,
            next_write: Duration::ZERO,
            settings: format!("{KEY}peers = {}", json!(peers)),
            root,
            switch,
            on_since: None,
            program: None,
            next_start: Duration::ZERO,
        }
    }

    /// The admin, at this node.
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
            self.engine = SharedFakeEngine::new(FakeEngine::answering_at(REPLICAS));
            self.switch.links().off.remove(&self.address.into());
        }
    }

    pub(crate) fn unplug(&mut self) {
        self.card.cut_power();
        self.switch.links().off.insert(self.address.into());
        (self.program, self.on_since) = (None, None);
        self.engine = SharedFakeEngine::default();
    }

    /// Kills the program. Its replicas keep running, and the kernel keeps the written data.
    pub(crate) fn crash(&mut self, until: Duration) {
        (self.program, self.next_start) = (None, until);
    }

    /// Does all that it can do at this time.
    pub(crate) fn take_turn(&mut self, now: Duration) {
        let Some(on_since) = self
            .on_since
            .filter(|_| !self.is_paused && now >= self.next_start)
        else {
            return;
        };
        system::begin_turn(now, self.wall + now, Some(self.address));
        if self.program.is_none() || now.subsec_millis().is_multiple_of(100) {
            self.show_kernel(now - on_since);
        }
        let mut program = self.program.take().unwrap_or_else(|| self.start(now));
        if now >= self.next_write {
            program.turns.run_blocking_work();
            self.next_write = now + self.write.mul_f64(fastrand::f64());
        }
        if self.card.has_lost_power() {
            return self.unplug();
        }
        program.turns.run_tasks(now - program.last_turn);
        program.last_turn = now;
        if program.ended.is_finished() {
            let ended = program
                .turns
                .outcome(program.ended)
                .map_err(|error| format!("{error:#}"));
            tracing::warn!(?ended, "the program exited unexpectedly");
            return self.crash(now + RESTART);
        }
        self.program = Some(program);
    }

    /// The memory that its replicas request. They use all of it.
    pub(crate) fn requested(&self) -> Memory {
        Memory::from_mib(u32::try_from(self.engine.lock().list().len()).unwrap() * REQUEST_MIB)
    }

    fn show_kernel(&self, on_for: Duration) {
        // A Pi takes some twenty seconds until it starts the program, and its system takes some 100 MiB.
        let uptime = on_for.as_secs() + 20;
        let available = Memory::from_mib(924).saturating_sub(self.requested()).bytes() >> 10;
        let memory = format!("MemTotal: 1048576 kB\nMemAvailable: {available} kB\n");
        fs::write(self.root.join("proc/uptime"), uptime.to_string()).unwrap();
        fs::write(self.root.join("proc/meminfo"), memory).unwrap();
    }

    fn start(&self, now: Duration) -> Program {
        let at = |port| SocketAddr::from((self.address, port));
        let serial = format!("10000000{:08x}", self.address.to_bits());
        let config = NodeConfig {
            http: vec![at(HTTP_PORT)],
            node_port: Some(at(NODE_PORT)),
            root: self.root.clone(),
            admin_password: Some(PASSWORD.to_owned()),
            ..node_config(&self.card.folder, &self.settings, &serial, &self.engine)
        };
        let turns = Turns::new();
        let ended = turns.spawn(node::run(config, CancellationToken::new()));
        Program {
            turns,
            ended,
            last_turn: now,
        }
    }
}
