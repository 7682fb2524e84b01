//! Collects the text of `bramble-report.txt`. [`Log`] decides what it may quote.

use std::{
    fmt::Write as _,
    fs,
    io::{self, BufRead, BufReader},
    os::unix::fs::FileExt,
    path::Path,
    process::{Command, Stdio},
};

use api::text::hex;
use appliance::status::report::Log;

use crate::machine::{board, bootloader};

/// The partition that holds `/var`. The initramfs creates this link.
pub(super) const DATA_PARTITION: &str = "/dev/bramble/data";

/// Returns the report on `failure`, which is its stage and likely cause.
pub(super) fn collect(failure: &str) -> String {
    let mut text = format!("Bramble's report on the last failure\n\n{failure}\n");
    let revision = fs::read("/proc/device-tree/system/linux,revision").ok();
    let seconds = read("/proc/uptime").and_then(|text| Some(format!("{} s", text.split('.').next()?)));
    for (name, value) in [
        ("System", Some(env!("CARGO_PKG_VERSION").to_owned())),
        ("Linux", read("/proc/sys/kernel/osrelease")),
        ("Board", Some(board())),
        ("Revision", revision.as_deref().map(hex)),
        ("Bootloader", bootloader().and_then(|bootloader| bootloader.built)),
        (
            "Starts",
            mount_count().map(|count| format!("{count} since the data was last checked")),
        ),
        ("Running for", seconds),
        ("Undervoltage", undervoltage()),
    ] {
        _ = writeln!(text, "{name:<14}{}", value.as_deref().unwrap_or("unknown"));
    }
    text += "\nNetwork interfaces:\n";
    for entry in fs::read_dir("/sys/class/net").into_iter().flatten().flatten() {
        if let Ok(driver) = fs::read_link(entry.path().join("device/driver")) {
            let (name, driver) = (entry.file_name(), driver.file_name().unwrap_or_default());
            let state = read(entry.path().join("operstate")).unwrap_or_default();
            _ = writeln!(text, "  {}: {state}, driver {}", name.display(), driver.display());
        }
    }
    text += "\nDevices that are waiting for another driver:\n";
    for device in read("/sys/kernel/debug/devices_deferred")
        .unwrap_or_default()
        .lines()
    {
        _ = writeln!(text, "  {device}");
    }
    for log in Log::ALL {
        text += &section(log).unwrap_or_else(|error| format!("\nThe journal cannot be read: {error}\n"));
    }
    text
}

fn read(path: impl AsRef<Path>) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}

/// Returns how often the data partition has been mounted. ext4 counts this anyway, so it costs no write.
fn mount_count() -> Option<u16> {
    // The superblock starts at 1024, and has the count at 0x34 and its magic number at 0x38.
    let mut bytes = [0; 6];
    fs::File::open(DATA_PARTITION)
        .ok()?
        .read_exact_at(&mut bytes, 1024 + 0x34)
        .ok()?;
    bytes
        .ends_with(&[0x53, 0xef])
        .then(|| u16::from_le_bytes([bytes[0], bytes[1]]))
}

fn undervoltage() -> Option<String> {
    let mut sensors = fs::read_dir("/sys/class/hwmon").ok()?.flatten();
    let alarm = sensors.find_map(|sensor| read(sensor.path().join("in0_lcrit_alarm")))?;
    Some(if alarm == "0" { "not at the moment" } else { "yes" }.to_owned())
}

fn section(log: Log) -> io::Result<String> {
    let mut journal = Command::new("journalctl")
        .args([
            "--boot",
            "--lines=1000",
            "--output=json",
            "--output-fields=MESSAGE,UNIT,_KERNEL_DEVICE",
        ])
        .args(log.filter())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = journal.stdout.take().map(BufReader::new);
    let text = log.section(output.into_iter().flat_map(BufRead::lines).map_while(Result::ok));
    journal.wait()?;
    Ok(text)
}
