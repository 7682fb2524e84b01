//! The leader's main loop. It compares the desired state with the actual state and proposes the difference.
//!
//! The loop is level-triggered. It is woken by state changes, the sync server and a timer, and every pass covers the whole state.
//! `cluster::LeaderMemory::pass` makes the decisions.

use std::{sync::Arc, time::Duration};

use cluster::migrate;
use futures_util::{StreamExt, stream};
use raft::Leadership;
use tick::Pace;
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::Bramble;

/// The interval between passes while the state does not change. These passes detect silent nodes.
const TICK: Duration = Duration::from_millis(250);

/// The maximum number of consecutive plans without a pause. Each plan should bring the actual state closer to the
/// desired state. The limit stops a planner that never converges from filling the log.
const MAX_CONSECUTIVE_PLANS: u32 = 16;

/// The number of actions that are proposed together, so that they share a write to the cards.
const CONCURRENT_PROPOSALS: usize = 64;

/// Passes may take the time divided by this number. Fewer passes also mean fewer writes to the cards.
const TIME_DIVISOR: u32 = 8;

/// Reconciles until `stop` is cancelled, then checkpoints the invocation counts.
pub(crate) async fn run(bramble: &Bramble, stop: &CancellationToken) {
    let mut state = bramble.raft.watch();
    let mut leadership = bramble.raft.leadership();
    let mut tick = tick::every(TICK);
    let mut led_in_term = None;
    let mut plans = 0;
    let mut pace = Pace::one_in(TIME_DIVISOR);
    loop {
        pace.rest().await;
        tokio::select! {
            () = stop.cancelled() => break,
            _ = tick.tick() => plans = 0,
            changed = state.changed(), if plans < MAX_CONSECUTIVE_PLANS => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = bramble.wake.notified() => {}
        }
        let term = leading_term(&leadership);
        if term != led_in_term {
            if term.is_some() {
                info!(term, "became the leader");
                bramble.reset_memory();
            }
            led_in_term = term;
        }
        if term.is_some() && !bramble.standstill.is_active() {
            plans += 1;
            pass(bramble, &mut state, &mut pace).await;
            convert(bramble).await;
        }
    }
    if leading_term(&leadership).is_some() {
        let checkpoint = bramble.memory().totals.checkpoint(&bramble.state());
        if let Some(checkpoint) = checkpoint {
            bramble.propose_and_log(checkpoint).await;
        }
    }
}

fn leading_term(leadership: &watch::Receiver<Leadership>) -> Option<u64> {
    let leadership = leadership.borrow();
    leadership.is_me.then_some(leadership.term)
}

/// Runs one pass over the whole state, and proposes the resulting actions.
async fn pass(bramble: &Bramble, state: &mut watch::Receiver<Arc<cluster::State>>, pace: &mut Pace) {
    let started = Instant::now();
    // Release the state before proposing, because applying a command copies it if another `Arc` is still held.
    let actions = {
        let state = state.borrow_and_update().clone();
        bramble.memory().pass(&state, bramble.id, bramble.clock.now())
    };
    pace.record(started);
    if bramble.memory().has_urgent() {
        bramble.urgent.send_replace(());
    }
    let proposals = stream::iter(actions);
    proposals
        .for_each_concurrent(CONCURRENT_PROPOSALS, |action| bramble.propose_and_log(action))
        .await;
}

/// Proposes the [`migrate::conversions`] that are due, at a moment when no user's change is in progress.
async fn convert(bramble: &Bramble) {
    if migrate::conversions(&bramble.state()).is_empty() {
        return;
    }
    // A change that cannot be committed must not hold up the next pass.
    let Ok(_exclusive) = tokio::time::timeout(TICK * 8, bramble.user_changes.write()).await else {
        return;
    };
    let actions = migrate::conversions(&bramble.state());
    for action in actions {
        bramble.propose_and_log(action).await;
    }
}
