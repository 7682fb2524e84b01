//! Builds the warnings that explain why this node's controller is not running.

use std::path::Path;

use api::{
    light::LightSignal,
    sensors::{CONTROLLER_STOPPED, Severity, Warning},
};

fn warning(code: &str, severity: Severity, sentence: String, cure: String) -> Warning {
    Warning {
        code: code.to_owned(),
        severity,
        sentence,
        sentence_i18n: None,
        cure,
        cure_i18n: None,
        light: Some(LightSignal::WarningCard),
    }
}

/// The warning code for when no controller has a complete copy of the state.
const LOST: &str = "controller-lost";

/// Returns whether the warning means that no controller has a complete copy of the state.
pub(crate) fn is_lost(trouble: &Warning) -> bool {
    trouble.code == LOST
}

/// Its copy of the bramble's state was damaged, and the others send a new one.
pub(crate) fn fetches() -> Warning {
    warning(
        "controller-damaged",
        Severity::Warning,
        "The controller's data on this Pi's card was damaged; it is fetching a complete copy from the others."
            .to_owned(),
        "If this happens again, replace the card.".to_owned(),
    )
}

/// The local copy is damaged, and there is no leader to send a new one. Damaged controllers do not vote.
pub(crate) fn no_leader(directory: &Path) -> Warning {
    warning(
        LOST,
        Severity::Serious,
        "The controller's data on this Pi's card was damaged, and no controller with a complete copy leads. Running functions \
         continue, but nothing can be changed."
            .to_owned(),
        format!(
            "Plug in all Pis of this bramble. If that does not help, more than half of its controllers have lost their data: \
             run `bramble recover` at a Pi whose controller has a complete copy. What was damaged is in {}.",
            directory.with_file_name("raft-damaged").display()
        ),
    )
}

/// The local copy is damaged, and this was the only voting controller. Another node may still have a copy.
pub(crate) fn lost(reason: &str, directory: &Path) -> Warning {
    warning(
        LOST,
        Severity::Serious,
        format!(
            "The bramble's data is damaged on this Pi's card, and no other controller can lead ({reason}). \
             Running functions continue, but nothing can be changed."
        ),
        format!(
            "Run `bramble recover` at another Pi, which may have a copy. If there is none, flash the card again, and bring a backup \
             back with `bramble restore`. What was damaged is in {}.",
            directory.display()
        ),
    )
}

/// It lacks an update.
pub(crate) fn outdated() -> Warning {
    Warning {
        light: None,
        ..warning(
            CONTROLLER_STOPPED,
            Severity::Serious,
            "The controller on this Pi does not run: the bramble keeps what only a newer version of Bramble knows. Functions \
             go on."
                .to_owned(),
            "Update this Pi: its controller then goes on where it was.".to_owned(),
        )
    }
}

/// It waits for the card.
pub(crate) fn stalls() -> Warning {
    warning(
        "card-stalls",
        Severity::Serious,
        "The card of this Pi has not answered for some seconds. Functions go on; where no other controller is left, changes have to wait."
            .to_owned(),
        "If this comes again and again, replace the card.".to_owned(),
    )
}

/// It stopped, mostly because nothing can be written to the card.
pub(crate) fn stopped(reason: &str) -> Warning {
    warning(
        CONTROLLER_STOPPED,
        Severity::Serious,
        format!("The controller on this Pi is not running: {reason}. Functions continue."),
        "It retries every ten seconds. If the card is full, free some space; if the card has failed, replace it.".to_owned(),
    )
}
