//! Copies that lack files, because their source could not be read completely.
//!
//! The nodes report which copies are incomplete, and do not run an app on one ([`api::apps::losses`]). The leader sees to
//! it that such a copy never takes the place of a better one.

use api::{
    Generation, Message,
    apps::{losses::Losses, sync::CopyPhase},
    message,
};

use super::{
    App, AppChange, Location, Step, Transfer,
    apply::{Effects, changed_meanwhile},
    copies::Origin,
    place::Nodes,
};
use crate::state::{apply::Change, outcome::Refusal};

/// Returns the files that a volume copy is known to lack.
pub fn of<'a>(nodes: Nodes<'a>, copy: &Location) -> Option<&'a Losses> {
    nodes.apps.copy(copy)?.losses.as_ref()
}

/// Returns the question to ask before an app starts on its incomplete copy.
pub fn question(name: &str, losses: &Losses) -> Message {
    message!(
        "apps.losses-question",
        "The data of app {name} lacks these files, which could not be read: {files}. Copy them back before you start it, unless it can run without them.",
        name,
        files = losses.names()
    )
}

/// Returns the change that ends a transfer whose copy has arrived.
pub(super) fn finish(nodes: Nodes<'_>, app: &App, transfer: &Transfer) -> AppChange {
    let to = transfer.to.generation;
    let standby = app.standby.as_ref().and_then(|standby| standby.copy.as_ref());
    let has_better_standby = standby.is_some_and(|(copy, _)| {
        let report = nodes.apps.copy(copy);
        report.is_none_or(|report| report.losses.is_none() && report.phase != CopyPhase::Missing)
    });
    match of(nodes, &transfer.to) {
        Some(_) if transfer.is_move => AppChange::FinishIncompleteMove { to },
        Some(losses) if has_better_standby => AppChange::Cancel {
            to,
            failure: Some(losses.error().into()),
        },
        _ => AppChange::Advance {
            to,
            done: Step::Copying,
        },
    }
}

impl Change<'_> {
    pub(super) fn finish_incomplete_move(
        &mut self,
        name: &str,
        app: &mut App,
        to: Generation,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let transfer = app.transfer.take_if(|transfer| {
            (transfer.to.generation, transfer.step, transfer.is_move) == (to, Step::Copying, true)
                && self.state.is_up(transfer.to.node)
        });
        let transfer = transfer.ok_or_else(|| changed_meanwhile(name))?;
        self.label_copies();
        let source = std::mem::replace(&mut app.home, transfer.to);
        // The app may have moved to the node that holds its standby copy.
        let standby = app.standby.as_mut();
        if let Some(standby) = standby {
            if standby.place.node == app.home.node {
                standby.place = source.place();
            }
            if let Some(copy) = standby.copy.take_if(|(copy, _)| copy.node == app.home.node) {
                self.keep_standby_copy(app, copy, effects);
            }
        }
        effects.keep(source, self.copy_label(Origin::IncompleteMove, app.edition()));
        app.failure = None;
        effects.event = Some(message!(
            "apps.moved-incomplete",
            "App {name} has moved to {node}, but some of its files could not be read. It stays stopped until an admin accepts their loss, and its previous data is kept as an earlier copy.",
            name,
            node = self.state.node_name(app.home.node)
        ));
        Ok(())
    }
}
