//! Measures the maximum throughput of small requests.

use anyhow::Result;

use crate::{
    median, setting,
    setups::Setups,
    wrk::{Measurement, measure},
};

const CONNECTIONS: [u32; 3] = [1, 16, 64];

pub(crate) fn run(all: &Setups) -> Result<()> {
    let setups = [
        &all.nginx,
        &all.direct,
        &all.local,
        &all.token,
        &all.large,
        &all.hop,
        &all.nginx_tls,
    ];
    println!("\nSmall requests; `large` has 1000 functions on 96 nodes; CPU of the proxying processes");
    println!(
        "{:>5}  {:<13}{:>10}  {:>9}{:>9}{:>12}{:>10}{:>11}",
        "conns", "way", "req/s", "p50 ms", "p99 ms", "CPU us/req", "of nginx", "memory kB"
    );
    for connections in CONNECTIONS {
        let mut runs = setups.map(|_| Vec::new());
        for _ in 0..setting("BENCH_ROUNDS", 9) {
            for (setup, runs) in setups.iter().zip(&mut runs) {
                runs.push(measure(setup, connections)?);
            }
        }
        for (setup, measured) in setups.iter().zip(&runs) {
            let median_of = |field: fn(&Measurement) -> f64| median(measured.iter().map(field).collect());
            // Compare within each round, because the machine's speed varies between rounds.
            let ratios = measured.iter().zip(&runs[0]);
            let ratio = median(
                ratios
                    .map(|(measured, nginx)| measured.per_second / nginx.per_second)
                    .collect(),
            );
            println!(
                "{connections:>5}  {:<13}{:>10.0}  {:>9.3}{:>9.3}{:>12.1}{:>8.0} %{:>11}",
                setup.name,
                median_of(|run| run.per_second),
                median_of(|run| run.p50_ms),
                median_of(|run| run.p99_ms),
                median_of(|run| run.cpu_us),
                100.0 * ratio,
                setup.memory(),
            );
        }
    }
    Ok(())
}
