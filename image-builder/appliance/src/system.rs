//! The commands of `bramble-firstboot` for system updates. `update::system` does the work.

use std::{
    env, fs, io,
    path::Path,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use api::{nodes::power::PowerAction, updates::Architecture};
use update::system::{Installer, KEY_FILE, kernel_option};

use crate::{
    machine::{CARD, make_parent, run},
    settings::link,
};

/// The public key for verifying updates that ships with the system.
const BUILT_IN_KEY: &str = "/usr/lib/bramble/update.pub";

/// The time that a new system has to become healthy. The kernel option `bramble.trial=SECONDS` overrides it.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The interval between checks of whether the new system has passed its trial period.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The time limit for recording that a new system failed its trial. The write could hang, because a faulty SD card may
/// have caused the failure.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

/// Installs the update verification key under `root`. Uses `update.pub` from the `card` if it exists, and the built-in
/// key otherwise.
pub(crate) fn provide_key(card: &Path, root: &Path) -> io::Result<()> {
    let key = root.join(KEY_FILE);
    match fs::read(card.join("update.pub")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => link(&key, BUILT_IN_KEY),
        // If the card's key is unreadable, fail instead of falling back to the built-in key.
        card_key => make_parent(&key).and_then(|()| fs::write(&key, card_key?)),
    }
}

fn installer() -> io::Result<Installer> {
    let architecture = match env::consts::ARCH {
        "arm" => Architecture::Armhf,
        _ => Architecture::Arm64,
    };
    Installer::open(Path::new("/"), architecture, remount)
        .ok_or_else(|| io::Error::other("this system did not start from a card with two slots"))
}

fn remount(writable: bool) -> io::Result<()> {
    // Mount with `async`, because with `sync`, each block written for a kernel image would rewrite the FAT allocation
    // table. The installer syncs explicitly.
    let options = if writable {
        "remount,rw,async"
    } else {
        "remount,ro,sync"
    };
    run("mount", &["--options-source", "mtab", "-o", options, CARD])
}

/// Records the result of the last reboot, and publishes the system update status for the node to read.
pub(crate) fn boot() -> io::Result<()> {
    installer()?.boot().map_err(io::Error::other)
}

/// Handles a request from the node.
pub(crate) fn serve() -> io::Result<()> {
    installer()?.serve().map_err(io::Error::other)
}

/// Waits until the running system has passed its trial and become the default. If that takes too long, exits with the
/// code that makes `bramble-trial.service` reboot.
pub(crate) fn watch_trial() -> io::Result<()> {
    let (installer, started) = (installer()?, Instant::now());
    let cmdline = fs::read_to_string("/proc/cmdline")?;
    let limit = kernel_option(&cmdline, "bramble.trial").and_then(|seconds| seconds.parse().ok());
    let limit = limit.map_or(TRIAL_TIMEOUT, Duration::from_secs);
    while installer.is_on_trial() {
        if started.elapsed() >= limit {
            eprintln!("this system did not become healthy in time; rebooting into the previous one");
            let (done, recorded) = mpsc::channel();
            thread::spawn(move || _ = done.send(installer.time_out()));
            _ = recorded.recv_timeout(RECORD_TIMEOUT);
            std::process::exit(PowerAction::Reboot.exit_code().into());
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_key_on_the_card_overrides_the_built_in_key() {
        let provided = |prepare: fn(&Path)| {
            let (card, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            prepare(&card.path().join("update.pub"));
            _ = provide_key(card.path(), root.path());
            let key = root.path().join(KEY_FILE);
            let target = fs::read_link(&key).map(|target| target.display().to_string());
            target.or_else(|_| fs::read_to_string(key)).ok()
        };
        assert_eq!(provided(|_| {}).as_deref(), Some(BUILT_IN_KEY));
        assert_eq!(
            provided(|key| fs::write(key, "own").unwrap()).as_deref(),
            Some("own")
        );
        assert_eq!(
            provided(|key| fs::create_dir(key).unwrap()),
            None,
            "an unreadable key"
        );
    }
}
