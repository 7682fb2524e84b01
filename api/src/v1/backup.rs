//! Backups: `/api/v1/backup` and `/api/v1/restore`.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MessageId;

/// The header in which POST `/api/v1/restore` has the passphrase, percent-encoded.
pub const PASSPHRASE_HEADER: &str = "x-bramble-passphrase";

/// Body of POST `/api/v1/backup`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackup {
    /// The passphrase that opens it again.
    pub passphrase: String,
}

impl fmt::Debug for NewBackup {
    /// Omits the passphrase.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewBackup(…)")
    }
}

/// Answer of POST `/api/v1/restore`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Restored {
    /// Name of the bramble that the backup was made of.
    pub bramble: String,
    /// When it was made, RFC 3339.
    pub made: String,
    /// What was added: `2 functions`, `1 user`.
    pub added: Vec<String>,
    /// The message ids of `added`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added_i18n: Vec<Option<MessageId>>,
    /// What was there already, and has stayed as it was: `the user admin`.
    pub kept: Vec<String>,
    /// The message ids of `kept`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_i18n: Vec<Option<MessageId>>,
    /// Images that the functions need and the backup only names. Those that no registry has must be sent or built again.
    pub images: Vec<String>,
}

/// GET `/api/v1/backup/settings`: backups to USB sticks, and what backups lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupSettings {
    /// Whether a USB stick that is plugged into any Pi gets a backup.
    pub usb: bool,
    /// The last one that was saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<LastBackup>,
    /// Images of functions that any backup only names, because they came by hand.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
}

/// The last backup that was saved on a USB stick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastBackup {
    /// When, RFC 3339.
    pub at: String,
    /// The Pi with the stick.
    pub node: String,
}

/// Body of PUT `/api/v1/backup/settings`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeBackups {
    /// Whether a USB stick that is plugged into any Pi gets a backup.
    pub usb: bool,
    /// The passphrase that opens these backups; needed to switch them on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<String>,
}

impl fmt::Debug for ChangeBackups {
    /// Omits the passphrase.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChangeBackups")
            .field("usb", &self.usb)
            .finish_non_exhaustive()
    }
}
