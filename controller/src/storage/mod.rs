//! Stores functions' [`data`] files and Python [`packages`] by hash, and copies them to all controllers.

mod copies;
mod data;
mod packages;
mod scrub;
mod store;

use std::{path::Path, sync::Arc};

use api::{
    functions::source::{CALL_FILES_PATH, DATA_PREFIX, RUN_FILES_PATH},
    packages::WHEELS_PREFIX,
};
use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    access::Permits,
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, Vault, run_while_leading},
    mirror,
};
pub(crate) use data::http::{BYTES, as_attachment};
pub(crate) use packages::index::{open_index, seal_index};
use packages::{http, locking};
pub(crate) use store::Incoming;
use store::Store;

/// The maximum number of source code saves and wheel uploads that may be waiting for their packages at once.
const MAX_WAITING: usize = 64;

/// The shared state for managing Python packages and data files.
#[derive(Clone, Debug)]
pub(crate) struct Storage {
    bramble: Bramble,
    vault: Vault,
    bulk: Client,
    store: Store,
    waiting: Permits,
    /// Held while pip runs, because a small Pi has memory for only one run.
    resolving: Arc<tokio::sync::Mutex<()>>,
    /// This mutex is taken before the storage limits are checked, and released once the change is applied.
    admitting: Arc<tokio::sync::Mutex<()>>,
    memory: Arc<Mutex<locking::Memory>>,
    data_limits: Arc<data::Limits>,
}

provides!(Storage {
    bramble: Bramble,
    vault: Vault,
});

impl Storage {
    pub(crate) fn new(bramble: &Bramble, vault: &Vault, bulk: &Client, dir: &Path) -> Self {
        Self {
            bramble: bramble.clone(),
            vault: vault.clone(),
            bulk: bulk.clone(),
            store: Store::new(dir),
            waiting: Permits::new(MAX_WAITING),
            resolving: Arc::default(),
            admitting: Arc::default(),
            memory: Arc::default(),
            data_limits: Arc::default(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [http::routes(), data::http::routes(), data::earlier::routes()],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![
            NodeRoute::prefix(WHEELS_PREFIX, self, copies::serve),
            NodeRoute::prefix(DATA_PREFIX, self, data::node::serve),
            NodeRoute::exact(RUN_FILES_PATH, self, data::node::save_run_files),
            NodeRoute::exact(CALL_FILES_PATH, self, data::calls::save),
        ]
    }

    /// Synchronises and checks this controller's wheels and data files until `stop` is cancelled. On the leader, also adds missing
    /// wheels to the package locks, and deletes expired earlier files.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let completer = run_while_leading(&self.bramble, stop, locking::Completer::new(self));
        let expirer = run_while_leading(&self.bramble, stop, data::earlier::Expirer::new(&self.bramble));
        // Cancel the loops immediately, so that pip does not delay the shutdown. They are safe to interrupt at any
        // point.
        let all = async {
            tokio::join!(
                Box::pin(mirror::run(&self.bramble, self)),
                Box::pin(scrub::run(self)),
                Box::pin(completer),
                Box::pin(expirer)
            )
        };
        stop.run_until_cancelled(all).await;
    }

    /// Locks the unreplicated data. Never hold the guard across an `await`.
    fn memory(&self) -> MutexGuard<'_, locking::Memory> {
        self.memory.lock()
    }
}
