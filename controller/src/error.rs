//! The errors that stop a controller.

use api::{Message, message, text::with_causes};
use raft::{InitializeError, OpenError, ProposeError, log::StoreError};

use crate::{access::auth::PasswordError, leader::VaultError};

/// Why a controller cannot start or run.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// The log or a snapshot cannot be opened.
    #[error("failed to open the bramble's stored state")]
    Open(#[from] OpenError),
    /// The first controller of a new bramble cannot initialise the Raft log.
    #[error("failed to initialise the bramble's log")]
    Initialize(#[from] InitializeError),
    /// The key that encrypts secrets cannot be created.
    #[error("failed to create the bramble's key")]
    Vault(#[from] VaultError),
    /// The commands that set up a new bramble were not accepted.
    #[error("failed to found the bramble")]
    Found(#[from] ProposeError),
    /// The admin's password cannot be hashed.
    #[error("failed to set the admin password")]
    Password(#[from] PasswordError),
    /// The leader sent data that only a newer version can read.
    #[error("{0}")]
    Outdated(String),
    /// The controller stopped, for example because its disk failed. It must be reopened to reload the data that
    /// actually reached the disk.
    #[error("{0}")]
    Stopped(String),
}

impl ControllerError {
    /// Returns a message that describes this error and its causes. The message is translatable only if the error is a
    /// damaged or missing file.
    pub fn reason(&self) -> Message {
        match self {
            Self::Open(OpenError::Store {
                dir,
                source: source @ (StoreError::Damaged { .. } | StoreError::Missing { .. }),
            }) => message!(
                "leader.state-damaged",
                "the state stored in `{dir}` cannot be opened: {source}",
                dir,
                source
            ),
            _ => with_causes(self).into(),
        }
    }

    /// Whether the disk has lost data that the controller had stored.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Open(OpenError::Store { source, .. }) if source.is_damage())
    }

    /// Returns whether this error was caused by data that only a newer version of Bramble can read.
    pub fn is_outdated(&self) -> bool {
        match self {
            Self::Outdated(_) => true,
            Self::Open(OpenError::Store { source, .. }) => source.is_newer(),
            _ => false,
        }
    }
}
