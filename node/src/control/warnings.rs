//! Builds the warnings that explain why this node's controller is not running, or has lost data.

use std::path::Path;

use api::{
    Message, message,
    nodes::{
        light::LightSignal,
        sensors::{Severity, Warning},
    },
    problems::ProblemKind,
};

fn warning(kind: ProblemKind, severity: Severity, message: Message, fix: Message) -> Warning {
    Warning {
        light: Some(LightSignal::WarningCard),
        ..Warning::new(kind, severity, message, fix)
    }
}

/// Returns whether the warning means that no controller has a complete copy of the state.
pub(crate) fn is_lost(warning: &Warning) -> bool {
    warning.is(ProblemKind::ControllerLost)
}

/// The local copy of the state was damaged, and the other controllers are sending a new one.
pub(crate) fn fetching_copy() -> Warning {
    warning(
        ProblemKind::ControllerDamaged,
        Severity::Warning,
        message!(
            "nodes.controller-damaged",
            "The controller's data on this Pi's card was damaged; it is fetching a complete copy from the others."
        ),
        message!(
            "nodes.controller-damaged-fix",
            "If this happens again, replace the card."
        ),
    )
}

/// The local copy of the cluster state is damaged, and there is no leader to send a new copy. Damaged controllers do
/// not vote.
pub(crate) fn no_leader(directory: &Path) -> Warning {
    let damaged = directory.with_file_name("raft-damaged");
    warning(
        ProblemKind::ControllerLost,
        Severity::Serious,
        message!(
            "nodes.controller-no-copy",
            "The controller's data on this Pi's card was damaged, and there is no leader with a complete \
             copy. Functions keep running, but nothing can be changed."
        ),
        message!(
            "nodes.controller-no-copy-fix",
            "Plug in all Pis of this bramble. If that does not help, more than half of the controllers \
             have lost their data: recover the bramble on a Pi whose controller has a complete copy. \
             The damaged data is in {path}.",
            path = damaged.display()
        ),
    )
}

/// The local copy of the cluster state is damaged, and this was the only voting controller. Another node may still have
/// a copy.
pub(crate) fn lost(reason: &Message, directory: &Path) -> Warning {
    warning(
        ProblemKind::ControllerLost,
        Severity::Serious,
        message!(
            "nodes.controller-lost",
            "The bramble's data on this Pi's card is damaged, and no other controller can become the \
             leader ({reason}). Functions keep running, but nothing can be changed.",
            reason
        ),
        message!(
            "nodes.controller-lost-fix",
            "Recover the bramble on another Pi, which may have a copy, and then select “Replace this Pi” \
             for this one. If no Pi has a copy, reflash the card \
             and restore a backup in the portal or with `bramble restore`. The damaged data is in {path}.",
            path = directory.display()
        ),
    )
}

/// The only voting controller has lost the end of its log, and with it the changes after `time`.
pub(crate) fn changes_lost(time: String) -> Warning {
    warning(
        ProblemKind::ChangesLost,
        Severity::Serious,
        message!(
            "nodes.changes-lost",
            "This Pi's card has lost data. Changes made between {time} and the restart that followed may be missing.",
            time
        ),
        message!(
            "nodes.changes-lost-fix",
            "Repeat those changes, and check that removed users, tokens and functions have not returned. Then mute \
             this problem to dismiss it. Download a backup and replace the card soon."
        ),
    )
}

/// The controller needs an update.
pub(crate) fn outdated() -> Warning {
    Warning {
        light: None,
        ..warning(
            ProblemKind::ControllerStopped,
            Severity::Serious,
            message!(
                "nodes.controller-outdated",
                "The controller on this Pi is not running because the bramble's data needs a newer version of \
                 Bramble. Functions keep running."
            ),
            message!(
                "nodes.controller-outdated-fix",
                "Update this Pi, and its controller will resume where it stopped."
            ),
        )
    }
}

/// The controller is blocked because the SD card is not responding.
pub(crate) fn card_stalled() -> Warning {
    warning(
        ProblemKind::CardStalls,
        Severity::Serious,
        message!(
            "nodes.card-stalls",
            "This Pi's card has not responded for several seconds. Functions keep running, but changes \
             have to wait unless another controller is available."
        ),
        message!(
            "nodes.card-stalls-fix",
            "If this keeps happening, replace the card."
        ),
    )
}

/// The controller stopped, usually because the card is not writable.
pub(crate) fn stopped(reason: &str) -> Warning {
    warning(
        ProblemKind::ControllerStopped,
        Severity::Serious,
        message!(
            "nodes.controller-stopped",
            "The controller on this Pi is not running: {reason}. Functions keep running.",
            reason
        ),
        message!(
            "nodes.controller-stopped-fix",
            "It retries every ten seconds. If the card is full, free some space; if the card has failed, \
             replace it. If this is your only Pi, first unplug it and plug it in again, which may repair the \
             card, and download a backup. Then restore your newest backup on a new card."
        ),
    )
}
