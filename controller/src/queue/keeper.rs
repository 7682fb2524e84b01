//! Reconciles the queue's files on this controller's card with the state. It fetches missing files from other controllers, for
//! example after a card was replaced, and deletes files whose calls are done.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::sleep;

use super::Queue;
use crate::expiry::{Deadlines, expired};

/// The interval between checks. A file may arrive shortly after the state lists it, and be deleted shortly after its
/// calls are done.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long a file that the state does not list is kept, in case its calls are about to be committed.
const GRACE_PERIOD: Duration = Duration::from_secs(60);

/// Fetches missing files and deletes obsolete ones.
pub(super) async fn run(queue: &Queue) {
    let mut unneeded = Deadlines::new();
    let mut was_empty = true;
    loop {
        if queue.bramble.raft.leadership().borrow().leader.is_none() {
            // Delete nothing while there is no leader, because the state may not list the latest calls yet.
            unneeded.clear();
            sleep(CHECK_INTERVAL).await;
            continue;
        }
        let needed: BTreeSet<String> = {
            let state = queue.bramble.state();
            state.queue().files().map(str::to_owned).collect()
        };
        let files = &queue.files;
        // Avoid accessing the card if the queue has stayed empty since the last check.
        if files.were_written() || !was_empty || !needed.is_empty() {
            let stored = files.list().await;
            was_empty = stored.is_empty();
            for name in needed.difference(&stored) {
                if let Some(file) = queue.fetch_file(name).await {
                    _ = files.write(name.clone(), file).await;
                }
            }
            let expired = expired(&mut unneeded, &stored - &needed, GRACE_PERIOD);
            unneeded.retain(|name, _| !expired.contains(name));
            files.remove(expired).await;
        }
        sleep(CHECK_INTERVAL).await;
    }
}
