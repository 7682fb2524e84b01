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
//! Every box is a process of its own, all on this machine, so only the ratios within one run mean anything. CPU per
//! request is that of the proxying processes alone (user and system, from `/proc`). Needs `wrk`, `curl` and `nginx`
//! (`apt-get install wrk curl nginx-light`). `BENCH_ROUNDS` (9) and `BENCH_SECONDS` (1) are the rounds and the
//! length of each; figures are medians over the rounds, which take turns. The parts are `small`, `bodies` and `crowd`.
//! `instructions FOLDER` is run by `scripts/bench-arm`.

#![expect(clippy::print_stdout, reason = "figures are what it is for")]

mod bodies;
mod crowd;
mod instructions;
mod nginx;
mod process;
mod roles;
mod small;
mod ways;
mod wrk;

use anyhow::Result;

use ways::Ways;

type Part = fn(&Ways) -> Result<()>;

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
        // Built along with the tests, and not meant to run with them.
        _ if !args.contains(&"--bench") => Ok(()),
        _ => PARTS
            .iter()
            .filter(|(name, _)| args.len() == 1 || args.contains(name))
            // Each with processes of its own, which have seen no load yet.
            .try_for_each(|(_, part)| part(&Ways::start()?)),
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
