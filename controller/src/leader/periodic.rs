//! Runs periodic work on the leader, so that each task only has to implement a single pass.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Bramble;

/// Work that is repeated while this controller is the leader and has a majority.
pub(crate) trait LeaderTask {
    /// The usual interval between passes.
    const INTERVAL: Duration;

    /// Runs one pass. Returns the delay before the next pass, or `None` to use [`Self::INTERVAL`].
    fn pass(&mut self) -> impl Future<Output = Option<Duration>> + Send;

    /// Discards state that is only valid during one term as leader. Called instead of `pass` while this controller is
    /// not the leader.
    fn reset(&mut self) {}
}

/// Runs `task` until `stop` is cancelled, without interrupting a pass.
///
/// A leader without a majority skips its passes. Its view may be stale, so it could hand the leadership to a node that is down, or repeat
/// work that its successor is doing.
pub(crate) async fn run_while_leading<T: LeaderTask>(
    bramble: &Bramble,
    stop: &CancellationToken,
    mut task: T,
) {
    let mut pause = None;
    loop {
        let due = pause.take().map_or_else(|| tick::next(T::INTERVAL), sleep);
        if stop.run_until_cancelled(due).await.is_none() {
            return;
        }
        if !bramble.is_leader() {
            task.reset();
        } else if bramble.is_leader_with_quorum() {
            pause = task.pass().await;
        }
    }
}
