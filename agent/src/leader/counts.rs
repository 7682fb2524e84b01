//! Tracks invocation totals from the leader and from this node's gateway, so that they survive a change of leader and a
//! planned stop.

use std::{
    fs,
    hash::{BuildHasher, RandomState},
    io::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use api::{
    NodeId,
    encoding::versioned,
    leader::totals::{FunctionTotals, Totals},
};
use durable::replace;
use gateway::Gateway;
use parking_lot::Mutex;
use tracing::warn;

/// The file in the node's directory that stores the totals between a planned stop and the next start.
const FILE: &str = "totals";

/// This node's copy of the invocation totals. Clones share it.
#[derive(Clone, Debug)]
pub struct Counts {
    node: NodeId,
    /// A value that differs for each run of the program, and has no other meaning.
    incarnation: u64,
    gateway: Gateway,
    file: PathBuf,
    totals: Arc<Mutex<Totals>>,
}

impl Counts {
    /// Continues from the totals saved in `folder`.
    pub(crate) fn open(node: NodeId, gateway: Gateway, folder: &Path) -> Self {
        let file = folder.join(FILE);
        Self {
            node,
            incarnation: RandomState::new().hash_one(()),
            gateway,
            totals: Arc::new(Mutex::new(take_saved(&file))),
            file,
        }
    }

    /// Returns the gateway that counts the invocations.
    pub(crate) fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    /// Identifies the run of this program that the counts belong to.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Returns the totals last received from the leader, or loaded at start-up.
    pub(crate) fn totals(&self) -> Totals {
        self.totals.lock().clone()
    }

    /// Records the leader's totals that are not in the Raft log yet.
    pub(crate) fn set_totals(&self, totals: Totals) {
        *self.totals.lock() = totals;
    }

    /// Saves the totals for the next start. Call this at a planned stop, after the last invocation.
    pub fn save(&self) {
        let mut totals = self.totals();
        for counters in self.gateway.counters() {
            let entry = totals.0.entry(counters.function.clone()).or_default();
            if entry.created != counters.created {
                *entry = FunctionTotals {
                    created: counters.created,
                    ..FunctionTotals::default()
                };
            }
            entry.observe(self.node, self.incarnation, counters.ended());
        }
        if totals.is_empty() {
            return;
        }
        let totals = versioned::encode_checked(&totals);
        if let Err(error) = replace(&self.file, 0o600, |file| file.write_all(&totals)) {
            warn!(%error, file = %self.file.display(), "failed to save the latest invocation counts");
        }
    }
}

/// Reads the saved totals and deletes their file, so that a later start cannot load outdated totals.
fn take_saved(file: &Path) -> Totals {
    let Ok(bytes) = fs::read(file) else {
        return Totals::default();
    };
    if let Err(error) = fs::remove_file(file) {
        warn!(%error, file = %file.display(), "failed to remove old invocation counts; ignoring them");
        return Totals::default();
    }
    versioned::decode(&bytes).unwrap_or_else(|error| {
        warn!(%error, "the latest invocation counts were lost");
        Totals::default()
    })
}
