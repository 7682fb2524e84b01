//! Measures the cost of an invocation, compared with nginx: `cargo bench -p gateway [PART…]`.
//!
//! ```text
//! wrk ──► upstream                                the function, directly
//! wrk ──► nginx ──► upstream                      a plain reverse proxy, 2 workers, keep-alive to the upstream
//! wrk ──► gateway ──► upstream                    a replica on the node that was asked
//! wrk ──► gateway ══ mutual TLS ══► gateway ──► upstream     a replica on another node
//! wrk ──► nginx ══ TLS ══► nginx ──► upstream     the same with nginx
//! ```
//!
//! Each box is a separate process on this machine, so only the ratios within one run are meaningful. CPU per request
//! covers only the proxy processes (user and system time, from `/proc`). Requires `wrk`, `curl` and `nginx` (`apt-get
//! install wrk curl nginx-light`).
//!
//! `BENCH_ROUNDS` (default 9) sets the number of rounds, and `BENCH_SECONDS` (default 1) their length. The
//! configurations alternate, and the results are medians. The parts are `small`, `bodies` and `crowd`.
//! `scripts/bench-arm` runs `instructions FOLDER`.

#![expect(clippy::print_stdout, reason = "figures are what it is for")]

mod bodies;
mod crowd;
mod instructions;
mod nginx;
mod process;
mod roles;
mod setups;
mod small;
mod wrk;

use anyhow::Result;

use setups::Setups;

type Part = fn(&Setups) -> Result<()>;

const PARTS: [(&str, Part); 3] = [
    ("small", small::run),
    ("bodies", bodies::run),
    ("crowd", crowd::run),
];

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match *args {
        ["upstream"] => roles::run(roles::upstream()),
        ["gateway", identity, replica, others] => {
            roles::run(roles::gateway(identity.into(), replica.into(), others.parse()?))
        }
        ["instructions", programs, "--bench"] => instructions::run(programs.as_ref()),
        // `cargo test` also builds this binary, but should not run the benchmark.
        _ if !args.contains(&"--bench") => Ok(()),
        _ => PARTS
            .iter()
            .filter(|(name, _)| args.len() == 1 || args.contains(name))
            // Each part of the benchmark gets fresh processes.
            .try_for_each(|(_, part)| part(&Setups::start()?)),
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn setting(name: &str, default: u32) -> u32 {
    std::env::var(name)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}
