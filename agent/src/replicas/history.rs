//! Tracks one replica's exits and probe results, and derives its phase and restart delay from them.

use std::time::Duration;

use api::{Message, functions::spec::Probe, leader::sync::Phase, message};

use super::{Question, RETRY};
use crate::{
    engine::{Seen, State},
    replicas::{
        plan::{Actual, Busy, Now, Step},
        reasons,
    },
};

/// After being ready for this long, a replica has recovered and its count of exits is reset.
const HEALTHY_AFTER: Duration = Duration::from_secs(60);

/// A replica that has not responded after this long is reported as failing. It is still probed, because interpreters
/// start slowly on a Pi 2 and a restart would only make them start over.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long a starting replica may be unresponsive before its probe error is reported. Every start takes a moment.
const REPORT_SILENCE_AFTER: Duration = Duration::from_secs(3);

/// An engine that is shutting down stops its containers and rejects steps before it becomes unreachable. A failure is
/// therefore final only if the engine still responds this long afterwards.
const FINAL_AFTER: Duration = Duration::from_secs(10);

/// The number of consecutive engine outages that are excused for a replica that never becomes ready in between. Beyond
/// that, the replica may be causing them.
const EXCUSED_OUTAGES: u32 = 3;

/// The failure counters from before a recent failure. They are restored if an engine outage turns out to be the cause.
#[derive(Clone, Debug)]
struct Checkpoint {
    at: Now,
    deaths: u32,
    restarts: u32,
    trouble: Message,
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    run: String,
    run_since: Now,
    ready_since: Option<Now>,
    /// Whether this run has been ready at any time.
    was_ready: bool,
    /// Consecutive readiness probe successes while the replica is not ready.
    successes: u32,
    /// Consecutive failures of each probe.
    unready: u32,
    liveness_failures: u32,
    health_check_failures: u32,
    /// Whether this run has passed its image's `HEALTHCHECK` at any time.
    passed_health_check: bool,
    last_miss: Message,
    /// Whether this run's exit was already counted, or was caused by the agent.
    end_counted: bool,
    /// A start succeeded, and the engine has not been listed since.
    expected: bool,
    /// Whether the replica is being restarted for a call after being unloaded, and has not responded yet.
    wakes: bool,
    deaths: u32,
    restarts: u32,
    trouble: Message,
    checkpoint: Option<Checkpoint>,
    /// The number of engine outages since the replica was last ready.
    outages: u32,
    /// Whether this run stopped together with the engine, so that the next start is not counted as a restart.
    end_excused: bool,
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
        self.deaths > 0
    }

    /// Returns whether the replica is being restarted for a call, and has not responded yet.
    pub(super) fn wakes(&self) -> bool {
        self.wakes
    }

    /// Records that the engine is unreachable, and discounts the failures that its shutdown may have caused.
    pub(super) fn engine_lost(&mut self, actual: &mut Actual) {
        self.outages = if self.is_ready() {
            0
        } else {
            self.outages.saturating_add(1)
        };
        self.liveness_failures = 0;
        self.health_check_failures = 0;
        self.unready = 0;
        actual.must_restart = false;
        if self.outages > EXCUSED_OUTAGES {
            return;
        }
        self.step_excused = matches!(actual.busy, Some(Busy::Starting(_) | Busy::Changing));
        if let Some(before) = self.checkpoint.take() {
            (self.deaths, self.restarts, self.trouble) = (before.deaths, before.restarts, before.trouble);
            self.end_excused = true;
            actual.retry_at = Now::ZERO;
        }
    }

    /// Saves the counters before a failure, in case the engine turns out to be the cause.
    fn keep_checkpoint(&mut self, now: Now) {
        self.checkpoint.get_or_insert_with(|| Checkpoint {
            at: now,
            deaths: self.deaths,
            restarts: self.restarts,
            trouble: self.trouble.clone(),
        });
    }

    /// Records the engine's listing `seen`, while `actual` still holds the previous one. `after_gap` marks the first
    /// listing since the agent or engine started, when an exited replica most likely stopped with the engine or the
    /// machine.
    pub(super) fn observe(&mut self, actual: &mut Actual, seen: Option<&Seen>, after_gap: bool, now: Now) {
        self.checkpoint.take_if(|before| now >= before.at + FINAL_AFTER);
        let busy = actual.busy.is_some();
        let is_excused = after_gap && self.outages <= EXCUSED_OUTAGES;
        let Some(seen) = seen else {
            // A replica that was removed manually is recreated as if it had crashed.
            let was_there = self.expected || actual.seen.is_some() && !self.end_counted;
            if was_there && !busy && actual.unwanted_since.is_none() {
                self.expected = false;
                if is_excused {
                    self.went_down(actual)
                } else {
                    self.died(
                        message!(
                            "replicas.removed-manually",
                            "it was removed manually and is being recreated"
                        ),
                        actual,
                        now,
                    )
                }
            }
            self.silent();
            return;
        };
        self.expected = false;
        if seen.run != self.run {
            self.run.clone_from(&seen.run);
            self.run_since = now;
            self.end_counted = false;
            self.end_excused = false;
            actual.must_restart = false;
            self.silent();
        }
        match &seen.state {
            // The agent is stopping the replica, and counts the exit when the step finishes.
            State::Ended(_) if actual.must_restart && busy => {}
            State::Ended(ending) if !self.end_counted && is_excused && !ending.out_of_memory => {
                self.settle(now);
                self.went_down(actual);
                self.end_counted = true;
                self.end_excused = true;
            }
            State::Ended(ending) if !self.end_counted => {
                self.settle(now);
                let life = now.saturating_sub(self.run_since);
                let text = reasons::death(ending, life, self.deaths + 1);
                self.died(text, actual, now);
                actual.must_restart = false;
                self.end_counted = true;
                self.end_excused = false;
            }
            State::Running { .. } if self.end_counted => {
                // The replica was restarted manually.
                self.end_counted = false;
                self.run_since = now;
            }
            // Only ready replicas are unloaded, possibly by an earlier agent.
            State::Unloaded if !self.wakes => _ = self.ready_since.get_or_insert(now),
            _ => {}
        }
    }

    fn silent(&mut self) {
        self.ready_since = None;
        self.was_ready = false;
        self.successes = 0;
        self.unready = 0;
        self.liveness_failures = 0;
        self.health_check_failures = 0;
        self.passed_health_check = false;
    }

    /// Resets the failure count if the replica has been ready for [`HEALTHY_AFTER`].
    fn settle(&mut self, now: Now) {
        if self
            .ready_since
            .is_some_and(|since| now.saturating_sub(since) >= HEALTHY_AFTER)
        {
            self.deaths = 0;
        }
    }

    /// Records that the replica has stopped serving, for any reason.
    fn went_down(&mut self, actual: &mut Actual) {
        self.wakes = false;
        self.silent();
        actual.routable = false;
    }

    fn died(&mut self, trouble: Message, actual: &mut Actual, now: Now) {
        self.keep_checkpoint(now);
        self.trouble = trouble;
        self.went_down(actual);
        self.deaths = self.deaths.saturating_add(1);
        let (first, longest) = RETRY;
        let pause = first.saturating_mul(1 << (self.deaths - 1).min(10)).min(longest);
        actual.retry_at = now + pause;
    }

    pub(super) fn starts(&mut self, actual: &Actual, now: Now) {
        match actual.seen.as_ref().map(|seen| &seen.state) {
            Some(State::Ended(_)) if !self.end_excused => self.restarts = self.restarts.saturating_add(1),
            Some(State::Unloaded) => {
                self.wakes = true;
                self.run_since = now;
                self.silent();
            }
            _ => {}
        }
    }

    pub(super) fn answered(
        &mut self,
        actual: &mut Actual,
        question: Question,
        answer: Result<(), Message>,
        (ready, alive): &(Probe, Probe),
        now: Now,
    ) {
        if let Question::HealthCheck { retries, grace } = question {
            return self.health_checked(actual, answer, retries, grace, now);
        }
        match answer {
            Ok(()) => {
                if question != Question::Alive {
                    self.unready = 0;
                    self.successes = self.successes.saturating_add(1);
                    if self.ready_since.is_some() || self.successes >= ready.successes {
                        self.wakes = false;
                        self.outages = 0;
                        self.ready_since.get_or_insert(now);
                        self.settle(now);
                        actual.routable = true;
                    }
                }
                if question != Question::Ready {
                    self.liveness_failures = 0;
                }
            }
            Err(miss) => {
                self.last_miss = miss;
                self.was_ready |= self.is_ready();
                if question != Question::Alive {
                    self.successes = 0;
                    self.unready = self.unready.saturating_add(1);
                }
                // Liveness checks apply only after the first readiness, so that a slow start is not a failure.
                if question != Question::Ready && self.was_ready {
                    self.liveness_failures = self.liveness_failures.saturating_add(1);
                }
                if self.unready >= ready.failures {
                    self.settle(now);
                    self.ready_since = None;
                }
                if self.liveness_failures >= alive.failures {
                    self.restart_unhealthy(actual, self.liveness_failures, &self.last_miss.clone(), now);
                }
            }
        }
    }

    fn health_checked(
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
        // A check also fails if the replica is frozen while it runs, or if a stopping watchdog has removed its lock
        // file.
        let is_interrupted = actual.is_asleep || actual.busy.is_some();
        if is_starting || is_interrupted || !(self.was_ready || self.is_ready()) {
            return;
        }
        self.health_check_failures = self.health_check_failures.saturating_add(1);
        if self.health_check_failures >= retries {
            // A replica that never passed the check was never healthy, so its failure count is not reset.
            if self.passed_health_check {
                self.settle(now);
            }
            self.ready_since = None;
            self.restart_unhealthy(actual, self.health_check_failures, &error, now);
        }
    }

    fn restart_unhealthy(&mut self, actual: &mut Actual, count: u32, error: &Message, now: Now) {
        if actual.must_restart {
            return;
        }
        self.keep_checkpoint(now);
        actual.must_restart = true;
        self.trouble = message!(
            "replicas.unresponsive",
            [
                "it failed a health check and was restarted: {error}",
                "it failed {count} health checks in a row and was restarted; last error: {error}"
            ],
            error,
            count
        );
    }

    pub(super) fn step_ended(
        &mut self,
        actual: &mut Actual,
        step: &Step,
        result: Result<(), Message>,
        now: Now,
    ) {
        let is_excused = std::mem::take(&mut self.step_excused);
        match (step, result) {
            (Step::Start { .. }, Err(_)) if is_excused => {
                self.went_down(actual);
                self.end_counted = true;
            }
            (_, Err(_)) if is_excused => {}
            (_, Err(trouble)) => {
                self.died(trouble, actual, now);
                // A failed start removes its own container, possibly after a listing has shown it.
                self.end_counted |= matches!(step, Step::Start { .. });
            }
            (Step::Stop { .. }, Ok(())) => {
                if actual.must_restart {
                    let trouble = std::mem::take(&mut self.trouble);
                    self.died(trouble, actual, now);
                    self.restarts = self.restarts.saturating_add(1);
                    actual.must_restart = false;
                }
                actual.routable = false;
                // The agent caused this exit.
                self.end_counted = true;
            }
            (Step::Start { .. }, Ok(())) => self.expected = true,
            (Step::Freeze { .. } | Step::Thaw { .. } | Step::Unload { .. }, Ok(())) => {}
        }
    }

    /// Returns the time at which an unresponsive replica is reported as failing.
    pub(super) fn patience_ends(&self) -> Option<Now> {
        (self.ready_since.is_none() && !self.run.is_empty()).then(|| self.run_since + PATIENCE)
    }

    /// Returns the replica's phase, and the reason for it.
    pub(super) fn phase(&self, actual: &Actual, now: Now) -> (Phase, Message) {
        let is_stopped = actual
            .seen
            .as_ref()
            .is_some_and(|seen| seen.state == State::Unloaded);
        let wakes = self.wakes && now.saturating_sub(self.run_since) < PATIENCE;
        if (self.ready_since.is_some() || wakes) && !actual.must_restart {
            // This includes sleeping replicas, which the next call wakes.
            let text = if is_stopped && !self.wakes {
                message!("replicas.unloaded", "asleep, and stopped to free its memory")
            } else {
                Message::default()
            };
            return (Phase::Ready, text);
        }
        if self.deaths > 0 || actual.must_restart {
            return (Phase::Failing, self.trouble.clone());
        }
        match (&actual.busy, &actual.seen) {
            (Some(Busy::Starting(text)), _) => (Phase::Starting, text.clone()),
            (
                _,
                Some(Seen {
                    state: State::Frozen { .. },
                    ..
                }),
            ) => (Phase::Frozen, Message::default()),
            (
                _,
                Some(Seen {
                    state: State::Running { .. },
                    ..
                }),
            ) => {
                let silence = now.saturating_sub(self.run_since);
                if silence < REPORT_SILENCE_AFTER || self.last_miss.is_empty() {
                    (Phase::Starting, Message::default())
                } else if silence < PATIENCE {
                    (Phase::Starting, self.last_miss.clone())
                } else {
                    (Phase::Failing, reasons::silence(PATIENCE, &self.last_miss))
                }
            }
            _ => (Phase::Starting, Message::default()),
        }
    }
}
