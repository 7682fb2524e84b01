//! Backups: everything that people made in a bramble, in one file that a passphrase opens.
//!
//! ```text
//! state ─► cluster::backup::items ─► lines of JSON ─► file: sealed ─► a browser, a command, a node with a USB stick
//!                                          │                                   │
//!            queued calls with their requests                 restore: read whole, then `BackupAction::Restore`
//! ```
//!
//! [`file`] is the format, [`make`] writes one, [`restore`] reads one, [`stick`] answers nodes that have a USB stick.

mod file;
pub(crate) mod fuzz;
pub(crate) mod http;
mod make;
mod restore;
pub(crate) mod stick;

use std::collections::BTreeSet;

use api::{Revision, Timestamp, https::KeyedChain, secrets::SecretBytes, versioned::Versioned};
use cluster::{backup::Item, functions::secrets::SecretName, kv::Value, queue::QueuedCall};
use serde::{Deserialize, Serialize};

pub(crate) use file::BadBackup;

/// One line of the content. Values are in the clear here, since the file is sealed as a whole, and the next bramble has another key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Record {
    /// The first one.
    About(About),
    /// What the state has; no secret, and no key.
    Item(Item),
    /// A secret.
    Secret { name: SecretName, value: SecretBytes },
    /// The key for backups to USB sticks.
    Sticks { salt: String, key: SecretBytes },
    /// The certificate for HTTPS that a user gave.
    Certificate(KeyedChain),
    /// A queued call, with its request as it is stored.
    Call { call: QueuedCall, request: Value },
}

/// What a backup is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct About {
    /// Name of the bramble.
    bramble: String,
    /// When the backup was made.
    at: Timestamp,
    /// Revision of the state.
    revision: Revision,
    /// Images that it only names.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    images: BTreeSet<String>,
}

impl Versioned for Record {
    const NAME: &'static str = "backup";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}
