//! Decides whether a copy or a definition that an app lets go of may be deleted.
//!
//! Every deletion of a copy goes through [`Change::give_up`]. The last data and the last definition from before an update
//! or a removal are kept, unless an admin deletes them.

use api::{Generation, Message, Timestamp, message};

use super::{Label, Origin, found, space, view::title};
use crate::{
    apps::{
        App, AppAction, AppChange, Fate, Location, UnusedCopy,
        apply::{Effects, SetAside},
        place::Nodes,
        ports,
        update::Edition,
    },
    state::{State, apply::Change},
};

/// Why an app lets go of a copy.
#[derive(Clone, Copy)]
pub(in crate::apps) enum Cause<'a> {
    /// An admin has deleted it, or its app.
    Admin,
    /// It was the target of a transfer that has been abandoned.
    Unfinished,
    /// All of its data has moved to another copy.
    Moved,
    /// It was the standby copy, which has been turned off or given another place.
    StandbyEnded,
    /// It was this app's standby copy from that time, and a newer one is complete.
    StandbyRenewed(&'a App, Timestamp),
    /// It was this app's standby copy from that time, and the app is about to be updated without another copy.
    UpdatedWithoutCopy(&'a str, &'a App, Timestamp),
    /// Newer automatic copies have taken its place.
    Thinned(&'a UnusedCopy),
    /// An update needs its space.
    Space(&'a UnusedCopy),
}

pub(in crate::apps) fn standby_kept(name: &str, copy: Generation) -> Message {
    message!(
        "apps.standby-kept",
        "The standby copy of app {name} is kept as the earlier copy {copy} from before its update.",
        name,
        copy
    )
}

/// Returns the action that saves a standby copy from its renewal, if a recovery has forgotten an update that came after it.
pub(super) fn next(nodes: Nodes<'_>) -> Option<AppAction> {
    nodes.state.apps.iter().find_map(|(name, app)| {
        let (copy, _) = app.standby.as_ref()?.copy.as_ref()?;
        found::contradiction(nodes, app)?;
        Some(AppAction::change(
            name,
            AppChange::KeepStandbyCopy(copy.generation),
        ))
    })
}

impl Change<'_> {
    /// Deletes `copy`, or turns it into an earlier copy if it must stay, and records that.
    pub(in crate::apps) fn give_up(&self, copy: Location, cause: Cause<'_>, effects: &mut Effects) {
        let may_have_run = match cause {
            Cause::UpdatedWithoutCopy(name, app, at) => {
                effects.notices.push(standby_kept(name, copy.generation));
                let label = self.standby_label(app, &copy, at).map(|label| Label {
                    // Another update may have copied the volumes since.
                    revision: copy.generation.number,
                    origin: Origin::Update,
                    age_seconds: Some(0),
                    ..label
                });
                return effects.keep(copy, label);
            }
            // An update without `keeps_standby_copy` has not set the standby copy aside.
            Cause::StandbyRenewed(app, at)
                if self.state.apps.labels_copies
                    && app.updates.is_on_trial()
                    && app.updates.earlier_copy().is_none()
                    && copy.generation.number < app.version =>
            {
                return self.keep_standby_copy(app, (copy, at), effects);
            }
            Cause::Thinned(thinned) => {
                effects.notices.push(message!(
                    "apps.copy-thinned",
                    "The earlier copy {copy} of app {name} was deleted, because newer copies have taken its place.",
                    copy = title(thinned),
                    name = thinned.app
                ));
                false
            }
            Cause::Space(chosen) => {
                effects.notices.push(space::given_up(chosen));
                !chosen.is_automatic()
            }
            Cause::Admin | Cause::Moved => true,
            Cause::Unfinished | Cause::StandbyEnded | Cause::StandbyRenewed(..) => false,
        };
        effects.unused.push(SetAside {
            // A recovery may have forgotten that this copy became the app's only one. Its node can tell.
            is_spared_if_used: !may_have_run && copy.generation.epoch < self.state.epoch,
            location: copy,
            fate: Fate::Discarded,
            label: None,
        });
    }
}

/// How a new app takes over an earlier copy.
#[derive(Clone, Debug)]
pub struct Reuse {
    /// The action that first recreates the app from that copy, stopped.
    pub recreate: AppAction,
    /// Whether the deployment must then be an update, which keeps the copy's data and definition.
    pub is_update: bool,
}

/// Decides how the new app `name` with the edition `new` reuses the copy that is kept for it, or the one that an admin has
/// `chosen`. Returns `None` if an ordinary deployment loses nothing. `is_same_project` compares a definition with the new one.
pub fn reuse(
    state: &State,
    name: &str,
    chosen: Option<Generation>,
    new: &Edition,
    is_same_project: impl FnOnce(&Edition) -> bool,
) -> Option<Reuse> {
    if let Some(copy) = chosen {
        let label = state.apps.earlier_copy(copy).ok().and_then(UnusedCopy::on_disk);
        let ids = Vec::from_iter(new.image_ids().into_values());
        return Some(Reuse {
            recreate: AppAction::RecreateApp { copy, stopped: true },
            is_update: label.is_none_or(|label| label.images.is_empty() || !label.ran_only(&ids)),
        });
    }
    let kept = state.apps.kept_for(name)?;
    let old = state.apps.earlier_copy(kept.generation).ok()?.edition()?;
    if old.has_images_of(&new.outline, &new.images) && is_same_project(old) {
        return None;
    }
    let Edition {
        definition,
        mut outline,
        images,
    } = old.clone();
    ports::replace_taken(state, name, &mut outline);
    let recreate = AppAction::PutApp {
        name: name.to_owned(),
        replaces: None,
        definition,
        outline,
        images,
        namespaces: [].into(),
        place: kept.place(),
        restoring: false,
        stopped: true,
    };
    Some(Reuse {
        recreate,
        is_update: true,
    })
}
