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
    setups::{Setup, Setups},
    wrk::measure,
};

pub(crate) const LARGE_BODY_BYTES: usize = 100_000_000;

/// Uploads `file`, or downloads a large body if it is `None`. Returns the throughput in MB/s.
fn transfer(setup: &Setup, file: Option<&Path>) -> Result<f64> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--fail", "--noproxy", "*", "--output", "/dev/null"]);
    curl.args(["--header", "Expect:", "--write-out", "%{time_total}"]);
    match file {
        Some(file) => curl.arg("--upload-file").arg(file).arg(setup.url() + "up"),
        None => curl.arg(setup.url() + "big"),
    };
    let output = curl.output().context("`curl` is missing: apt-get install curl")?;
    ensure!(output.status.success(), "{}: curl {}", setup.name, output.status);
    Ok(LARGE_BODY_BYTES as f64 / 1e6 / String::from_utf8(output.stdout)?.parse::<f64>()?)
}

/// Returns the p99 latency of small requests, in ms, while large bodies are transferred continuously.
fn latency_during_transfers(setup: &Setup, file: Option<&Path>) -> Result<f64> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let transfers = scope.spawn(|| {
            while !is_done.load(Relaxed) {
                transfer(setup, file)?;
            }
            anyhow::Ok(())
        });
        let measurement = measure(setup, 1);
        is_done.store(true, Relaxed);
        transfers.join().expect("the transfer thread panicked")?;
        Ok(measurement?.p99_ms)
    })
}

pub(crate) fn run(all: &Setups) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(LARGE_BODY_BYTES as u64)?;
    let setups = [&all.nginx_tls, &all.hop];
    println!("\nBodies of 100 MB");
    println!(
        "{:<12}{:<13}{:>8}{:>10}{:>20}{:>11}",
        "", "way", "MB/s", "of nginx", "small ones, p99 ms", "memory kB"
    );
    // The first downloads run over HTTP/2. The concurrent small requests then cause the gateway to open a serial
    // (HTTP/1.1) connection.
    for (direction, file) in [("down", None), ("up", Some(file.path())), ("down, busy", None)] {
        let mut runs = setups.map(|_| Vec::new());
        for _ in 0..setting("BENCH_ROUNDS", 9) {
            for (setup, runs) in setups.iter().zip(&mut runs) {
                runs.push(transfer(setup, file)?);
            }
        }
        let speeds = runs.map(median);
        for (setup, speed) in setups.iter().zip(speeds) {
            println!(
                "{direction:<12}{:<13}{speed:>8.0}{:>8.0} %{:>20.2}{:>11}",
                setup.name,
                100.0 * speed / speeds[0],
                latency_during_transfers(setup, file)?,
                setup.memory(),
            );
        }
    }
    Ok(())
}
