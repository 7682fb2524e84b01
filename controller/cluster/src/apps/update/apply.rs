//! State transitions of updates and rollbacks.

use std::mem::replace;

use api::{Generation, Reason, ToMessage, message};

use super::{
    Copying, Earlier, Edition, Incoming, Pending, Retention, Update,
    plan::{check_idle, destination},
};
use crate::{
    apps::{
        App, Content, Step,
        apply::{Effects, changed_meanwhile, refused},
        copies::{Origin, giving_up::Cause},
        ports,
    },
    state::{apply::Change, outcome::Refusal},
};

/// Whether the volumes were copied, or the reason why not.
type CopyResult = Result<(), Option<Reason>>;

impl Effects {
    fn mark_reverted(&mut self, copies: Vec<Generation>) {
        self.origins
            .extend(copies.into_iter().map(|copy| (copy, Origin::RevertedUpdate)));
    }
}

impl Change<'_> {
    pub(in crate::apps) fn cancel_update(&self, app: &mut App, effects: &mut Effects) {
        if let Some(incoming) = app.updates.pending.take().and_then(|pending| pending.update) {
            self.give_up(incoming.copy, Cause::Unfinished, effects);
        }
    }

    pub(in crate::apps) fn update_app(
        &self,
        name: &str,
        app: &mut App,
        update: Update,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let current = app
            .updates
            .pending
            .as_ref()
            .map(|pending| (pending.id, pending.step));
        let is_pending = |id| current.is_some_and(|(current, _)| current == id);
        match update {
            Update::Begin {
                replaces,
                edition,
                copying,
                retention,
                namespaces,
                starts,
                give_up,
                long_running,
                keeps_standby_copy,
            } if replaces == app.version && app.content == Content::Ready => {
                crate::apps::backup::check_not_emptied(name, app).map_err(refused)?;
                self.give_up_copies(name, app, &give_up, effects)?;
                let incoming = Incoming {
                    edition: *edition,
                    copy: self.new_copy(app.home.place()),
                    is_copy_required: copying == Copying::Required,
                    retention,
                    long_running,
                    keeps_standby_copy,
                };
                self.begin_update(name, app, incoming, copying, effects)?;
                app.stopped &= !starts;
                if let Some(namespaces) = namespaces {
                    namespaces
                        .iter()
                        .try_for_each(|namespace| self.check_namespace(namespace))?;
                    app.namespaces = namespaces;
                }
            }
            Update::RollBack { replaces } if replaces == app.version && app.updates.earlier.is_some() => {
                self.begin_switch(name, app, None, effects)?;
                effects.event = Some(message!(
                    "apps.rollback-started",
                    "App {name} is being rolled back.",
                    name
                ));
            }
            Update::UseCopy { replaces, copy }
                if replaces == app.version && app.content == Content::Ready =>
            {
                if self.state.apps.earlier_copy(copy).map_err(refused)?.app != name {
                    return Err(changed_meanwhile(name));
                }
                self.begin_switch(name, app, Some(copy), effects)?;
                effects.event = Some(message!(
                    "apps.switch-started",
                    "App {name} is switching to the earlier copy {copy}.",
                    name,
                    copy
                ));
            }
            Update::Advance { id, done }
                if current == Some((id, done)) && self.state.is_up(app.home.node) =>
            {
                let Pending { update, copy, .. } = app
                    .updates
                    .pending
                    .take()
                    .ok_or_else(|| changed_meanwhile(name))?;
                match (update, done) {
                    (None, _) => self.finish_switch(name, app, copy, effects)?,
                    (Some(incoming), Step::Copying) => {
                        self.finish_update(name, app, incoming, Ok(()), effects)?
                    }
                    (update, Step::Preparing | Step::Stopping) => {
                        let step = match done {
                            Step::Preparing => Step::Stopping,
                            _ => Step::Copying,
                        };
                        app.updates.pending = Some(Pending {
                            id,
                            step,
                            update,
                            copy,
                        });
                    }
                }
            }
            Update::SkipCopy { id, reason } if is_pending(id) => {
                let incoming = app.updates.pending.take().and_then(|pending| pending.update);
                let incoming = incoming.ok_or_else(|| changed_meanwhile(name))?;
                self.give_up(incoming.copy.clone(), Cause::Unfinished, effects);
                self.finish_update(name, app, incoming, Err(Some(reason)), effects)?;
            }
            Update::Cancel { id, failure } if is_pending(id) => {
                record_cancellation(name, app, failure, effects);
                self.cancel_update(app, effects);
            }
            Update::Healthy { version } if version == app.version && app.updates.is_on_trial() => {
                if let Some(earlier) = &mut app.updates.earlier {
                    earlier.is_on_trial = false;
                }
                effects.event = Some(message!(
                    "apps.update-healthy",
                    "App {name} is healthy after its update.",
                    name
                ));
            }
            Update::Forget if app.updates.earlier.is_some() => {
                check_idle(name, app).map_err(refused)?;
                self.forget_earlier(app, effects);
                effects.event = Some(message!(
                    "apps.earlier-deleted",
                    "The earlier version of app {name} was deleted.",
                    name
                ));
            }
            _ => return Err(changed_meanwhile(name)),
        }
        Ok(())
    }

    fn begin_update(
        &self,
        name: &str,
        app: &mut App,
        new: Incoming,
        copying: Copying,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        ports::check(self.state, name, &new.edition.outline).map_err(refused)?;
        // If an update is already in progress, only replace its edition. Scripts may deploy twice in a row, and the
        // same volume copy works for the second deployment.
        let pending = app.updates.pending.as_mut();
        if let Some(incoming) = pending.and_then(|pending| pending.update.as_mut()) {
            (incoming.edition, incoming.long_running) = (new.edition, new.long_running);
            return Ok(());
        }
        check_idle(name, app).map_err(refused)?;
        app.updates.failure = None;
        if let Copying::Skipped(reason) = copying {
            return self.finish_update(name, app, new, Err(reason), effects);
        }
        self.cancel_transfer(app, effects);
        app.updates.pending = Some(Pending {
            id: self.revision,
            // A stopped app skips `Preparing`, so that its old edition does not start while the images are fetched.
            step: if app.stopped {
                Step::Stopping
            } else {
                Step::Preparing
            },
            update: Some(new),
            copy: None,
        });
        effects.event = Some(message!(
            "apps.update-started",
            "App {name} is being updated.",
            name
        ));
        Ok(())
    }

    fn finish_update(
        &self,
        name: &str,
        app: &mut App,
        Incoming {
            edition,
            copy,
            retention,
            long_running,
            keeps_standby_copy,
            ..
        }: Incoming,
        copied: CopyResult,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let apps = &self.state.apps;
        if retention != Retention::Replace
            && let Some(previous) = apps.automatic_copies(name).first()
        {
            effects
                .origins
                .push((previous.location.generation, Origin::FailedUpdate));
        }
        let matching = apps.matching_copy(name, &app.edition(), &edition);
        effects.mark_reverted(matching.map(|copy| apps.undone_by(copy)).unwrap_or_default());
        let matching_copy = matching.map(|copy| copy.location.generation);
        if copied.is_err() && keeps_standby_copy {
            // A renewal in progress might finish on either side of the update.
            self.cancel_transfer(app, effects);
            if let Some((copy, at)) = app.standby.as_mut().and_then(|standby| standby.copy.take()) {
                self.give_up(copy, Cause::UpdatedWithoutCopy(name, app, at), effects);
            }
        }
        let old = self.switch_edition(name, app, edition)?;
        if copied.is_ok() {
            effects.keep(copy.clone(), self.copy_label(Origin::Update, old.clone()));
        }
        effects.event = Some(match &copied {
            Ok(()) => message!("apps.updated", "App {name} was updated.", name),
            Err(_) => message!(
                "apps.updated-without-copy",
                "App {name} was updated without a copy of its volumes.",
                name
            ),
        });
        match &mut app.updates.earlier {
            Some(earlier) if retention == Retention::Keep => {
                (earlier.updated_at, earlier.is_on_trial) = (self.at, true);
                (earlier.long_running, earlier.matching_copy) = (long_running, matching_copy);
                if apps.labels_copies() && earlier.copy.is_some() {
                    earlier.no_copy = copied.err().flatten();
                }
            }
            _ => {
                if retention == Retention::SetAside {
                    effects.permanent = app.updates.earlier_copy();
                }
                // Until copies have labels, a healthy app keeps only one.
                if copied.is_ok() && retention == Retention::Replace && !apps.labels_copies() {
                    self.forget_earlier(app, effects);
                }
                app.updates.earlier = Some(Earlier {
                    edition: old,
                    copy: copied.is_ok().then_some(copy.generation),
                    no_copy: copied.as_ref().err().cloned().flatten(),
                    replaced_at: self.at,
                    updated_at: self.at,
                    is_on_trial: true,
                    long_running,
                    matching_copy,
                });
            }
        }
        Ok(())
    }

    /// Marks the rollback copy again if it has outlasted later updates, because it is about to lose that role.
    fn protect_rollback_copy(&self, name: &str, app: &App, effects: &mut Effects) {
        for copy in self.state.apps.automatic_copies(name).into_iter().skip(1) {
            let generation = copy.location.generation;
            if app.updates.earlier_copy() == Some(generation) {
                effects.origins.insert(0, (generation, Origin::FailedUpdate));
            }
        }
    }

    /// Stops the app for a switch to `copy`, or for a rollback.
    fn begin_switch(
        &self,
        name: &str,
        app: &mut App,
        copy: Option<Generation>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        check_idle(name, app).map_err(refused)?;
        self.cancel_transfer(app, effects);
        app.updates.failure = None;
        app.updates.pending = Some(Pending {
            id: self.revision,
            step: Step::Stopping,
            update: None,
            copy,
        });
        Ok(())
    }

    fn finish_switch(
        &self,
        name: &str,
        app: &mut App,
        chosen: Option<Generation>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let (apps, before) = (&self.state.apps, app.clone());
        let (edition, copy) =
            destination(self.state, name, &before, chosen).map_err(|_| changed_meanwhile(name))?;
        // The switch ends the trial, so record now that the last update has not passed it.
        if (app.updates.is_on_trial() || copy.is_none())
            && let Some(newest) = apps.automatic_copies(name).first()
        {
            effects
                .origins
                .push((newest.location.generation, Origin::FailedUpdate));
        }
        self.protect_rollback_copy(name, app, effects);
        app.updates.earlier = None;
        let replaced =
            self.switch_edition(name, app, edition.cloned().unwrap_or_else(|| before.edition()))?;
        let Some(copy) = copy else {
            effects.event = Some(message!(
                "apps.rolled-back-without-data",
                "App {name} was rolled back, and keeps its current data.",
                name
            ));
            return Ok(());
        };
        if !self.state.is_up(copy.location.node) {
            return Err(changed_meanwhile(name));
        }
        if copy.origin() == Some(Origin::Found) {
            app.doubt_images();
        }
        effects.mark_reverted(apps.undone_by(copy));
        let newer = replace(&mut app.home, copy.location.clone());
        if let Some(standby) = &mut app.standby {
            // The app may have moved to the node that holds its standby copy.
            let is_at_home = standby.has_copy_on(app.home.node);
            if standby.place.node == app.home.node {
                standby.place = newer.place();
            }
            // A recovery must not run the earlier images on the replaced data. That data may be damaged, so its
            // standby copy is kept.
            let outdated = standby
                .copy
                .take_if(|(copy, _)| is_at_home || chosen.is_some() || copy.generation > app.home.generation);
            match outdated {
                Some(outdated) if apps.labels_copies() => self.keep_standby_copy(&before, outdated, effects),
                Some((copy, _)) => self.give_up(copy, Cause::StandbyEnded, effects),
                None => {}
            }
        }
        effects.event = Some(match chosen {
            Some(copy) => message!(
                "apps.switched",
                "App {name} now uses the copy {copy}. Its previous data is kept as the earlier copy {kept}.",
                name,
                copy,
                kept = newer.generation
            ),
            None => message!(
                "apps.rolled-back",
                "App {name} was rolled back. Its newer data is kept as an earlier copy.",
                name
            ),
        });
        effects.keep(newer, self.copy_label(Origin::Replaced, replaced));
        Ok(())
    }

    /// Deploys `edition`, and returns the one that it replaces.
    fn switch_edition(&self, name: &str, app: &mut App, edition: Edition) -> Result<Edition, Refusal> {
        ports::check(self.state, name, &edition.outline).map_err(refused)?;
        app.version = self.revision;
        app.dropped_volumes = &app.outline.volumes - &edition.outline.volumes;
        Ok(Edition {
            definition: replace(&mut app.definition, edition.definition),
            outline: replace(&mut app.outline, edition.outline),
            images: replace(&mut app.images, edition.images),
        })
    }

    /// Deletes the app's rollback version and that version's volume copy.
    pub(in crate::apps) fn forget_earlier(&self, app: &mut App, effects: &mut Effects) {
        let copy = app.updates.earlier.take().and_then(|earlier| earlier.copy);
        if let Some(copy) = copy.and_then(|copy| self.state.apps.unused_copy(copy)) {
            self.give_up(copy.clone(), Cause::Admin, effects);
        }
    }
}

fn record_cancellation(name: &str, app: &mut App, failure: Option<Reason>, effects: &mut Effects) {
    let reason = failure.map_or_else(
        || message!("apps.update-cancelled", "an admin cancelled that"),
        |reason| reason.message(),
    );
    let event = match app.updates.incoming() {
        Some(_) => message!(
            "apps.update-failed",
            "App {name} was not updated: {reason}.",
            name,
            reason
        ),
        None => message!(
            "apps.rollback-failed",
            "App {name} was not rolled back: {reason}.",
            name,
            reason
        ),
    };
    app.updates.failure = Some(event.clone().into());
    effects.event = Some(event);
}
