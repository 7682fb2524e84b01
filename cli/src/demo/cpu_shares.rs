//! Calculates how much CPU time each virtual Pi's replicas get.

use std::str::FromStr;

use anyhow::{Result, ensure};
use api::Cpu;

/// The smallest share, in millicores. Below this, replicas take too long to start.
const MIN_MILLIS: u32 = 100;

/// The millicores per core that are divided among the Pis' replicas by default. The rest is left for the node processes
/// and a browser.
const SHARED_MILLIS: u32 = 700;

/// The largest default share. One core of a PC is roughly as fast as a whole Pi.
const MAX_MILLIS: u32 = 1000;

/// The value of `--cpu`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CpuShares {
    /// Equal shares, if possible.
    Auto,
    /// No caps.
    Off,
    /// Explicit shares: either a single value for all nodes, or one value per node.
    Given(Vec<Cpu>),
}

impl FromStr for CpuShares {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let share = |text: &str| {
            text.trim()
                .parse()
                .ok()
                .filter(|cpu: &Cpu| cpu.millis() >= MIN_MILLIS)
        };
        match text {
            "auto" => Ok(Self::Auto),
            "off" => Ok(Self::Off),
            _ => text
                .split(',')
                .map(share)
                .collect::<Option<_>>()
                .map(Self::Given)
                .ok_or("use auto, off, or shares of at least 0.1 cores, such as 0.5 or 1,0.5,0.5,0.25"),
        }
    }
}

impl CpuShares {
    /// Returns each node's CPU share on a computer with this many `cores`, or an error that explains why the nodes are
    /// not capped.
    pub(super) fn divide(&self, cores: u32, nodes: usize) -> Result<Vec<Cpu>> {
        ensure!(*self != Self::Off, "--cpu is off");
        let Self::Given(given) = self else {
            // Round down to a multiple of 10 millicores, because systemd takes whole percentages.
            let millis = (cores * SHARED_MILLIS / u32::try_from(nodes)?).min(MAX_MILLIS) / 10 * 10;
            ensure!(
                millis >= MIN_MILLIS,
                "this computer has too few cores for {nodes} Pis; lower --nodes"
            );
            return Ok(vec![Cpu::from_millis(millis); nodes]);
        };
        ensure!(
            [1, nodes].contains(&given.len()),
            "give --cpu either a single share or one for each Pi"
        );
        let shares: Vec<Cpu> = given.iter().copied().cycle().take(nodes).collect();
        let sum: u64 = shares.iter().map(|share| u64::from(share.millis())).sum();
        ensure!(
            sum <= u64::from(cores) * 1000,
            "the shares exceed this computer's cores ({cores}); lower --cpu"
        );
        Ok(shares)
    }
}

/// Describes the shares for the demo's first lines of output.
pub(super) fn describe(shares: &[Cpu]) -> String {
    let percent = |share: &Cpu| format!("{}%", f64::from(share.millis()) / 10.0);
    let percentages: Vec<String> = shares.iter().map(percent).collect();
    match percentages.as_slice() {
        [first, rest @ ..] if rest.iter().all(|other| other == first) => {
            format!("capped at {first} of a core per Pi")
        }
        _ => format!("capped at {} of a core", percentages.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_shares_must_fit_the_available_cores() {
        for (option, cores, nodes, expected) in [
            ("auto", 2, 4, "35% of a core per Pi"),
            ("auto", 64, 4, "100% of a core per Pi"),
            ("auto", 2, 40, "too few cores"),
            ("off", 2, 4, "is off"),
            ("250m", 2, 4, "25% of a core per Pi"),
            ("1,0.25", 2, 2, "100%, 25% of a core"),
            ("1,0.25", 2, 3, "one for each Pi"),
            ("1", 2, 4, "exceed"),
        ] {
            let shares = option.parse::<CpuShares>().unwrap().divide(cores, nodes);
            let text = shares.map_or_else(|error| error.to_string(), |shares| describe(&shares));
            assert!(text.contains(expected), "{option}: {text}");
        }
        for invalid in ["", "0", "0.05", "1,", "-1", "half"] {
            assert!(invalid.parse::<CpuShares>().is_err(), "{invalid}");
        }
    }
}
