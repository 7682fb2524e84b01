//! Tests that the pi-gen stage produces the same appliance as the image builder. The test runs the stage's scripts on a
//! minimal system, as pi-gen would. The scripts use chroot, so the test needs root.

use std::{
    fs,
    io::Write,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};

use appliance::files;

/// Returns a symlink's target, or `None` if `path` is not a symlink.
fn link(root: &Path, path: &str) -> Option<PathBuf> {
    fs::read_link(root.join(path)).ok()
}

/// The systemd unit that the pi-gen stage leaves out, because Raspberry Pi OS manages its own partitions.
const OMITTED_UNIT: &str = "bramble-grow.service";

mod long {
    use super::*;

    #[test]
    fn pi_gen_stage_installs_the_same_files_as_the_builder() {
        if fs::metadata("/proc/self").unwrap().uid() != 0 {
            // Write to stderr directly, because the test harness hides `eprintln!` output from passing tests.
            _ = std::io::stderr().write_all(
                b"\nnot run: the scripts of the stage for pi-gen, which change their root, as root\n",
            );
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("root");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/pi-gen-try");
        let output = Command::new(script)
            .arg("small")
            .env("ROOT", &root)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");

        for file in files::FILES {
            let actual = fs::read_to_string(root.join(file.path)).ok();
            let is_expected = !file.path.ends_with(OMITTED_UNIT);
            assert_eq!(
                actual.as_deref(),
                is_expected.then_some(file.content),
                "{}",
                file.path
            );
        }
        let wants = |unit: &str| {
            fs::read_dir(root.join("etc/systemd/system"))
                .unwrap()
                .any(|target| fs::symlink_metadata(target.unwrap().path().join(unit)).is_ok())
        };
        for (_, unit) in files::ENABLED {
            assert_eq!(wants(unit), *unit != OMITTED_UNIT, "{unit}");
        }
        for unit in files::MASKED {
            let actual = link(&root, &format!("etc/systemd/system/{unit}"));
            assert_eq!(actual.as_deref(), Some(Path::new("/dev/null")), "{unit}");
        }
        for (path, target) in files::LINKS {
            if *path == "etc/resolv.conf" {
                // pi-gen overwrites this file after the stage, so the link is created at each boot.
                let rule = fs::read_to_string(root.join("etc/tmpfiles.d/bramble-resolver.conf")).unwrap();
                assert_eq!(rule, format!("L+ /{path} - - - - {target}\n"));
                continue;
            }
            let actual = link(&root, path);
            assert_eq!(actual.as_deref(), Some(Path::new(target)), "{path}");
        }
    }
}
