//! Decides whether an app update or rollback can start, which step comes next, and when an updated app counts as
//! healthy.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Message, Timestamp, ToMessage,
    apps::sync::{CopyPhase, ServicePhase},
    message,
};

use super::{Earlier, Edition, Pending, Retention, Update};
use crate::{
    apps::{
        App, AppAction, AppChange, Fate, Location, Step,
        place::{Needs, Nodes},
        plan::{is_available, is_up},
        ports,
    },
    state::{State, versions::Release},
    time::{Moment, has_passed},
};

/// How long an updated app must be healthy without a restart. A broken server often exits just after it has started.
pub const TRIAL: Duration = Duration::from_secs(10);

/// The period after an update in which health problems are attributed to that update.
const RECENT_UPDATE_WINDOW: Duration = Duration::from_secs(86_400);

/// The maximum number of unused volume copies that updates may leave behind per app, not counting the rollback copy.
const MAX_SPARE_COPIES: usize = 3;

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

/// Checks that the app's node has a version that supports updates with a rollback.
///
/// # Errors
/// If the node is too old.
pub fn check_version(state: &State, app: &App) -> Result<(), Message> {
    let node = state.node(app.home.node);
    match node.filter(|node| Release::of(&node.facts.version) < Release::V0_8) {
        Some(node) => Err(message!(
            "apps.home-outdated",
            "{node} needs Bramble 0.8 for app updates that can be rolled back; update that Pi first",
            node = node.facts.name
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

/// Checks that there is room for the images of `edition` and a copy of the volumes.
///
/// # Errors
/// If there is not enough space, or the app has too many unused copies.
pub fn check_room(
    nodes: Nodes<'_>,
    name: &str,
    app: &App,
    edition: &Edition,
    now: Timestamp,
) -> Result<(), Message> {
    let spare = nodes.state.apps.unused().filter(|copy| {
        copy.app == name
            && copy.fate == Fate::Superseded
            && Some(copy.location.generation) != app.updates.earlier_copy()
    });
    if retention(nodes, app, now) != Retention::Replace && spare.count() >= MAX_SPARE_COPIES {
        return Err(message!(
            "apps.too-many-copies",
            "the app already has {max} unused copies of its volumes",
            max = MAX_SPARE_COPIES
        ));
    }
    nodes.check_space(needs(nodes, app, edition), &app.home.place())
}

/// Decides what an update does with the existing rollback version. That version's volume copy is deleted only if the
/// app is known to be healthy. An app that is stopped, or whose node is silent, does not count as healthy.
pub fn retention(nodes: Nodes<'_>, app: &App, now: Timestamp) -> Retention {
    if app.updates.is_on_trial() {
        Retention::Keep
    } else if app.updates.earlier.is_none() || restarts_if_healthy(nodes, app) == Some(0) {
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
    check_idle(name, app)?;
    let earlier = earlier(name, app)?;
    let home = earlier_home(nodes.state, app, earlier);
    let is_missing = nodes
        .apps
        .copy(home)
        .is_some_and(|copy| copy.phase == CopyPhase::Missing);
    let mut both = [app.home.node, home.node].into_iter();
    let unavailable = both.find(|node| !is_available(nodes.state, *node));
    if let Some(node) = unavailable.or(is_missing.then_some(home.node)) {
        return Err(message!(
            "apps.source-unavailable",
            "the app's volumes on {node} are not available at the moment",
            node = nodes.state.node_name(node)
        ));
    }
    ports::check(nodes.state, name, &earlier.edition.outline)?;
    nodes.check_home(needs(nodes, app, &earlier.edition), home.node)?;
    Ok(Update::RollBack {
        replaces: app.version,
    })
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

/// Returns the volume copy that the app would run on after a rollback.
fn earlier_home<'a>(state: &'a State, app: &'a App, earlier: &Earlier) -> &'a Location {
    let copy = earlier.copy.and_then(|copy| state.apps.unused_copy(copy));
    copy.unwrap_or(&app.home)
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
    let (edition, target) = match &pending.update {
        Some(incoming) => (&incoming.edition, &incoming.copy),
        None => {
            let earlier = earlier(name, app)?;
            (&earlier.edition, earlier_home(state, app, earlier))
        }
    };
    if state.node(app.home.node).is_none() {
        return Err(message!(
            "apps.node-removed",
            "its Pi has been removed from the bramble"
        ));
    }
    if target.node != app.home.node && !is_up(state, target.node) {
        let node = state.node_name(target.node);
        return Err(message!("apps.transfer-node-lost", "{node} went offline", node));
    }
    ports::check(state, name, &edition.outline)?;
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
    let is_prepared = report.phase == CopyPhase::Prepared;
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

/// Returns the total number of restarts if every service of the current version is running or has completed.
fn restarts_if_healthy(nodes: Nodes<'_>, app: &App) -> Option<u32> {
    let report = nodes.apps.copy(&app.home)?;
    if report.version != app.version || !is_up(nodes.state, app.home.node) {
        return None;
    }
    app.outline.services.keys().try_fold(0, |sum: u32, name| {
        let service = report.services.get(name)?;
        matches!(service.phase, ServicePhase::Running | ServicePhase::Completed)
            .then_some(sum.saturating_add(service.restarts))
    })
}
