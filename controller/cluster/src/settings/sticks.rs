//! The setting for automatic backups to USB sticks.

use api::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sealed::Sealed;

/// The configuration of backups to USB sticks. Present only while they are enabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StickBackups {
    /// The salt used to derive the key from the passphrase, in hexadecimal.
    pub salt: String,
    /// The derived key, sealed with the bramble's key. The passphrase itself is not stored.
    pub key: Sealed,
    /// The most recent backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<SavedBackup>,
}

/// A backup on a USB stick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedBackup {
    /// When the backup was saved.
    pub at: Timestamp,
    /// The name of the node that the USB stick was plugged into.
    pub node: String,
    /// The apps that are missing from the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_apps: Vec<String>,
}
