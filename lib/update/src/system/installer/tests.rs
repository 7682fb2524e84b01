use std::cell::RefCell;

use api::updates::Version;
use fixtures::update::{UpdateFile, boot_card, flash_card};
use tempfile::TempDir;

use super::*;
use crate::system::{Phase, Request};

thread_local! {
    /// The arguments of all remounts in this test.
    static REMOUNTS: RefCell<Vec<bool>> = const { RefCell::new(Vec::new()) };
}

/// A fake Pi, whose SD card is simulated by files in a temporary directory.
struct Pi(TempDir);

impl Pi {
    fn new() -> Self {
        let pi = Self(tempfile::tempdir().unwrap());
        flash_card(pi.0.path(), "0.7.0");
        pi.reboot(true);
        pi
    }

    fn installer(&self) -> Installer {
        let remount = |writable| {
            REMOUNTS.with_borrow_mut(|remounts| remounts.push(writable));
            Ok(())
        };
        Installer::open(self.0.path(), Architecture::Arm64, remount).unwrap()
    }

    fn status(&self) -> Status {
        Exchange::of(self.0.path()).status().unwrap()
    }

    fn reboot(&self, obeys_tryboot: bool) -> Status {
        boot_card(self.0.path(), obeys_tryboot);
        self.installer().boot().unwrap();
        self.status()
    }

    fn send(&self, request: &Request) -> Status {
        let exchange = Exchange::of(self.0.path());
        exchange.send(request).unwrap();
        assert!(exchange.is_pending());
        _ = self.installer().serve();
        assert!(!exchange.is_pending() && !exchange.is_busy());
        assert_ne!(
            REMOUNTS.with_borrow(|remounts| remounts.last().copied()),
            Some(true)
        );
        self.status()
    }

    fn install(&self, version: &str, file: &[u8]) -> Attempt {
        let path = self.path("received.update");
        fs::write(&path, file).unwrap();
        let request = Request::Install(Install {
            update: 7,
            version: Version::parse_or_zero(version),
            program: Version::current(),
            file: path,
        });
        self.send(&request).attempt.unwrap()
    }

    /// Installs a valid update, and requests a trial boot of the new system.
    fn prepare(&self, version: &str) {
        let file = UpdateFile::system(version, "arm64", &format!("root {version}"));
        assert_eq!(self.install(version, &file.pack()).phase, Phase::Staged);
        self.send(&Request::Try);
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap()
    }

    /// Returns the contents of the files that are needed to boot slot A.
    fn slot_a(&self) -> [String; 3] {
        [
            "dev/bramble/system-a",
            "boot/firmware/a/cmdline.txt",
            "boot/firmware/config.txt",
        ]
        .map(|path| self.read(path))
    }
}

#[test]
fn update_goes_to_the_inactive_slot_and_becomes_default_on_commit() {
    let pi = Pi::new();
    let before = pi.slot_a();
    fs::create_dir(pi.path("boot/firmware/b")).unwrap();
    fs::write(pi.path("boot/firmware/b/stale.dtb"), "").unwrap();

    pi.prepare("0.8.0");
    assert!(pi.read("dev/bramble/system-b").starts_with("root 0.8.0-"));
    assert_eq!(pi.read("boot/firmware/b/overlays/rpi-poe.dtbo"), "overlay");
    assert_eq!(
        pi.read("boot/firmware/b/cmdline.txt"),
        "root=PARTUUID=5049434c-03 bramble.system=0.8.0 ro\n"
    );
    assert!(!pi.path("boot/firmware/b/stale.dtb").exists());

    let status = pi.reboot(true);
    let trial = Trial {
        version: Version::parse_or_zero("0.8.0"),
        program: Version::current(),
    };
    assert_eq!(
        (status.version, status.trial),
        (Version::parse_or_zero("0.7.0"), Some(trial))
    );
    assert_eq!(pi.slot_a(), before);

    let status = pi.send(&Request::Commit);
    assert_eq!(
        (status.version, status.trial, &status.attempt),
        (trial.version, None, &None)
    );
    assert_eq!(
        pi.read("boot/firmware/config.txt"),
        before[2].replace("=a/", "=b/")
    );
    assert_eq!(pi.reboot(true), status);

    pi.prepare("0.9.0");
    pi.reboot(true);
    assert_eq!(pi.send(&Request::Commit).version, Version::parse_or_zero("0.9.0"));
    assert!(pi.read("dev/bramble/system-a").starts_with("root 0.9.0-"));
    assert_eq!(pi.read("boot/firmware/config.txt"), before[2]);
}

#[test]
fn rollback_reason_is_reported() {
    let pi = Pi::new();
    let problem = |status: Status| {
        assert_eq!(
            (status.version, status.trial),
            (Version::parse_or_zero("0.7.0"), None)
        );
        status.attempt.unwrap().problem().unwrap()
    };
    pi.prepare("0.8.0");
    assert!(problem(pi.reboot(false)).contains("the firmware ignored"));

    pi.prepare("0.8.0");
    pi.reboot(true);
    assert!(problem(pi.reboot(true)).contains("lost power"));

    pi.prepare("0.8.0");
    pi.reboot(true);
    assert!(pi.installer().is_on_trial());
    pi.installer().time_out().unwrap();
    let reason = problem(pi.reboot(true));
    assert_eq!(reason.id().unwrap().id, "updates.system-unhealthy");
    assert_eq!(problem(pi.reboot(true)), reason);
}

#[test]
fn installer_rejects_invalid_updates_before_writing_anything() {
    let system = |version| UpdateFile::system(version, "arm64", "root");
    let renamed = |to| system("0.8.0").with_file_renamed("boot/overlays/rpi-poe.dtbo", to);
    for (version, file, reason) in [
        ("0.8.0", system("0.8.0").unsigned(), "not signed"),
        ("0.8.0", system("0.8.0").signed_by_another(), "does not trust"),
        ("0.7.0", system("0.7.0"), "not newer"),
        ("0.8.0", system("0.6.0"), "the file is bramble-0.6.0-arm64-system"),
        (
            "0.8.0",
            UpdateFile::system("0.8.0", "armhf", "root"),
            "the file is bramble-0.8.0-armhf",
        ),
        (
            "0.8.0",
            UpdateFile::new("0.8.0", ""),
            "the file is bramble-0.8.0.update",
        ),
        ("0.8.0", renamed("boot/../config.txt"), "not allowed"),
        ("0.8.0", renamed("boot//etc/passwd"), "not allowed"),
        ("0.8.0", renamed("config.txt"), "not allowed"),
        (
            "0.8.0",
            system("0.8.0").with_file_renamed("boot/vmlinuz", "boot/x"),
            "boot/vmlinuz",
        ),
        (
            "0.8.0",
            UpdateFile::system("0.8.0", "arm64", &"x".repeat(70_000)),
            "reflash the card",
        ),
    ] {
        let pi = Pi::new();
        let problem = pi.install(version, &file.pack()).problem().unwrap();
        assert!(problem.contains(reason), "{problem}");
        assert_eq!(pi.read("dev/bramble/system-b"), pi.read("dev/bramble/system-a"));
        assert!(REMOUNTS.with_borrow(Vec::is_empty), "{problem}");
    }
}

#[test]
fn altered_or_truncated_system_is_never_booted() {
    let system = || UpdateFile::system("0.9.0", "arm64", "root");
    let whole = system().pack();
    let truncated = (0..whole.len() - 100)
        .step_by(61)
        .map(|length| whole[..length].to_vec());
    for file in truncated.chain([system().with_program_altered().pack()]) {
        let pi = Pi::new();
        let before = pi.slot_a();
        assert_eq!(pi.install("0.9.0", &file).phase, Phase::Failed);
        pi.send(&Request::Try);
        assert!(!pi.path("boot/firmware/tryboot.txt").exists());
        assert_eq!((pi.reboot(true).trial, pi.slot_a()), (None, before));
    }
}

#[test]
fn failed_install_cancels_a_pending_trial_boot() {
    let pi = Pi::new();
    pi.prepare("0.8.0");
    pi.install(
        "0.9.0",
        &UpdateFile::system("0.9.0", "arm64", "root")
            .with_program_altered()
            .pack(),
    );
    assert_eq!(pi.reboot(true).trial, None);
}

#[test]
fn verification_after_writing_detects_corruption() {
    let pi = Pi::new();
    let device = pi.path("dev/bramble/system-b");
    read_back(&device, 3, &sha256(&b"---"[..]).unwrap()).unwrap();
    let error = read_back(&device, 3, &sha256(&b"--x"[..]).unwrap()).unwrap_err();
    assert!(error.to_string().contains("replace the card"));
}

#[test]
fn invalid_config_txt_and_write_errors_are_reported_to_the_node() {
    let file = UpdateFile::system("0.8.0", "arm64", "root").pack();
    let pi = Pi::new();
    fs::write(
        pi.path("boot/firmware/config.txt"),
        "os_prefix=a/\nos_prefix=a/\n",
    )
    .unwrap();
    assert!(
        pi.install("0.8.0", &file)
            .problem()
            .unwrap()
            .contains("exactly one")
    );

    let pi = Pi::new();
    fs::write(pi.path("var"), "not a folder").unwrap();
    assert!(
        pi.install("0.8.0", &file)
            .problem()
            .unwrap()
            .contains("failed to access the card")
    );
}
