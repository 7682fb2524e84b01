//! Updates of a node: the program on its SD card starts the newer version.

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
    let mut table = Table::set(1, KEY);
    let pi = &mut table.pis[0];
    let key = pi.folder.join("update.pub");
    fs::write(&key, PUBLIC_KEY).unwrap();
    pi.words = vec!["--update-key".to_owned(), key.display().to_string()];
    pi.power_on();
    pi.first_visit();
    wait_for("it to lead", || pi.nodes().first().cloned());
    table
}

fn bring(pi: &Pi, file: &[u8]) -> (u16, String) {
    let answer = pi.admin().post(UPDATES, file.to_vec());
    (answer.status.as_u16(), answer.text())
}

/// Counts the occurrences of `text` in the Pi's log.
fn logged(pi: &Pi, words: &str) -> usize {
    pi.log().matches(words).count()
}

#[test]
fn new_version_survives_a_power_cut_and_passes_its_trial() {
    let mut table = one_pi();
    let pi = &mut table.pis[0];
    let script = format!("#!/bin/sh\nexec '{}' \"$@\"\n", program().display());
    let file = UpdateFile::new("99.0.0", &script).pack();
    let (status, words) = bring(pi, &file[..file.len() * 4 / 5]);
    assert_eq!(status, 400);
    assert!(words.contains("copy or download it again"), "{words}");
    assert_eq!(bring(pi, &file).0, 202);
    let starts = "version=99.0.0";
    wait_for("it to take over", || (logged(pi, starts) == 1).then_some(()));
    // Cut the power during the trial period.
    pi.unplug();
    pi.power_on();
    let runs = |pi: &Pi| pi.nodes().first().is_some_and(|node| node["version"] == "99.0.0");
    wait_for("it to prove itself", || runs(pi).then_some(()));
    pi.end();
    pi.power_on();
    wait_for("it to start at once", || runs(pi).then_some(()));
    assert_eq!(
        (logged(pi, starts), logged(pi, "passed its trial period")),
        (3, 1)
    );
}

#[test]
fn crashing_version_is_rolled_back_after_three_starts() {
    let mut table = one_pi();
    let pi = &mut table.pis[0];
    let script = "#!/bin/sh\n[ \"$1\" = --version ] && exit\necho 'cannot go on' >&2\nexit 1\n";
    assert_eq!(bring(pi, &UpdateFile::new("99.0.0", script).pack()).0, 202);
    for start in 1..=3 {
        wait_for("it to end", || {
            (logged(pi, "cannot go on") == start).then_some(())
        });
        // Restart the node, as systemd would.
        pi.unplug();
        pi.power_on();
    }
    let told = wait_for("the version before to say why", || {
        let told = pi.admin().try_send("GET", UPDATES, "")?.json();
        (told["phase"] == "stopped").then_some(told)
    });
    let has = |words: &str| told["sentences"].to_string().contains(words);
    assert!(has("rolled back to") && has("exited 3 times"), "{told}");
    assert_ne!(told["nodes"][0]["version"], Value::from("99.0.0"));
}
