//! Timing helpers for benchmarks, including the `docker run` baseline for function start times.

use std::time::Instant;

use crate::classroom::docker;

/// Returns how long `work` takes.
pub fn milliseconds(work: impl FnOnce()) -> f64 {
    let started = Instant::now();
    work();
    started.elapsed().as_secs_f64() * 1000.0
}

/// Returns the nearest-rank percentile of `values`.
pub fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() * percent).div_ceil(100) - 1]
}

/// Returns the median of `values`.
pub fn median(values: Vec<f64>) -> f64 {
    percentile(values, 50)
}

/// Returns the duration of one `docker run -d` in milliseconds. A node must have built the image `bramble/echo`.
pub fn docker_run(network: &str) -> f64 {
    let image = "bramble/echo:latest";
    let mut id = String::new();
    let time =
        milliseconds(|| id = docker(&["run", "--detach", "--pull=never", "--network", network, image]));
    docker(&["rm", "--force", &id]);
    time
}

/// Like [`docker_run`], on Docker's default network.
pub fn bare_docker_run() -> f64 {
    docker_run("bridge")
}
