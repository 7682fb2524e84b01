//! Tests updating a node, where the program originally flashed to the SD card launches the newer version.

use std::fs;

use fixtures::update::{PUBLIC_KEY, UpdateFile};
use serde_json::Value;
use tests::{
    demo::{program, wait_for},
    table::{KEY, Pi, Table},
};

const UPDATES: &str = "/api/v1/updates";

/// Starts a single-node bramble that trusts the test's update key.
fn one_pi() -> Table {
    let mut table = Table::new(1, KEY);
    let pi = &mut table.pis[0];
    let key = pi.folder.join("update.pub");
    fs::write(&key, PUBLIC_KEY).unwrap();
    pi.extra_args = vec!["--update-key".to_owned(), key.display().to_string()];
    pi.power_on();
    pi.first_visit();
    wait_for("the node to become leader", || pi.nodes().first().cloned());
    table
}

fn upload(pi: &Pi, file: &[u8]) -> (u16, String) {
    let response = pi.admin().post(UPDATES, file.to_vec());
    (response.status.as_u16(), response.text())
}

/// Counts the occurrences of `text` in the Pi's log.
fn count_logged(pi: &Pi, text: &str) -> usize {
    pi.log().matches(text).count()
}

#[test]
fn crashing_version_is_rolled_back_after_three_starts() {
    let mut table = one_pi();
    let pi = &mut table.pis[0];
    let script = "#!/bin/sh\n[ \"$1\" = --version ] && exit\necho 'cannot go on' >&2\nexit 1\n";
    assert_eq!(upload(pi, &UpdateFile::new("99.0.0", script).pack()).0, 202);
    for start in 1..=3 {
        wait_for("the new version to exit", || {
            (count_logged(pi, "cannot go on") == start).then_some(())
        });
        // Restart the node, as systemd would.
        pi.unplug();
        pi.power_on();
    }
    let status = wait_for("the previous version to report the rollback", || {
        let status = pi.admin().try_send("GET", UPDATES, "")?.json();
        (status["phase"] == "stopped").then_some(status)
    });
    let has = |text: &str| status["sentences"].to_string().contains(text);
    assert!(has("rolled back to") && has("exited 3 times"), "{status}");
    assert_ne!(status["nodes"][0]["version"], Value::from("99.0.0"));
}

mod long {
    use super::*;

    #[test]
    fn update_succeeds_despite_a_power_cut_during_the_trial_period() {
        let mut table = one_pi();
        let pi = &mut table.pis[0];
        let script = format!("#!/bin/sh\nexec '{}' \"$@\"\n", program().display());
        let file = UpdateFile::new("99.0.0", &script).pack();
        let (status, message) = upload(pi, &file[..file.len() * 4 / 5]);
        assert_eq!(status, 400);
        assert!(message.contains("copy or download it again"), "{message}");
        assert_eq!(upload(pi, &file).0, 202);
        let start_line = "version=99.0.0";
        wait_for("the new version to start", || {
            (count_logged(pi, start_line) == 1).then_some(())
        });
        // Cut the power during the trial period.
        pi.unplug();
        pi.power_on();
        let is_updated = |pi: &Pi| pi.nodes().first().is_some_and(|node| node["version"] == "99.0.0");
        wait_for("the trial period to end", || is_updated(pi).then_some(()));
        pi.shut_down();
        pi.power_on();
        wait_for("the new version to start without a trial", || {
            is_updated(pi).then_some(())
        });
        assert_eq!(
            (
                count_logged(pi, start_line),
                count_logged(pi, "passed its trial period")
            ),
            (3, 1)
        );
    }
}
