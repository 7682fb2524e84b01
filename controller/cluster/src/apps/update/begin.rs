//! Decides how an update begins: what to ask the owner, whether to copy the volumes, and which services must keep
//! running afterwards.

use std::collections::BTreeSet;

use api::{
    Generation, Message, Timestamp,
    apps::{Condition, Model, Service, sync::ServicePhase},
    message,
    v1::{self, UpdateQuestionKind},
};

use super::{Copying, Edition, Retention, Update, plan, view::matching_advice};
use crate::apps::{
    App, UnusedCopy,
    copies::{
        space, thinning,
        view::{list, title},
    },
    place::{Needs, Nodes},
};

/// A request to update an app.
#[derive(Debug)]
pub struct Request<'a> {
    /// The new edition.
    pub edition: Edition,
    /// The new edition's model.
    pub model: &'a Model,
    /// The caller's options and answers.
    pub choices: &'a v1::UpdateApp,
    /// For a deployment, the namespaces that may connect. A deployment also starts a stopped app.
    pub deployment: Option<BTreeSet<String>>,
}

/// The response to a [`Request`].
#[derive(Debug)]
pub enum Decision {
    /// Change nothing until the owner has answered.
    Ask(v1::UpdateQuestion),
    /// Propose this change, and show these notes.
    Begin(Update, Vec<Message>),
}

/// Decides how to begin an update. Copies must already be labelled, or the update would delete the previous one.
///
/// # Errors
/// If a copy to give up is unknown, or if the update needs a copy for which no room can be made.
pub fn decide(
    nodes: Nodes<'_>,
    name: &str,
    app: &App,
    request: Request<'_>,
    now: Timestamp,
) -> Result<Decision, Message> {
    let (apps, choices) = (&nodes.state.apps, request.choices);
    let ask = |kind, text: Message, copies: &[&UnusedCopy]| {
        Ok(Decision::Ask(v1::UpdateQuestion {
            kind,
            text: text.into(),
            copies: list(nodes, copies),
        }))
    };
    let mut give_up = chosen(nodes, name, choices)?;
    let matching = apps.matching_copy(name, &app.edition(), &request.edition);
    let matching = matching.filter(|copy| !give_up.contains(copy));
    if let Some(copy) = matching
        && choices.ask
        && !choices.confirmed.contains(&UpdateQuestionKind::Reverted)
    {
        let text = message!(
            "apps.ask-reverted",
            "This puts an earlier image back, which may not work with the app's current data. The earlier copy {copy} holds the data that this image last used.",
            copy = title(copy)
        );
        return ask(UpdateQuestionKind::Reverted, text, &[copy]);
    }
    let mut spared = matching.map(|copy| apps.undone_by(copy)).unwrap_or_default();
    let mut notes = Vec::from_iter(matching.map(matching_advice));

    let needs = plan::needs(nodes, app, &request.edition);
    let is_optional = request.deployment.is_some() || (!choices.ask && space::holds_extra_copies(nodes, app));
    // An update in progress already has its copy, and only gets a new edition.
    let is_updating = app.updates.incoming().is_some();
    if !choices.ask && !is_updating && give_up.is_empty() {
        give_up = make_space(nodes, name, app, needs, !choices.no_copy, &spared);
    }
    let copying = match space::check(nodes, name, app, needs, &give_up) {
        _ if is_updating => Copying::Preferred,
        _ if choices.no_copy => Copying::Skipped(None),
        Ok(()) if is_optional && !choices.ask => Copying::Preferred,
        Ok(()) => Copying::Required,
        Err(reason) if choices.ask => {
            let mut copies = space::in_the_way(nodes, name, app);
            let would_help = space::check(nodes, name, app, needs, &copies).is_ok();
            copies.retain(|copy| would_help && !give_up.contains(copy));
            let text = message!(
                "apps.ask-room",
                "There is no room to copy the volumes before the update ({reason}).",
                reason
            );
            return ask(UpdateQuestionKind::Space, text, &copies);
        }
        Err(reason) if is_optional => {
            notes.push(message!(
                "apps.copy-skipped",
                "Warning: the volumes are not copied first ({reason}).",
                reason
            ));
            Copying::Skipped(Some(reason.into()))
        }
        Err(reason) => {
            return Err(message!(
                "apps.no-room-for-copy",
                "there is no room to copy the volumes ({reason}); delete earlier copies, or update with --no-copy",
                reason
            ));
        }
    };
    // An owner who chose some copies and then decided against a new one no longer needs the room.
    if choices.ask && choices.no_copy {
        give_up.clear();
    }
    notes.extend(give_up.iter().copied().map(space::given_up));

    let retention = plan::retention(nodes, name, app, now);
    if !matches!(copying, Copying::Skipped(_)) {
        let mut older = apps.automatic_copies(name);
        if retention != Retention::Replace {
            spared.extend(app.updates.earlier_copy());
            spared.extend(older.first().map(|copy| copy.location.generation));
        }
        older.retain(|copy| !give_up.contains(copy));
        let surplus = thinning::surplus(&older, now).into_iter();
        notes.extend(
            surplus
                .filter(|copy| !spared.contains(&copy.location.generation))
                .map(|copy| {
                    message!(
                        "apps.copy-will-be-thinned",
                        "The earlier copy {copy} will be deleted once the new copy is complete.",
                        copy = title(copy)
                    )
                }),
        );
    }
    let begin = Update::Begin {
        replaces: app.version,
        copying,
        retention,
        give_up: give_up.iter().map(|copy| copy.location.generation).collect(),
        long_running: long_running(nodes, app, request.model),
        keeps_standby_copy: app.standby.is_some(),
        starts: request.deployment.is_some(),
        namespaces: request.deployment,
        edition: Box::new(request.edition),
    };
    Ok(Decision::Begin(begin, notes))
}

/// Returns the copies that the caller has chosen to give up.
fn chosen<'a>(nodes: Nodes<'a>, name: &str, choices: &v1::UpdateApp) -> Result<Vec<&'a UnusedCopy>, Message> {
    let copies = nodes.state.apps.copies_of(name);
    let find = |id: &String| {
        let copy = copies
            .iter()
            .find(|copy| copy.location.generation.to_string() == *id);
        copy.copied().ok_or_else(|| {
            message!(
                "apps.no-such-copy",
                "app {name} has no earlier copy with the id {id}; choose one from its list",
                name,
                id
            )
        })
    };
    BTreeSet::from_iter(&choices.give_up)
        .into_iter()
        .map(find)
        .collect()
}

/// Returns the fewest expendable copies that make room for the images and the new copy, or else for the images alone.
fn make_space<'a>(
    nodes: Nodes<'a>,
    name: &str,
    app: &App,
    needs: Needs<'_>,
    wants_copy: bool,
    spared: &[Generation],
) -> Vec<&'a UnusedCopy> {
    let mut copies = space::expendable(nodes, name, app, spared);
    let count_for = |bytes| {
        let needs = Needs { bytes, ..needs };
        (0..=copies.len()).find(|count| space::check(nodes, name, app, needs, &copies[..*count]).is_ok())
    };
    let count = count_for(needs.bytes)
        .filter(|_| wants_copy)
        .or_else(|| count_for(0));
    copies.truncate(count.unwrap_or_default());
    copies
}

/// Returns the services of `model` that are not expected to exit.
fn long_running(nodes: Nodes<'_>, app: &App, model: &Model) -> BTreeSet<String> {
    let report = nodes.apps.copy(&app.home);
    let is_long_running = |name: &String, service: &Service| {
        let awaits_exit = |other: &Service| other.depends_on.get(name) == Some(&Condition::Completed);
        let is_known = app.updates.must_keep_running(name)
            || app
                .updates
                .incoming()
                .is_some_and(|(incoming, _)| incoming.long_running.contains(name));
        match report
            .and_then(|report| report.services.get(name))
            .map(|service| service.phase)
        {
            _ if model.services.values().any(awaits_exit) => false,
            _ if is_known => true,
            Some(ServicePhase::Running) => true,
            Some(ServicePhase::Completed) => false,
            _ => !service.ports.is_empty() || service.healthcheck.is_some(),
        }
    };
    let services = model
        .services
        .iter()
        .filter(|(name, service)| is_long_running(name, service));
    services.map(|(name, _)| name.clone()).collect()
}
