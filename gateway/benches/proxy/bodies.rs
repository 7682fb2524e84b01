//! Measures the throughput of large bodies between nodes, and the latency of concurrent small requests.

use std::{
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
};

use anyhow::{Context as _, Result, ensure};

use crate::{
    median, setting,
    setups::{Way, Ways},
    wrk::measure,
};

pub(crate) const BIG: usize = 100_000_000;

/// Uploads `file`, or downloads a large body if it is `None`. Returns the throughput in MB/s.
fn transfer(way: &Way, file: Option<&Path>) -> Result<f64> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--fail", "--noproxy", "*", "--output", "/dev/null"]);
    curl.args(["--header", "Expect:", "--write-out", "%{time_total}"]);
    match file {
        Some(file) => curl.arg("--upload-file").arg(file).arg(way.url() + "up"),
        None => curl.arg(way.url() + "big"),
    };
    let output = curl.output().context("`curl` is missing: apt-get install curl")?;
    ensure!(output.status.success(), "{}: curl {}", way.name, output.status);
    Ok(BIG as f64 / 1e6 / String::from_utf8(output.stdout)?.parse::<f64>()?)
}

/// Returns the p99 latency of small requests, in ms, while large bodies are transferred continuously.
fn beside(way: &Way, file: Option<&Path>) -> Result<f64> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let big = scope.spawn(|| {
            while !is_done.load(Relaxed) {
                transfer(way, file)?;
            }
            anyhow::Ok(())
        });
        let figures = measure(way, 1);
        is_done.store(true, Relaxed);
        big.join().expect("it does not panic")?;
        Ok(figures?.p99_ms)
    })
}

pub(crate) fn run(all: &Ways) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(BIG as u64)?;
    let ways = [&all.nginx_tls, &all.hop];
    println!("\nBodies of 100 MB");
    println!(
        "{:<12}{:<13}{:>8}{:>10}{:>20}{:>11}",
        "", "way", "MB/s", "of nginx", "small ones, p99 ms", "memory kB"
    );
    // The first downloads run without a serial connection. The concurrent small requests then open one.
    for (direction, file) in [("down", None), ("up", Some(file.path())), ("down, busy", None)] {
        let mut runs = ways.map(|_| Vec::new());
        for _ in 0..setting("BENCH_ROUNDS", 9) {
            for (way, runs) in ways.iter().zip(&mut runs) {
                runs.push(transfer(way, file)?);
            }
        }
        let speeds = runs.map(median);
        for (way, speed) in ways.iter().zip(speeds) {
            println!(
                "{direction:<12}{:<13}{speed:>8.0}{:>8.0} %{:>20.2}{:>11}",
                way.name,
                100.0 * speed / speeds[0],
                beside(way, file)?,
                way.memory(),
            );
        }
    }
    Ok(())
}
