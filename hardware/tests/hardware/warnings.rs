//! Tests every warning using fake kernel files.

use std::{collections::BTreeSet, fs, path::Path, time::Duration, time::SystemTime};

#[path = "../cases/mod.rs"]
mod cases;

use cases::{CASES, Fault, Files, HEALTHY, TEMPERATURE};
use hardware::{Board, CardSpeed, Code, History, Readings, System, Warning, WarningContext, board, warnings};

const MINUTE: Duration = Duration::from_secs(60);

fn write(root: &Path, files: Files) {
    for (path, text) in files {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

struct Pi {
    root: tempfile::TempDir,
    history: History,
    card_speed: Option<CardSpeed>,
    free: u64,
    now: Duration,
}

fn speed(p50_ms: u64, p99_ms: u64) -> CardSpeed {
    CardSpeed {
        writes: 200,
        p50: Duration::from_millis(p50_ms),
        p99: Duration::from_millis(p99_ms),
    }
}

impl Pi {
    fn with(files: Files) -> Self {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), HEALTHY);
        write(root.path(), files);
        Self {
            root,
            history: History::default(),
            card_speed: None,
            free: 20_000_000_000,
            now: MINUTE,
        }
    }

    fn with_fault(fault: Fault) -> Self {
        let mut pi = Self::with(&[]);
        match fault {
            Fault::Files(files) => write(pi.root.path(), files),
            Fault::MissingFile(file) => fs::remove_file(pi.root.path().join(file)).unwrap(),
            Fault::FreeSpace(free) => pi.free = free,
            Fault::Card { p50_ms, p99_ms } => pi.card_speed = Some(speed(p50_ms, p99_ms)),
        }
        pi
    }

    fn readings(&self) -> Readings {
        let wall_time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let mut readings = Readings::read(self.root.path(), Path::new("/tmp"), wall_time);
        // Override the disk space, which would otherwise be the test host's.
        (readings.disk_total_bytes, readings.disk_free_bytes) = (30_000_000_000, self.free);
        readings
    }

    fn poll(&mut self) -> Vec<Warning> {
        let readings = self.readings();
        self.history.record(readings.power, self.now);
        self.evaluate(&readings)
    }

    fn evaluate(&self, readings: &Readings) -> Vec<Warning> {
        let board: Board = board::read(self.root.path());
        let system = System::read(self.root.path());
        warnings(
            readings,
            &WarningContext {
                board: &board,
                system: &System { cores: 4, ..system },
                history: &self.history,
                card_speed: self.card_speed.as_ref(),
                now: self.now,
            },
        )
    }
}

#[test]
fn healthy_board_has_no_warnings() {
    assert_eq!(Pi::with(&[]).poll(), []);
}

#[test]
fn each_fault_raises_only_its_expected_warning() {
    for (fault, code, fragment) in CASES {
        let found = Pi::with_fault(*fault).poll();
        let codes: Vec<Code> = found.iter().map(|warning| warning.code).collect();
        assert_eq!(codes, [*code], "{fault:?}");
        let text = found[0].to_string();
        assert!(text.contains(fragment), "{text}");
    }
}

#[test]
fn card_with_enough_space_and_speed_has_no_warnings() {
    let mut pi = Pi::with(&[]);
    pi.free = 2_000_000_000;
    pi.card_speed = Some(speed(50, 200));
    assert_eq!(pi.poll(), []);
}

#[test]
fn unset_clock_is_reported_after_two_minutes() {
    let unset: Files = &[("proc/uptime", "100.00 1.00\n")];
    let mut pi = Pi::with(unset);
    fs::remove_file(pi.root.path().join("run/systemd/timesync/synchronized")).unwrap();
    assert_eq!(pi.poll(), []);
    write(pi.root.path(), &[("proc/uptime", "130.00 1.00\n")]);
    assert_eq!(pi.poll()[0].code, Code::ClockNotSet);
}

#[test]
fn voltage_dip_warning_lasts_for_24_hours() {
    let mut pi = Pi::with(&[("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "1\n")]);
    pi.poll();
    write(
        pi.root.path(),
        &[("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "0\n")],
    );
    for (minutes, age) in [
        (0, "less than a minute ago"),
        (1, "a minute ago"),
        (14, "14 minutes ago"),
        (60, "an hour ago"),
        (150, "2 hours ago"),
        (24 * 60, "24 hours ago"),
    ] {
        pi.now = (1 + minutes) * MINUTE;
        let found = pi.poll();
        assert_eq!(found[0].code, Code::PowerDipped);
        assert_eq!(
            found[0].sentence,
            format!("This Pi's power supply was too weak {age}.")
        );
    }
    pi.now = 26 * 60 * MINUTE;
    assert_eq!(pi.poll(), []);
}

#[test]
fn weak_wifi_is_ignored_when_a_cable_is_connected() {
    let found = Pi::with(&[
        ("sys/class/net/wlan0/device/uevent", ""),
        ("sys/class/net/wlan0/wireless/x", ""),
        ("sys/class/net/wlan0/operstate", "up\n"),
        ("proc/net/wireless", " wlan0: 0000   20.  -82.  -256\n"),
    ])
    .poll();
    assert_eq!(found, []);
}

#[test]
fn warnings_are_sorted_by_severity() {
    let found = Pi::with(&[
        ("proc/self/smaps", "KernelPageSize:       16 kB\n"),
        (TEMPERATURE, "81000\n"),
        ("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "1\n"),
    ])
    .poll();
    let codes: Vec<&str> = found.iter().map(|warning| warning.code.kind().as_str()).collect();
    assert_eq!(codes, ["power-low", "hot", "large-pages"]);
}

#[test]
fn every_warning_code_has_a_test_case() {
    let raised: BTreeSet<Code> = CASES.iter().map(|(_, code, _)| *code).collect();
    assert_eq!(raised, Code::ALL.iter().copied().collect());
    let names: BTreeSet<&str> = Code::ALL.iter().map(|code| code.kind().as_str()).collect();
    assert_eq!(names.len(), Code::ALL.len());
}

#[test]
fn machine_without_sensors_has_no_warnings() {
    let root = tempfile::tempdir().unwrap();
    let wall_time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
    let readings = Readings::read(root.path(), Path::new("/nonexistent"), wall_time);
    let found = warnings(
        &readings,
        &WarningContext {
            board: &board::read(root.path()),
            system: &System::read(root.path()),
            history: &History::default(),
            card_speed: None,
            now: MINUTE,
        },
    );
    assert_eq!(found, []);
}
