//! Lists the copies that nodes find on their cards and disks, and that the state does not know.
//!
//! A found copy gets a new id, because its old one may come from another bramble. Its folder is left as it is, so a disk
//! that was only borrowed still works when it is returned.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    Generation, Message, NodeId,
    apps::copies::{CopyLabel, FoundCopy},
    message,
};

use super::{Label, Origin};
use crate::{
    apps::{
        App, AppAction, Apps, Location, Place, UnusedCopy,
        apply::{Effects, changed_meanwhile, refused},
        place::Nodes,
        update::Edition,
    },
    state::{apply::Change, outcome::Refusal},
};

/// The maximum number of found copies in the state. Further ones are listed when some have been deleted.
const MAX_FOUND: usize = 256;

/// What a report on a copy adds to the state.
enum News {
    Unknown,
    /// The USB disk with this earlier copy is now connected to another node.
    Relocated(Generation),
}

impl Apps {
    /// Returns every copy that the state names, with its app.
    fn all_copies(&self) -> impl Iterator<Item = (&str, &Location)> {
        let in_use = self.iter().flat_map(|(name, app)| {
            let standby = app.standby.as_ref().and_then(|standby| standby.copy.as_ref());
            let others = [
                standby.map(|(copy, _)| copy),
                app.transfer.as_ref().map(|transfer| &transfer.to),
                app.updates.incoming().map(|(incoming, _)| &incoming.copy),
            ];
            let copies = others.into_iter().flatten().chain([&app.home]);
            copies.map(move |copy| (name, copy))
        });
        let rescued = self.rescue.iter().map(|rescue| (rescue.app.as_str(), &rescue.to));
        let unused = self.unused().map(|copy| (copy.app.as_str(), &copy.location));
        in_use.chain(rescued).chain(unused)
    }

    fn news(&self, node: NodeId, found: &FoundCopy) -> Option<News> {
        let known = self.all_copies().find(|(name, copy)| {
            *name == found.folder.app
                && copy.disk == found.disk
                && (copy.disk.is_some() || copy.node == node)
                && copy.folder(name) == found.folder
        });
        let Some((_, known)) = known else {
            let listed = self.unused().filter(|copy| copy.origin() == Some(Origin::Found));
            return (listed.count() < MAX_FOUND).then_some(News::Unknown);
        };
        let is_earlier = self.earlier_copy(known.generation).is_ok();
        (is_earlier && known.node != node).then_some(News::Relocated(known.generation))
    }
}

/// Returns the action that lists the oldest of the found copies, so that the newest ends up first.
pub(super) fn next(nodes: Nodes<'_>) -> Option<AppAction> {
    let apps = &nodes.state.apps;
    // A node may not have reported yet that its disk was unplugged.
    let has_moved = |copy: &Location| {
        !nodes.state.is_up(copy.node)
            || !nodes
                .apps
                .disks(copy.node)
                .iter()
                .any(|disk| Some(&disk.id) == copy.disk.as_ref())
    };
    let is_news = |(node, found): &(NodeId, &FoundCopy)| match apps.news(*node, found) {
        _ if !nodes.state.is_up(*node) => false,
        Some(News::Unknown) => true,
        Some(News::Relocated(copy)) => apps.unused_copy(copy).is_some_and(has_moved),
        None => false,
    };
    let age = |found: &FoundCopy| {
        let label = found.label.as_ref();
        (label.map(|label| label.at), found.folder.generation)
    };
    let (node, copy) = nodes
        .apps
        .found()
        .filter(is_news)
        .min_by_key(|(_, found)| age(found))?;
    let copy = Box::new(copy.clone());
    Some(AppAction::FindCopy { node, copy })
}

/// Returns the copy of the app `name` for which an admin supplies a definition.
///
/// # Errors
/// If the copy belongs to another app, or already has a definition of its own.
pub fn undescribed<'a>(apps: &'a Apps, name: &str, id: Generation) -> Result<&'a UnusedCopy, Message> {
    let copy = apps.earlier_copy(id)?;
    if copy.app != name {
        return Err(message!(
            "apps.copy-of-other-app",
            "this copy belongs to the app {app}; deploy it with that name",
            app = copy.app
        ));
    }
    if copy.edition().is_some() && copy.origin() != Some(Origin::Found) {
        return Err(message!(
            "apps.copy-has-definition",
            "this copy has its own Compose file and variables; use it as it is, and edit the app afterwards"
        ));
    }
    Ok(copy)
}

/// Returns the label of the app's data if it rules out the app's images.
pub fn contradiction<'a>(nodes: Nodes<'a>, app: &App) -> Option<&'a CopyLabel> {
    let label = nodes.apps.copy(&app.home)?.label.as_ref();
    label.filter(|label| label.rules_out(&app.edition().image_ids(), &app.doubted_images))
}

/// Explains the choice that an admin has when `label` keeps the app `name` from running.
pub fn choice(name: &str, label: &CopyLabel) -> Message {
    message!(
        "apps.other-images-question",
        "The data of app {name} last ran with other images: {images}. Older images can damage data that newer ones have converted. Edit the app to use those images again, or use an earlier copy. Start it only if its current images can read this data.",
        name,
        images = label.image_list()
    )
}

/// Describes the images of a label, by service.
pub(in crate::apps) fn images(label: &CopyLabel) -> BTreeMap<String, String> {
    let images = label.images.iter();
    images
        .map(|(service, image)| (service.clone(), image.to_string()))
        .collect()
}

impl Change<'_> {
    pub(in crate::apps) fn find_copy(&mut self, node: NodeId, found: FoundCopy) -> Result<(), Refusal> {
        self.state.node(node).ok_or(Refusal::NoSuchNode(node))?;
        let name = found.folder.app.clone();
        let news = self.state.apps.news(node, &found);
        if let News::Relocated(id) = news.ok_or_else(|| changed_meanwhile(&name))? {
            self.state
                .apps
                .unused
                .entry(id)
                .and_modify(|copy| copy.location.node = node);
            return Ok(());
        }
        self.note_first_app();
        self.label_copies();
        let location = Location {
            folder: Some(found.folder),
            ..self.new_copy(Place {
                node,
                disk: found.disk,
            })
        };
        let mut effects = Effects {
            event: Some(message!(
                "apps.copy-found",
                "Data of app {name} was found on {node}, and is listed as the earlier copy {copy}.",
                name,
                node = self.state.node_name(node),
                copy = location.generation
            )),
            ..Effects::default()
        };
        effects.keep(location, Some(self.found_label(self.revision, found.label)));
        self.store_effects(&name, Some(node), effects);
        Ok(())
    }

    pub(super) fn found_label(&self, revision: u64, on_disk: Option<CopyLabel>) -> Label {
        Label {
            at: self.at,
            revision,
            origin: Origin::Found,
            edition: None,
            age_seconds: None,
            on_disk: on_disk.map(Arc::new),
        }
    }

    pub(in crate::apps) fn describe_copy(&mut self, id: Generation, edition: Edition) -> Result<(), Refusal> {
        let name = self.state.apps.earlier_copy(id).map_err(refused)?.app.clone();
        let copy = undescribed(&self.state.apps, &name, id).map_err(refused)?;
        let label = Label {
            edition: Some(Arc::new(edition)),
            ..copy
                .label
                .clone()
                .unwrap_or_else(|| self.found_label(copy.revision(), None))
        };
        self.state
            .apps
            .unused
            .entry(id)
            .and_modify(|copy| copy.label = Some(label));
        Ok(())
    }
}
