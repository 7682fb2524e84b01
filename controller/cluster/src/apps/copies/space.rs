//! Decides whether another copy of an app's volumes fits, and which earlier copies could make room for it.

use api::{Generation, Message, message};

use super::{Origin, view::title};
use crate::apps::{
    App, UnusedCopy,
    place::{Needs, Nodes},
};

/// The most automatic copies that an app may have. Each one adds a definition to the replicated state.
const MAX_AUTOMATIC_COPIES: usize = 20;

/// Checks that the images and volumes in `needs` fit beside the app, once the copies in `without` are deleted.
///
/// # Errors
/// If there is not enough space, or the app has too many copies.
pub fn check(
    nodes: Nodes<'_>,
    name: &str,
    app: &App,
    needs: Needs<'_>,
    without: &[&UnusedCopy],
) -> Result<(), Message> {
    let automatic = nodes.state.apps.automatic_copies(name);
    if automatic.iter().filter(|copy| !without.contains(copy)).count() >= MAX_AUTOMATIC_COPIES {
        return Err(message!(
            "apps.too-many-copies",
            "the app already has {max} earlier copies from updates",
            max = MAX_AUTOMATIC_COPIES
        ));
    }
    let freed = without.iter().filter(|copy| is_beside(app, copy));
    let freed = freed.filter_map(|copy| nodes.apps.bytes(&copy.location));
    nodes.check_space(needs, &app.home.place(), freed.fold(0, u64::saturating_add))
}

fn is_beside(app: &App, copy: &UnusedCopy) -> bool {
    copy.location.place() == app.home.place()
}

/// Returns the app's copies whose deletion would make room, newest first.
pub(in crate::apps) fn in_the_way<'a>(nodes: Nodes<'a>, name: &str, app: &App) -> Vec<&'a UnusedCopy> {
    let has_too_many = nodes.state.apps.automatic_copies(name).len() >= MAX_AUTOMATIC_COPIES;
    let mut copies = nodes.state.apps.copies_of(name);
    copies.retain(|copy| is_beside(app, copy) || (has_too_many && copy.is_automatic()));
    copies
}

/// Returns the copies that may be given up without asking, least valuable first. `spared` are left out.
pub(in crate::apps) fn expendable<'a>(
    nodes: Nodes<'a>,
    name: &str,
    app: &App,
    spared: &[Generation],
) -> Vec<&'a UnusedCopy> {
    let automatic = nodes.state.apps.automatic_copies(name);
    let mut copies = in_the_way(nodes, name, app);
    copies.retain(|copy| {
        let generation = copy.location.generation;
        copy.is_automatic()
            && copy.origin() == Some(Origin::Update)
            && automatic.first() != Some(copy)
            && app.updates.earlier_copy() != Some(generation)
            && !spared.contains(&generation)
    });
    // The oldest goes last, because it is the most likely to predate damage that nobody has noticed yet.
    let oldest = copies.pop();
    copies.into_iter().rev().chain(oldest).collect()
}

/// Whether the app's Pi holds copies that Bramble keeps as a precaution. These must not make a script's update fail.
pub(in crate::apps) fn holds_extra_copies(nodes: Nodes<'_>, app: &App) -> bool {
    let apps = &nodes.state.apps;
    apps.earlier_copies().iter().any(|copy| {
        copy.location.node == app.home.node
            && !matches!(
                copy.origin(),
                Some(Origin::Replaced | Origin::Removed | Origin::Recovery)
            )
            && apps.rolls_back_to(copy.location.generation).is_none()
    })
}

/// Returns why the next update could not copy the volumes, if the app has been updated or has copies to give up.
pub(crate) fn shortage(nodes: Nodes<'_>, name: &str, app: &App) -> Option<Message> {
    let was_skipped = app
        .updates
        .earlier
        .as_ref()
        .is_some_and(|earlier| earlier.no_copy.is_some());
    let is_relevant = was_skipped || !in_the_way(nodes, name, app).is_empty();
    is_relevant
        .then(|| check(nodes, name, app, nodes.needs(app), &[]).err())
        .flatten()
}

pub(in crate::apps) fn given_up(copy: &UnusedCopy) -> Message {
    message!(
        "apps.copy-given-up",
        "The earlier copy {copy} of app {name} was deleted to make room for an update.",
        copy = title(copy),
        name = copy.app
    )
}
