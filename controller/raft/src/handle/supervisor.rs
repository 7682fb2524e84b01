//! The background task that supervises Raft. It publishes the leadership and whether Raft is running, requests
//! snapshots as the log grows, lets a member stand for election once it has caught up, and stops Raft if the disk
//! fails.

use std::sync::Arc;

use api::NodeId;
use openraft::{Raft, ServerState, async_runtime::WatchReceiver};
use tokio::sync::{mpsc, watch};

use crate::{
    election::Elections,
    log::{LogEvent, LogStore},
    machine::MachineStore,
    types::{Machine, Types},
};

/// The leadership as this controller sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader; `None` while none is known.
    pub leader: Option<NodeId>,
    /// Whether this controller is the leader and has applied everything committed under earlier leaders. A new leader
    /// that has not done so would act on stale state.
    pub is_me: bool,
    /// The term, which increases with every election.
    pub term: u64,
}

/// The status that the supervisor publishes.
pub(crate) struct SupervisorStatus {
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// Why Raft stopped, once it has.
    pub(crate) stopped: watch::Receiver<Option<String>>,
}

/// Starts the supervisor task, which runs until `raft` stops.
pub(crate) fn start<M: Machine>(
    raft: Raft<Types<M>, MachineStore<M>>,
    log: LogStore<Types<M>>,
    elections: Arc<Elections<M>>,
    mut log_events: mpsc::UnboundedReceiver<LogEvent>,
) -> (SupervisorStatus, tokio::task::JoinHandle<()>) {
    let (leadership_sender, leadership) = watch::channel(Leadership::default());
    let (stopped_sender, stopped) = watch::channel(None);
    let task = tokio::spawn(async move {
        let reason = supervise(&raft, &log, &elections, &mut log_events, &leadership_sender).await;
        leadership_sender.send_modify(|last| {
            *last = Leadership {
                term: last.term,
                ..Leadership::default()
            }
        });
        stopped_sender.send_replace(Some(reason));
    });
    (SupervisorStatus { leadership, stopped }, task)
}

/// Supervises Raft until it stops, and returns the reason.
async fn supervise<M: Machine>(
    raft: &Raft<Types<M>, MachineStore<M>>,
    log: &LogStore<Types<M>>,
    elections: &Elections<M>,
    log_events: &mut mpsc::UnboundedReceiver<LogEvent>,
    leadership: &watch::Sender<Leadership>,
) -> String {
    let mut metrics = raft.metrics();
    let mut is_catching_up = log.is_behind();
    // `Some` while waiting for a snapshot that was requested because the log has grown. It holds the index of the
    // previous snapshot's last entry.
    let mut previous_snapshot: Option<Option<u64>> = None;
    loop {
        let snapshot = {
            let metrics = metrics.borrow_watched();
            if let Err(fatal) = &metrics.running_state {
                return fatal.to_string();
            }
            let applied = metrics.last_applied.as_ref();
            let now = Leadership {
                leader: metrics.current_leader,
                // Checking `current_leader` is not enough, because it still names the old leader during a leadership
                // transfer.
                is_me: metrics.state == ServerState::Leader
                    && metrics.current_leader == Some(metrics.id)
                    && applied.is_some_and(|id| *id.committed_leader_id() == metrics.vote.leader_id),
                term: metrics.current_term,
            };
            leadership.send_if_modified(|last| std::mem::replace(last, now) != now);
            metrics.snapshot.as_ref().map(|id| id.index)
        };
        if is_catching_up && !log.is_behind() {
            is_catching_up = false;
            elections.enable(raft);
        }
        if let Some(before) = previous_snapshot
            && let Some(last) = snapshot
            && snapshot > before
        {
            // The log's size triggered this snapshot, so its entries are large. Purge them all instead of keeping the
            // usual few hundred.
            _ = raft.trigger().purge_log(last).await;
            previous_snapshot = None;
        }
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() {
                return "it was shut down".to_owned();
            },
            Some(event) = log_events.recv() => match event {
                LogEvent::Grown => {
                    previous_snapshot = Some(snapshot);
                    // An error means that Raft has stopped. The next iteration detects that from the metrics.
                    _ = raft.trigger().snapshot().await;
                }
                LogEvent::Failed { reason } => {
                    // Stop Raft explicitly, because it notices a failed write only if that write was for an entry or a
                    // vote.
                    _ = raft.shutdown().await;
                    return reason;
                }
            },
        }
    }
}
