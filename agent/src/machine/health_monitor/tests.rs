use std::{collections::BTreeSet, path::PathBuf};

use api::{
    Cpu, NodeId,
    nodes::{light::LightSignal, sensors::Severity},
};
use tempfile::TempDir;

use super::*;
use crate::{EngineConfig, OwnAddress, VirtualBoard};

struct Machine {
    root: TempDir,
    state: TempDir,
}

impl Machine {
    fn new(files: &[(&str, &str)]) -> Self {
        let machine = Self {
            root: tempfile::tempdir().unwrap(),
            state: tempfile::tempdir().unwrap(),
        };
        for (path, text) in files {
            machine.write(path, text);
        }
        machine
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn health_monitor(&self) -> HealthMonitor {
        self.health_monitor_at(self.root.path().to_owned())
    }

    fn health_monitor_at(&self, root: PathBuf) -> HealthMonitor {
        let config = AgentConfig {
            node: NodeId::from_number(1),
            name: "pi-3b-plus-0001".to_owned(),
            bramble: "test".to_owned(),
            version: "0".to_owned(),
            address: OwnAddress::Fixed("127.0.0.1:7443".parse().unwrap()),
            state_dir: self.state.path().to_owned(),
            root,
            builtin_dir: "/".into(),
            engine: EngineConfig::Docker { address: None },
            rejected_peers: crate::RejectedPeers::default(),
            virtual_board: Some(VirtualBoard {
                board: "Raspberry Pi 3 Model B Plus".to_owned(),
                memory: Memory::from_mib(906),
                cpu: Cpu::from_cores(4),
                serial: None,
            }),
        };
        HealthMonitor::new(Arc::new(config), watch::channel(BTreeMap::new()).1)
    }
}

fn codes(vitals: &NodeVitals) -> BTreeSet<&str> {
    vitals
        .problems
        .iter()
        .map(|problem| problem.code.as_str())
        .collect()
}

#[test]
fn a_voltage_dip_is_reported_during_and_after_the_event() {
    const CHIP: &str = "sys/class/hwmon/hwmon1/in0_lcrit_alarm";
    let machine = Machine::new(&[("sys/class/hwmon/hwmon1/name", "rpi_volt\n"), (CHIP, "1\n")]);
    let mut health_monitor = machine.health_monitor();
    let vitals = health_monitor.check();
    let problem = &vitals.problems[0];
    assert_eq!(
        (problem.code.as_str(), problem.light),
        ("power-low", Some(LightSignal::WarningPower))
    );
    assert_eq!(problem.severity, Severity::Serious);
    assert!(problem.to_string().contains("power supply"), "{problem}");
    assert_eq!(vitals.sensors.under_voltage, Some(true));

    machine.write(CHIP, "0\n");
    let vitals = health_monitor.check();
    assert!(codes(&vitals).contains("power-dipped"), "{:?}", vitals.problems);
    assert_eq!(vitals.sensors.under_voltage, Some(false));
    assert_eq!(vitals.sensors.under_voltage_ago_s, Some(0));
}

#[test]
fn power_supply_status_is_unknown_without_a_voltage_sensor() {
    let under_voltage =
        |files: &[(&str, &str)]| Machine::new(files).health_monitor().check().sensors.under_voltage;
    let chip = [
        ("sys/class/hwmon/hwmon0/name", "rpi_volt\n"),
        ("sys/class/hwmon/hwmon0/in0_lcrit_alarm", "0\n"),
    ];
    let on = |revision| [chip[0], chip[1], ("proc/cpuinfo", revision)];
    assert_eq!(under_voltage(&on("Revision : a020d3\n")), Some(false));
    // The firmware of a Zero 2 W responds, but the board has no sensor.
    assert_eq!(under_voltage(&on("Revision : 902120\n")), None);
    assert_eq!(under_voltage(&[("proc/cpuinfo", "Revision : a020d3\n")]), None);
}

#[test]
fn sd_card_speed_is_measured_once_per_card() {
    let machine = Machine::new(&[]);
    let measured = measure_card(&machine.health_monitor().config).unwrap();
    let found = measure_card(&machine.health_monitor().config).unwrap();
    assert_eq!(
        (found.writes, found.p50.as_micros()),
        (measured.writes, measured.p50.as_micros())
    );
    assert!(load_card_speed(&machine.state.path().join(CARD_SPEED_FILE), Some("another card")).is_none());
}

#[test]
fn virtual_pi_ignores_the_storage_and_sensors_of_its_host() {
    let machine = Machine::new(&[]);
    let mut health_monitor = machine.health_monitor_at("/".into());
    assert!(measure_card(&health_monitor.config).is_none());
    let vitals = health_monitor.check();
    assert!(vitals.problems.is_empty() && vitals.sensors.is_empty());
    assert!(vitals.uptime_s > 0 && vitals.memory_available > Memory::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_two_second_voltage_dip_is_always_detected() {
    const CHIP: &str = "sys/class/hwmon/hwmon1/in0_lcrit_alarm";
    let machine = Machine::new(&[("sys/class/hwmon/hwmon1/name", "rpi_volt\n"), (CHIP, "0\n")]);
    let health_monitor = machine.health_monitor();
    save_card_speed(
        &machine.state.path().join(CARD_SPEED_FILE),
        None,
        &CardSpeed {
            writes: 1,
            p50: Duration::ZERO,
            p99: Duration::ZERO,
        },
    );
    let (output, mut vitals) = watch::channel(NodeVitals::default());
    let stop = CancellationToken::new();
    let task = tokio::spawn(run(health_monitor, output, stop.clone()));
    // The dip starts right after a full check, when the next one is furthest away.
    vitals.changed().await.unwrap();
    machine.write(CHIP, "1\n");
    tokio::time::sleep(Duration::from_secs(2)).await;
    machine.write(CHIP, "0\n");
    let reported = tokio::time::timeout(
        Duration::from_secs(60),
        vitals.wait_for(|vitals| vitals.sensors.under_voltage_ago_s.is_some()),
    );
    assert!(reported.await.unwrap().is_ok());
    stop.cancel();
    task.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_lasting_memory_shortage_raises_a_warning() {
    let machine = Machine::new(&[("proc/meminfo", "MemTotal: 946176 kB\nMemAvailable: 600000 kB\n")]);
    let mut health_monitor = machine.health_monitor();
    assert_eq!(health_monitor.check().shortage, Shortage::None);
    machine.write("proc/meminfo", "MemTotal: 946176 kB\nMemAvailable: 60000 kB\n");
    let vitals = health_monitor.check();
    assert_eq!(vitals.shortage, Shortage::Short);
    assert!(!codes(&vitals).contains("memory-short"));
    tokio::time::advance(Duration::from_secs(20)).await;
    let vitals = health_monitor.check();
    assert_eq!(vitals.shortage, Shortage::Lasting);
    assert!(codes(&vitals).contains("memory-short"));
}
