//! The `note` and `emergency` commands of `bramble-firstboot`: they write the status and the report to the card.

mod report;

use std::{
    fs,
    io::{self, Write},
    path::Path,
};

use appliance::status::{
    Failure, Stage,
    card::{self, CardFile, NO_REPORT, REPORT, STATUS},
};

use crate::machine::{CARD, NOTE, is_mount_point, run, show_on_light};

/// Copies the status that `watch` has published.
pub(crate) fn copy_status() -> io::Result<()> {
    let mut copied = None;
    // systemd does not start this command again for a change that happens while it runs.
    loop {
        let text = fs::read_to_string(NOTE)?;
        if copied.as_ref() == Some(&text) {
            return Ok(());
        }
        record(&text)?;
        copied = Some(text);
    }
}

/// Shows why systemd has entered emergency mode, on the screen, the LED and the card.
pub(crate) fn record_emergency() -> io::Result<()> {
    let lacks_data = Path::new(report::DATA_PARTITION).exists() && !is_mount_point(Path::new("/var"));
    let failure = if lacks_data {
        Failure::DamagedData
    } else {
        Failure::Emergency
    };
    let text = card::early(Stage::System, Some(failure));
    _ = writeln!(io::stdout(), "\n{}", card::for_screen(&text));
    show_on_light(Stage::System);
    record(&text)
}

/// Makes `text` the card's status, unless it already is.
fn record(text: &str) -> io::Result<()> {
    let folder = Path::new(CARD);
    if fs::read(folder.join(STATUS.name)).is_ok_and(|old| old == STATUS.fill(text)) {
        return Ok(());
    }
    let report = card::failure_in(text).map(|failure| report::collect(&failure));
    let _lock = update::system::lock_boot_partition(folder)?;
    with_writable_card(
        || write_files(folder, text, report.as_deref()),
        // Use the current mount options, because `nofail` in fstab would hide a failure.
        |options| run("mount", &["--options-source", "mtab", "-o", options, CARD]),
    )
}

/// Writes the status, and the report if there is a new one. The last failure's report is kept when that failure ends.
fn write_files(folder: &Path, status: &str, report: Option<&str>) -> io::Result<()> {
    // The initramfs never creates a file, so a card without a report gets an empty one now.
    let report = report.or_else(|| (!folder.join(REPORT.name).exists()).then_some(NO_REPORT));
    // The status comes last, because it marks the report as written. A full partition must not prevent it.
    let reported = report.map_or(Ok(()), |report| overwrite(folder, REPORT, report));
    overwrite(folder, STATUS, status).and(reported)
}

/// Rewrites a file in place. It is created instead if it is missing or has another size.
fn overwrite(folder: &Path, file: CardFile, text: &str) -> io::Result<()> {
    let (path, bytes) = (folder.join(file.name), file.fill(text));
    if !fs::metadata(&path).is_ok_and(|metadata| metadata.len() == bytes.len() as u64) {
        return durable::replace(&path, 0o644, |file| file.write_all(&bytes));
    }
    let mut file = fs::OpenOptions::new().write(true).open(path)?;
    file.write_all(&bytes)?;
    file.sync_all()
}

/// Runs `write`. If the card is read-only, remounts it as writable just for the duration of the write. If the card
/// stayed writable, every power cut would leave it marked as dirty, and computers would offer to repair it.
fn with_writable_card(
    write: impl Fn() -> io::Result<()>,
    mount: impl Fn(&str) -> io::Result<()>,
) -> io::Result<()> {
    match write() {
        Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => {
            mount("remount,rw")?;
            let written = write();
            mount("remount,ro").and(written)
        }
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, os::unix::fs::MetadataExt};

    use super::*;

    #[test]
    fn a_card_gets_both_files_once_and_then_keeps_them_in_place() {
        let card = tempfile::tempdir().unwrap();
        let [status, report] = [STATUS, REPORT].map(|file| card.path().join(file.name));
        let places =
            || [&status, &report].map(|path| path.metadata().map(|file| (file.ino(), file.len())).unwrap());
        fs::write(&status, "The portal is ready.\n").unwrap();
        write_files(card.path(), "ready", None).unwrap();
        let created = places();
        write_files(card.path(), "failed", Some("details")).unwrap();
        assert_eq!(places(), created);
        write_files(card.path(), "ready again", None).unwrap();
        assert_eq!(places(), created);
        let texts = [&status, &report].map(|path| fs::read_to_string(path).unwrap().trim().to_owned());
        assert_eq!(texts, ["ready again", "details"]);
    }

    /// Simulates a write to a card with the given mount mode. Returns the sequence of mount options and whether the
    /// write succeeded.
    fn simulate_write(mounted: &str, fails: bool) -> (Vec<String>, bool) {
        let mounts = RefCell::new(vec![mounted.to_owned()]);
        let write = || match (mounts.borrow().last().unwrap().ends_with("ro"), fails) {
            (true, _) => Err(io::ErrorKind::ReadOnlyFilesystem.into()),
            (false, true) => Err(io::ErrorKind::StorageFull.into()),
            (false, false) => Ok(()),
        };
        let mount = |options: &str| {
            mounts.borrow_mut().push(options.to_owned());
            Ok(())
        };
        let written = with_writable_card(write, mount).is_ok();
        (mounts.into_inner(), written)
    }

    #[test]
    fn the_card_is_remounted_read_only_even_if_the_write_fails() {
        for fails in [false, true] {
            let (mounts, written) = simulate_write("ro", fails);
            assert_eq!(mounts, ["ro", "remount,rw", "remount,ro"]);
            assert_eq!(written, !fails);
        }
        // Raspberry Pi OS mounts the card as writable, so no remount is needed.
        assert_eq!(simulate_write("rw", false), (vec!["rw".to_owned()], true));
    }
}
