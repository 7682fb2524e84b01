//! The setting for automatic backups to USB sticks.

use api::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sealed::Sealed;

/// Backups to USB sticks, while they are switched on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StickBackups {
    /// The salt with which the passphrase was made a key, in hexadecimal.
    pub salt: String,
    /// That key, sealed with the bramble's. The passphrase itself is not kept.
    pub key: Sealed,
    /// The last one that was saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<SavedBackup>,
}

/// A backup on a USB stick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedBackup {
    /// When it was saved.
    pub at: Timestamp,
    /// Name of the node with the stick.
    pub node: String,
}
