//! Writes pupils' drafts to the cards in batches. `cluster::lessons::drafts` decides what a batch contains.

use std::{sync::Arc, time::Duration};

use cluster::lessons::drafts::PendingDrafts;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Bramble, LeaderTask, run_while_leading};

/// The time allowed for a pupil's last keystroke to reach the leader. The editor waits up to 1.6 s before sending a
/// change (web/static/drafts/sync.js).
const EDITOR_DELAY: Duration = Duration::from_secs(3);

/// The drafts that this controller has accepted. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct DraftBuffer {
    pending: Arc<Mutex<PendingDrafts>>,
    /// Held while writing, so that an older batch never overtakes a newer one.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl Bramble {
    /// Locks the drafts that are not written yet. Hold the guard briefly, and never across an `await`.
    pub(crate) fn pending_drafts(&self) -> MutexGuard<'_, PendingDrafts> {
        self.drafts.pending.lock()
    }

    /// Writes all accepted drafts now. Drafts that cannot be written stay pending until the next batch.
    pub(crate) async fn flush_drafts(&self) {
        let _writing = self.drafts.writing.lock().await;
        let batches = self.pending_drafts().batches(&self.state());
        if batches.is_empty() || !self.is_leader_with_quorum() {
            return;
        }
        for batch in batches {
            self.propose_and_log(batch.into()).await;
        }
        self.pending_drafts().drop_written(&self.state());
    }

    /// Like [`Self::flush_drafts`], but first gives editors time to send what has just been typed. Call it before
    /// signing pupils out.
    pub(crate) async fn flush_last_keystrokes(&self) {
        sleep(EDITOR_DELAY).await;
        self.flush_drafts().await;
    }
}

struct Writer<'a>(&'a Bramble);

impl LeaderTask for Writer<'_> {
    /// Each batch costs one sync of every controller's card.
    const INTERVAL: Duration = Duration::from_secs(20);

    async fn pass(&mut self) -> Option<Duration> {
        self.0.flush_drafts().await;
        None
    }

    fn reset(&mut self) {
        *self.0.pending_drafts() = PendingDrafts::default();
    }
}

/// Writes batches until `stop` is cancelled, and then writes a final batch.
pub(super) async fn run(bramble: &Bramble, stop: &CancellationToken) {
    run_while_leading(bramble, stop, Writer(bramble)).await;
    bramble.flush_drafts().await;
}
