//! Describes an app's updates for the API.

use api::{Message, Timestamp, ToMessage, message, v1};

use super::{Pending, image_changes};
use crate::apps::{App, Step, place::Nodes};

pub(in crate::apps) fn updates(nodes: Nodes<'_>, app: &App, now: Timestamp) -> v1::AppUpdates {
    let updates = &app.updates;
    let progress = updates.pending.as_ref().map(|pending| {
        let copy = pending
            .update
            .as_ref()
            .and_then(|incoming| nodes.apps.copy(&incoming.copy));
        let done_bytes = copy.map_or(0, |copy| copy.received_bytes);
        v1::AppUpdateProgress {
            is_rollback: pending.update.is_none(),
            done_bytes,
            total_bytes: nodes.apps.bytes(&app.home).unwrap_or_default().max(done_bytes),
        }
    });
    let rollback = updates.earlier.as_ref().map(|earlier| v1::AppRollback {
        replaced_at: earlier.replaced_at.to_rfc3339(),
        age_seconds: now.since(earlier.replaced_at).as_secs(),
        volumes: earlier.copy.map(|copy| copy.to_string()),
        images: image_changes(nodes.state, app, &earlier.edition),
    });
    v1::AppUpdates {
        progress,
        error: updates.failure.clone(),
        on_trial: updates.is_on_trial(),
        rollback,
    }
}

/// Returns the app's status sentence for the step in progress.
pub(in crate::apps) fn sentence(pending: &Pending) -> Message {
    match (&pending.update, pending.step) {
        (None, _) => message!("apps.rollback-stopping", "Stopping for the rollback."),
        (_, Step::Preparing) => message!("apps.update-preparing", "Fetching the new images."),
        (_, Step::Stopping) => message!("apps.update-stopping", "Stopping for the update."),
        (_, Step::Copying) => message!("apps.update-copying", "Copying the volumes before the update."),
    }
}

pub(in crate::apps) fn warnings(app: &App, status: v1::AppPhase) -> Vec<Message> {
    let updates = &app.updates;
    let mut warnings = Vec::from_iter(updates.failure.as_ref().map(ToMessage::message));
    if let Some(reason) = updates
        .earlier
        .as_ref()
        .and_then(|earlier| earlier.no_copy.as_ref())
    {
        warnings.push(message!(
            "apps.no-copy-warning",
            "The volumes were not copied before the update ({reason}), so a rollback cannot restore the data.",
            reason = reason.message()
        ));
    }
    if status == v1::AppPhase::Failing && updates.is_on_trial() {
        warnings.push(message!(
            "apps.update-unhealthy",
            "The app has not been healthy since its update. Check its logs, or roll it back."
        ));
    }
    warnings
}
