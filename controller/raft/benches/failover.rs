//! Measures how long a bramble is without a leader: `cargo bench -p raft --bench failover`.
//!
//! Each scenario loses the leader 100 times, and measures the time until a majority confirms the next command. A
//! command is proposed to a random survivor every 10 ms, and the simulated network takes 0.2 to 2 ms each way. The
//! clock is paused, so the results exclude CPU time. A final scenario checks whether slow cards cause an election
//! within an hour.
//!
//! `FAILOVERS` overrides the number of losses. `TIMINGS` overrides the heartbeat and the minimum and maximum election
//! timeouts, in milliseconds, as in `100,200,300`.

#![expect(clippy::print_stdout, reason = "figures for people are what a bench is for")]
#![expect(clippy::unwrap_used, reason = "a bench fails by panicking")]

#[path = "../tests/raft_support/mod.rs"]
mod raft_support;

use std::time::Duration;

use raft::{Timings, log::sim::Latency};
use raft_support::lan::{Bramble, Loss};

const SLOW: Latency = Latency {
    usual: Duration::from_millis(100),
    stall: Duration::from_millis(800),
    stall_one_in: 20,
};

fn timings() -> Timings {
    let Ok(text) = std::env::var("TIMINGS") else {
        return Timings::default();
    };
    let ms: Vec<_> = text
        .split(',')
        .map(|ms| Duration::from_millis(ms.parse().unwrap()))
        .collect();
    Timings {
        heartbeat: ms[0],
        election_min: ms[1],
        election_max: ms[2],
    }
}

fn paused_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap()
}

fn main() {
    let losses: usize = std::env::var("FAILOVERS").map_or(100, |losses| losses.parse().unwrap());
    for (members, loss, pace, cards) in [
        (3, Loss::Killed, None, "fast"),
        (3, Loss::Killed, Some(SLOW), "slow"),
        (3, Loss::Silent, None, "fast"),
        (3, Loss::Silent, Some(SLOW), "slow"),
        (5, Loss::Killed, None, "fast"),
        (5, Loss::Killed, Some(SLOW), "slow"),
    ] {
        let mut durations = paused_runtime().block_on(async {
            let mut bramble = Bramble::new(members, timings(), pace, 1).await;
            let mut durations = Vec::new();
            for _ in 0..losses {
                durations.push(bramble.failover(loss).await);
            }
            durations
        });
        durations.sort();
        let percentile = |percent: usize| durations[(durations.len() - 1) * percent / 100].as_millis();
        println!(
            "{members} controllers, {cards} cards, leader {loss:?} {losses} times: least {} ms, half within {} ms, \
             90 % {} ms, 99 % {} ms, worst {} ms; {} over 2 s",
            percentile(0),
            percentile(50),
            percentile(90),
            percentile(99),
            percentile(100),
            durations
                .iter()
                .filter(|durations| **durations > Duration::from_secs(2))
                .count(),
        );
    }
    paused_runtime().block_on(async {
        let bramble = Bramble::new(3, timings(), Some(SLOW), 1).await;
        let leader = bramble.settled().await;
        let before = (bramble.leaderships(), bramble.vote_requests());
        let commands = bramble.write_for(leader, Duration::from_secs(3600)).await;
        println!(
            "an hour of slow cards: {commands} commands, {} calls for a vote, the leader {}",
            bramble.vote_requests() - before.1,
            if bramble.leaderships() == before.0 {
                "stayed"
            } else {
                "changed"
            },
        );
    });
}
