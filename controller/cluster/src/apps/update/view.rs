//! Describes an app's updates for the API.

use api::{
    Message, Timestamp, ToMessage,
    apps::sync::{ServicePhase, ServiceReport},
    message, v1,
};

use super::{Pending, image_changes};
use crate::apps::{
    App, Step, UnusedCopy,
    copies::view::{list, title},
    place::Nodes,
};

pub(in crate::apps) fn updates(nodes: Nodes<'_>, name: &str, app: &App, now: Timestamp) -> v1::AppUpdates {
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
        copies: list(nodes, &nodes.state.apps.copies_of(name)),
        matching_copy: matching_copy(nodes, app).map(|copy| copy.location.generation.to_string()),
    }
}

fn matching_copy<'a>(nodes: Nodes<'a>, app: &App) -> Option<&'a UnusedCopy> {
    let copy = app.updates.earlier.as_ref()?.matching_copy?;
    nodes.state.apps.earlier_copy(copy).ok()
}

pub(super) fn matching_advice(copy: &UnusedCopy) -> Message {
    message!(
        "apps.matching-copy",
        "An earlier image is back, but the data is from the newer one. To return to the matching data, use the earlier copy {copy} in the portal, or run `bramble app use-copy {name} {id}`.",
        copy = title(copy),
        name = copy.app,
        id = copy.location.generation
    )
}

/// Returns a report of failure for a service that has exited with code 0, but should have kept running.
pub(in crate::apps) fn unexpected_exit(
    app: &App,
    service: &str,
    report: &ServiceReport,
) -> Option<ServiceReport> {
    let reason = || {
        message!(
            "apps.exited-after-update",
            "it exited with code 0 after the update, but should keep running; see its logs"
        )
    };
    (report.phase == ServicePhase::Completed && app.updates.must_keep_running(service)).then(|| {
        ServiceReport {
            phase: ServicePhase::Failing,
            reason: Some(reason().into()),
            ..report.clone()
        }
    })
}

/// Returns the app's status sentence for the step in progress.
pub(in crate::apps) fn sentence(pending: &Pending) -> Message {
    match (&pending.update, pending.step) {
        (None, _) if pending.copy.is_some() => {
            message!("apps.switch-stopping", "Stopping to switch to an earlier copy.")
        }
        (None, _) => message!("apps.rollback-stopping", "Stopping for the rollback."),
        (_, Step::Preparing) => message!("apps.update-preparing", "Fetching the new images."),
        (_, Step::Stopping) => message!("apps.update-stopping", "Stopping for the update."),
        (_, Step::Copying) => message!("apps.update-copying", "Copying the volumes before the update."),
    }
}

pub(in crate::apps) fn warnings(nodes: Nodes<'_>, app: &App, status: v1::AppPhase) -> Vec<Message> {
    let updates = &app.updates;
    let mut warnings = Vec::from_iter(updates.failure.as_ref().map(ToMessage::message));
    if let Some(reason) = updates
        .earlier
        .as_ref()
        .and_then(|earlier| earlier.no_copy.as_ref())
    {
        warnings.push(if updates.earlier_copy().is_some() {
            message!(
                "apps.no-new-copy-warning",
                "The volumes were not copied before the last update ({reason}). A rollback restores an older copy.",
                reason = reason.message()
            )
        } else {
            message!(
                "apps.no-copy-warning",
                "The volumes were not copied before the update ({reason}), so a rollback cannot restore the data.",
                reason = reason.message()
            )
        });
    }
    if let Some(copy) = matching_copy(nodes, app).filter(|_| status == v1::AppPhase::Failing) {
        warnings.push(matching_advice(copy));
    } else if status == v1::AppPhase::Failing && updates.is_on_trial() {
        warnings.push(message!(
            "apps.update-unhealthy",
            "The app has not been healthy since its update. Check its logs, or roll it back."
        ));
    }
    warnings
}
