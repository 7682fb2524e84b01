//! Tests the verdicts and the probes.

use std::{fs, time::Duration};

use api::{
    Timestamp,
    doctor::{
        Part::{self, *},
        Verdict::{self, *},
    },
    nodes::sensors::Sensors,
};

use super::{
    CallTimes, CardTest, DockerTest, Facts, LightTest, LimitTest, Machine, PeerTest, RedactedText, probes,
    report,
};
use crate::{CardSpeed, board::tests::tree, sensors};

const MS: Duration = Duration::from_millis(1);
const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";

const PI: &[(&str, &str)] = &[
    ("proc/cpuinfo", "Revision : b03114\nSerial : 10000000c0ffee42\n"),
    ("proc/self/smaps", "KernelPageSize: 4 kB\n"),
    ("proc/uptime", "900.00 3000.00\n"),
    ("proc/meminfo", "MemTotal: 1900000 kB\nMemAvailable: 1500000 kB\n"),
    ("proc/sys/kernel/osrelease", "6.12.0-arm64\n"),
    (
        "proc/cmdline",
        "root=PARTUUID=5049434c-03 bramble.system=0.7.1 password=hunter2\n",
    ),
    ("sys/class/hwmon/hwmon0/name", "rpi_volt\n"),
    (ALARM, "0\n"),
    ("sys/block/mmcblk0/device/serial", "0x5ec2e7aa\n"),
    ("sys/class/net/eth0/device/uevent", ""),
    ("sys/class/net/eth0/operstate", "up\n"),
    ("sys/class/watchdog/watchdog0/state", "active\n"),
    ("sys/class/watchdog/watchdog0/timeout", "60\n"),
    ("sys/class/watchdog/watchdog1/state", "inactive\n"),
];

fn machine(files: &[(&str, &str)], earlier: &Sensors) -> Machine {
    let mut machine = Machine::read(tree(files).path(), "/nonexistent".as_ref(), earlier);
    machine.readings.clock = sensors::Clock::Set;
    machine
}

fn card(p50_ms: u32, writes_per_s: u32) -> CardTest {
    let speed = CardSpeed {
        writes: 200,
        p50: MS * p50_ms,
        p99: MS * p50_ms,
    };
    CardTest::Intact {
        took: 300 * MS,
        speed,
        writes_per_s,
    }
}

fn docker(limit: LimitTest) -> Option<DockerTest> {
    Some(DockerTest::Ran {
        version: "26.1.5".to_owned(),
        took: 900 * MS,
        limit,
    })
}

fn light(error: Option<RedactedText>, seen: Option<bool>) -> LightTest {
    let lamps = vec![("onboard".to_owned(), error)];
    LightTest::Blinked { lamps, seen }
}

fn error() -> RedactedText {
    RedactedText::new("broken")
}

fn healthy() -> Facts {
    Facts {
        node: "pi-4b-7f2a".to_owned(),
        version: "0.7.0".to_owned(),
        time: Timestamp::from_millis(1_800_000_000_000),
        virtual_board: None,
        machine: machine(PI, &Sensors::default()),
        stressed_for: Some(probes::STRESS_DURATION),
        card: card(4, 500),
        calls: Some(Ok(CallTimes {
            cold_start_us: 180_000,
            warm_call_us: 900,
        })),
        reaches_gateway: Some(true),
        settings_problems: Vec::new(),
        is_leader: false,
        peers: vec![PeerTest {
            name: "pi-5-0001".to_owned(),
            is_leader: true,
            round_trip: Some(2 * MS),
            ahead_ms: Some(-12),
        }],
        docker: docker(LimitTest::Enforced),
        light: light(None, Some(true)),
    }
}

/// Returns the parts that did not pass.
fn not_passed(facts: &Facts) -> Vec<(Part, Verdict)> {
    let checks = report(facts).checks;
    for check in &checks {
        assert!(check.measured.id().is_some(), "{check:?}");
        assert_eq!(check.fix.is_empty(), check.verdict < Warning, "{check:?}");
    }
    let verdicts = checks.into_iter().map(|check| (check.part, check.verdict));
    verdicts.filter(|(_, verdict)| *verdict != Passed).collect()
}

#[test]
fn old_bootloader_is_a_warning() {
    // These bytes are the timestamps of 24 June 2024 and 5 January 2026.
    for (timestamp, expected) in [("fy00", vec![(Board, Warning)]), ("i[00", vec![])] {
        let bootloader = [
            ("proc/device-tree/compatible", "brcm,bcm2712\0"),
            ("proc/device-tree/chosen/bootloader/build-timestamp", timestamp),
        ];
        let mut facts = healthy();
        facts.machine = machine(&[PI, &bootloader].concat(), &Sensors::default());
        assert_eq!(not_passed(&facts), expected);
    }
}

#[test]
fn healthy_pi_passes_the_self_test() {
    assert_eq!(not_passed(&healthy()), []);
    let text = report(&healthy()).to_string();
    for expected in [
        "Raspberry Pi 4 Model B",
        "Revision       b03114",
        "6.12.0-arm64",
        "System image   0.7.1",
        "System slot    b",
        "Docker Engine  26.1.5",
        "500 small writes a second",
        "180 ms for a cold start, and 900 µs for a warm call",
        "a timeout of 60 s",
        "pi-4b-7f2a passed its self-test.",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn each_fault_affects_only_the_related_check() {
    type Case = (fn(&mut Facts), &'static [(Part, Verdict)]);
    let cases: &[Case] = &[
        (
            |f| f.machine.readings.temperature_c = Some(81.0),
            &[(Board, Warning)],
        ),
        (
            |f| f.machine.readings.temperature_c = Some(86.0),
            &[(Board, Failed)],
        ),
        (
            |f| f.machine.readings.power.alarm = Some(true),
            &[(Power, Failed)],
        ),
        (
            |f| f.machine.readings.power.alarm = None,
            &[(Power, NotApplicable)],
        ),
        (|f| f.card = card(80, 500), &[(Card, Warning)]),
        (|f| f.card = card(4, 100), &[(Card, Warning)]),
        (|f| f.calls = Some(Err(error())), &[(Docker, Warning)]),
        (|f| f.card = CardTest::Skipped, &[(Card, Warning)]),
        (|f| f.card = CardTest::Corrupted, &[(Card, Failed)]),
        (|f| f.card = CardTest::Failed(error()), &[(Card, Failed)]),
        (|f| f.card = CardTest::TimedOut(MS), &[(Card, Failed)]),
        (|f| f.machine.readings.disk_read_only = true, &[(Card, Failed)]),
        (|f| f.peers[0].round_trip = None, &[(Network, Warning)]),
        (|f| f.peers[0].round_trip = Some(900 * MS), &[(Network, Warning)]),
        (|f| f.peers.clear(), &[]),
        (|f| f.machine.readings.wifi_clients = Some(1), &[]),
        (
            |f| f.machine.readings.wifi_clients = Some(20),
            &[(Network, Warning)],
        ),
        (|f| f.machine.readings.links[0].up = false, &[]),
        (
            |f| (f.machine.readings.links[0].up, f.peers[0].round_trip) = (false, None),
            &[(Network, Failed)],
        ),
        (|f| f.peers[0].ahead_ms = Some(2500), &[(Clock, Warning)]),
        (|f| f.peers[0].ahead_ms = Some(i64::MIN), &[(Clock, Warning)]),
        (
            |f| f.machine.readings.clock = sensors::Clock::Restored,
            &[(Clock, Warning)],
        ),
        (
            |f| (f.machine.readings.clock, f.machine.readings.uptime_s) = (sensors::Clock::NotSet, 30),
            &[(Clock, Warning)],
        ),
        (
            |f| (f.docker, f.calls, f.reaches_gateway) = (None, None, None),
            &[(Docker, NotApplicable), (MemoryLimits, NotApplicable)],
        ),
        (
            |f| f.docker = Some(DockerTest::Unreachable(error())),
            &[(Docker, Failed), (MemoryLimits, NotApplicable)],
        ),
        (
            |f| f.docker = docker(LimitTest::Ignored),
            &[(MemoryLimits, Failed)],
        ),
        (
            |f| f.docker = docker(LimitTest::Skipped),
            &[(MemoryLimits, Warning)],
        ),
        (|f| f.light = light(None, Some(false)), &[(Light, Failed)]),
        (|f| f.light = light(Some(error()), Some(true)), &[(Light, Failed)]),
        (|f| f.light = LightTest::InUse, &[(Light, NotApplicable)]),
        (|f| f.machine.watchdog = None, &[(Watchdog, Warning)]),
        (
            |f| f.machine.watchdog.as_mut().unwrap().armed = Some(false),
            &[(Watchdog, Warning)],
        ),
        (
            |f| f.machine.watchdog.as_mut().unwrap().armed = None,
            &[(Watchdog, NotApplicable)],
        ),
    ];
    for (number, (fault, expected)) in cases.iter().enumerate() {
        let mut facts = healthy();
        fault(&mut facts);
        assert_eq!(not_passed(&facts), *expected, "case {number}");
    }
}

#[test]
fn missing_hardware_is_reported_as_not_applicable() {
    let mut facts = healthy();
    facts.machine = machine(&[], &Sensors::default());
    facts.light = light(Some(error()), None);
    assert_eq!(
        not_passed(&facts),
        [Power, Light, Watchdog].map(|part| (part, NotApplicable))
    );
    assert_eq!(report(&facts).system_slot, None);

    facts.virtual_board = Some("Raspberry Pi 5".to_owned());
    facts.machine.readings.disk_read_only = true;
    let absent = [Board, Power, Card, Light, Watchdog];
    assert_eq!(not_passed(&facts), absent.map(|part| (part, NotApplicable)));
}

#[test]
fn user_is_asked_to_confirm_that_the_light_blinked() {
    let asks = |light| report(&Facts { light, ..healthy() }).light_unconfirmed;
    assert!(asks(light(None, None)));
    assert!(!asks(light(None, Some(false))) && !asks(light(Some(error()), None)) && !asks(LightTest::InUse));
}

#[test]
fn redaction_leaves_settings_advice_intact() {
    let advice = "use `led:NAME`, `gpio:17` or `rgb:17,27,22` (expected `=`)";
    assert_eq!(RedactedText::new(advice).to_string(), advice);
}

#[test]
fn settings_error_is_reported_with_ip_addresses_redacted() {
    let problem = "bramble.toml, line 2: peers: `192.168.7.20:0` is not a valid address";
    let report = report(&Facts {
        settings_problems: vec![RedactedText::new(problem)],
        ..healthy()
    });
    let card = report.checks.iter().find(|check| check.part == Card).unwrap();
    assert_eq!(card.verdict, Warning);
    assert!(
        card.measured.contains("line 2: peers: [removed] is not"),
        "{card:?}"
    );
}

#[test]
fn earlier_voltage_dip_prevents_the_load_test() {
    let mut facts = healthy();
    assert!(facts.machine.may_be_stressed());
    let earlier = Sensors {
        under_voltage_ago_s: Some(180),
        ..Sensors::default()
    };
    facts.machine = machine(PI, &earlier);
    assert!(!facts.machine.may_be_stressed());
    assert_eq!(not_passed(&facts), [(Power, Warning)]);
    assert!(report(&facts).to_string().contains("3 minutes ago"));
}

#[test]
fn load_test_stops_when_the_voltage_drops() {
    let (mut facts, root) = (healthy(), tree(PI));
    fs::write(root.path().join(ALARM), "1\n").unwrap();
    probes::stress(&mut facts.machine, root.path(), Duration::MAX);
    assert_eq!(not_passed(&facts), [(Power, Failed)]);
}

#[test]
fn card_test_leaves_no_files_behind() {
    let (mut machine, directory) = (healthy().machine, tree(&[(".self-test/data", "left over")]));
    assert!(matches!(
        probes::card(&machine, directory.path()),
        CardTest::Intact { .. }
    ));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);

    let blocked = tree(&[(".self-test", "")]);
    assert!(matches!(
        probes::card(&machine, blocked.path()),
        CardTest::Failed(_)
    ));
    (
        machine.readings.disk_total_bytes,
        machine.readings.disk_free_bytes,
    ) = (1 << 30, 1 << 20);
    assert_eq!(probes::card(&machine, directory.path()), CardTest::Skipped);
}

#[test]
fn self_test_report_omits_private_data() {
    let error = "proxyconnect http://anna:hunter2@proxy.example:3128 failed: dial tcp 192.168.7.9:3128, \
                 via (192.168.7.1) [fe80::7] with TOKEN=hunter2 anna:hunter2\x1b: connection refused";
    let docker = Some(DockerTest::Unreachable(RedactedText::new(error)));
    let mut facts = Facts { docker, ..healthy() };
    facts.machine.readings.address_in_use = Some([192, 168, 7, 20].into());
    let report = report(&facts);
    let everything = format!("{report}{report:?}");
    for private in [
        "hunter2",
        "anna",
        "proxy.example",
        "192.168",
        "fe80",
        "c0ffee42",
        "5ec2e7aa",
    ] {
        assert!(!everything.contains(private), "{private}: {everything}");
    }
    assert!(everything.contains("connection refused"));
}

#[test]
fn blocked_gateway_fails_the_self_test() {
    let facts = Facts {
        reaches_gateway: Some(false),
        ..healthy()
    };
    assert_eq!(not_passed(&facts), [(Docker, Failed)]);
    assert!(report(&facts).to_string().contains("firewall"));
}
