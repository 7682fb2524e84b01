//! Monitors this node's health: reads its sensors every few seconds, and reports hardware problems.
//!
//! Sensors are read on a blocking thread, because a failing SD card can take seconds to respond. Reports use the latest
//! result.

use std::{cmp::Reverse, collections::BTreeMap, fs, io::Write as _, path::Path, sync::Arc, time::Duration};

use api::{
    Memory, NodeVitals, ReplicaId,
    encoding::versioned::{Versioned, encode_checked},
    leader::sync::ReplicaUsage,
    message,
    nodes::{
        facts::Shortage,
        sensors::{Card, CardKind, Link, Sensors, Severity, Warning},
    },
    problems::ProblemKind,
};
use durable::replace;
use hardware::{
    Board, CardSpeed, History, Readings, System, WarningContext,
    sensors::{Clock, LinkKind, Power, StorageKind},
};
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    config::AgentConfig,
    discovery::interfaces::{addresses_of, subnets_of},
    engine::cpu_group::CpuGroup,
    machine::{
        shortage::{MemoryMonitor, MemoryReading},
        virtual_load::{Share, node_memory},
    },
    migrate,
};

/// The interval between checks of the power supply. The kernel reports a voltage dip for about two seconds.
const POWER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of power supply checks per full check. Full checks are infrequent enough to have a negligible cost.
const POWER_CHECKS_PER_FULL_CHECK: u32 = 3;

/// The file in the node's directory that stores the card's measured speed.
const CARD_SPEED_FILE: &str = "card-speed.json";

/// The replicas' latest CPU and memory usage. A virtual Pi computes its load from these figures.
type Usage = watch::Receiver<BTreeMap<ReplicaId, ReplicaUsage>>;

/// Checks the machine's health, and keeps a history of its problems.
#[derive(Debug)]
pub(crate) struct HealthMonitor {
    config: Arc<AgentConfig>,
    usage: Usage,
    board: Board,
    system: System,
    history: History,
    memory: MemoryMonitor,
    card_speed: Option<CardSpeed>,
    started: Instant,
}

/// The saved speed of a card.
#[derive(Debug, Serialize, Deserialize)]
struct SavedCardSpeed {
    /// The id of the measured SD card. If the card is replaced, the speed is measured again.
    card: Option<String>,
    writes: u32,
    p50_us: u64,
    p99_us: u64,
}

impl Versioned for SavedCardSpeed {
    const NAME: &'static str = "speed of a card";
    const VERSION: u32 = 1;
}

impl HealthMonitor {
    pub(crate) fn new(config: Arc<AgentConfig>, usage: Usage) -> Self {
        Self {
            board: hardware::board::read(&config.root),
            system: System::read(&config.root),
            history: History::default(),
            memory: MemoryMonitor::default(),
            card_speed: None,
            started: Instant::now(),
            config,
            usage,
        }
    }

    /// Runs a full check, which reads a few dozen small kernel files.
    pub(crate) fn check(&mut self) -> NodeVitals {
        let readings = readings(&self.config);
        let now = self.started.elapsed();
        self.history.record(readings.power, now);
        let simulated = self.config.virtual_board.as_ref();
        let available = Memory::from_bytes(readings.memory_available_bytes);
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let addresses = addresses_of(&interfaces).collect();
        let mut vitals = NodeVitals {
            uptime_s: readings.uptime_s,
            load: readings.load,
            memory_available: simulated.map_or(available, |simulated| available.min(simulated.memory)),
            disk_total_bytes: readings.disk_total_bytes,
            disk_free_bytes: readings.disk_free_bytes,
            temperature_c: readings.temperature_c,
            addresses,
            subnets: subnets_of(interfaces)
                .into_iter()
                .map(|subnet| subnet.network)
                .collect(),
            ..NodeVitals::default()
        };
        if self.config.has_own_hardware() {
            vitals.sensors = sensors(&readings, &self.history, self.card_speed.as_ref(), now);
            if !self.board.measures_voltage() {
                vitals.sensors.under_voltage = None;
            }
            vitals.sensors.fan_unsupported = self.board.lacks_fan_driver(&readings);
            let known = WarningContext {
                board: &self.board,
                system: &self.system,
                history: &self.history,
                card_speed: self.card_speed.as_ref(),
                now,
            };
            let reading = MemoryReading {
                total: Memory::from_bytes(readings.memory_total_bytes),
                available,
                pressure: readings.memory_pressure.map(|pressure| pressure.some_60_s),
            };
            vitals.shortage = self.memory.update(reading, now);
            let warnings = hardware::warnings(&readings, &known)
                .into_iter()
                .map(to_api_warning);
            vitals.problems = warnings.chain(shortage_warning(vitals.shortage)).collect();
            vitals.problems.sort_by_key(|warning| Reverse(warning.severity));
        } else if let Some(board) = simulated {
            let (node_memory, cap) = (node_memory(), CpuGroup::of(self.config.node).cap());
            let share = Share {
                replicas: &self.usage.borrow(),
                node_memory,
                cap,
            };
            vitals = share.apply(board, vitals);
        }
        vitals
    }

    /// Checks only the power supply, and records the result.
    fn check_power(&mut self) {
        let power = Power::read(&self.config.root);
        self.history.record(power, self.started.elapsed());
    }
}

fn readings(config: &AgentConfig) -> Readings {
    hardware::sensors::read(&config.root, &config.state_dir)
}

/// Returns the card's saved speed, or measures it if the card is new. Takes up to ten seconds.
fn measure_card(config: &AgentConfig) -> Option<CardSpeed> {
    if !config.has_own_hardware() {
        return None;
    }
    let card = readings(config).storage.and_then(|storage| storage.cid);
    let file = config.state_dir.join(CARD_SPEED_FILE);
    load_card_speed(&file, card.as_deref()).or_else(|| {
        let started = Instant::now();
        let speed = hardware::measure_card(&config.state_dir, || started.elapsed());
        match speed {
            Ok(speed) => {
                info!(p50 = ?speed.p50, p99 = ?speed.p99, "measured the card's write speed");
                save_card_speed(&file, card, &speed);
                Some(speed)
            }
            Err(error) => {
                warn!(%error, "failed to measure the card's write speed; retrying at the next start");
                None
            }
        }
    })
}

fn load_card_speed(file: &Path, card: Option<&str>) -> Option<CardSpeed> {
    let saved: SavedCardSpeed = migrate::decode_with_or_without_envelope(&fs::read(file).ok()?)?;
    (saved.card.as_deref() == card).then_some(CardSpeed {
        writes: saved.writes,
        p50: Duration::from_micros(saved.p50_us),
        p99: Duration::from_micros(saved.p99_us),
    })
}

fn save_card_speed(file: &Path, card: Option<String>, speed: &CardSpeed) {
    let saved = SavedCardSpeed {
        card,
        writes: speed.writes,
        p50_us: micros(speed.p50),
        p99_us: micros(speed.p99),
    };
    if let Err(error) = replace(file, 0o600, |file| file.write_all(&encode_checked(&saved))) {
        warn!(%error, file = %file.display(), "failed to save the card's write speed");
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Runs a check every few seconds until `stop` is cancelled, and measures the card in the background.
pub(crate) async fn run(
    health_monitor: HealthMonitor,
    output: watch::Sender<NodeVitals>,
    stop: CancellationToken,
) {
    stop.run_until_cancelled(watch_forever(health_monitor, &output))
        .await;
}

async fn watch_forever(mut health_monitor: HealthMonitor, output: &watch::Sender<NodeVitals>) {
    let config = Arc::clone(&health_monitor.config);
    let mut measuring = Some(tokio::task::spawn_blocking(move || measure_card(&config)));
    for round in (0..POWER_CHECKS_PER_FULL_CHECK).cycle() {
        if round == 0 {
            let vitals;
            (health_monitor, vitals) = run_blocking(health_monitor, HealthMonitor::check).await;
            if let Some(vitals) = vitals {
                output.send_replace(vitals);
            }
        } else {
            (health_monitor, _) = run_blocking(health_monitor, HealthMonitor::check_power).await;
        }
        if let Some(measured) = measuring.take_if(|measuring| measuring.is_finished()) {
            health_monitor.card_speed = measured.await.ok().flatten();
        }
        tick::next(POWER_CHECK_INTERVAL).await;
    }
}

/// Runs a slow operation of `health_monitor` on a thread. A panic loses only the history of problems.
async fn run_blocking<T: Send + 'static>(
    mut health_monitor: HealthMonitor,
    operation: fn(&mut HealthMonitor) -> T,
) -> (HealthMonitor, Option<T>) {
    let (config, usage) = (Arc::clone(&health_monitor.config), health_monitor.usage.clone());
    let task = tokio::task::spawn_blocking(move || {
        let result = operation(&mut health_monitor);
        (health_monitor, result)
    });
    match task.await {
        Ok((health_monitor, result)) => (health_monitor, Some(result)),
        Err(error) => {
            warn!(%error, "failed to read this machine's state; restarting the health monitor");
            (HealthMonitor::new(config, usage), None)
        }
    }
}

fn sensors(readings: &Readings, history: &History, speed: Option<&CardSpeed>, now: Duration) -> Sensors {
    let power = readings.power;
    let has_power_sensor = power.alarm.is_some() || power.throttled.is_some();
    Sensors {
        frequency_mhz: readings.frequency.map(|frequency| frequency.now_mhz),
        under_voltage: has_power_sensor.then(|| power.is_low()),
        under_voltage_ago_s: history.low_power.ago(now).map(|ago| ago.as_secs()),
        under_voltage_before: history.low_power.only_before(),
        throttled: power.throttled.map(|bits| bits.slowed()),
        throttled_ago_s: history.throttling.ago(now).map(|ago| ago.as_secs()),
        throttled_before: history.throttling.only_before(),
        memory_pressure_percent: readings.memory_pressure.map(|pressure| pressure.some_60_s),
        memory_limits: readings.memory_limits,
        card: readings.storage.as_ref().map(|storage| Card {
            device: storage.device.clone(),
            kind: match storage.kind {
                StorageKind::SdCard => CardKind::Sd,
                StorageKind::Emmc => CardKind::Emmc,
                StorageKind::Disk => CardKind::Disk,
            },
            name: storage.name.clone(),
            maker: storage.maker().map(str::to_owned),
            made: storage.manufactured.clone(),
            serial: storage.serial.clone(),
            size_bytes: storage.size_bytes,
            written_since_boot_bytes: storage.written_since_boot_bytes,
            written_ever_bytes: storage.written_ever_bytes,
            write_p50_us: speed.map(|speed| micros(speed.p50)),
            write_p99_us: speed.map(|speed| micros(speed.p99)),
        }),
        links: readings.links.iter().map(link).collect(),
        clock_set: Some(readings.clock == Clock::Set),
        root_read_only: readings.root_read_only,
        fan_unsupported: false,
    }
}

fn link(link: &hardware::sensors::Link) -> Link {
    let (wireless, speed_mbit, signal_dbm) = match link.kind {
        LinkKind::Wired { speed_mbit } => (false, speed_mbit, None),
        LinkKind::Wifi { signal_dbm } => (true, None, signal_dbm),
    };
    Link {
        name: link.name.clone(),
        up: link.up,
        wireless,
        speed_mbit,
        signal_dbm,
    }
}

fn to_api_warning(warning: hardware::Warning) -> Warning {
    Warning {
        light: warning.code.light(),
        ..Warning::new(
            warning.code.kind(),
            warning.code.severity(),
            warning.sentence,
            warning.fix,
        )
    }
}

/// Returns a warning if the node is not accepting new replicas.
fn shortage_warning(shortage: Shortage) -> Option<Warning> {
    (shortage == Shortage::Lasting).then(|| {
        let sentence = message!("nodes.memory-short", "This Pi is short of memory. It accepts no new replicas until memory has been available for a minute.");
        let fix = message!("nodes.memory-short-fix", "Remove functions, set their `limits.memory`, or add another Pi to the bramble.");
        Warning::new(ProblemKind::MemoryShort, Severity::Warning, sentence, fix)
    })
}

#[cfg(test)]
mod tests;
