//! Removes earlier entries and snapshots from the disk after a command that [erases](Machine::erases) data.
//!
//! Each member cleans its own disk. It starts a new log segment, writes a snapshot that covers the older segments, and
//! purges those segments. If the member stops half-way, the command is still in its log, so it repeats the process
//! after a restart.

use std::{sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload, Raft, async_runtime::WatchReceiver as _};
use tokio::time::sleep;

use crate::{
    log::LogStore,
    machine::{MachineStore, Snapshots},
    types::{Machine, Types},
};

/// The delay before erasing. It gives in-flight commands that still contain the data time to finish, and lets one
/// snapshot cover several deletions.
const DELAY: Duration = Duration::from_secs(5);

/// How often to check whether the snapshot has been written, or whether a full SD card has space again.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until Raft or the log stops.
pub(super) async fn run<M: Machine>(
    raft: Raft<Types<M>, MachineStore<M>>,
    log: LogStore<Types<M>>,
    snapshots: Arc<Snapshots<M>>,
) {
    if log.has_entry(
        |Entry { payload, .. }| matches!(payload, EntryPayload::Normal(command) if M::erases(&command.0)),
    ) {
        snapshots.erased.notify_one();
    }
    loop {
        snapshots.erased.notified().await;
        sleep(DELAY).await;
        while !log.has_space() {
            sleep(CHECK_INTERVAL).await;
        }
        // Clear any pending notification, because this pass also covers commands that were applied during the delay.
        snapshots.erased.notified().now_or_never();
        if erase(&raft, &log, &snapshots).await.is_none() {
            return;
        }
    }
}

async fn erase<M: Machine>(
    raft: &Raft<Types<M>, MachineStore<M>>,
    log: &LogStore<Types<M>>,
    snapshots: &Snapshots<M>,
) -> Option<()> {
    let last = log.start_segment().await.ok()?;
    snapshots.require(last);
    loop {
        let (applied, saved) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (
                metrics.last_applied.map(|id| id.index),
                metrics.snapshot.map(|id| id.index),
            )
        };
        if let Some(saved) = saved.filter(|saved| *saved >= last) {
            return raft.trigger().purge_log(saved).await.ok();
        }
        if applied >= Some(last) {
            raft.trigger().snapshot().await.ok()?;
        }
        sleep(CHECK_INTERVAL).await;
    }
}
