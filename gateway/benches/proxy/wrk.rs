//! Generates load with `wrk` and parses its results.

use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::{
    setting,
    setups::{PROTECTED, Setup, TOKEN},
};

/// The results of one `wrk` run.
#[derive(Clone, Copy)]
pub(crate) struct Measurement {
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
    pub(crate) cpu_us: f64,
}

pub(crate) fn measure(setup: &Setup, connections: u32) -> Result<Measurement> {
    let seconds = setting("BENCH_SECONDS", 1);
    let before = setup.ticks();
    let output = Command::new("wrk")
        .args((setup.path == PROTECTED).then(|| format!("-HAuthorization: Bearer {TOKEN}")))
        .args([
            "-t1",
            "--latency",
            &format!("-c{connections}"),
            &format!("-d{seconds}s"),
            &setup.url(),
        ])
        .output()
        .context("`wrk` is missing: apt-get install wrk")?;
    let after = setup.ticks();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if text.contains("Non-2xx") || text.contains("Socket errors") {
        bail!("{}: some requests failed:\n{text}", setup.name);
    }
    let field = |label: &str, index: usize| {
        let line = text.lines().find_map(|line| line.trim().strip_prefix(label));
        line.and_then(|rest| rest.split_whitespace().nth(index).map(str::to_owned))
            .with_context(|| text.clone())
    };
    let milliseconds = |field: &str| -> Result<f64> {
        for (unit, factor) in [("us", 0.001), ("ms", 1.0), ("s", 1000.0)] {
            if let Some(number) = field.strip_suffix(unit) {
                return Ok(number.parse::<f64>()? * factor);
            }
        }
        bail!("invalid duration `{field}`")
    };
    let per_second: f64 = field("Requests/sec:", 0)?.parse()?;
    let requests = per_second * f64::from(seconds);
    Ok(Measurement {
        per_second,
        p50_ms: milliseconds(&field("50%", 0)?)?,
        p99_ms: milliseconds(&field("99%", 0)?)?,
        max_ms: milliseconds(&field("Latency ", 2)?)?,
        cpu_us: (after - before) as f64 * 10_000.0 / requests,
    })
}
