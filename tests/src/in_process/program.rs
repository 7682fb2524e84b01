//! Starts, steps and stops one in-process node, and captures its log.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use agent::{
    EngineConfig,
    engine::fake::SharedFakeEngine,
    updates::{Program, UpdateKey, VersionStore},
};
use api::{functions::store::Catalogue, nodes::power::PowerAction, settings::file, updates::Version};
use hardware::light::LightConfig;
use node::{ExitReason, Network, NodeConfig, VirtualBoard};
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Runtime},
    time::sleep,
};
use tokio_util::sync::CancellationToken;
use tracing::Dispatch;
use tracing_subscriber::{EnvFilter, fmt::MakeWriter};

use super::{Node, Running, STEP};

/// A node's log output.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(pub(super) Arc<Mutex<Vec<u8>>>);

impl Log {
    pub(super) fn logger(&self) -> Dispatch {
        let logger = tracing_subscriber::fmt()
            .with_env_filter(EnvFilter::new("info,openraft=error"))
            .with_ansi(false)
            .without_time()
            .with_writer(self.clone());
        logger.finish().into()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::Write::write(&mut *self.0.lock(), bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Log {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

/// The power plugs of a demo that has none.
#[derive(Debug)]
struct NoPlugs;

impl node::Plugs for NoPlugs {
    fn is_plugged_in(&self, _: &str) -> bool {
        false
    }

    fn set(&self, _: &str, _: bool) -> io::Result<()> {
        Err(io::ErrorKind::NotFound.into())
    }
}

pub(super) fn runtime() -> Runtime {
    Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap()
}

/// Returns the program that the card in `folder` was flashed with.
fn first_program(folder: &Path) -> Program {
    Program {
        version: Version::current(),
        fallback: None,
        key: UpdateKey::read(&folder.with_file_name("update.pub")),
    }
}

/// Returns the configuration of a 1 GB Pi 4 with `card` as its `bramble.toml`. The caller must set the listening
/// addresses.
pub fn node_config(folder: &Path, card: &str, serial: &str, engine: &SharedFakeEngine) -> NodeConfig {
    let (settings, problems) = file::read(card);
    NodeConfig {
        invocations: None,
        state: folder.to_owned(),
        program: first_program(folder),
        settings,
        http: Vec::new(),
        metrics: None,
        node_port: None,
        peers: Vec::new(),
        network: Network::default(),
        multicast: false,
        settings_problems: problems.iter().map(ToString::to_string).collect(),
        fast_start: true,
        plugs: None,
        virtual_board: Some(VirtualBoard {
            short: "pi-4b".to_owned(),
            model: "Raspberry Pi 4 Model B".to_owned(),
            memory_bytes: 1 << 30,
            cores: 4,
            serial: Some(serial.to_owned()),
        }),
        lights: vec![LightConfig::None],
        screen_message: None,
        root: PathBuf::from("/"),
        engine: EngineConfig::Fake(engine.clone()),
        builtin_dir: PathBuf::new(),
        catalogue: Catalogue::default(),
        admin_password: None,
    }
}

impl Node {
    pub(super) fn screen(&self) -> PathBuf {
        self.folder.with_extension("screen")
    }

    /// Returns the folder for simulated system files such as `/proc/meminfo`. The folder exists only if the test
    /// provides such files.
    pub(super) fn machine(&self) -> PathBuf {
        self.folder.with_extension("machine")
    }

    /// Selects the program for the next start from the versions on the card.
    fn program(&self) -> Program {
        let first = Program {
            version: self.flashed_version,
            ..first_program(&self.folder)
        };
        let stored = VersionStore::new(&self.folder, first.key.clone()).on_machine(&self.machine());
        while let Some(chosen) = stored.choose(first.version) {
            // Skip the broken version. On a real Pi it would crash, and a version would then be selected again.
            if self.broken_version != Some(chosen.version) {
                return Program {
                    version: chosen.version,
                    fallback: chosen.fallback,
                    ..first
                };
            }
        }
        first
    }

    pub(super) fn power_on(&mut self) {
        self.boot_system();
        let machine = self.machine();
        let config = NodeConfig {
            program: self.program(),
            http: vec![self.http],
            metrics: Some(self.metrics),
            node_port: Some(self.node_port),
            network: self.network.clone(),
            screen_message: Some(self.screen()),
            plugs: self.is_demo.then(|| Arc::new(NoPlugs) as _),
            root: if machine.is_dir() {
                machine
            } else {
                PathBuf::from("/")
            },
            ..node_config(&self.folder, &self.card, &self.serial, &self.engine)
        };
        let (runtime, stop) = (runtime(), CancellationToken::new());
        let ended = runtime.spawn(node::run(config, stop.clone()));
        self.running = Some(Running { runtime, stop, ended });
    }

    pub(super) fn step(&mut self) {
        let Some(running) = self.running.as_ref().filter(|_| !self.frozen) else {
            return;
        };
        tracing::dispatcher::with_default(&self.logger, || {
            running.runtime.block_on(async { sleep(STEP).await })
        });
        self.run_installer();
        if running.ended.is_finished() && !running.stop.is_cancelled() {
            let Running { runtime, ended, .. } = self.running.take().expect("checked above");
            let ended = runtime.block_on(ended).unwrap();
            runtime.shutdown_timeout(Duration::from_secs(10));
            match ended {
                Ok(ExitReason::Power(PowerAction::Shutdown)) => {}
                Ok(ExitReason::Power(PowerAction::Reboot) | ExitReason::VersionChange) => self.power_on(),
                ended => panic!("a node exited unexpectedly: {ended:?}{}", self.last_lines()),
            }
        }
    }

    pub(super) fn unplug(&mut self) {
        self.forget_tryboot();
        if let Some(running) = self.running.take() {
            running.runtime.shutdown_timeout(Duration::from_secs(10));
        }
    }

    pub(super) fn last_lines(&self) -> String {
        let log = self.log.0.lock();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().rev().take(15).collect();
        let lines = lines.into_iter().rev().flat_map(|line| ["\n", line]);
        format!("\n── {}{}", self.folder.display(), lines.collect::<String>())
    }
}
