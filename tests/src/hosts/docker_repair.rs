//! Runs the card's script that repairs Docker's records, as its unit would.

use std::{fs, path::Path, process::Command};

use super::Host;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../image-builder/appliance/files/usr/lib/bramble/repair-docker"
);

impl Host {
    /// Runs the script in `folder` after a failure with this `log`, and returns whether it has set anything aside.
    pub fn repair_docker(&self, folder: &Path, log: &str) -> bool {
        fs::create_dir_all(folder).expect("the test folder is writable");
        fs::write(folder.join("failure.log"), log).expect("made above");
        let data = self.folder().join("docker/data");
        let run = |step: &str| {
            let mut script = Command::new("sh");
            script.args([SCRIPT, step]).arg(&data).current_dir(folder);
            let output = self.inside(|| script.output()).expect("sh is installed");
            assert!(step == "check" || output.status.success(), "{output:?}");
            output.status.success()
        };
        ["check", "stop", "move"].into_iter().all(run)
    }

    /// Waits for a starting Docker. If it fails on its records, repairs them and starts it again, as a card does.
    pub fn repair_docker_if_failed(&mut self) {
        let Some(log) = self.docker.as_mut().expect("the host has Docker").failure() else {
            return;
        };
        println!("  Docker has failed: {}", log.lines().last().unwrap_or_default());
        let folder = tempfile::tempdir().expect("a folder can be made");
        assert!(self.repair_docker(folder.path(), &log), "{log}");
        self.docker.as_mut().expect("checked above").start_again();
    }
}
