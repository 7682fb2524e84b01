//! Decides whether an app update or rollback can start, which step comes next, and when an updated app counts as
//! healthy.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Generation, Message, Timestamp, ToMessage,
    apps::sync::{CopyPhase, ServicePhase},
    message,
};

use super::{Earlier, Edition, Pending, Retention, Update};
use crate::{
    apps::{
        App, AppAction, AppChange, Content, Fate, Location, Step, UnusedCopy,
        copies::Origin,
        place::{Needs, Nodes},
        plan::is_available,
        ports,
    },
    state::State,
    time::{Moment, has_passed},
};

/// How long an updated app must be healthy without a restart. A broken server often exits just after it has started.
pub const TRIAL: Duration = Duration::from_secs(10);

/// The period after an update in which health problems are attributed to that update.
const RECENT_UPDATE_WINDOW: Duration = Duration::from_secs(86_400);

/// Checks that the app is not being moved, updated or rolled back.
///
/// # Errors
/// A message that names the operation in progress.
pub fn check_idle(name: &str, app: &App) -> Result<(), Message> {
    if app.moving().is_some() {
        return Err(message!(
            "apps.is-moving",
            "app {name} is moving; wait until it has finished, or cancel the move",
            name
        ));
    }
    match app.updates.pending {
        Some(_) => Err(message!(
            "apps.is-updating",
            "app {name} is being updated or rolled back; wait until that has finished, or cancel it",
            name
        )),
        None => Ok(()),
    }
}

/// Returns the app's requirements if it ran `edition`.
pub fn needs<'a>(nodes: Nodes<'a>, app: &'a App, edition: &'a Edition) -> Needs<'a> {
    Needs {
        outline: &edition.outline,
        images: &edition.images,
        ..nodes.needs(app)
    }
}

/// Decides what an update does with the existing rollback version. An app that is stopped, or whose node is silent, does
/// not count as healthy.
pub fn retention(nodes: Nodes<'_>, name: &str, app: &App, now: Timestamp) -> Retention {
    // An admin may have deleted the rollback version while a later update was failing.
    let newest = nodes
        .state
        .apps
        .automatic_copies(name)
        .first()
        .and_then(|copy| copy.origin());
    let has_been_updated = app.updates.earlier.is_some() || newest == Some(Origin::Update);
    if app.updates.is_on_trial() {
        Retention::Keep
    } else if !has_been_updated || restarts_if_healthy(nodes, app) == Some(0) {
        Retention::Replace
    } else if is_recent(app, now) {
        Retention::Keep
    } else {
        Retention::SetAside
    }
}

fn is_recent(app: &App, now: Timestamp) -> bool {
    let earlier = app.updates.earlier.as_ref();
    earlier.is_some_and(|earlier| !has_passed(earlier.updated_at, RECENT_UPDATE_WINDOW, now))
}

/// Whether the standby copy must not be renewed yet, because it holds the data from before an update that may have failed.
pub(in crate::apps) fn holds_standby(app: &App, now: Timestamp) -> bool {
    app.updates.is_on_trial() && is_recent(app, now)
}

/// Returns the change that begins a rollback.
///
/// # Errors
/// Fails if there is no earlier version, or if it cannot run at the moment.
pub fn roll_back(nodes: Nodes<'_>, name: &str, app: &App) -> Result<Update, Message> {
    check_switch(nodes, name, app, None)?;
    Ok(Update::RollBack {
        replaces: app.version,
    })
}

/// Checks that the app can switch to the `chosen` copy, or be rolled back.
pub(in crate::apps) fn check_switch(
    nodes: Nodes<'_>,
    name: &str,
    app: &App,
    chosen: Option<Generation>,
) -> Result<(), Message> {
    check_idle(name, app)?;
    let (edition, copy) = destination(nodes.state, name, app, chosen)?;
    let home = copy.map_or(&app.home, |copy| &copy.location);
    check_available(nodes, home)?;
    // The app's volumes may be missing, but its node must confirm that it has stopped.
    if app.content != Content::Ready || !is_available(nodes.state, app.home.node) {
        return Err(message!(
            "apps.home-unavailable",
            "the app's volumes on {node} are not available; wait for them, or remove the app without its volumes and then use an earlier copy",
            node = nodes.state.node_name(app.home.node)
        ));
    }
    let needs = edition.map_or(nodes.needs(app), |edition| needs(nodes, app, edition));
    ports::check(nodes.state, name, needs.outline)?;
    nodes.check_home(needs, home.node)
}

pub(in crate::apps) fn check_available(nodes: Nodes<'_>, copy: &Location) -> Result<(), Message> {
    let is_missing = nodes
        .apps
        .copy(copy)
        .is_some_and(|copy| copy.phase == CopyPhase::Missing);
    if is_missing || !is_available(nodes.state, copy.node) {
        return Err(message!(
            "apps.source-unavailable",
            "the app's volumes on {node} are not available at the moment",
            node = nodes.state.node_name(copy.node)
        ));
    }
    Ok(())
}

/// Returns the version that a rollback returns to.
///
/// # Errors
/// Fails if there is none.
pub fn earlier<'a>(name: &str, app: &'a App) -> Result<&'a Earlier, Message> {
    app.updates.earlier.as_ref().ok_or_else(|| {
        message!(
            "apps.no-earlier-version",
            "app {name} has no earlier version; Bramble keeps one when an app's images are updated",
            name
        )
    })
}

/// Returns the app's edition and data after a switch to the `chosen` copy, or after a rollback. `None` means unchanged.
pub(super) fn destination<'a>(
    state: &'a State,
    name: &str,
    app: &'a App,
    chosen: Option<Generation>,
) -> Result<(Option<&'a Edition>, Option<&'a UnusedCopy>), Message> {
    if let Some(chosen) = chosen {
        let copy = state.apps.earlier_copy(chosen)?;
        return Ok((copy.edition(), Some(copy)));
    }
    let earlier = earlier(name, app)?;
    let copy = earlier.copy.map(|copy| state.apps.earlier_copy(copy));
    Ok((Some(&earlier.edition), copy.transpose()?))
}

/// Whether the app's node is still deleting copies whose space an update may need.
fn is_making_space(nodes: Nodes<'_>, app: &App) -> bool {
    nodes.state.apps.unused().any(|copy| {
        let report = nodes.apps.copy(&copy.location);
        copy.fate == Fate::Discarded
            && copy.location.place() == app.home.place()
            && report.is_some_and(|report| report.phase == CopyPhase::Present && report.reason.is_none())
    })
}

/// Returns the next step of an update or rollback. Unlike a move, an update waits for an offline node to return,
/// because the app cannot run elsewhere anyway.
pub(in crate::apps) fn next(nodes: Nodes<'_>, name: &str, app: &App, pending: &Pending) -> Option<Update> {
    progress(nodes, name, app, pending).unwrap_or_else(|reason| {
        Some(Update::Cancel {
            id: pending.id,
            failure: Some(reason.into()),
        })
    })
}

fn progress(nodes: Nodes<'_>, name: &str, app: &App, pending: &Pending) -> Result<Option<Update>, Message> {
    let (state, id, done) = (nodes.state, pending.id, pending.step);
    let (outline, target) = match &pending.update {
        Some(incoming) => (&incoming.edition.outline, &incoming.copy),
        None => {
            let (edition, copy) = destination(state, name, app, pending.copy)?;
            (
                edition.map_or(&app.outline, |edition| &edition.outline),
                copy.map_or(&app.home, |copy| &copy.location),
            )
        }
    };
    if state.node(app.home.node).is_none() {
        return Err(message!(
            "apps.node-removed",
            "its Pi has been removed from the bramble"
        ));
    }
    if target.node != app.home.node && !state.is_up(target.node) {
        let node = state.node_name(target.node);
        return Err(message!("apps.transfer-node-lost", "{node} went offline", node));
    }
    ports::check(state, name, outline)?;
    let Some(report) = nodes
        .apps
        .copy(target)
        .filter(|_| is_available(state, app.home.node))
    else {
        return Ok(None);
    };
    if matches!(report.phase, CopyPhase::Failed | CopyPhase::Missing) {
        let reason = report.reason.clone().unwrap_or_default();
        let is_optional = pending
            .update
            .as_ref()
            .is_some_and(|incoming| !incoming.is_copy_required);
        return if done == Step::Copying && is_optional {
            Ok(Some(Update::SkipCopy { id, reason }))
        } else {
            Err(reason.message())
        };
    }
    let is_present = report.phase == CopyPhase::Present;
    let is_prepared = report.phase == CopyPhase::Prepared && !is_making_space(nodes, app);
    let is_done = match done {
        Step::Preparing => is_prepared,
        // Also wait for the images, because the update of a stopped app skips `Preparing` and starts at this step.
        Step::Stopping if pending.update.is_some() => is_prepared && nodes.apps.has_stopped(state, app),
        Step::Stopping => is_present && nodes.apps.has_stopped(state, app),
        Step::Copying => is_present,
    };
    Ok(is_done.then_some(Update::Advance { id, done }))
}

/// Tracks the health of updated apps that have not yet passed their trial period.
#[derive(Debug, Default)]
pub struct Trials {
    /// When each app was first seen healthy, by its name, version and number of restarts.
    healthy_since: BTreeMap<(String, u64, u32), Moment>,
}

impl Trials {
    /// Records which apps are healthy, and returns an action for each that has been healthy for [`TRIAL`].
    pub fn observe(&mut self, nodes: Nodes<'_>, now: Moment) -> Vec<AppAction> {
        let apps = nodes.state.apps.iter();
        let on_trial = apps.filter(|(_, app)| app.updates.is_on_trial() && app.updates.pending.is_none());
        let healthy = on_trial.filter_map(|(name, app)| {
            let run = (name.to_owned(), app.version, restarts_if_healthy(nodes, app)?);
            let since = self.healthy_since.get(&run).copied().unwrap_or(now);
            Some((run, since))
        });
        self.healthy_since = healthy.collect();
        let passed = self
            .healthy_since
            .iter()
            .filter(|(_, since)| now.since(**since) >= TRIAL);
        let action = |((name, version, _), _): (&(String, u64, u32), _)| {
            AppAction::change(name, AppChange::Update(Update::Healthy { version: *version }))
        };
        passed.map(action).collect()
    }
}

/// Returns the total number of restarts if every service of the current version is running, or has completed as
/// expected.
fn restarts_if_healthy(nodes: Nodes<'_>, app: &App) -> Option<u32> {
    let report = nodes.apps.copy(&app.home)?;
    if report.version != app.version || !nodes.state.is_up(app.home.node) {
        return None;
    }
    app.outline.services.keys().try_fold(0, |sum: u32, name| {
        let service = report.services.get(name)?;
        let has_finished = service.phase == ServicePhase::Completed && !app.updates.must_keep_running(name);
        (service.phase == ServicePhase::Running || has_finished)
            .then_some(sum.saturating_add(service.restarts))
    })
}
