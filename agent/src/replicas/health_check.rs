//! Repeats an image's `HEALTHCHECK` while a replica is awake.
//!
//! The replica's history counts the failures, because this loop ends whenever the replica sleeps.

use std::{pin::pin, time::Duration};

use api::{Message, message};
use tokio::time::{sleep, timeout};

use super::ProbeKind;
use crate::engine::HealthCheck;

/// The delay before the first health check after a replica starts or wakes. It lets the waiting call run first, yet is
/// short enough to check a replica that sleeps again within one check interval.
pub(super) const FIRST_DELAY: Duration = Duration::from_secs(2);

/// Runs the check repeatedly until the future is dropped, and reports every result except repeated successes.
pub(super) async fn repeat<F, R>(
    check: &HealthCheck,
    run_once: impl Fn() -> F,
    report: impl Fn(ProbeKind, Result<(), Message>) -> R,
) where
    F: Future<Output = Option<Result<(), Message>>>,
    R: Future<Output = ()>,
{
    let kind = ProbeKind::HealthCheck {
        retries: check.retries,
        // Images may rely on Docker waiting for one interval before the first check.
        grace: check.start_period.max(check.interval),
    };
    let mut was_healthy = false;
    loop {
        // Docker cannot kill a check command that times out. Keep waiting for the same command instead of starting
        // another, so that stuck commands do not pile up.
        let mut running = pin!(run_once());
        let mut result = timeout(check.timeout, &mut running).await;
        let timed_out = result.is_err();
        while result.is_err() {
            was_healthy = false;
            let error = message!(
                "replicas.health-check-timed-out",
                "the image's HEALTHCHECK did not finish within {seconds} s",
                seconds = check.timeout.as_secs_f64()
            );
            report(kind, Err(error)).await;
            result = timeout(check.interval + check.timeout, &mut running).await;
        }
        if !timed_out && let Ok(Some(result)) = result {
            let is_repeat = was_healthy && result.is_ok();
            was_healthy = result.is_ok();
            if !is_repeat {
                report(kind, result).await;
            }
        }
        sleep(check.interval).await;
    }
}
