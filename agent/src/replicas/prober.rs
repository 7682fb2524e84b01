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
        Question, health_check,
        probe::{Answer, judge, pause_before_ready},
        reconciler::TaskEvent,
    },
};

/// The time after a start during which probe failures are expected. They are not reported, and the slow check for a
/// lock file is skipped.
const WARM_UP: Duration = Duration::from_millis(500);

/// Probes until the task is aborted. Reports failures after the warm-up, but only as many successes as readiness
/// requires, so a healthy replica costs only one small request per period. `send` sends one probe.
pub(crate) async fn run<E: Engine, F: Future<Output = Answer>>(
    engine: Arc<E>,
    events: mpsc::Sender<TaskEvent>,
    replica: ReplicaId,
    ask: impl Fn(Probe) -> F + Copy,
    run: String,
    ready: Probe,
    mut alive: Probe,
) {
    let one = |question: Question, probe: Probe| {
        let (engine, events, run) = (engine.clone(), events.clone(), run.clone());
        async move {
            if probe.initial_delay_ms > 0 {
                sleep(Duration::from_millis(probe.initial_delay_ms)).await;
            }
            let (mut successes, mut has_succeeded) = (0_u32, false);
            let began = Instant::now();
            loop {
                let answer = ask(probe.clone()).await;
                let is_warm = has_succeeded || began.elapsed() >= WARM_UP;
                let answer = judge(answer, &probe, async {
                    is_warm && engine.has_lock_file(replica).await
                })
                .await;
                successes = if answer.is_ok() {
                    successes.saturating_add(1)
                } else {
                    0
                };
                if successes <= probe.successes.max(1) && (is_warm || answer.is_ok()) {
                    let event = TaskEvent::Answered {
                        replica,
                        run: run.clone(),
                        question,
                        answer,
                    };
                    if events.send(event).await.is_err() {
                        return;
                    }
                }
                has_succeeded |= successes > 0;
                let waits_for_first = !has_succeeded && question != Question::Alive;
                sleep(if waits_for_first {
                    pause_before_ready(began.elapsed(), &probe)
                } else {
                    Duration::from_millis(probe.period_ms)
                })
                .await;
            }
        }
    };
    let runs_health_check = std::mem::take(&mut alive.runs_health_check);
    let image = async {
        if runs_health_check {
            // The future is boxed, so that it takes no memory for replicas without a health check.
            Box::pin(check_health(&*engine, &events, replica, &run)).await;
        }
    };
    if ready == alive {
        tokio::join!(one(Question::Both, ready), image);
    } else {
        tokio::join!(one(Question::Ready, ready), one(Question::Alive, alive), image);
    }
}

/// Repeats the image's `HEALTHCHECK`. Returns only if there is none.
async fn check_health(engine: &impl Engine, events: &mpsc::Sender<TaskEvent>, replica: ReplicaId, run: &str) {
    let check = loop {
        sleep(health_check::FIRST_DELAY).await;
        match engine.health_check(run).await {
            Ok(Some(check)) => break check,
            Ok(None) => return,
            // The reconciler reports an engine that is not responding.
            Err(_) => {}
        }
    };
    let report = |question, answer| async move {
        let run = run.to_owned();
        _ = events
            .send(TaskEvent::Answered {
                replica,
                run,
                question,
                answer,
            })
            .await;
    };
    health_check::repeat(&check, || engine.run_health_check(run, &check), report).await;
}
