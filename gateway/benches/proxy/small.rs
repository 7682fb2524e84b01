//! Measures the maximum throughput of small requests.

use anyhow::Result;

use crate::{
    median, setting,
    setups::Ways,
    wrk::{Figures, measure},
};

const CONNECTIONS: [u32; 3] = [1, 16, 64];

pub(crate) fn run(all: &Ways) -> Result<()> {
    let ways = [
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
        let mut runs = ways.map(|_| Vec::new());
        for _ in 0..setting("BENCH_ROUNDS", 9) {
            for (way, runs) in ways.iter().zip(&mut runs) {
                runs.push(measure(way, connections)?);
            }
        }
        for (way, own) in ways.iter().zip(&runs) {
            let middle = |of: fn(&Figures) -> f64| median(own.iter().map(of).collect());
            // Compare within each round, because the machine's speed varies between rounds.
            let ratios = own.iter().zip(&runs[0]);
            let ratio = median(
                ratios
                    .map(|(own, nginx)| own.per_second / nginx.per_second)
                    .collect(),
            );
            println!(
                "{connections:>5}  {:<13}{:>10.0}  {:>9.3}{:>9.3}{:>12.1}{:>8.0} %{:>11}",
                way.name,
                middle(|figures| figures.per_second),
                middle(|figures| figures.p50_ms),
                middle(|figures| figures.p99_ms),
                middle(|figures| figures.cpu_us),
                100.0 * ratio,
                way.memory(),
            );
        }
    }
    Ok(())
}
