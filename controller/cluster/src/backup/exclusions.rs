//! Records which of an app's volumes are excluded from backups. `apps::backup` applies these exclusions.

use std::collections::BTreeSet;

use api::{Message, message};
use serde::{Deserialize, Serialize};

/// How backups treat an app's volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exclusions {
    /// The volumes that every backup excludes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub always: BTreeSet<String>,
    /// The volumes that were restored empty, because the backup excluded them. The app does not run until an admin
    /// starts it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub emptied: BTreeSet<String>,
}

impl Exclusions {
    /// Whether no volumes are excluded or emptied.
    pub fn is_empty(&self) -> bool {
        self.always.is_empty() && self.emptied.is_empty()
    }

    /// Returns the warning for an app that was restored without the content of some volumes.
    pub fn warning(&self, name: &str) -> Option<Message> {
        (!self.emptied.is_empty()).then(|| {
            message!(
                "apps.restored-empty",
                "App {name} is stopped, because these volumes were excluded from its backup and were restored empty: {volumes}. Copy their data back before you start it, unless it can run without that data.",
                name,
                volumes = self.emptied_names()
            )
        })
    }

    pub(crate) fn emptied_names(&self) -> String {
        Vec::from_iter(self.emptied.iter().map(String::as_str)).join(", ")
    }
}
