//! The paths, facts and actions of this machine that several commands of `bramble-firstboot` need.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::Path,
    process::Command,
};

use api::nodes::bootloader::{self, Bootloader};
use appliance::status::Stage;
use durable::replace;

/// Mount point of the card's first partition.
pub(crate) const CARD: &str = "/boot/firmware";
/// The status file that is copied to the card. `bramble-note.path` watches the same path.
pub(crate) const NOTE: &str = "/run/bramble/status.txt";
/// Returns the board's serial number, or its MAC address if it has none.
pub(crate) fn serial() -> String {
    let text = fs::read_to_string("/proc/device-tree/serial-number").or_else(|_| {
        fs::read_to_string("/sys/class/net/eth0/address")
            .or_else(|_| fs::read_to_string("/sys/class/net/wlan0/address"))
    });
    text.unwrap_or_default()
        .trim_matches(['\0', '\n'])
        .replace(':', "")
}

/// Returns the board's name.
pub(crate) fn board() -> String {
    fs::read_to_string("/proc/device-tree/model")
        .map_or_else(|_| "a Pi".to_owned(), |text| text.trim_matches('\0').to_owned())
}

pub(crate) fn bootloader() -> Option<Bootloader> {
    let read = |path| fs::read(Path::new("/").join(path)).unwrap_or_default();
    Bootloader::parse(
        &read(bootloader::COMPATIBLE_FILE),
        &read(bootloader::TIMESTAMP_FILE),
    )
}

pub(crate) fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev()).ok();
    device(path).is_some() && device(path) != path.parent().and_then(device)
}

/// Makes the on-board LED flash the number of `stage`, or hands it to the node if that has started.
pub(crate) fn show_on_light(stage: Stage) {
    let flashes = if stage == Stage::Running {
        0
    } else {
        stage.number()
    };
    if let Err(error) = run("/bin/sh", &["/usr/lib/bramble/stage-light", &flashes.to_string()]) {
        eprintln!("cannot set the LED: {error}");
    }
}

pub(crate) fn make_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

pub(crate) fn run(program: &str, arguments: &[&str]) -> io::Result<()> {
    let status = Command::new(program).args(arguments).status()?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!(
            "{program} {}: {status}",
            arguments.join(" ")
        )))
    }
}

/// Replaces a file atomically, creating its directory if necessary.
pub(crate) fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    make_parent(path)?;
    replace(path, 0o644, |file| file.write_all(text.as_bytes()))
}
