//! Decides whether a bramble is new, and so receives a whole backup with its passwords.

use api::{Revision, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Item, items};
use crate::{
    settings::SavedSetting,
    state::{
        State,
        activity::{Event, Kind, MAX_EVENTS},
    },
};

/// The progress of the restore into a new bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Restoration {
    /// The restore has started, and the same backup can resume it.
    Unfinished {
        /// The revision at which the backup was made.
        revision: Revision,
        /// When the backup was made.
        at: Timestamp,
    },
    /// The restore has finished, or something has been removed that resuming it would bring back.
    Over,
}

/// Whether the bramble is empty apart from the user who restores a backup, and has not been restored before.
pub fn is_fresh(state: &State) -> bool {
    let mut items = items(state);
    // A careful owner requires HTTPS before they send a passphrase.
    items.retain(|item| !matches!(item, Item::Setting(SavedSetting::HttpsOnly(_))));
    matches!(&items[..], [] | [Item::User { .. }])
        && state.apps().count_complete() == 0
        && state.restoration != Some(Restoration::Over)
}

/// Whether the bramble may have made a backup at `revision`, and then been emptied. If a backup does not
/// identify its bramble, this looks for a removal in the activity list, which may also have overflowed.
pub fn may_have_been_emptied_since(state: &State, revision: Revision) -> bool {
    let is_removal = |event: &Event| {
        matches!(
            event.kind,
            Kind::AppRemoved
                | Kind::ClassRemoved
                | Kind::FunctionRemoved
                | Kind::NamespaceRemoved
                | Kind::PackageRemoved
                | Kind::SecretRemoved
                | Kind::UserRemoved
        )
    };
    state.revision() >= revision && (state.activity.len() >= MAX_EVENTS || state.activity().any(is_removal))
}

impl State {
    /// The progress of the restore into this bramble when it was new, if there has been one.
    pub fn restoration(&self) -> Option<Restoration> {
        self.restoration
    }

    /// Counts the items that a user can remove, provided that a restore is unfinished.
    pub(crate) fn count_while_restoring(&self) -> Option<usize> {
        matches!(self.restoration, Some(Restoration::Unfinished { .. })).then(|| {
            self.users.len()
                + self.lessons.len()
                + self.namespaces.len()
                + self.functions.len()
                + self.secrets.len()
                + self.apps().count_complete()
        })
    }

    /// Ends an unfinished restore if anything has been removed since [`Self::count_while_restoring`] returned `before`.
    pub(crate) fn end_restoration_after_removal(&mut self, before: Option<usize>) {
        if self.count_while_restoring() < before {
            self.restoration = Some(Restoration::Over);
        }
    }
}
