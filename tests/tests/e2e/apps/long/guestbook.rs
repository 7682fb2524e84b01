//! The acceptance test for apps. It follows docs/apps/guestbook.md while clients keep adding entries.

use std::{
    collections::BTreeSet,
    fs,
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::Value;
use tests::{
    apps::{Bramble, test_images},
    hosts::Host,
};

use crate::apps::{Operator, sign_in, start, wait_for_one_copy};

const TUTORIAL: &str = include_str!("../../../../../docs/apps/guestbook.md");
const APP: &str = "guestbook";
const FUNCTION: &str = "/function/guestbook";

/// Returns the code block that follows the tutorial's first mention of a file.
fn tutorial_file(name: &str) -> &'static str {
    let (_, rest) = TUTORIAL.split_once(&format!("`{name}`:")).unwrap();
    rest.split("```").nth(1).unwrap().split_once('\n').unwrap().1
}

/// One client per host, each adding guestbook entries in a loop.
struct Guests {
    acknowledged: Arc<Mutex<BTreeSet<String>>>,
    threads: Vec<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl Guests {
    fn start(bramble: &Bramble) -> Self {
        let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
        let sign = |(guest, host): (usize, &Host)| {
            let (client, acknowledged) = (host.client(), acknowledged.clone());
            let (stop_sender, stop_receiver) = mpsc::channel();
            let thread = thread::spawn(move || {
                let mut count = 0;
                while stop_receiver.recv_timeout(Duration::from_millis(100))
                    == Err(mpsc::RecvTimeoutError::Timeout)
                {
                    count += 1;
                    let entry = format!("Grüße from guest {guest}, number {count}");
                    let response = client.try_send("POST", FUNCTION, entry.clone());
                    if response.is_some_and(|response| response.status == 201) {
                        acknowledged.lock().insert(entry);
                    }
                }
            });
            (stop_sender, thread)
        };
        let threads = bramble.lan.hosts.iter().enumerate().map(sign).collect();
        Self {
            acknowledged,
            threads,
        }
    }

    fn acknowledged(&self) -> BTreeSet<String> {
        self.acknowledged.lock().clone()
    }

    /// Waits until every client has added another guestbook entry. Then checks that no entry was lost and that exactly
    /// one database server is running.
    fn check(&self, bramble: &Bramble, step: &str) {
        let before = self.acknowledged();
        bramble.wait(&format!("new entries after {step}"), || {
            let now = self.acknowledged();
            let guests: BTreeSet<_> = now
                .difference(&before)
                .map(|entry| entry.split(',').next())
                .collect();
            (guests.len() == self.threads.len()).then_some(())
        });
        assert_none_lost(bramble, &self.acknowledged(), step);
        assert_eq!(bramble.containers(APP).len(), 1, "after {step}");
    }

    fn stop(self) {
        for (leave, thread) in self.threads {
            drop(leave);
            thread.join().unwrap();
        }
    }
}

fn assert_none_lost(bramble: &Bramble, acknowledged: &BTreeSet<String>, step: &str) {
    let response = bramble.send("GET", FUNCTION, &Value::Null);
    let stored: BTreeSet<String> =
        serde_json::from_slice(&response.body).unwrap_or_else(|_| panic!("{response:?}"));
    let lost: Vec<_> = acknowledged.difference(&stored).collect();
    assert!(lost.is_empty(), "lost after {step}: {lost:?}");
    println!(
        "after {step}: all {} acknowledged rows are there",
        acknowledged.len()
    );
}

fn follow_tutorial(operator: &Operator, bramble: &Bramble) {
    bramble.push("mariadb");
    sign_in(operator, bramble, 0);
    fs::create_dir(operator.home.path().join("guestbook")).unwrap();
    for name in [
        "compose.yaml",
        "guestbook/handler.py",
        "guestbook/requirements.txt",
        "stack.yaml",
    ] {
        operator.write_file(
            name,
            &tutorial_file(name).replace("mariadb:11.4", "debian-mariadb:test"),
        );
    }
    let mut files = fs::read_dir(test_images())
        .unwrap()
        .map(|file| file.unwrap().path());
    let wheel = files.find(|path| path.extension().is_some_and(|extension| extension == "whl"));
    operator.succeeds(&format!("package upload '{}'", wheel.unwrap().display()));
    operator.write_file(".env", "DB_PASSWORD=a-test-password\n");
    operator.succeeds("secret create db-password --from-literal a-test-password");
    operator.succeeds("app up compose.yaml --allow openfaas-fn");
    operator.succeeds("up");
    bramble.wait("three replicas", || {
        let function = bramble
            .send("GET", "/system/function/guestbook", &Value::Null)
            .json();
        (function["availableReplicas"].as_u64()? >= 3).then_some(())
    });
}

#[test]
fn guestbook_entries_survive_app_moves_power_cuts_and_restores() {
    let Some(mut bramble) = start(3) else { return };
    let operator = Operator::new();
    follow_tutorial(&operator, &bramble);
    let guests = Guests::start(&bramble);
    guests.check(&bramble, "the start");

    let home = (bramble.wait_for_status(APP, "running") + 1) % 3;
    operator.succeeds(&format!("app move {APP} --node {}", bramble.name(home)));
    guests.check(&bramble, "a move");
    wait_for_one_copy(&bramble, APP, home);

    bramble.lan.hosts[home].cut_power();
    bramble.wait_for_status(APP, "offline");
    assert_eq!(bramble.containers(APP), [], "there is no automatic failover");
    bramble.lan.hosts[home].restore_power();
    guests.check(&bramble, "a power cut");

    bramble.begin_move(APP, (home + 1) % 3);
    bramble.wait("the database to stop", || {
        bramble
            .containers(APP)
            .iter()
            .all(|(host, _)| *host != home)
            .then_some(())
    });
    bramble.lan.hosts.iter_mut().for_each(Host::cut_power);
    bramble.lan.hosts.iter_mut().for_each(Host::restore_power);
    let home = bramble.wait_for_status(APP, "running");
    guests.check(&bramble, "a blackout during a move");
    wait_for_one_copy(&bramble, APP, home);

    let before_backup = guests.acknowledged();
    operator.write_file("passphrase", "five random words are good");
    operator.succeeds("backup guestbook.bramble --passphrase-file passphrase");
    guests.check(&bramble, "a backup");
    guests.stop();
    drop(bramble);

    let bramble = start(1).unwrap();
    bramble.push("mariadb");
    sign_in(&operator, &bramble, 0);
    operator.succeeds("restore guestbook.bramble --passphrase-file passphrase");
    bramble.wait_for_status(APP, "running");
    assert_none_lost(&bramble, &before_backup, "a restore into a new bramble");
}
