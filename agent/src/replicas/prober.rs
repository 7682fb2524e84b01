//! Probes one running replica repeatedly, and reports changes to the reconciler.

use std::{sync::Arc, time::Duration};

use api::{ReplicaId, functions::spec::Probe};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use crate::{
    engine::Engine,
    replicas::{
        ProbeKind, health_check,
        probe::{ProbeOutcome, evaluate, pause_before_ready},
        reconciler::TaskEvent,
    },
};

/// How long probe failures are expected after a replica starts. During this time, failures are not reported, and the
/// slow check for the watchdog's lock file is skipped.
const WARM_UP: Duration = Duration::from_millis(500);

/// Probes a replica until the task is aborted, calling `send` for each probe. Failures are reported once the warm-up is
/// over. Successes are reported only until the replica is ready, so a healthy replica costs just one small request per
/// probe period.
pub(crate) async fn run<E: Engine, F: Future<Output = ProbeOutcome>>(
    engine: Arc<E>,
    events: mpsc::Sender<TaskEvent>,
    replica: ReplicaId,
    send: impl Fn(Probe) -> F + Copy,
    run: String,
    readiness: Probe,
    mut liveness: Probe,
) {
    let probe_loop = |kind: ProbeKind, probe: Probe| {
        let (engine, events, run) = (engine.clone(), events.clone(), run.clone());
        async move {
            if probe.initial_delay_ms > 0 {
                sleep(Duration::from_millis(probe.initial_delay_ms)).await;
            }
            let (mut successes, mut has_succeeded) = (0_u32, false);
            let started = Instant::now();
            loop {
                let result = send(probe.clone()).await;
                let is_warm = has_succeeded || started.elapsed() >= WARM_UP;
                let result = evaluate(result, &probe, async {
                    is_warm && engine.has_lock_file(replica).await
                })
                .await;
                successes = if result.is_ok() {
                    successes.saturating_add(1)
                } else {
                    0
                };
                if successes <= probe.successes.max(1) && (is_warm || result.is_ok()) {
                    let event = TaskEvent::ProbeFinished {
                        replica,
                        run: run.clone(),
                        kind,
                        result,
                    };
                    if events.send(event).await.is_err() {
                        return;
                    }
                }
                has_succeeded |= successes > 0;
                let waits_for_first = !has_succeeded && kind != ProbeKind::Liveness;
                sleep(if waits_for_first {
                    pause_before_ready(started.elapsed(), &probe)
                } else {
                    Duration::from_millis(probe.period_ms)
                })
                .await;
            }
        }
    };
    let runs_health_check = std::mem::take(&mut liveness.runs_health_check);
    let image_check = async {
        if runs_health_check {
            // The future is boxed, so that it takes no memory for replicas without a health check.
            Box::pin(check_health(&*engine, &events, replica, &run)).await;
        }
    };
    if readiness == liveness {
        tokio::join!(probe_loop(ProbeKind::Both, readiness), image_check);
    } else {
        tokio::join!(
            probe_loop(ProbeKind::Readiness, readiness),
            probe_loop(ProbeKind::Liveness, liveness),
            image_check
        );
    }
}

/// Runs the image's `HEALTHCHECK` repeatedly. Returns only if the image has no `HEALTHCHECK`.
async fn check_health(engine: &impl Engine, events: &mpsc::Sender<TaskEvent>, replica: ReplicaId, run: &str) {
    let check = loop {
        sleep(health_check::FIRST_DELAY).await;
        match engine.health_check(run).await {
            Ok(Some(check)) => break check,
            Ok(None) => return,
            // Retry silently, because the reconciler already reports an unresponsive engine.
            Err(_) => {}
        }
    };
    let report = |kind, result| async move {
        let run = run.to_owned();
        _ = events
            .send(TaskEvent::ProbeFinished {
                replica,
                run,
                kind,
                result,
            })
            .await;
    };
    health_check::repeat(&check, || engine.run_health_check(run, &check), report).await;
}
