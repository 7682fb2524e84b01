//! Measures how long a bramble of four hosts, three of them controllers, accepts no changes after losing its leader.

use std::{
    sync::mpsc,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    demo::Client,
    hosts::Lan,
    http_client::runtime,
    timing::{milliseconds, percentile},
};

use crate::{options, table};

const SETTINGS: &str = "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The time between attempts, which is the measurement's resolution.
const INTERVAL: Duration = Duration::from_millis(50);

/// The time limit for an attempt. Without one, the new leader would first have to work through a backlog.
const ATTEMPT: Duration = Duration::from_millis(250);

pub(crate) fn run() {
    table::heading("Failover, until the next change succeeds");
    let Some(mut lan) = Lan::create() else {
        return table::not_measured("Failover", "needs network namespaces");
    };
    lan.add(4, SETTINGS);
    for host in &mut lan.hosts {
        host.program = options::program();
    }
    lan.power_on();
    // A Pi without power sends nothing, whereas the kernel closes a killed process's connections at once.
    measure(
        &mut lan,
        "Failover after a pulled plug",
        |lan, leader, is_lost| lan.block_port(leader, is_lost),
    );
    measure(
        &mut lan,
        "Failover after a killed process",
        |lan, leader, is_lost| {
            if is_lost {
                lan.hosts[leader].unplug();
            } else {
                lan.hosts[leader].power_on();
            }
        },
    );
}

fn measure(lan: &mut Lan, work: &str, set_lost: fn(&mut Lan, usize, bool)) {
    let mut times = Vec::new();
    for round in 0..options::rounds(15) {
        lan.wait_for_controllers(3, TIMEOUT);
        // Let the previous leader catch up, and vary the time since the last heartbeat.
        sleep(Duration::from_millis(fastrand::u64(2000..3000)));
        let leader = lan.wait_for_controllers(3, TIMEOUT);
        let client = lan.hosts[(leader + 1 + round % 3) % 4].client();
        set_lost(lan, leader, true);
        times.push(milliseconds(|| wait_for_change(&client)));
        set_lost(lan, leader, false);
    }
    let [median, worst] = [50, 100].map(|percent| table::time(percentile(times.clone(), percent)));
    table::figure(
        work,
        &format!("median {median}, worst of {}: {worst}", times.len()),
    );
}

/// Tries to create a secret until it exists. Attempts overlap, because some are forwarded to the lost leader.
fn wait_for_change(client: &Client) {
    let secret = json!({"name": format!("secret-{}", fastrand::u32(..)), "value": "x"}).to_string();
    let (sender, successes) = mpsc::channel();
    let started = Instant::now();
    while started.elapsed() < TIMEOUT {
        let exchange = client.exchange("POST", "/system/secrets", secret.clone().into());
        let sender = sender.clone();
        runtime().spawn(async move {
            if let Ok(Some(response)) = tokio::time::timeout(ATTEMPT, exchange).await
                && (response.status.is_success() || response.status == 409)
            {
                _ = sender.send(());
            }
        });
        if successes.recv_timeout(INTERVAL).is_ok() {
            return;
        }
    }
    table::unwanted("Failovers that did not end", 1);
}
