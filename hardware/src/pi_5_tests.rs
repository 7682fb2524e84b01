//! Tests a Pi 5 with the mainline kernel. The names come from Linux 7.3's device tree and from Bramble's overlay.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use crate::{
    Board, Code, History, Readings, System, Warning, WarningContext, board, board::tests::tree, warnings,
};

fn pi_5(temperature: &str, extra_files: &[(&str, &str)]) -> (Board, Readings, Vec<Warning>) {
    let files = [
        (
            "proc/device-tree/compatible",
            "raspberrypi,5-model-b\0brcm,bcm2712\0",
        ),
        ("proc/device-tree/model", "Raspberry Pi 5\0"),
        ("proc/device-tree/system/linux,revision", ""),
        ("proc/self/smaps", "KernelPageSize:        4 kB\n"),
        ("sys/class/thermal/thermal_zone0/type", "cpu-thermal\n"),
        ("sys/class/thermal/thermal_zone0/temp", temperature),
    ];
    let root = tree(&[&files[..], extra_files].concat());
    let root = root.path();
    let revision = 0x00d0_4171_u32.to_be_bytes();
    fs::write(root.join("proc/device-tree/system/linux,revision"), revision).unwrap();
    let today = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
    let (board, readings) = (
        board::read(root),
        Readings::read(root, Path::new("/nonexistent"), today),
    );
    let known = WarningContext {
        board: &board,
        system: &System::read(root),
        history: &History::default(),
        card_speed: None,
        now: Duration::ZERO,
    };
    let found = warnings(&readings, &known);
    (board, readings, found)
}

#[test]
fn healthy_pi_5_has_no_warnings() {
    let (board, readings, found) = pi_5("62000\n", &[]);
    assert_eq!((board.short.as_str(), board.memory_mib), ("pi-5", Some(8192)));
    assert_eq!(readings.temperature_c, Some(62.0));
    assert!(board.lacks_fan_driver(&readings));
    assert_eq!(found, []);
}

#[test]
fn heat_warning_reflects_firmware_throttling() {
    for (throttled, expected) in [
        ("0\n", "will soon have to slow down"),
        ("60006\n", "has slowed down"),
    ] {
        let firmware = ("sys/devices/platform/soc/soc:firmware/get_throttled", throttled);
        let (_, _, found) = pi_5("83000\n", &[firmware]);
        assert!(found[0].sentence.contains(expected), "{found:?}");
    }
}

#[test]
fn heat_warning_mentions_a_missing_fan_driver() {
    for (extra_file, is_explained) in [
        (("sys/class/hwmon/hwmon0/name", "rpi_volt\n"), true),
        (("sys/class/hwmon/hwmon0/name", "pwmfan\n"), false),
        (("proc/device-tree/cooling_fan/status", "disabled\0"), false),
    ] {
        let (_, _, found) = pi_5("86000\n", &[extra_file]);
        assert_eq!(found[0].code, Code::TooHot);
        assert_eq!(
            found[0].fix.contains("cannot drive the Pi 5's fan"),
            is_explained,
            "{extra_file:?}"
        );
    }
}
