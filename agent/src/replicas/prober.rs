//! Probes one running replica repeatedly, and reports changes to the reconciler.

use std::{sync::Arc, time::Duration};

use api::{
    Message, ReplicaId, ToMessage,
    functions::{images::built_in, spec::Probe},
    leader::sync::DesiredReplica,
    memory::tuning::ENGINE_LATE,
    message,
};
use futures_util::StreamExt as _;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

use crate::{
    engine::{Engine, LogSelection, last_output},
    replicas::{
        ProbeKind, health_check,
        probe::{DEFAULT_PATH, ProbeOutcome, evaluate, pause_before_ready},
        reasons,
        reconciler::TaskEvent,
    },
};

/// How long probe failures are expected after a replica starts. During this time, failures are not reported, and the
/// slow check for the watchdog's lock file is skipped.
const WARM_UP: Duration = Duration::from_millis(500);

/// The time between readings of the output of a replica that has yet to become ready.
const OUTPUT_INTERVAL: Duration = Duration::from_secs(10);

/// The time between readings of a server's backlog while it is not empty.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(100);

/// Which probes also look at the server behind a watchdog, because the watchdog answers them itself.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct UpstreamChecks {
    readiness: bool,
    liveness: bool,
}

impl UpstreamChecks {
    pub(super) fn of(desired: &DesiredReplica) -> Self {
        let spec = &desired.spec;
        // Asking the engine would delay the start of a built-in function.
        let may_have_upstream = built_in(&spec.image).is_none() || spec.env.contains_key("mode");
        let may_have_upstream = may_have_upstream && desired.source.is_none();
        let path = spec.readiness().path;
        Self {
            readiness: may_have_upstream
                && path.is_none_or(|path| path == DEFAULT_PATH || path == "/_/ready"),
            liveness: may_have_upstream && !spec.configures_liveness(),
        }
    }
}

/// The prober of one run of a replica.
pub(super) struct Prober<E> {
    pub(super) engine: Arc<E>,
    pub(super) events: mpsc::Sender<TaskEvent>,
    pub(super) replica: ReplicaId,
    pub(super) run: String,
    pub(super) upstream: UpstreamChecks,
}

impl<E: Engine> Prober<E> {
    /// Probes the replica until the task is aborted, calling `send` for each probe.
    pub(super) async fn run<F: Future<Output = ProbeOutcome>>(
        self,
        send: impl Fn(Probe) -> F + Copy,
        readiness: Probe,
        mut liveness: Probe,
    ) {
        let runs_health_check = std::mem::take(&mut liveness.runs_health_check);
        let image_check = async {
            if runs_health_check {
                // The future is boxed, so that it takes no memory for replicas without a health check.
                Box::pin(self.check_health()).await;
            }
        };
        if readiness == liveness && self.upstream.readiness == self.upstream.liveness {
            tokio::join!(self.repeat(ProbeKind::Both, readiness, send), image_check);
        } else {
            tokio::join!(
                self.repeat(ProbeKind::Readiness, readiness, send),
                self.repeat(ProbeKind::Liveness, liveness, send),
                image_check
            );
        }
    }

    async fn report(&self, kind: ProbeKind, result: Result<(), Message>) {
        let event = TaskEvent::ProbeFinished {
            replica: self.replica,
            run: self.run.clone(),
            kind,
            result,
        };
        // The receiver is gone only if this task is about to be aborted.
        _ = self.events.send(event).await;
    }

    /// Repeats one probe. Failures are reported once the warm-up is over. Successes are reported only until the replica
    /// is ready, so a healthy replica costs just one small request per probe period.
    async fn repeat<F: Future<Output = ProbeOutcome>>(
        &self,
        kind: ProbeKind,
        probe: Probe,
        send: impl Fn(Probe) -> F,
    ) {
        if probe.initial_delay_ms > 0 {
            sleep(Duration::from_millis(probe.initial_delay_ms)).await;
        }
        let checks_upstream = match kind {
            ProbeKind::Liveness => self.upstream.liveness,
            _ => self.upstream.readiness,
        };
        let (mut successes, mut has_succeeded) = (0_u32, false);
        let started = Instant::now();
        let (mut output, mut output_read) = (String::new(), started);
        loop {
            let outcome = send(probe.clone()).await;
            let is_warm = has_succeeded || started.elapsed() >= WARM_UP;
            let has_lock_file = async { is_warm && self.engine.has_lock_file(self.replica).await };
            let mut result = evaluate(outcome, &probe, has_lock_file).await;
            if result.is_ok() && checks_upstream {
                let must_accept = has_succeeded && kind != ProbeKind::Readiness;
                result = Box::pin(self.check_upstream(&probe, has_succeeded, must_accept)).await;
            }
            successes = if result.is_ok() {
                successes.saturating_add(1)
            } else {
                0
            };
            has_succeeded |= successes > 0;
            if !has_succeeded && output_read.elapsed() >= OUTPUT_INTERVAL {
                (output, output_read) = (Box::pin(self.last_output()).await, Instant::now());
            }
            if successes <= probe.successes.max(1) && (is_warm || result.is_ok()) {
                let output = reasons::last_output(&output).filter(|_| !has_succeeded);
                let explain = |error| match output {
                    Some(output) => Message::join("; ", [error, output]),
                    None => error,
                };
                self.report(kind, result.map_err(explain)).await;
            }
            let waits_for_first = !has_succeeded && kind != ProbeKind::Liveness;
            sleep(if waits_for_first {
                pause_before_ready(started.elapsed(), &probe)
            } else {
                Duration::from_millis(probe.period_ms)
            })
            .await;
        }
    }

    /// Checks that the server behind the watchdog listens, if there is one. With `must_accept`, it must also take a
    /// connection from its backlog within the probe's timeout.
    async fn check_upstream(
        &self,
        probe: &Probe,
        has_listened: bool,
        must_accept: bool,
    ) -> Result<(), Message> {
        let deadline = Instant::now() + Duration::from_millis(probe.timeout_ms);
        let mut before = 0;
        loop {
            let backlog = match self.engine.upstream(&self.run).await {
                Ok(Some(upstream)) => upstream.backlog()?,
                Err(error) if !has_listened => return Err(error.message()),
                // An outage of the engine says nothing about the server.
                Ok(None) | Err(_) => 0,
            };
            if !must_accept || backlog == 0 || backlog < before {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(message!(
                    "replicas.upstream-stuck",
                    "the server behind the watchdog is not accepting connections"
                ));
            }
            before = backlog;
            sleep(BACKLOG_INTERVAL).await;
        }
    }

    /// Returns the replica's last output, or an empty string if the engine does not provide it promptly.
    async fn last_output(&self) -> String {
        let selection = LogSelection {
            tail: Some(last_output::SEARCHED_LINES),
            ..LogSelection::default()
        };
        let read = async {
            let lines = self.engine.logs(self.replica, selection).await.ok()?;
            Some(lines.map(|line| line.text + "\n").collect::<String>().await)
        };
        let text = timeout(ENGINE_LATE, read).await.ok().flatten();
        last_output::of(text.unwrap_or_default().as_bytes())
    }

    /// Runs the image's `HEALTHCHECK` repeatedly. Returns only if the image has no `HEALTHCHECK`.
    async fn check_health(&self) {
        let check = loop {
            sleep(health_check::FIRST_DELAY).await;
            match self.engine.health_check(&self.run).await {
                Ok(Some(check)) => break check,
                Ok(None) => return,
                // Retry silently, because the reconciler already reports an unresponsive engine.
                Err(_) => {}
            }
        };
        let run_once = || self.engine.run_health_check(&self.run, &check);
        health_check::repeat(&check, run_once, |kind, result| self.report(kind, result)).await;
    }
}
