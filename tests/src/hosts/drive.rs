//! A loop-mounted file system that stands for an SD card. It models a card's rate of writes and the loss of unsynced
//! ones, but a real card also stalls, and may reorder writes.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};

use rustix::fs::{major, minor};
use tempfile::TempDir;

use crate::process::output;

/// Only cgroup v1 can throttle a device for the whole computer, including the kernel's own writes.
pub const BLKIO: &str = "/sys/fs/cgroup/blkio";

/// The rates of an old card. A1 cards promise 500 writes a second.
const LIMITS: [(&str, u32); 2] = [
    ("blkio.throttle.write_iops_device", 100),
    ("blkio.throttle.write_bps_device", 10_000_000),
];

/// A card, which is unmounted on drop.
#[derive(Debug)]
pub struct Drive {
    /// The mount point.
    pub root: PathBuf,
    /// The loop device, as `MAJOR:MINOR`.
    device: String,
    /// The file that holds the file system.
    file: PathBuf,
    /// The inodes to destroy at the next cut.
    worn: Vec<u64>,
    _folder: TempDir,
}

impl Drive {
    /// Formats and mounts a new card.
    pub fn mount() -> Self {
        let folder = tempfile::tempdir().expect("a folder can be created");
        let (file, root) = (folder.path().join("card.img"), folder.path().join("card"));
        fs::create_dir(&root).expect("the folder is writable");
        // Initialising the file system in the background would count as writes.
        let eager = "lazy_itable_init=0,lazy_journal_init=0";
        output(
            Command::new("mkfs.ext4")
                .args(["-q", "-E", eager])
                .arg(&file)
                .arg("4G"),
        );
        Self {
            device: mount(&file, &root),
            root,
            file,
            worn: Vec::new(),
            _folder: folder,
        }
    }

    /// Loses everything that has not reached the card, and mounts it again. The processes that use it must be stopped
    /// already, and `kill` must end them. They must not end sooner, because unmounting a container syncs the card.
    pub fn cut_power(&mut self, kill: impl FnOnce()) {
        let copy = self.file.with_extension("cut");
        loop {
            let before = self.written_bytes();
            output(
                Command::new("cp")
                    .arg("--sparse=always")
                    .args([&self.file, &copy]),
            );
            if self.written_bytes() == before {
                break;
            }
        }
        self.throttle(false);
        kill();
        output(Command::new("umount").arg("--lazy").arg(&self.root));
        fs::rename(copy, &self.file).expect("the folder is writable");
        let check = Command::new("e2fsck").arg("-y").arg(&self.file).output();
        let check = check.expect("e2fsck is installed");
        // Status 1 means that errors were corrected.
        assert!(matches!(check.status.code(), Some(0 | 1)), "{check:?}");
        for inode in self.worn.drain(..) {
            let erase = format!("clri <{inode}>");
            output(Command::new("debugfs").args(["-w", "-R", &erase]).arg(&self.file));
        }
        self.device = mount(&self.file, &self.root);
    }

    /// Destroys a file's inode at the next cut. It then stays in its folder, but cannot be read or deleted.
    pub fn wear_out(&mut self, file: &Path) {
        self.flush();
        self.worn
            .push(file.symlink_metadata().expect("the file exists").ino());
    }

    /// Syncs one file, as some program on a Pi usually has just before a cut. That commits the journal, so unsynced files
    /// are then empty after the cut instead of missing.
    pub fn commit_journal(&self) {
        let file = fs::File::create(self.root.join(format!("synced-{}", fastrand::u64(..))));
        file.and_then(|file| file.sync_all())
            .expect("the card is writable");
    }

    /// Slows writes down to the rates of an old card, or removes that limit.
    pub fn throttle(&self, is_slow: bool) {
        for (file, limit) in LIMITS {
            let rule = format!("{} {}", self.device, if is_slow { limit } else { 0 });
            let result = fs::write(Path::new(BLKIO).join(file), rule);
            assert!(result.is_ok() || !is_slow, "the kernel cannot throttle devices");
        }
        // The card's udev rule sets the same limit. Kernels before 6.2 have none.
        let waiting = if is_slow {
            [("strict_limit", 1), ("max_bytes", 16 << 20)]
        } else {
            [("strict_limit", 0), ("max_ratio", 100)]
        };
        for (file, value) in waiting {
            _ = fs::write(
                format!("/sys/class/bdi/{}/{file}", self.device),
                value.to_string(),
            );
        }
    }

    /// Writes everything that is pending.
    pub fn flush(&self) {
        output(Command::new("sync").arg("--file-system").arg(&self.root));
    }

    /// Returns the number of bytes that have reached the card.
    pub fn written_bytes(&self) -> u64 {
        let stat =
            fs::read_to_string(format!("/sys/dev/block/{}/stat", self.device)).expect("the device exists");
        let sectors = stat
            .split_whitespace()
            .nth(6)
            .and_then(|field| field.parse::<u64>().ok());
        512 * sectors.expect("the kernel counts writes")
    }
}

/// Mounts `file` with a card's options, and returns its loop device.
fn mount(file: &Path, root: &Path) -> String {
    output(
        Command::new("mount")
            .args(["-o", "loop,noatime,commit=30"])
            .args([file, root]),
    );
    let device = fs::metadata(root).expect("it is mounted").dev();
    format!("{}:{}", major(device), minor(device))
}

impl Drop for Drive {
    fn drop(&mut self) {
        // This also frees the loop device.
        _ = Command::new("umount").arg("--lazy").arg(&self.root).status();
        // The limits would otherwise apply to the device's next user.
        self.throttle(false);
    }
}
