//! Tracks one replica's exits and probe results, and derives its phase and restart delay from them.

use std::time::Duration;

use api::{Message, backoff::Backoff, functions::spec::Probe, leader::sync::Phase, message};

use super::ProbeKind;
use crate::{
    engine::{ObservedReplica, PULL_BACKOFF, State},
    replicas::{
        plan::{Actual, Now, Step},
        reasons,
        stall::{Calls, Stall},
    },
};

/// After being ready for this long, a replica has recovered and its count of exits is reset.
const HEALTHY_AFTER: Duration = Duration::from_secs(60);

/// A replica that has not responded after this long is reported as failing. It is still probed, because interpreters
/// start slowly on a Pi 2 and a restart would only make them start over.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a starting replica may be unresponsive before its probe error is reported. Probe errors are normal for a
/// moment after every start.
const REPORT_PROBE_ERROR_AFTER: Duration = Duration::from_secs(3);

/// A replica's failure is final only if the engine still responds this long afterwards. Otherwise the engine may be the
/// cause, because during its shutdown it stops containers and rejects steps before it becomes unreachable.
const FINAL_AFTER: Duration = Duration::from_secs(10);

/// How many consecutive engine outages are not counted against a replica, if the replica never becomes ready between
/// them. After that many, the replica is suspected of causing the outages.
const MAX_EXCUSED_OUTAGES: u32 = 3;

/// The longest delay after a failure. A replica that always crashes is started once a minute.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Returns the delay after this many consecutive failures. It starts at one second, and doubles each time.
pub(super) fn backoff(failures: u32) -> Duration {
    Backoff::new(Duration::from_secs(1), MAX_BACKOFF).nth(failures.saturating_sub(1))
}

/// The failure counters from before a recent failure. They are restored if an engine outage turns out to be the cause.
#[derive(Clone, Debug)]
struct Checkpoint {
    at: Now,
    is_presumed_ready: bool,
    failures: u32,
    restarts: u32,
    failure_reason: Message,
}

/// Whether a replica's program works under the engine's init process. Some programs must be process 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Init {
    #[default]
    Untried,
    /// The program has exited before it was ready, so one start goes without the init.
    Suspected,
    Works,
    Breaks,
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    run: String,
    run_since: Now,
    /// The time that the user lets pass before the first readiness probe.
    probe_delay: Duration,
    ready_since: Option<Now>,
    /// Whether the replica has been ready since its last start. Updated only when a probe fails.
    was_ready: bool,
    /// Whether the latest run became ready, even if it has crashed since.
    has_worked: bool,
    /// The number of consecutive readiness probes that have passed.
    successes: u32,
    /// Consecutive failures of each probe.
    readiness_failures: u32,
    liveness_failures: u32,
    health_check_failures: u32,
    /// Whether the replica has passed its image's `HEALTHCHECK` since its last start.
    passed_health_check: bool,
    last_probe_error: Message,
    stall: Option<Stall>,
    /// The failed liveness probes that calls have excused since one last passed.
    excused: u32,
    init: Init,
    /// Whether this run's exit was already counted, or was caused by the agent.
    exit_counted: bool,
    /// Whether a start has succeeded since the engine last listed its replicas.
    just_started: bool,
    /// Whether the replica was unloaded or deferred, and has neither responded nor failed since.
    is_presumed_ready: bool,
    failures: u32,
    restarts: u32,
    failure_reason: Message,
    checkpoint: Option<Checkpoint>,
    /// The number of engine outages since the replica was last ready.
    outages: u32,
    /// Whether the replica stopped because the engine did. If so, its next start is not counted as a restart.
    exit_excused: bool,
    /// Whether the engine became unreachable during the current step.
    step_excused: bool,
}

impl History {
    pub(super) fn restarts(&self) -> u32 {
        self.restarts
    }

    /// Returns whether the latest readiness probes succeeded.
    pub(super) fn is_ready(&self) -> bool {
        self.ready_since.is_some()
    }

    pub(super) fn ready_since(&self) -> Option<Now> {
        self.ready_since
    }

    /// Returns whether the replica has exited or failed to start since it was last healthy.
    pub(super) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// Returns the delay before the next attempt to pull the replica's image.
    pub(super) fn pull_delay(&self) -> Duration {
        PULL_BACKOFF.nth(self.failures.saturating_sub(1))
    }

    /// Returns whether the replica is reported as ready although its calls must wait for it to load.
    pub(super) fn is_presumed_ready(&self) -> bool {
        self.is_presumed_ready
    }

    /// Returns whether the current run has yet to respond, and still has time to do so.
    pub(super) fn is_starting(&self, now: Now) -> bool {
        !self.is_ready() && !self.was_ready && now < self.run_since + self.ready_timeout()
    }

    fn ready_timeout(&self) -> Duration {
        READY_TIMEOUT + self.probe_delay
    }

    /// Returns whether the replica has not responded to a probe since a call kept it busy.
    pub(super) fn is_stalled(&self) -> bool {
        self.stall.is_some()
    }

    /// Returns whether the next start may use the engine's init process.
    pub(super) fn allows_init(&self) -> bool {
        matches!(self.init, Init::Untried | Init::Works)
    }

    /// Returns whether there is no reason yet to expect that the replica responds once it is loaded.
    pub(super) fn is_unproven(&self) -> bool {
        !self.has_worked && !self.is_ready() && !self.is_presumed_ready
    }

    pub(super) fn presume_ready(&mut self) {
        self.reset_probes();
        self.is_presumed_ready = true;
        self.exit_counted = true;
        self.exit_excused = true;
    }

    /// Records that a start is being given up for a call to another replica, which is not a failure.
    pub(super) fn record_cancelled_start(&mut self) {
        self.just_started = false;
        self.exit_counted = true;
    }

    /// Records that the replica is giving up its memory. If it is not ready, its run has failed.
    pub(super) fn record_unload(&mut self, actual: &mut Actual, now: Now) {
        if self.is_ready() {
            self.reset_failures_if_stable(now);
            self.run_since = now;
            self.presume_ready();
        } else {
            self.has_worked = false;
            self.record_failure(
                reasons::not_ready(self.ready_timeout(), &self.last_probe_error),
                actual,
                now,
            );
            self.exit_counted = true;
        }
    }

    /// Records that the engine is unreachable, and discounts the failures that its shutdown may have caused.
    pub(super) fn engine_lost(&mut self, actual: &mut Actual) {
        self.outages = if self.is_ready() || self.is_presumed_ready && !actual.state.has_step() {
            0
        } else {
            self.outages.saturating_add(1)
        };
        self.liveness_failures = 0;
        self.health_check_failures = 0;
        self.readiness_failures = 0;
        actual.must_restart = false;
        if self.outages > MAX_EXCUSED_OUTAGES {
            return;
        }
        self.step_excused = actual.state.can_fail();
        if let Some(before) = self.checkpoint.take() {
            (self.failures, self.restarts, self.failure_reason) =
                (before.failures, before.restarts, before.failure_reason);
            self.is_presumed_ready |= before.is_presumed_ready && !self.is_ready();
            self.exit_excused = true;
            actual.retry_at = Now::ZERO;
        }
    }

    /// Saves the counters before a failure, in case the engine turns out to be the cause.
    fn save_checkpoint(&mut self, now: Now) {
        self.checkpoint.get_or_insert_with(|| Checkpoint {
            at: now,
            is_presumed_ready: self.is_presumed_ready,
            failures: self.failures,
            restarts: self.restarts,
            failure_reason: self.failure_reason.clone(),
        });
    }

    /// Records `seen`, the replica's entry in the engine's latest list. `actual` must still hold the previous entry.
    /// `after_gap` is true for the first list since the agent or engine started. In that case, an exited replica most
    /// likely stopped together with the engine or the machine.
    pub(super) fn observe(
        &mut self,
        actual: &mut Actual,
        seen: Option<&ObservedReplica>,
        after_gap: bool,
        now: Now,
    ) {
        self.checkpoint.take_if(|before| now >= before.at + FINAL_AFTER);
        let busy = actual.state.has_step();
        let is_excused = after_gap && self.outages <= MAX_EXCUSED_OUTAGES;
        let Some(seen) = seen else {
            // A replica that was removed manually is recreated as if it had crashed.
            let existed = self.just_started || actual.seen.is_some() && !self.exit_counted;
            if existed && !busy && actual.unwanted_since.is_none() {
                self.just_started = false;
                if is_excused {
                    self.mark_down(actual)
                } else {
                    self.record_failure(
                        message!(
                            "replicas.removed-manually",
                            "it was removed manually and is being recreated"
                        ),
                        actual,
                        now,
                    )
                }
            }
            self.reset_probes();
            return;
        };
        self.just_started = false;
        if seen.run != self.run {
            self.run.clone_from(&seen.run);
            self.run_since = now;
            self.exit_counted = false;
            self.exit_excused = false;
            actual.must_restart = false;
            self.reset_probes();
        }
        match &seen.state {
            // The agent is stopping the replica, and counts the exit when the step finishes.
            State::Exited(_) if actual.must_restart && busy => {}
            State::Exited(exit) if !self.exit_counted && is_excused && !exit.out_of_memory => {
                self.reset_failures_if_stable(now);
                self.mark_down(actual);
                self.exit_counted = true;
                self.exit_excused = true;
            }
            State::Exited(exit)
                if !self.exit_counted
                    && exit.had_init
                    && self.init == Init::Untried
                    && !exit.out_of_memory =>
            {
                self.init = Init::Suspected;
                self.mark_down(actual);
                self.exit_counted = true;
                self.exit_excused = true;
            }
            State::Exited(exit) if !self.exit_counted => {
                self.reset_failures_if_stable(now);
                let uptime = now.saturating_sub(self.run_since);
                let text = reasons::exited(exit, uptime, self.failures + 1);
                self.record_failure(text, actual, now);
                actual.must_restart = false;
                self.exit_counted = true;
                self.exit_excused = false;
            }
            State::Running { .. } if self.exit_counted => {
                // The replica was restarted manually, or could not be unloaded.
                self.exit_counted = false;
                self.run_since = now;
            }
            // Only ready replicas are unloaded or frozen, perhaps by an earlier agent.
            State::Unloaded if !busy && !self.has_failed() => self.presume_ready(),
            State::Frozen { .. } if after_gap && actual.seen.is_none() && !self.is_presumed_ready => {
                self.ready_since = Some(now)
            }
            _ => {}
        }
    }

    fn reset_probes(&mut self) {
        self.ready_since = None;
        self.was_ready = false;
        self.successes = 0;
        self.readiness_failures = 0;
        self.liveness_failures = 0;
        self.health_check_failures = 0;
        self.passed_health_check = false;
        self.stall = None;
        self.excused = 0;
    }

    /// Resets the failure count if the replica has been ready for [`HEALTHY_AFTER`].
    fn reset_failures_if_stable(&mut self, now: Now) {
        if self
            .ready_since
            .is_some_and(|since| now.saturating_sub(since) >= HEALTHY_AFTER)
        {
            self.failures = 0;
        }
    }

    /// Records that the replica has stopped serving, for any reason.
    fn mark_down(&mut self, actual: &mut Actual) {
        self.reset_probes();
        actual.routable = false;
    }

    fn record_failure(&mut self, reason: Message, actual: &mut Actual, now: Now) {
        self.save_checkpoint(now);
        self.failure_reason = reason;
        self.is_presumed_ready = false;
        if self.init == Init::Suspected {
            self.init = Init::Untried;
        }
        self.mark_down(actual);
        self.failures = self.failures.saturating_add(1);
        actual.retry_at = now + backoff(self.failures);
    }

    pub(super) fn record_start(&mut self, actual: &mut Actual, probe_delay: Duration, now: Now) {
        self.probe_delay = probe_delay;
        match actual.listed() {
            Some(State::Exited(_)) if !self.exit_excused => self.restarts = self.restarts.saturating_add(1),
            // A container keeps its run id when it is loaded again.
            Some(State::Unloaded) => self.exit_counted = false,
            _ => {}
        }
        actual.routable |= self.is_presumed_ready;
        self.step_excused = false;
        self.has_worked = false;
        self.run_since = now;
        self.reset_probes();
    }

    /// Records a probe's result. `calls` is `None` if the user has configured the liveness probe, which then ignores them.
    pub(super) fn record_probe(
        &mut self,
        actual: &mut Actual,
        kind: ProbeKind,
        result: Result<(), Message>,
        (readiness, liveness): &(Probe, Probe),
        calls: Option<Calls>,
        now: Now,
    ) {
        if let ProbeKind::HealthCheck { retries, grace } = kind {
            return self.record_health_check(actual, result, retries, grace, now);
        }
        match result {
            Ok(()) => {
                if kind != ProbeKind::Liveness {
                    self.readiness_failures = 0;
                    self.successes = self.successes.saturating_add(1);
                    if self.ready_since.is_some() || self.successes >= readiness.successes {
                        self.is_presumed_ready = false;
                        self.outages = 0;
                        self.has_worked = true;
                        self.init = if self.allows_init() {
                            Init::Works
                        } else {
                            Init::Breaks
                        };
                        self.ready_since.get_or_insert(now);
                        self.reset_failures_if_stable(now);
                        actual.routable = true;
                    }
                }
                if kind != ProbeKind::Readiness {
                    self.liveness_failures = 0;
                    self.excused = 0;
                }
                if self.is_ready() && self.excused == 0 {
                    self.stall = None;
                }
            }
            Err(error) => {
                self.last_probe_error = error;
                self.was_ready |= self.is_ready();
                if kind != ProbeKind::Liveness {
                    self.successes = 0;
                    self.readiness_failures = self.readiness_failures.saturating_add(1);
                }
                // Liveness failures count only once the replica has been ready, so that a slow start is not treated as
                // a failure.
                if kind != ProbeKind::Readiness && self.was_ready {
                    if calls.is_some_and(|calls| calls.excuse(&mut self.stall, now)) {
                        (self.liveness_failures, self.excused) = (0, self.excused.saturating_add(1));
                    } else {
                        self.liveness_failures = self.liveness_failures.saturating_add(1);
                    }
                }
                if self.readiness_failures >= readiness.failures {
                    self.reset_failures_if_stable(now);
                    self.ready_since = None;
                }
                if self.liveness_failures >= liveness.failures {
                    self.restart_unhealthy(
                        actual,
                        self.liveness_failures,
                        &self.last_probe_error.clone(),
                        now,
                    );
                }
            }
        }
    }

    fn record_health_check(
        &mut self,
        actual: &mut Actual,
        result: Result<(), Message>,
        retries: u32,
        grace: Duration,
        now: Now,
    ) {
        let Err(error) = result else {
            (self.passed_health_check, self.health_check_failures) = (true, 0);
            return;
        };
        let is_starting = !self.passed_health_check && now.saturating_sub(self.run_since) < grace;
        if is_starting || actual.state.has_step() || !(self.was_ready || self.is_ready()) {
            return;
        }
        self.health_check_failures = self.health_check_failures.saturating_add(1);
        if self.health_check_failures >= retries {
            // A replica that never passed the check was never healthy, so its failure count is not reset.
            if self.passed_health_check {
                self.reset_failures_if_stable(now);
            }
            self.ready_since = None;
            self.restart_unhealthy(actual, self.health_check_failures, &error, now);
        }
    }

    fn restart_unhealthy(&mut self, actual: &mut Actual, count: u32, error: &Message, now: Now) {
        if actual.must_restart {
            return;
        }
        self.save_checkpoint(now);
        actual.must_restart = true;
        self.failure_reason = message!(
            "replicas.unresponsive",
            [
                "it failed a health check and was restarted: {error}",
                "it failed {count} health checks in a row and was restarted; last error: {error}"
            ],
            error,
            count
        );
    }

    pub(super) fn finish_step(
        &mut self,
        actual: &mut Actual,
        step: &Step,
        result: Result<(), Message>,
        now: Now,
    ) {
        let is_excused = std::mem::take(&mut self.step_excused);
        match (step, result) {
            (Step::Start { .. }, Err(_)) if is_excused => {
                self.mark_down(actual);
                self.exit_counted = true;
            }
            (_, Err(_)) if is_excused => {}
            (_, Err(reason)) => {
                self.record_failure(reason, actual, now);
                // A failed start removes its container, which the engine may already have listed. Do not count the
                // container's disappearance as a second failure.
                self.exit_counted |= matches!(step, Step::Start { .. });
            }
            (Step::Stop { .. }, Ok(())) => {
                if actual.must_restart {
                    let reason = std::mem::take(&mut self.failure_reason);
                    self.record_failure(reason, actual, now);
                    self.restarts = self.restarts.saturating_add(1);
                    actual.must_restart = false;
                }
                actual.routable = false;
                // The agent caused this exit.
                self.exit_counted = true;
            }
            (Step::Start { .. }, Ok(())) => self.just_started = true,
            (Step::Freeze { .. } | Step::Thaw { .. } | Step::Unload { .. }, Ok(())) => {}
        }
    }

    /// Returns the time at which an unresponsive replica is reported as failing.
    pub(super) fn ready_deadline(&self) -> Option<Now> {
        (self.ready_since.is_none() && !self.run.is_empty()).then(|| self.run_since + self.ready_timeout())
    }

    /// Returns the replica's phase, and the reason for it.
    pub(super) fn phase(&self, actual: &Actual, now: Now) -> (Phase, Message) {
        let is_loading =
            actual.address().is_some() && !actual.state.has_step() || actual.state.progress().is_some();
        let is_overdue = is_loading && !self.is_starting(now);
        // Only the default liveness probe excuses failures.
        let is_ready = self.is_ready() && self.excused < Probe::default().failures;
        if (is_ready || self.is_presumed_ready && !is_overdue) && !actual.must_restart {
            // Replicas without a container get no reason, because hundreds of them would double the size of the report.
            let text = if actual.listed() == Some(&State::Unloaded) && !actual.state.has_step() {
                message!("replicas.unloaded", "asleep, and stopped to free its memory")
            } else {
                Message::default()
            };
            return (Phase::Ready, text);
        }
        if self.is_stalled() && !actual.must_restart {
            let text = message!(
                "replicas.stalled",
                "it has not responded since a call began, and gets no new calls until it does"
            );
            return (Phase::Starting, text);
        }
        if self.failures > 0 || actual.must_restart {
            return (Phase::Failing, self.failure_reason.clone());
        }
        match (actual.state.progress(), actual.listed()) {
            (Some(text), _) => (Phase::Starting, text.clone()),
            (_, Some(State::Frozen { .. })) => (Phase::Frozen, Message::default()),
            (_, Some(State::Running { .. })) => {
                let waited = now.saturating_sub(self.run_since);
                if waited < REPORT_PROBE_ERROR_AFTER || self.last_probe_error.is_empty() {
                    (Phase::Starting, Message::default())
                } else if waited < self.ready_timeout() {
                    (Phase::Starting, self.last_probe_error.clone())
                } else {
                    (
                        Phase::Failing,
                        reasons::not_ready(self.ready_timeout(), &self.last_probe_error),
                    )
                }
            }
            _ => (Phase::Starting, Message::default()),
        }
    }
}
