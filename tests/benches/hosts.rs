//! Benchmarks the release build on a real network: the time to form a bramble, node memory, and disk writes while idle.
//!
//! Run it as root with `make bench`. `BRAMBLE_IDLE_SECONDS=600` measures idle writes for ten minutes.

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

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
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
