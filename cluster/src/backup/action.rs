//! The actions that change backups.

use std::fmt;

use api::{Message, MessageId, NodeId, Revision};
use serde::{Deserialize, Serialize};

use crate::{
    backup::Item,
    roles::{Permission, Requirement},
    state::{
        State, action::FeatureAction, apply::Change, message_ids::stored, outcome::Refusal, versions::Release,
    },
};

/// A change to backups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupAction {
    /// Add the items of a backup that this bramble lacks. A large backup takes several commands. A final one without
    /// items follows once the queued calls have been restored too.
    Restore {
        /// The revision of the backed-up bramble. This bramble continues above it, so that source code versions stay
        /// in order.
        revision: Revision,
        /// Some of the backup's items.
        items: Vec<Item>,
    },
    /// Add an event about a backup or a USB stick to the activity list.
    NoteBackup {
        /// A sentence.
        text: String,
        /// The message id of `text`, for translation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        text_i18n: Option<MessageId>,
        /// The node with the USB stick, if the event concerns one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// Whether a new backup is on that stick.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        saved: bool,
    },
}

impl BackupAction {
    /// Creates a [`Self::NoteBackup`].
    pub fn note(text: impl Into<Message>, node: Option<NodeId>, saved: bool) -> Self {
        let (text, text_i18n) = stored(text.into());
        Self::NoteBackup {
            text,
            text_i18n,
            node,
            saved,
        }
    }
}

impl FeatureAction for BackupAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::Restore { revision, items } => change.restore(revision, items),
            Self::NoteBackup {
                text,
                text_i18n,
                node,
                saved,
            } => {
                change.note_backup(Message::from_parts(text, text_i18n), node, saved);
                Ok(())
            }
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::ChangeNodes)
    }

    fn first_release(&self) -> Release {
        match self {
            Self::Restore { items, .. } => items
                .iter()
                .map(Item::first_release)
                .fold(Release::V0_6, Release::max),
            Self::NoteBackup { .. } => Release::V0_6,
        }
    }

    fn needs_version_2(&self) -> bool {
        matches!(self, Self::Restore { items, .. } if items.iter().any(Item::needs_version_2))
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::Restore { .. })
    }

    fn follows_revision(&self) -> Option<Revision> {
        match self {
            Self::Restore { revision, .. } => Some(*revision),
            Self::NoteBackup { .. } => None,
        }
    }
}

impl fmt::Display for BackupAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restore { items, .. } => write!(f, "restore {} items from a backup", items.len()),
            Self::NoteBackup { .. } => f.write_str("record a backup event"),
        }
    }
}
