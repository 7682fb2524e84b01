//! The loop that carries out the decisions about scheduled runs. It also runs on a former leader, which still records the
//! results of its calls.

use std::{collections::BTreeSet, time::Duration};

use cluster::queue::runs::{Pass, Proposal, Turn};
use gateway::Gateway;
use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Queue, runs};

/// The longest and the shortest time between two checks of the schedules. Checks are frequent, because the clock may be
/// changed or a function deployed at any time.
const MAX_PAUSE: Duration = Duration::from_secs(1);
const MIN_PAUSE: Duration = Duration::from_millis(20);

/// Withdraws this controller's claims when it stops, so that no leader waits for its records.
struct Claims<'a>(&'a Gateway);

impl Drop for Claims<'_> {
    fn drop(&mut self) {
        self.0.claim_scheduled(BTreeSet::new());
    }
}

/// Makes scheduled runs while this controller is the leader. After `stop` is cancelled, starts no new runs, and returns
/// once the results of the others are recorded.
pub(super) async fn run(queue: &Queue, stop: &CancellationToken) {
    let _claims = Claims(&queue.gateway);
    let mut tasks = JoinSet::new();
    loop {
        while tasks.try_join_next().is_some() {}
        let is_stopping = stop.is_cancelled();
        let was_idle = tasks.is_empty();
        let pass = decide(queue, is_stopping);
        for call in pass.calls {
            tasks.spawn(runs::make(queue.clone(), call));
        }
        for search in pass.searches {
            tasks.spawn(runs::search(queue.clone(), search));
        }
        let pause = match pass.proposal {
            Some(proposal) => {
                // Finished calls must not cut this pause short.
                if let Err(pause) = commit(queue, proposal).await {
                    sleep(pause).await;
                }
                continue;
            }
            None if is_stopping && was_idle => return,
            None => pass.next.map(|next| next.since(queue.bramble.clock.wall())),
        };
        let due = match pause.filter(|pause| *pause < MAX_PAUSE) {
            Some(pause) => sleep(pause.max(MIN_PAUSE)),
            None => tick::next(MAX_PAUSE),
        };
        tokio::select! {
            () = due => {}
            () = stop.cancelled(), if !is_stopping => {}
            Some(_) = tasks.join_next() => {}
        }
    }
}

fn decide(queue: &Queue, is_stopping: bool) -> Pass {
    let (bramble, state) = (&queue.bramble, queue.bramble.state());
    let mut specs = state.functions().values().map(|function| &function.spec);
    let has_schedules = specs.any(|spec| spec.schedule_annotation().is_some());
    let zone = if has_schedules {
        bramble.clock.zone(&state)
    } else {
        String::new()
    };
    let turn = Turn {
        now: bramble.clock.now(),
        wall: bramble.clock.wall(),
        zone: &zone,
        is_leading: !is_stopping && bramble.is_leader_with_quorum(),
        can_record: has_schedules && bramble.controllers_are_current(),
    };
    let leader = bramble.raft.leadership().borrow().leader;
    if leader.is_some_and(|leader| leader != bramble.id) && !bramble.standstill.is_active() {
        queue.triggers().note_other_leader(turn.now);
    }
    let mut runner = queue.runner.lock();
    let pass = runner.pass(&state, &mut queue.triggers(), turn);
    queue.gateway.claim_scheduled(runner.claims());
    pass
}

/// Commits `proposal`.
///
/// # Errors
/// The time to wait before deciding again.
async fn commit(queue: &Queue, proposal: Proposal) -> Result<(), Duration> {
    match queue.bramble.propose(proposal.action.clone()).await {
        Ok(outcome) => {
            outcome.into_result().map_err(|_| MIN_PAUSE)?;
            queue.runner.lock().confirm(proposal);
            Ok(())
        }
        Err(error) => {
            if queue.bramble.is_leader_with_quorum() {
                warn!(%error, "failed to record scheduled runs");
            }
            Err(MAX_PAUSE)
        }
    }
}
