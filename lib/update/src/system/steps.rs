//! Plans the steps of a system update. Does no I/O.
//!
//! The power may fail after any step, so no step writes to the slot that boots by default. The other slot becomes the
//! default only in the step that commits a healthy system.

use api::{message, release::OLDEST_PEER, updates::Version};

use super::{Attempt, Install, Phase, Request, Slot};

/// The card's current state.
#[derive(Clone, Debug)]
pub(super) struct Card {
    /// The slot of the running system.
    pub(super) running: Slot,
    /// The version of the running system.
    pub(super) version: Version,
    /// The slot that `config.txt` selects, if the file is readable and valid.
    pub(super) default: Option<Slot>,
    pub(super) attempt: Option<Attempt>,
}

impl Card {
    /// Returns whether a reboot would start the other slot. Uses the saved attempt record instead of `config.txt` if
    /// the new system cannot read that file.
    pub(super) fn is_on_trial(&self) -> bool {
        match self.default {
            Some(default) => default != self.running,
            None => self
                .attempt
                .as_ref()
                .is_some_and(|attempt| attempt.slot == self.running),
        }
    }
}

/// A reason for the installer to act.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// The system has booted, and the node has not started yet.
    Boot,
    /// The node sent a request.
    Request(Request),
    /// The trial has timed out.
    Timeout,
}

/// One action of the installer. If a step fails, the remaining steps are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Saves the record of the update attempt.
    Record(Attempt),
    /// Deletes the record of the update attempt.
    DeleteRecord,
    /// Checks the update's signature and manifest.
    Check(Install),
    /// Removes `tryboot.txt` and the reboot argument, so that nothing can start a partly written slot.
    RemoveTryboot,
    /// Writes the root file system and the boot files to the slot, and verifies them by reading them back.
    WriteSlot(Slot, Install),
    /// Writes `tryboot.txt` as a copy of `config.txt` that selects this slot.
    WriteTryboot(Slot),
    /// Makes the next reboot use `tryboot.txt`.
    RequestTryboot,
    /// Makes this slot the default by overwriting the slot letter in `config.txt`.
    SetDefault(Slot),
}

/// Returns the steps that respond to `event`.
pub(super) fn plan(card: &Card, event: Event) -> Vec<Step> {
    let attempt = card.attempt.as_ref();
    let advance = |from: Phase, to: Phase| {
        let attempt = attempt.filter(|attempt| attempt.phase == from);
        Vec::from_iter(attempt.map(|attempt| Step::Record(attempt.in_phase(to))))
    };
    match (event, card.is_on_trial()) {
        (Event::Boot, true) => match attempt {
            // The node may end this trial with a reboot, and the old installer cannot know why. So the reason is
            // recorded in advance, and a commit deletes it.
            Some(attempt) if attempt.install.program.is_too_old() => {
                vec![Step::Record(attempt.failed(message!(
                    "updates.system-skips-release",
                    "system {version} skips a release and did not pass its trial; unless the leader is already \
                     up to date, install Bramble {previous} on all Pis first",
                    version = attempt.install.version,
                    previous = OLDEST_PEER
                )))]
            }
            _ => advance(Phase::Trying, Phase::Started),
        },
        (Event::Timeout, true) => advance(Phase::Started, Phase::TimedOut),
        (Event::Request(Request::Commit), true) => vec![Step::SetDefault(card.running), Step::DeleteRecord],
        (Event::Boot, false) => Vec::from_iter(attempt.and_then(|attempt| conclude(card, attempt))),
        (Event::Request(Request::Install(request)), false) => install(card, request),
        (Event::Request(Request::Try), false) => {
            let mut steps = advance(Phase::Staged, Phase::Trying);
            if !steps.is_empty() {
                steps.push(Step::RequestTryboot);
            }
            steps
        }
        // Ignore install requests during a trial, because the inactive slot then holds the system to roll back to.
        (Event::Request(Request::Install(_) | Request::Try), true)
        | (Event::Request(Request::Commit) | Event::Timeout, false) => Vec::new(),
    }
}

fn install(card: &Card, request: Install) -> Vec<Step> {
    let slot = card.running.other();
    let attempt = Attempt::new(request.clone(), slot);
    if request.version <= card.version {
        return vec![Step::Record(attempt.failed(message!(
            "updates.system-not-newer",
            "system {version} is not newer than the installed system {installed}; choose a newer file",
            version = request.version,
            installed = card.version
        )))];
    }
    vec![
        Step::Record(attempt.clone()),
        Step::Check(request.clone()),
        Step::RemoveTryboot,
        Step::WriteSlot(slot, request),
        Step::WriteTryboot(slot),
        Step::Record(attempt.in_phase(Phase::Staged)),
    ]
}

/// Returns the step that closes an update attempt after the default system has booted.
fn conclude(card: &Card, attempt: &Attempt) -> Option<Step> {
    let (version, old) = (attempt.install.version, card.version);
    let problem = match attempt.phase {
        // The update was committed, but the power failed before its record was deleted.
        _ if attempt.slot == card.running => return Some(Step::DeleteRecord),
        // The node is still instructed to update, so it will send the install request again.
        Phase::Writing | Phase::Staged => return Some(Step::DeleteRecord),
        Phase::Failed => return None,
        Phase::Trying => message!(
            "updates.system-never-started",
            "system {version} never started, so system {old} is running again; either the firmware ignored \
             the request to try it, its kernel failed, or the power was cut",
            version,
            old
        ),
        Phase::Started => message!(
            "updates.system-interrupted",
            "system {version} started but lost power or restarted during its trial, so system {old} is \
             running again",
            version,
            old
        ),
        Phase::TimedOut => message!(
            "updates.system-unhealthy",
            "system {version} started but did not become healthy in time, so system {old} is running again; \
             the node could not reach a leader, or Docker or its controller did not start",
            version,
            old
        ),
    };
    Some(Step::Record(attempt.failed(problem)))
}

#[cfg(test)]
mod tests;
