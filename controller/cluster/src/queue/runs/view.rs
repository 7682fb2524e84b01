//! Shows a function's runs to users.

use api::{
    FunctionName, Message, Timestamp, message,
    v1::{ScheduledResult, ScheduledRun},
};

use super::{KEPT_RUNS, Run, RunResult, Runner, pending::Subject};
use crate::state::State;

impl Runner {
    /// Returns a function's last runs, newest first, or `None` if it does not exist. Their errors and output are included
    /// only for an owner.
    pub fn history(&self, state: &State, name: &FunctionName, is_owner: bool) -> Option<Vec<ScheduledRun>> {
        let subject = Subject::new(state, name)?;
        let pending = self.functions.get(name);
        let runs = match pending.filter(|pending| pending.created == subject.function.created) {
            Some(pending) => pending.history(subject.stored()),
            None => subject.stored().iter().collect(),
        };
        Some(
            runs.into_iter()
                .rev()
                .take(KEPT_RUNS)
                .map(|run| run.view(is_owner))
                .collect(),
        )
    }
}

/// Returns the reason why a function's last finished run failed, if it certainly did.
pub(crate) fn last_failure(state: &State, name: &FunctionName) -> Option<Message> {
    let mut runs = Subject::new(state, name)?.stored().iter();
    let last =
        runs.rfind(|run| run.started.is_some() && !run.is_live() && run.result != RunResult::Unknown)?;
    let reason = last.reason()?;
    Some(message!(
        "scheduled.last-failed",
        "Its last run failed: {reason}.",
        reason
    ))
}

impl Run {
    fn view(&self, is_owner: bool) -> ScheduledRun {
        let private = |text: &str| if is_owner { text.to_owned() } else { String::new() };
        ScheduledRun {
            due: self.due.to_rfc3339(),
            count: self.count(),
            last_due: self.more.map(|more| more.until.to_rfc3339()),
            started: self.started.map(Timestamp::to_rfc3339),
            duration_ms: self.ms,
            result: match self.result {
                RunResult::Running => ScheduledResult::Running,
                RunResult::Succeeded => ScheduledResult::Succeeded,
                RunResult::Failed => ScheduledResult::Failed,
                RunResult::TimedOut => ScheduledResult::TimedOut,
                RunResult::Unknown => ScheduledResult::Unknown,
                RunResult::NotStarted => ScheduledResult::NotStarted,
                RunResult::Overlapped | RunResult::Unconfirmed | RunResult::Retrying => {
                    ScheduledResult::Skipped
                }
                RunResult::Crowded | RunResult::Paused | RunResult::Missed => ScheduledResult::Missed,
            },
            reason: self.reason(),
            status: self.status,
            attempts: self.attempts(),
            will_retry: self.will_retry,
            error: self.error.clone().filter(|_| is_owner),
            log: private(&self.log),
            response: private(&self.response),
            redacted: !is_owner && self.text_bytes() > 0,
        }
    }

    /// Explains the result in words that quote nothing from the function. A run that is going or has succeeded needs none.
    pub(super) fn reason(&self) -> Option<Message> {
        Some(match self.result {
            RunResult::Running | RunResult::Succeeded => return None,
            RunResult::Failed => message!(
                "scheduled.status",
                "the function responded with status {status}",
                status = self.status.unwrap_or_default()
            ),
            RunResult::TimedOut => message!(
                "scheduled.timed-out",
                "the run reached its time limit; set the variable exec_timeout to allow more time"
            ),
            RunResult::Unknown => message!(
                "scheduled.unknown",
                "the connection to the function was lost, so the run may or may not have finished"
            ),
            RunResult::NotStarted => message!("scheduled.not-started", "no replica could take the run"),
            RunResult::Overlapped => message!("scheduled.overlapped", "the previous run was still going"),
            RunResult::Unconfirmed => message!(
                "scheduled.unconfirmed",
                "the previous run might still have been going"
            ),
            RunResult::Retrying => {
                message!("scheduled.retrying", "the previous run was waiting to be retried")
            }
            RunResult::Crowded => message!(
                "scheduled.crowded",
                "too many other scheduled runs were going; spread the schedules out"
            ),
            RunResult::Paused => message!("scheduled.paused", "the class was paused or closed"),
            RunResult::Missed => message!(
                "scheduled.missed",
                "the bramble was off or had no leader, or its clock was put forward"
            ),
        })
    }
}
