//! Says which version of a function serves when its update does not work, and why.

use api::{Message, leader::sync::Phase, message};

use crate::{
    functions::{Function, fallback::Stage},
    state::State,
};

/// Returns a sentence if the function's fallback serves. It gives the reason, unless the sentences about a failing
/// replica or a blocked update do.
pub(super) fn status(state: &State, function: &Function) -> Option<Message> {
    let fallback = function.active_fallback()?;
    let (previous, reason) = (&fallback.spec.image, fallback.reason.clone());
    let has = |version, phase| {
        let mut replicas = state.replicas_of(&function.spec.name);
        replicas.any(|(_, replica)| (replica.version, replica.phase) == (version, phase))
    };
    let is_failing = has(function.version, Phase::Failing);
    Some(match fallback.stage {
        Stage::Failed if has(function.version, Phase::Ready) && !has(fallback.version, Phase::Ready) => {
            message!(
                "status.update-failed-but-serving",
                "The update is serving until the previous version (image {previous}) is ready again, although it failed: {reason}.",
                previous,
                reason
            )
        }
        Stage::Failed => message!(
            "status.update-failed",
            "The previous version (image {previous}) is serving until the next deployment, because the update failed: {reason}.",
            previous,
            reason
        ),
        Stage::NotReady if !is_failing => message!(
            "status.update-not-ready-because",
            "The previous version (image {previous}) is serving until the update is ready: {reason}.",
            previous,
            reason
        ),
        _ => message!(
            "status.update-not-ready",
            "The previous version (image {previous}) is serving until the update is ready.",
            previous
        ),
    })
}

/// Returns a sentence if the fallback serves with fewer rights than it was deployed with.
pub(super) fn restriction(function: &Function) -> Option<Message> {
    (function.active_fallback()?.spec != *function.target_spec()).then(|| {
        message!(
            "status.fallback-restricted",
            "The previous version has the update's protection, and lacks any secrets, devices or network access that the update withdrew."
        )
    })
}
