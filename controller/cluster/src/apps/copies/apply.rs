//! State transitions of earlier copies.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{Generation, Timestamp};

use super::{Label, Origin, giving_up::Cause};
use crate::{
    apps::{
        App, AppAction, Fate, Location,
        apply::{Effects, changed_meanwhile, refused},
        update::Edition,
    },
    state::{apply::Change, outcome::Refusal},
};

impl Change<'_> {
    /// Returns the label for a copy that this command sets aside.
    pub(in crate::apps) fn copy_label(&self, origin: Origin, edition: Edition) -> Option<Label> {
        self.state.apps.labels_copies.then(|| Label {
            at: self.at,
            revision: self.revision,
            origin,
            edition: Some(Arc::new(edition)),
            age_seconds: (origin == Origin::Update).then_some(0),
            on_disk: None,
        })
    }

    /// Turns the app's standby copy into an earlier copy.
    pub(in crate::apps) fn keep_standby_copy(
        &self,
        app: &App,
        (copy, at): (Location, Timestamp),
        effects: &mut Effects,
    ) {
        let label = self.standby_label(app, &copy, at);
        effects.keep(copy, label);
    }

    /// Returns the label for the app's standby copy from the time `at`.
    pub(super) fn standby_label(&self, app: &App, copy: &Location, at: Timestamp) -> Option<Label> {
        let edition = match &app.updates.earlier {
            Some(earlier) if copy.generation.number < app.version && at <= earlier.replaced_at => {
                earlier.edition.clone()
            }
            _ => app.edition(),
        };
        let label = self.copy_label(Origin::Standby, edition);
        label.map(|label| Label { at, ..label })
    }

    /// Starts labelling copies, beginning with the only ones that the state already describes: those for a rollback.
    pub(in crate::apps) fn label_copies(&mut self) {
        let apps = &mut self.state.apps;
        apps.labels_copies = true;
        for earlier in apps.apps.values().filter_map(|app| app.updates.earlier.as_ref()) {
            if let Some(copy) = earlier.copy.and_then(|copy| apps.unused.get_mut(&copy)) {
                copy.label.get_or_insert_with(|| Label {
                    at: earlier.replaced_at,
                    revision: copy.location.generation.number,
                    origin: Origin::Update,
                    edition: Some(Arc::new(earlier.edition.clone())),
                    age_seconds: Some(0),
                    on_disk: None,
                });
            }
        }
    }

    pub(in crate::apps) fn age_copies(&mut self, seconds: BTreeMap<Generation, u64>) {
        for (generation, seconds) in seconds {
            if let Some(label) = self.copy_label_mut(generation) {
                label.age_seconds = label.age_seconds.map(|age| age.max(seconds));
            }
        }
    }

    pub(in crate::apps) fn copy_label_mut(&mut self, generation: Generation) -> Option<&mut Label> {
        self.state.apps.unused.get_mut(&generation)?.label.as_mut()
    }

    /// Deletes the app's automatic copy `copy`, provided that its automatic copies are still `among`.
    pub(in crate::apps) fn thin_copy(
        &self,
        name: &str,
        copy: Generation,
        among: &BTreeSet<Generation>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let copies = self.state.apps.automatic_copies(name);
        let is_current = *among == BTreeSet::from_iter(copies.iter().map(|copy| copy.location.generation));
        let copy = copies
            .iter()
            .find(|other| is_current && other.location.generation == copy);
        let copy = copy.ok_or_else(|| changed_meanwhile(name))?;
        self.give_up(copy.location.clone(), Cause::Thinned(copy), effects);
        Ok(())
    }

    /// Deletes earlier copies to make room for an update's copy.
    pub(in crate::apps) fn give_up_copies(
        &self,
        name: &str,
        app: &mut App,
        copies: &BTreeSet<Generation>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        for generation in copies {
            let copy = self.state.apps.earlier_copy(*generation).map_err(refused)?;
            if copy.app != name {
                return Err(changed_meanwhile(name));
            }
            app.updates
                .earlier
                .take_if(|earlier| earlier.copy == Some(*generation));
            self.give_up(copy.location.clone(), Cause::Space(copy), effects);
        }
        Ok(())
    }

    /// Deploys a removed app again, on one of its earlier copies.
    pub(in crate::apps) fn recreate_app(
        &mut self,
        generation: Generation,
        stopped: bool,
    ) -> Result<(), Refusal> {
        let copy = self.state.apps.earlier_copy(generation).map_err(refused)?;
        let name = copy.app.clone();
        let edition = copy.edition().ok_or_else(|| changed_meanwhile(&name))?.clone();
        let put = AppAction::PutApp {
            name: name.clone(),
            replaces: None,
            definition: edition.definition,
            outline: edition.outline,
            images: edition.images,
            namespaces: BTreeSet::new(),
            place: copy.location.place(),
            restoring: false,
            stopped,
        };
        // A new app runs on the copy that is kept for its name.
        let before = self.state.apps.unused.clone();
        for (id, copy) in &mut self.state.apps.unused {
            if *id == generation {
                copy.fate = Fate::Kept;
            } else if copy.app == name && copy.fate == Fate::Kept {
                copy.fate = Fate::Superseded;
            }
        }
        self.change_apps(put)
            .inspect_err(|_| self.state.apps.unused = before)
    }
}
