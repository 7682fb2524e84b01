//! Removes earlier entries and snapshots from the disk after a command that [erases](Machine::erases) data.
//!
//! Each member does this for itself. It starts a new segment, writes a snapshot that covers the older ones, and purges
//! them. A member that is stopped half-way still has the command in its log, and starts again.

use std::{sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload, Raft, async_runtime::WatchReceiver as _};
use tokio::time::sleep;

use crate::{
    log::LogStore,
    machine::{MachineStore, Snapshots},
    types::{Machine, Types},
};

/// The delay before erasing. It allows for in-flight commands that still mention the data, and lets several removals
/// share one snapshot.
const DELAY: Duration = Duration::from_secs(5);

/// The interval between checks for the snapshot, or for space on a full card.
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
        while !log.has_room() {
            sleep(CHECK_INTERVAL).await;
        }
        // This round covers the commands that have been applied in the meantime.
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
