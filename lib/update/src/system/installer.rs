//! Carries out the steps of a system update. The installer runs with privileges, so it verifies everything that the
//! node sends.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use api::{
    ToMessage as _, message,
    updates::{Architecture, Manifest, UpdateId},
};
use rustix::fs::{Advice, OFlags, fadvise, syncfs};

use super::{
    Attempt, Exchange, Install, Slot, Status, Trial,
    exchange::{load, save},
    slot::{System, selected},
    steps::{Card, Event, Step, plan},
};
use crate::{
    UpdateError, UpdateKey,
    file::{read_manifest, sha256, unpack},
};

/// The card's public key for updates, relative to the root.
pub const KEY_FILE: &str = "run/bramble/update.pub";

const BOOT_PARTITION: &str = "boot/firmware";
const RECORD: &str = "var/lib/bramble-system/attempt";

/// The file in which systemd stores the value of `systemctl reboot --reboot-argument`.
const REBOOT_ARGUMENT: &str = "run/systemd/reboot-param";

/// The file name of the root file system image in an update.
const ROOT: &str = "root.squashfs";

/// The files without which no system can start.
const REQUIRED: [&str; 4] = [ROOT, "boot/cmdline.txt", "boot/initrd.img", "boot/vmlinuz"];

/// Waits for exclusive use of the boot partition at `mount_point`, so that one program does not make it read-only
/// while another is writing. Dropping the file releases the lock.
///
/// # Errors
/// Fails if the folder cannot be opened.
pub fn lock_boot_partition(mount_point: &Path) -> io::Result<File> {
    let folder = File::open(mount_point)?;
    folder.lock()?;
    Ok(folder)
}

/// Remounts the boot partition, writable if the argument is true.
type Remount = fn(bool) -> io::Result<()>;

/// Keeps the boot partition writable until it is dropped.
struct Writable {
    lock: File,
    remount: Remount,
}

impl Writable {
    fn sync(&self) -> io::Result<()> {
        Ok(syncfs(&self.lock)?)
    }
}

impl Drop for Writable {
    fn drop(&mut self) {
        // Ignore a failed remount. The data is already synced, and the next boot mounts the partition read-only in any
        // case.
        _ = (self.remount)(false);
    }
}

/// Installs system updates on the card that this machine booted from.
#[derive(Clone, Debug)]
pub struct Installer {
    root: PathBuf,
    running: System,
    architecture: Architecture,
    remount: Remount,
}

impl Installer {
    /// Returns the installer for the machine whose file system is at `root`, or `None` if that machine's card has no
    /// A/B system slots.
    pub fn open(root: &Path, architecture: Architecture, remount: Remount) -> Option<Self> {
        Some(Self {
            running: System::parse(&fs::read_to_string(root.join("proc/cmdline")).ok()?)?,
            root: root.to_owned(),
            architecture,
            remount,
        })
    }

    /// Records the result of the last reboot, and publishes the status for the node.
    ///
    /// # Errors
    /// Fails if the attempt record or the status file cannot be written.
    pub fn boot(&self) -> Result<(), UpdateError> {
        self.handle(Event::Boot)
    }

    /// Handles the node's request, if there is one.
    ///
    /// # Errors
    /// Fails if a step fails. The status then contains the reason too.
    pub fn serve(&self) -> Result<(), UpdateError> {
        let (_busy, request) = Exchange::of(&self.root).take()?;
        request.map_or(Ok(()), |request| self.handle(Event::Request(request)))
    }

    /// Returns whether the running system is on trial, so that a reboot would roll it back.
    pub fn is_on_trial(&self) -> bool {
        self.card().is_on_trial()
    }

    /// Records that the new system's trial has timed out. The caller must then reboot.
    ///
    /// # Errors
    /// Fails if the attempt record cannot be written.
    pub fn time_out(&self) -> Result<(), UpdateError> {
        self.handle(Event::Timeout)
    }

    fn card(&self) -> Card {
        Card {
            running: self.running.slot,
            version: self.running.version,
            default: self.config().ok().map(|(_, slot, _)| slot),
            attempt: load(&self.root.join(RECORD)),
        }
    }

    fn handle(&self, event: Event) -> Result<(), UpdateError> {
        let mut card = self.card();
        let mut outcome = Ok(());
        for step in plan(&card, event) {
            outcome = self.execute(step, &mut card);
            if let Err(error) = &outcome {
                // Prefer the original failure over the error that occurred while recording it.
                let fail =
                    |attempt: &Attempt| attempt.failed(attempt.problem().unwrap_or_else(|| error.message()));
                if let Some(failed) = card.attempt.as_ref().map(fail) {
                    _ = self.execute(Step::Record(failed), &mut card);
                }
                break;
            }
        }
        Exchange::of(&self.root).publish(&self.status(card))?;
        outcome
    }

    fn status(&self, card: Card) -> Status {
        let mut status = Status {
            version: card.version,
            architecture: self.architecture,
            trial: None,
            attempt: None,
        };
        if card.is_on_trial() {
            let cmdline = fs::read_to_string(self.folder(card.running.other()).join("cmdline.txt"));
            let previous = cmdline.ok().and_then(|cmdline| System::parse(&cmdline));
            status.version = previous.map(|system| system.version).unwrap_or_default();
            status.trial = Some(Trial {
                version: card.version,
                program: card
                    .attempt
                    .as_ref()
                    .map_or(status.version, |attempt| attempt.install.program),
            });
        }
        Status {
            attempt: card.attempt,
            ..status
        }
    }

    fn execute(&self, step: Step, card: &mut Card) -> Result<(), UpdateError> {
        match step {
            Step::Record(attempt) => save(&self.root.join(RECORD), card.attempt.insert(attempt))?,
            Step::DeleteRecord => {
                card.attempt = None;
                ignore_missing(fs::remove_file(self.root.join(RECORD)))?;
            }
            Step::Check(install) => {
                self.config()?;
                self.check(&read_manifest(&install.file, &self.key())?, &install)?;
            }
            Step::RemoveTryboot => {
                ignore_missing(fs::remove_file(self.root.join(REBOOT_ARGUMENT)))?;
                let tryboot = self.boot_file("tryboot.txt");
                if tryboot.exists() {
                    let partition = self.writable()?;
                    fs::remove_file(tryboot)?;
                    partition.sync()?;
                }
            }
            Step::WriteSlot(slot, install) => self.write_slot(slot, &install)?,
            Step::WriteTryboot(slot) => {
                let (mut config, _, offset) = self.config()?;
                config[offset] = slot.letter().as_bytes()[0];
                let partition = self.writable()?;
                fs::write(self.boot_file("tryboot.txt"), config)?;
                partition.sync()?;
            }
            Step::RequestTryboot => fs::write(self.root.join(REBOOT_ARGUMENT), "0 tryboot\n")?,
            Step::SetDefault(slot) => {
                // FAT cannot replace a file atomically, so overwrite only the slot's letter. After a power cut, that
                // single byte is either the old or the new letter.
                let _partition = self.writable()?;
                let (_, _, offset) = self.config()?;
                let config = OpenOptions::new()
                    .write(true)
                    .open(self.boot_file("config.txt"))?;
                config.write_all_at(slot.letter().as_bytes(), offset as u64)?;
                config.sync_all()?;
                card.default = Some(slot);
            }
        }
        Ok(())
    }

    /// Checks that a verified manifest describes the requested system, and that its paths are safe.
    fn check(&self, manifest: &Manifest, install: &Install) -> Result<(), UpdateError> {
        let expected = UpdateId {
            version: install.version,
            system: Some(self.architecture),
        };
        if manifest.id != expected {
            return Err(UpdateError::System(message!(
                "updates.system-wrong-file",
                "this Pi needs {expected}, but the file is {found}",
                expected = expected.file_name(),
                found = manifest.id.file_name()
            )));
        }
        let mut paths = manifest.files.keys().map(String::as_str);
        let invalid = paths.find(|path| *path != ROOT && boot_name(path).is_none());
        let missing = REQUIRED
            .into_iter()
            .find(|path| !manifest.files.contains_key(*path));
        invalid.or(missing).map_or(Ok(()), |path| {
            Err(UpdateError::System(message!(
                "updates.system-invalid-contents",
                "the file {path} in the system update is missing or not allowed; build the update again",
                path
            )))
        })
    }

    fn write_slot(&self, slot: Slot, install: &Install) -> Result<(), UpdateError> {
        let device = self.root.join(format!("dev/bramble/system-{}", slot.letter()));
        let folder = self.folder(slot);
        let (mut partition, mut written) = (None, Vec::new());
        unpack(&install.file, &self.key(), |manifest, path, size| {
            if written.is_empty() {
                // Check the manifest again, because the node could have replaced the update file since the first check.
                self.check(manifest, install)?;
            }
            let sum = manifest.files[path].clone();
            let Some(name) = boot_name(path) else {
                written.push((device.clone(), size, sum));
                return open_slot(&device, size).map(Some);
            };
            // Make the boot partition writable only now. The root image comes first in the update, so the boot
            // partition stays read-only for most of the installation.
            if partition.is_none() {
                partition = Some(self.writable()?);
                ignore_missing(fs::remove_dir_all(&folder))?;
            }
            let path = folder.join(name);
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let file = File::create(&path)?;
            written.push((path, size, sum));
            Ok(Some(file))
        })?;
        let (root, boot_files): (Vec<_>, Vec<_>) = written.iter().partition(|(path, ..)| *path == device);
        for (path, size, sum) in boot_files {
            read_back(path, *size, sum)?;
            if path
                .file_name()
                .is_some_and(|name| name.as_encoded_bytes().starts_with(b"cmdline"))
            {
                let cmdline = self
                    .running
                    .adapt(&fs::read_to_string(path)?, slot, install.version);
                File::create(path)?.write_all(cmdline.as_bytes())?;
            }
        }
        partition.map_or(Ok(()), |partition| partition.sync())?;
        root.into_iter()
            .try_for_each(|(path, size, sum)| read_back(path, *size, sum))
    }

    /// Returns the contents of `config.txt`, the default slot, and the byte offset of that slot's letter in the file.
    fn config(&self) -> Result<(Vec<u8>, Slot, usize), UpdateError> {
        let config = fs::read(self.boot_file("config.txt"))?;
        let (slot, offset) = selected(&config).ok_or_else(|| {
            UpdateError::System(message!(
                "updates.system-config-invalid",
                "config.txt on the card does not select a slot; it must contain exactly one os_prefix line, \
                 os_prefix={slot}/",
                slot = self.running.slot.letter()
            ))
        })?;
        Ok((config, slot, offset))
    }

    fn key(&self) -> UpdateKey {
        UpdateKey::read(&self.root.join(KEY_FILE))
    }

    fn boot_file(&self, name: &str) -> PathBuf {
        self.root.join(BOOT_PARTITION).join(name)
    }

    fn folder(&self, slot: Slot) -> PathBuf {
        self.boot_file(slot.letter())
    }

    fn writable(&self) -> io::Result<Writable> {
        let lock = lock_boot_partition(&self.root.join(BOOT_PARTITION))?;
        (self.remount)(true)?;
        Ok(Writable {
            lock,
            remount: self.remount,
        })
    }
}

/// Converts a `boot/…` path from an update to a path within a slot's folder. Returns `None` if the path could escape
/// that folder.
fn boot_name(path: &str) -> Option<&str> {
    let is_plain = |part: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-+,".contains(&byte);
        // FAT ignores dots at the end of a name.
        !part.is_empty() && !part.ends_with('.') && part.bytes().all(is_allowed)
    };
    path.strip_prefix("boot/")
        .filter(|name| name.split('/').all(is_plain))
}

/// Opens a slot's partition to write `size` bytes.
fn open_slot(device: &Path, size: u64) -> Result<File, UpdateError> {
    // With O_EXCL, the kernel refuses to open a partition that is mounted.
    let exclusive = OFlags::EXCL.bits().cast_signed();
    let mut file = OpenOptions::new()
        .write(true)
        .custom_flags(exclusive)
        .open(device)?;
    let capacity = file.seek(SeekFrom::End(0))?;
    if size > capacity {
        return Err(UpdateError::System(message!(
            "updates.system-too-large",
            "the new system needs {needed_mb} MB, but the slots on this card hold {slot_mb} MB; reflash the card",
            needed_mb = size.div_ceil(1 << 20),
            slot_mb = capacity >> 20
        )));
    }
    file.rewind()?;
    Ok(file)
}

/// Checks that the first `size` bytes at `path` have reached the card intact.
fn read_back(path: &Path, size: u64, sum: &str) -> Result<(), UpdateError> {
    let file = File::open(path)?;
    // Drop the page cache, so that the data is read from the card.
    fadvise(&file, 0, None, Advice::DontNeed).map_err(io::Error::from)?;
    match sha256(file.take(size)) {
        Ok(found) if found == sum => Ok(()),
        _ => Err(UpdateError::System(message!(
            "updates.system-read-back-failed",
            "the card did not store the new system correctly; replace the card"
        ))),
    }
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests;
