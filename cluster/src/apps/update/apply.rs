//! State transitions of updates and rollbacks.

use std::mem::replace;

use api::{Reason, ToMessage, message};

use super::{Copying, Earlier, Edition, Incoming, Pending, Retention, Update, plan::check_idle};
use crate::{
    apps::{
        App, Content, Fate, Location, Step,
        apply::{Effects, changed_meanwhile, refused},
        plan::is_up,
        ports,
    },
    state::{apply::Change, outcome::Refusal},
};

/// The result of copying the volumes: the copy, or the reason why there is none.
type CopyResult = Result<Location, Option<Reason>>;

impl Effects {
    pub(in crate::apps) fn cancel_update(&mut self, app: &mut App) {
        let update = app.updates.pending.take().and_then(|pending| pending.update);
        self.discard(update.map(|incoming| incoming.copy));
    }
}

impl Change<'_> {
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
            } if replaces == app.version && app.content == Content::Ready => {
                crate::apps::backup::check_not_emptied(name, app).map_err(refused)?;
                self.begin_update(name, app, (*edition, copying, retention), effects)?;
                app.stopped &= !starts;
                if let Some(namespaces) = namespaces {
                    namespaces
                        .iter()
                        .try_for_each(|namespace| self.check_namespace(namespace))?;
                    app.namespaces = namespaces;
                }
            }
            Update::RollBack { replaces } if replaces == app.version && app.updates.earlier.is_some() => {
                check_idle(name, app).map_err(refused)?;
                effects.cancel_transfer(app);
                app.updates.failure = None;
                app.updates.pending = Some(Pending {
                    id: self.revision,
                    step: Step::Stopping,
                    update: None,
                });
                effects.event = Some(message!(
                    "apps.rollback-started",
                    "App {name} is being rolled back.",
                    name
                ));
            }
            Update::Advance { id, done }
                if current == Some((id, done)) && is_up(self.state, app.home.node) =>
            {
                match (
                    app.updates.pending.take().and_then(|pending| pending.update),
                    done,
                ) {
                    (None, _) => self.finish_rollback(name, app, effects)?,
                    (Some(incoming), Step::Copying) => {
                        let copy = Ok(incoming.copy);
                        self.finish_update(name, app, (incoming.edition, copy, incoming.retention), effects)?;
                    }
                    (update, Step::Preparing | Step::Stopping) => {
                        let step = match done {
                            Step::Preparing => Step::Stopping,
                            _ => Step::Copying,
                        };
                        app.updates.pending = Some(Pending { id, step, update });
                    }
                }
            }
            Update::SkipCopy { id, reason } if is_pending(id) => {
                let incoming = app.updates.pending.take().and_then(|pending| pending.update);
                let incoming = incoming.ok_or_else(|| changed_meanwhile(name))?;
                effects.discard(Some(incoming.copy));
                let copy = Err(Some(reason));
                self.finish_update(name, app, (incoming.edition, copy, incoming.retention), effects)?;
            }
            Update::Cancel { id, failure } if is_pending(id) => cancel(name, app, failure, effects),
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
        (edition, copying, retention): (Edition, Copying, Retention),
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        ports::check(self.state, name, &edition.outline).map_err(refused)?;
        // If an update is already in progress, only replace its edition. Scripts may deploy twice in a row, and the
        // same volume copy works for the second deployment.
        let pending = app.updates.pending.as_mut();
        if let Some(incoming) = pending.and_then(|pending| pending.update.as_mut()) {
            incoming.edition = edition;
            return Ok(());
        }
        check_idle(name, app).map_err(refused)?;
        app.updates.failure = None;
        if let Copying::Skipped(reason) = copying {
            return self.finish_update(name, app, (edition, Err(reason), retention), effects);
        }
        effects.cancel_transfer(app);
        app.updates.pending = Some(Pending {
            id: self.revision,
            // A stopped app skips `Preparing`, so that its old edition does not start while the images are fetched.
            step: if app.stopped {
                Step::Stopping
            } else {
                Step::Preparing
            },
            update: Some(Incoming {
                edition,
                copy: self.new_copy(app.home.place()),
                is_copy_required: copying == Copying::Required,
                retention,
            }),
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
        (edition, copied, retention): (Edition, CopyResult, Retention),
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let old = self.switch_edition(name, app, edition)?;
        effects.event = Some(match &copied {
            Ok(_) => message!("apps.updated", "App {name} was updated.", name),
            Err(_) => message!(
                "apps.updated-without-copy",
                "App {name} was updated without a copy of its volumes.",
                name
            ),
        });
        match &mut app.updates.earlier {
            Some(earlier) if retention == Retention::Keep => {
                (earlier.updated_at, earlier.is_on_trial) = (self.at, true)
            }
            _ => {
                // Delete the previous rollback copy only if a new copy replaces it. Otherwise it is kept as unused
                // volumes.
                if copied.is_ok() && retention == Retention::Replace {
                    self.forget_earlier(app, effects);
                }
                app.updates.earlier = Some(Earlier {
                    edition: old,
                    copy: copied.as_ref().ok().map(|copy| copy.generation),
                    no_copy: copied.as_ref().err().cloned().flatten(),
                    replaced_at: self.at,
                    updated_at: self.at,
                    is_on_trial: true,
                });
            }
        }
        effects
            .unused
            .extend(copied.ok().map(|copy| (copy, Fate::Superseded)));
        Ok(())
    }

    fn finish_rollback(&self, name: &str, app: &mut App, effects: &mut Effects) -> Result<(), Refusal> {
        let earlier = app
            .updates
            .earlier
            .take()
            .ok_or_else(|| changed_meanwhile(name))?;
        self.switch_edition(name, app, earlier.edition)?;
        let Some(copy) = earlier.copy else {
            effects.event = Some(message!(
                "apps.rolled-back-without-data",
                "App {name} was rolled back, and keeps its current data.",
                name
            ));
            return Ok(());
        };
        let copy = self.state.apps.unused_copy(copy);
        let copy = copy.filter(|copy| is_up(self.state, copy.node));
        let newer = replace(
            &mut app.home,
            copy.ok_or_else(|| changed_meanwhile(name))?.clone(),
        );
        if let Some(standby) = &mut app.standby {
            // The rollback may move the app to the node that holds its standby copy.
            let is_at_home = standby.place.node == app.home.node;
            if is_at_home {
                standby.place = newer.place();
            }
            // Discard a standby copy that is newer than the restored volumes, so that a recovery cannot run the earlier
            // images on newer data.
            let outdated = standby
                .copy
                .take_if(|(copy, _)| is_at_home || copy.generation > app.home.generation);
            effects.discard(outdated.map(|(copy, _)| copy));
        }
        effects.unused.push((newer, Fate::Superseded));
        effects.event = Some(message!(
            "apps.rolled-back",
            "App {name} was rolled back. Its newer data is kept as unused volumes.",
            name
        ));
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
        effects.discard(copy.and_then(|copy| self.state.apps.unused_copy(copy)).cloned());
    }
}

fn cancel(name: &str, app: &mut App, failure: Option<Reason>, effects: &mut Effects) {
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
    effects.cancel_update(app);
    app.updates.failure = Some(event.clone().into());
    effects.event = Some(event);
}
