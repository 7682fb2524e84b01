//! Benchmarks a bramble that has more functions than fit in memory. It has four 1 GB nodes, three of them controllers,
//! on one Docker Engine.
//!
//! Run it as root with `make bench PART=density`, or some sections with `make bench PART="density steady burst"`.
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `BRAMBLE_BENCH_PROGRAM` | The `bramble` program to measure, instead of this build's |
//! | `BRAMBLE_BENCH_SECONDS` | The duration of each load phase, and of the idle period |
//! | `BRAMBLE_BENCH_NAMESPACES` | The number of namespaces; by default, both 1 and 30 are measured |
//! | `BRAMBLE_RELEASED` | The program that the `regression` section compares with |

#![expect(clippy::print_stdout, reason = "a benchmark prints its results")]

mod bramble;
mod burst;
mod costs;
mod function;
mod load;
mod options;
mod overload;
mod regression;
mod steady;
mod table;
mod worksheet;

use rustix::process::{Resource, getrlimit, setrlimit};

const SECTIONS: [(&str, fn()); 7] = [
    ("steady", steady::run),
    ("thousand", steady::thousand),
    ("slow", steady::slow),
    ("burst", burst::run),
    ("worksheet", worksheet::run),
    ("overload", overload::run),
    ("regression", regression::run),
];

fn main() {
    // Raise the open file limit, because every pending call needs its own connection.
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).expect("a soft limit can be raised");
    tests::sections::run(&SECTIONS);
}
