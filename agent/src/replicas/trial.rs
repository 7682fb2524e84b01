//! Decides when a replica must try its source code, and what the result means for its report.
//!
//! The rules are pure. `trial_requests` asks the watchdog, which loads the code without running it.

use std::{collections::BTreeMap, net::SocketAddr};

use api::{Message, ReplicaId, functions::source::TriedCode, leader::sync::Phase};

use super::{Replicas, plan::Now, tracked::TrackedReplica};
use crate::{
    bounded,
    engine::{Exhausted, State},
    files::sources::{Code, CodeByVersion, Mode},
    folders::FunctionVersion,
    memory::Claim,
};

/// The number of exits during a trial after which the code gets the blame, even if the cause is unclear.
const MAX_EXITS: u32 = 2;

/// The source code of one replica, and what is known about it.
#[derive(Clone, Debug, Default)]
pub(super) struct Trial {
    code: Code,
    result: Option<TriedCode>,
    /// Whether the replica has nothing to fall back on, and so must not take ordinary calls until its code has loaded.
    is_guarded: bool,
    /// Whether the current run is no longer asked about this code.
    is_suspended: bool,
    /// The untried code that the current run may be loading.
    loading: Option<u64>,
    /// The number of exits while the saved code was loading.
    exits: u32,
}

/// A question for a running replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) address: SocketAddr,
    pub(super) run: String,
    /// The version of the code.
    pub(super) version: u64,
}

/// How a [`Question`] has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Loaded,
    Failed(Message),
    /// The watchdog has given no result in time.
    TimedOut(Message),
    /// The watchdog cannot try code, and is about to be replaced.
    Outdated,
}

impl Trial {
    fn saved(&self) -> Option<u64> {
        Some(self.code.pointer.as_ref()?.saved)
    }

    fn mode(&self) -> Option<&Mode> {
        Some(&self.code.pointer.as_ref()?.mode)
    }

    fn set_code(&mut self, code: &Code) {
        let fallback = |code: &Code| code.pointer.as_ref()?.fallback_version();
        if fallback(&self.code).is_some() && fallback(code).is_none() {
            // The broken code has moved on to newer settings, and its error says nothing about the code that stays here.
            self.result.take_if(|result| result.error.is_some());
        }
        let before = self.saved();
        self.code.clone_from(code);
        if self.saved() != before {
            (self.exits, self.is_guarded, self.is_suspended) = (0, false, false);
        }
        self.is_guarded = match self.mode() {
            Some(Mode::OnTrial(None)) => true,
            // An update that a newer one has replaced has not proved itself.
            Some(Mode::Saved) => self.is_guarded && !self.has_passed(),
            Some(Mode::OnTrial(Some(_)) | Mode::Rejected(_)) | None => false,
        };
    }

    pub(super) fn has_code(&self) -> bool {
        self.code.pointer.is_some()
    }

    pub(super) fn result(&self) -> Option<&TriedCode> {
        self.result.as_ref()
    }

    fn has_passed(&self) -> bool {
        self.result()
            .is_some_and(|result| Some(result.version) == self.saved() && result.error.is_none())
    }

    /// Returns the version of the saved code if it has yet to be tried. Rejected code is not, because it could kill the
    /// replica that serves its fallback.
    fn untried(&self) -> Option<u64> {
        let is_rejected = matches!(self.mode(), Some(Mode::Rejected(_)));
        let tried = self.result().map(|result| result.version);
        self.saved().filter(|saved| !is_rejected && tried != Some(*saved))
    }

    /// Whether the result decides which code serves.
    fn is_decisive(&self) -> bool {
        self.is_guarded || matches!(self.mode(), Some(Mode::OnTrial(_)))
    }

    /// Returns the error that keeps the replica from taking ordinary calls.
    pub(super) fn failure(&self) -> Option<&Message> {
        let error = self.result()?.error.as_ref().filter(|_| self.is_guarded)?;
        Some(&error.text)
    }

    /// Returns the version of the code that ordinary calls run.
    pub(super) fn serving(&self) -> Option<u64> {
        let pointer = self.code.pointer.as_ref()?;
        let uses_fallback = matches!(pointer.mode, Mode::Rejected(_)) || !self.has_passed();
        let fallback = pointer.fallback_version().filter(|_| uses_fallback);
        Some(fallback.unwrap_or(pointer.saved))
    }

    /// Corrects the phase and the reason that follow from the replica's probes.
    pub(super) fn phase(&self, (phase, reason): (Phase, Message)) -> (Phase, Message) {
        match self.failure() {
            Some(error) => (Phase::Failing, error.clone()),
            None if phase != Phase::Ready => (phase, reason),
            None if self.is_guarded && self.result.is_none() => (Phase::Starting, Message::default()),
            None => (phase, self.code.delay.clone().unwrap_or(reason)),
        }
    }

    /// Records that the replica has a new process, which loads the saved code even before it is asked.
    pub(super) fn record_start(&mut self) {
        (self.loading, self.is_suspended) = (self.untried(), false);
    }

    fn record(&mut self, version: u64, error: Option<Message>) {
        let error = error.map(|error| bounded::message(error).into());
        self.result = Some(TriedCode { version, error });
    }
}

impl TrackedReplica {
    fn untried_code(&self) -> Option<u64> {
        self.trial.untried().filter(|_| self.claim != Claim::Leaving)
    }

    /// Whether the replica has to be loaded or thawed for a trial.
    pub(super) fn must_try_code(&self) -> bool {
        self.trial.is_decisive() && self.untried_code().is_some()
    }

    /// Whether the replica's watchdog is being asked. A readiness probe may depend on the code, so a guarded replica need
    /// not be ready for that.
    pub(super) fn is_trying_code(&self) -> bool {
        let can_respond = self.actual.is_running() && (self.history.is_ready() || self.trial.is_guarded);
        can_respond && !self.trial.is_suspended && self.untried_code().is_some()
    }

    /// Makes an exit the result of the trial, if the code has probably caused it.
    pub(super) fn blame_code_for_exit(&mut self, now: Now) {
        if self.actual.address().is_some() {
            self.trial.loading = self.untried_code().filter(|_| self.actual.is_running());
        } else if !self.state().has_step()
            && let Some(version) = self.trial.loading.take()
            && Some(version) == self.untried_code()
            && let (Phase::Failing, reason) = self.history.phase(&self.actual, now)
        {
            self.trial.exits += 1;
            let is_too_large = matches!(
                self.actual.listed(),
                Some(State::Exited(exit)) if exit.out_of_memory && exit.exhausted == Exhausted::Limit
            );
            if is_too_large || self.trial.exits >= MAX_EXITS {
                self.trial.record(version, Some(reason));
            }
        }
    }
}

impl Replicas {
    /// Records the source code that each version's replicas can see.
    pub(super) fn set_code(&mut self, code: CodeByVersion, now: Now) {
        self.code = code;
        self.share_code();
        self.tracked.values_mut().for_each(|tracked| tracked.advance(now));
    }

    /// Gives each replica the code of its version. Until orders arrive, that is all that shows which replicas are on trial.
    pub(super) fn share_code(&mut self) {
        let wanted = self.wanted.as_ref().map(|wanted| &wanted.replicas);
        for (replica, tracked) in &mut self.tracked {
            let owner = match wanted.and_then(|wanted| wanted.get(replica)) {
                Some(desired) => Some(FunctionVersion::of(desired)),
                None => tracked.owner(),
            };
            if let Some(code) = owner.and_then(|owner| self.code.get(&owner)) {
                tracked.trial.set_code(code);
            }
        }
    }

    /// Returns the questions that watchdogs should be asked now.
    pub(super) fn questions(&self) -> BTreeMap<ReplicaId, Question> {
        let trying = self.tracked.iter();
        let trying = trying.filter(|(_, tracked)| tracked.is_trying_code() && tracked.is_probed());
        let questions = trying.filter_map(|(replica, tracked)| {
            let question = Question {
                address: tracked.actual.address()?,
                run: tracked.actual.seen.as_ref()?.run.clone(),
                version: tracked.untried_code()?,
            };
            Some((*replica, question))
        });
        questions.collect()
    }

    /// Records the outcome of `question`, unless the replica has restarted or has other code by now.
    pub(super) fn record_trial(
        &mut self,
        replica: ReplicaId,
        question: &Question,
        outcome: Outcome,
        now: Now,
    ) {
        let Some(tracked) = self.tracked.get_mut(&replica) else {
            return;
        };
        let is_same_run = tracked
            .actual
            .seen
            .as_ref()
            .is_some_and(|seen| seen.run == question.run);
        if !is_same_run || tracked.untried_code() != Some(question.version) {
            return;
        }
        let trial = &mut tracked.trial;
        match outcome {
            Outcome::Loaded => trial.record(question.version, None),
            Outcome::Failed(error) => trial.record(question.version, Some(error)),
            Outcome::TimedOut(error) if trial.is_decisive() => trial.record(question.version, Some(error)),
            Outcome::TimedOut(_) | Outcome::Outdated => trial.is_suspended = true,
        }
        tracked.advance(now);
    }
}
