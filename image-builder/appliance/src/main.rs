//! `bramble-firstboot` applies the card's settings at each boot. The library computes the results, and this program
//! does the I/O.
//!
//! - `apply`: generates the configuration in `/run` from the card's files, before the network starts.
//! - `grow`: extends the last partition and its file system to fill the card.
//! - `watch`: keeps this Pi's status up to date on the screen and in a status file.
//! - `wifi-address INTERFACE`: gives a Wi-Fi chip a MAC address that is derived from the serial number.
//! - `note`: copies the status file to the card, as `bramble-status.txt`, and adds a report after a failure.
//! - `emergency`: shows and records why the system could not start.
//! - `system-boot`, `system-trial` and `system-request`: install system updates, and roll them back.

mod input;
mod machine;
mod note;
mod settings;
mod system;
mod watch;

use std::{
    fs, io,
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    process::ExitCode,
};

use appliance::{apply, grow};

use crate::{
    input::applied,
    machine::{CARD, run, serial},
};

fn main() -> ExitCode {
    let result = match std::env::args().nth(1).as_deref() {
        Some("apply") => apply_card(),
        Some("grow") => grow_data_partition(),
        Some("watch") => watch::watch(),
        Some("wifi-address") => set_wifi_address(&std::env::args().nth(2).unwrap_or_default()),
        Some("note") => note::copy_status(),
        Some("emergency") => note::record_emergency(),
        Some("system-boot") => system::boot(),
        Some("system-trial") => system::watch_trial(),
        Some("system-request") => system::serve(),
        _ => {
            eprintln!(
                "bramble-firstboot is run by the system; see the units bramble-*.service for its commands"
            );
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn apply_card() -> io::Result<()> {
    let applied = applied();
    for complaint in &applied.complaints {
        eprintln!("{complaint}");
    }
    let key = system::provide_key(Path::new(CARD), Path::new("/"));
    settings::write(Path::new("/"), &applied).and(key)
}

fn set_wifi_address(interface: &str) -> io::Result<()> {
    let address = apply::wifi_mac(&serial());
    run(
        "/usr/bin/ip",
        &["link", "set", "dev", interface, "address", &address],
    )
}

fn grow_data_partition() -> io::Result<()> {
    let device = fs::metadata("/var")?.dev();
    // Split the device number as glibc's `major` and `minor` do.
    let (major, minor) = (
        (device >> 8) & 0xfff,
        (device & 0xff) | ((device >> 12) & 0xfff00),
    );
    let partition = fs::canonicalize(format!("/sys/dev/block/{major}:{minor}"))?;
    let name = |path: &Path| {
        path.file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default()
    };
    let disk = partition.parent().map(name).unwrap_or_default();
    if !partition.join("partition").exists() {
        return Err(io::Error::other(
            "/var is not a separate partition; the card was not changed",
        ));
    }
    let sectors = fs::read_to_string(format!("/sys/class/block/{disk}/size"))?;
    let sectors = sectors.trim().parse().map_err(io::Error::other)?;
    let file = fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open(format!("/dev/{disk}"))?;
    let mut first = [0; 512];
    file.read_exact_at(&mut first, 0)?;
    if let Some(table) = grow::grow_table(&first, sectors) {
        file.write_all_at(&table, 0)?;
        file.sync_all()?;
    }
    // Resize the file system even if the partition table was already correct, because a power cut may have interrupted
    // an earlier run.
    run(
        "partx",
        &[
            "--update",
            "--nr",
            &grow::PARTITION.to_string(),
            &format!("/dev/{disk}"),
        ],
    )?;
    run("resize2fs", &[&format!("/dev/{}", name(&partition))])
}
