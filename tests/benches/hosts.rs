//! Benchmarks the release build on a real network: the time to form a bramble, node memory, disk writes while idle, and
//! the failover time after the leader is killed.
//!
//! Run it as root with `make bench`. `BRAMBLE_IDLE_SECONDS=600` measures idle writes for ten minutes,
//! `BRAMBLE_KILLS=300` kills the leader more often, and `BRAMBLE_FAILOVERS_ONLY=1` measures only failovers.

#![expect(clippy::print_stdout, reason = "a benchmark prints")]

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use tests::hosts::Lan;

const CARD: &str = "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n";
const TIMEOUT: Duration = Duration::from_secs(300);
const ROUNDS: usize = 3;

/// The default time for which an idle bramble is measured.
const IDLE: Duration = Duration::from_secs(60);

/// The default number of times that the leader is killed.
const KILLS: usize = 100;

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

/// Repeatedly kills the leader in a bramble of four hosts, three of them controllers. Prints how long it takes until a
/// write succeeds again.
fn measure_failovers() {
    let Some((mut lan, _)) = form_bramble(4) else {
        return;
    };
    let kills = env_number("BRAMBLE_KILLS").map_or(KILLS, |kills| usize::try_from(kills).unwrap_or(KILLS));
    let mut durations = Vec::new();
    for kill in 0..kills {
        let leader = lan.wait_for_controllers(3, TIMEOUT);
        // Give the node that has just restarted time to catch up.
        sleep(Duration::from_secs(3));
        let other = (leader + 1) % lan.hosts.len();
        lan.hosts[leader].unplug();
        let killed = Instant::now();
        // Use a short timeout, so that the client quickly gives up on requests that were forwarded to the dead leader.
        let client = lan.hosts[other].client().with_timeout(Duration::from_millis(250));
        for attempt in 0.. {
            let secret = format!(r#"{{"name": "kill-{kill}-{attempt}", "value": "x"}}"#);
            let response = client.try_send("POST", "/system/secrets", secret);
            if response.is_some_and(|response| response.status.is_success()) {
                break;
            }
            sleep(Duration::from_millis(10));
        }
        durations.push(killed.elapsed());
        lan.hosts[leader].power_on();
        lan.wait_for_one_bramble(TIMEOUT);
    }
    durations.sort_unstable();
    let Some(worst) = durations.last() else { return };
    let percentile = |percent: usize| durations[(durations.len() * percent).div_ceil(100).saturating_sub(1)];
    println!(
        "Time to the next write after killing the leader {kills} times: median {:.2?}, 90th percentile {:.2?}, maximum {worst:.2?}, minimum {:.2?}",
        percentile(50),
        percentile(90),
        durations[0]
    );
}

/// Powers on `count` hosts at once. Returns their network and the time they took to form a bramble.
fn form_bramble(count: usize) -> Option<(Lan, Duration)> {
    let mut lan = Lan::create()?;
    lan.add(count, CARD);
    let started = Instant::now();
    lan.power_on();
    lan.wait_for_one_bramble(TIMEOUT);
    Some((lan, started.elapsed()))
}

fn main() {
    if std::env::var_os("BRAMBLE_FAILOVERS_ONLY").is_none() {
        measure_formation();
    }
    measure_failovers();
}

fn measure_formation() {
    for (count, controllers) in [(4, 3), (12, 5)] {
        let mut durations = Vec::new();
        for round in 0..ROUNDS {
            let Some((lan, time)) = form_bramble(count) else {
                return;
            };
            durations.push(time);
            if round + 1 < ROUNDS {
                continue;
            }
            durations.sort_unstable();
            println!("{count} cards: one bramble after {durations:.1?}");
            lan.wait_for_controllers(controllers, TIMEOUT);
            sleep(Duration::from_secs(10));
            print!("{}", lan.memory());
            if count == 4 {
                let idle = env_number("BRAMBLE_IDLE_SECONDS").map_or(IDLE, Duration::from_secs);
                let written = lan.written_while_idle(idle);
                println!("written to each card in {idle:?} without work: {written:?} bytes");
            }
        }
    }
}
