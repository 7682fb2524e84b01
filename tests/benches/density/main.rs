//! Benchmarks realistic programs on small nodes and slow cards, and ends with a table of the figures and their aims.
//! Most sections use four 1 GB nodes, three of them controllers, on one Docker Engine.
//!
//! Run it as root with `make bench PART=density`, or some sections with `make bench PART="density mixed card"`.
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `BRAMBLE_BENCH_PROGRAM` | The `bramble` program to measure, instead of this build's |
//! | `BRAMBLE_BENCH_SECONDS` | The duration of each load phase, and of the idle period |
//! | `BRAMBLE_BENCH_ROUNDS` | The number of repetitions in `worksheet`, `javascript` and `failover` |
//! | `BRAMBLE_BENCH_NAMESPACES` | The number of namespaces, instead of 30 |
//! | `BRAMBLE_BENCH_SEED` | Selects another mixture of functions and order of calls |
//! | `BRAMBLE_BENCH_IMAGE` | The unpacked card image that `emulated` boots |
//! | `BRAMBLE_RELEASED` | The program that `regression` compares with |

mod bramble;
mod burst;
mod card;
mod costs;
mod emulated;
mod failover;
mod flood;
mod function;
mod javascript;
mod load;
mod mixture;
mod options;
mod priority;
mod regression;
mod rest;
mod sorts;
mod steady;
mod table;
mod worksheet;

use std::{panic::catch_unwind, process::ExitCode};

const SECTIONS: [(&str, fn()); 13] = [
    ("empty", steady::empty),
    ("mixed", steady::mixed),
    ("imports", steady::imports),
    ("thousand", steady::thousand),
    ("burst", burst::run),
    ("card", card::run),
    ("emulated", emulated::run),
    ("worksheet", worksheet::speed_up),
    ("thirty-jobs", worksheet::thirty_jobs),
    ("flood", flood::run),
    ("javascript", javascript::run),
    ("failover", failover::run),
    ("regression", regression::run),
];

fn main() -> ExitCode {
    // Every pending call needs its own connection.
    tests::process_usage::raise_open_file_limit();
    let mut status = ExitCode::SUCCESS;
    for (name, section) in tests::sections::selected(&SECTIONS) {
        if catch_unwind(section).is_err() {
            table::not_measured(&format!("The rest of `{name}`"), "see the error above");
            status = ExitCode::FAILURE;
        }
    }
    table::print_results();
    status
}
