//! Shares the store between the sync loop, the engine and the readers.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    FunctionName, ReplicaId,
    leader::sync::{DesiredReplica, Routes},
};
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::{Line, Origin, store::Store};

/// The most recent output of each function on this node. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Tails {
    store: Arc<Mutex<Store>>,
    subscribed: Arc<Notify>,
}

impl Tails {
    /// See [`Store::order`]. Call this before the `desired` replicas start, or their lines are refused.
    pub(crate) fn order(&self, routes: &Routes, desired: Option<&BTreeMap<ReplicaId, DesiredReplica>>) {
        self.lock().order(routes, desired);
    }

    /// Returns a writer, which the engine keeps for as long as it has the replica's output.
    pub(crate) fn writer(&self, function: &FunctionName, origin: Origin) -> Writer {
        Writer {
            tails: self.clone(),
            function: function.clone(),
            permit: self.lock().permit(function, origin),
        }
    }

    pub(super) fn subscribe(&self, function: &FunctionName) -> watch::Receiver<()> {
        let changes = self.lock().subscribe(function);
        self.subscribed.notify_waiters();
        changes
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Store> {
        self.store.lock()
    }
}

/// Adds one replica's lines to its function's tail.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    tails: Tails,
    function: FunctionName,
    permit: Arc<Origin>,
}

impl Writer {
    pub(crate) fn write(&self, time: Timestamp, text: &str) {
        let line = Line::new(*self.permit, time, text);
        self.tails.lock().push(&self.function, line);
    }

    /// Records that lines before `time` may be missing.
    pub(crate) fn mark_gap(&self, time: Timestamp) {
        self.tails
            .lock()
            .push(&self.function, Line::gap(*self.permit, time));
    }

    /// Whether anyone is reading the function's log.
    pub(crate) fn has_readers(&self) -> bool {
        self.tails.lock().has_readers(&self.function)
    }

    pub(crate) async fn wait_for_reader(&self) {
        loop {
            let subscribed = self.tails.subscribed.notified();
            if self.has_readers() {
                return;
            }
            subscribed.await;
        }
    }
}
