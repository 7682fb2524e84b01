//! Simulates whole nodes deterministically. The real node code runs with a network, cards, clocks and random numbers
//! derived from a seed.
//!
//! ```text
//!   users ─► node ⇄ switch ⇄ node …      faults affect all of them
//!             ├─ card: loses unsynced data
//!             └─ fake engine
//! ```
//!
//! - [`history`]: one run, with founding, a minute of [`faults`], and recovery
//! - [`users`]: the workload, and checks of acknowledged writes
//! - [`pi`], [`card`], [`switch`]: the simulated hardware
//! - [`turns`]: runs a node's threads one at a time
//! - [`journal`]: the nodes' merged log, and its invariants
//! - [`system`]: intercepts the nodes' system calls
//!
//! Run it with `make soak`. See docs/internals/testing.md.

mod card;
mod faults;
mod history;
mod journal;
mod pi;
mod switch;
mod system;
mod turns;
mod users;

use std::{
    process::{self, ExitCode},
    time::Instant,
};

use lexopt::{Arg::Long, Parser, ValueExt};

use history::History;
use system::Simulator;

struct Options {
    /// The random seed of the first simulation run (history).
    seed: u64,
    histories: u64,
    /// The number of nodes. By default, the seed selects three to six.
    nodes: Option<u8>,
    /// Whether to print the full log.
    log: bool,
}

fn options() -> Result<Options, lexopt::Error> {
    let mut options = Options {
        seed: 0,
        histories: 1,
        nodes: None,
        log: false,
    };
    let mut parser = Parser::from_env();
    while let Some(argument) = parser.next()? {
        match argument {
            Long("seed") => options.seed = parser.value()?.parse()?,
            Long("histories") => options.histories = parser.value()?.parse()?,
            Long("nodes") => options.nodes = Some(parser.value()?.parse()?),
            Long("log") => options.log = true,
            other => return Err(other.unexpected()),
        }
    }
    match options.nodes {
        Some(0) => Err("a bramble needs a node".into()),
        _ => Ok(options),
    }
}

fn main() -> ExitCode {
    let options = options().unwrap_or_else(|error| {
        eprintln!("{error}\nusage: soak [--histories 100] [--seed 17] [--nodes 96] [--log]");
        process::exit(2)
    });
    if let Some(seed) = system::seed() {
        // Exit on any panic, including one in a node's task, which the runtime would otherwise swallow.
        std::panic::set_hook(Box::new(move |panic| {
            println!("seed {seed} FAILED: {panic}");
            process::exit(1);
        }));
        let mut history = History::new(seed, options.nodes, options.log);
        println!("seed {seed}: {}", history.run());
        process::exit(0);
    }
    let (simulator, started) = (Simulator::new(), Instant::now());
    for seed in options.seed..options.seed + options.histories {
        if !simulator.run_this_program(seed).success() {
            let nodes = options.nodes.map(|nodes| format!(" NODES={nodes}"));
            println!(
                "To see all of it: make soak SEED={seed} HISTORIES=1 LOG=1{}",
                nodes.unwrap_or_default()
            );
            return ExitCode::FAILURE;
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    let rate = options.histories as f64 * 3600.0 / seconds;
    println!(
        "{} histories in {seconds:.0} s, {rate:.0} an hour: all promises were kept",
        options.histories
    );
    ExitCode::SUCCESS
}
