//! Turns agents' sync requests into commands, and responds with the leader's orders for each node.
//!
//! `cluster::leader::sync` makes the decisions, and this module does the waiting. A request is kept open until its
//! node's orders change, for at most [`MAX_WAIT`].

use std::{sync::Arc, time::Duration};

use api::{
    NodeId,
    leader::sync::{BRIEF_WAIT, MAX_WAIT, Orders, SyncRequest, SyncResponse},
};
use cluster::{
    Action, LeaderMemory, NodeAction, PlacementAction, State,
    leader::{sync, too_old},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Bramble;

/// The deadlines of long-polling requests are rounded to a multiple of this period, because the leader wakes at those
/// times anyway to send Raft heartbeats.
const TICK: Duration = Duration::from_millis(125);

/// The replica phase changes that nodes have reported but that are not committed yet. Nodes repeat these changes in
/// every request until the commit.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingPhases(Arc<Mutex<Vec<Action>>>);

impl PendingPhases {
    fn lock(&self) -> MutexGuard<'_, Vec<Action>> {
        self.0.lock()
    }
}

/// Processes an agent's report, and responds when the leader has new orders for that agent.
pub(crate) async fn sync(bramble: &Bramble, from: NodeId, request: SyncRequest) -> SyncResponse {
    let wait = if request.brief { BRIEF_WAIT } else { MAX_WAIT };
    let deadline = tick::round_down(Instant::now() + wait, TICK);
    let mut state = bramble.raft.watch();
    if !bramble.is_leader() {
        return not_leader(bramble);
    }
    let snapshot = state.borrow_and_update().clone();
    // Reject unknown nodes, because a joining node is admitted before it gets a certificate. Only the bramble's founder
    // can sync before it has been admitted.
    if snapshot.node(from).is_none() && from != bramble.id {
        return SyncResponse::NotAdmitted;
    }
    // The leader's own node runs this program, even if it reports the version that it could roll back to.
    if request.facts.is_too_old() && from != bramble.id {
        drop(snapshot);
        return sync_too_old(bramble, from, &request, deadline).await;
    }
    let received = sync::receive(
        &snapshot,
        &mut bramble.memory(),
        from,
        &request,
        bramble.clock.now(),
    );
    let Ok(actions) = received else {
        return SyncResponse::NotAdmitted;
    };
    if bramble.memory().has_new_callers(&request) || LeaderMemory::has_trial_results(&snapshot, &request) {
        bramble.wake.notify_one();
    }
    // Release the state, because applying a command copies it if another `Arc` is still held.
    drop(snapshot);
    for mut action in actions {
        if let Action::Node(NodeAction::AdmitNode { id, controller, .. }) = &mut action {
            *controller = *id == bramble.id;
        }
        if matches!(action, Action::Placement(PlacementAction::ReplicaPhases { .. })) {
            propose_in_background(bramble, action);
        } else {
            bramble.propose_and_log(action).await;
        }
    }
    let mut urgent = bramble.urgent.subscribe();
    loop {
        let snapshot = state.borrow_and_update().clone();
        if snapshot.is_removed(from) {
            return SyncResponse::NotAdmitted;
        }
        if let Some(mut orders) = sync::orders_if_changed(&snapshot, from, &request) {
            complete_orders(bramble, &mut orders, &snapshot, from);
            return SyncResponse::Orders(orders);
        }
        drop(snapshot);
        if bramble.memory().has_new_urgent_replicas(from, &request) {
            break;
        }
        let changed = async {
            tokio::select! {
                changed = state.changed() => changed,
                changed = urgent.changed() => changed,
            }
        };
        match timeout_at(deadline, changed).await {
            Ok(Ok(())) => {}
            // Nothing has changed, or this controller is stopping. Respond with the current orders.
            Ok(Err(_)) | Err(_) => break,
        }
    }
    if !bramble.is_leader() {
        return not_leader(bramble);
    }
    let snapshot = state.borrow().clone();
    let Some(mut orders) = sync::orders_now(&snapshot, from, &request) else {
        return SyncResponse::NotAdmitted;
    };
    complete_orders(bramble, &mut orders, &snapshot, from);
    SyncResponse::Orders(orders)
}

/// Processes the report of a node that is too old, and responds at `deadline`.
async fn sync_too_old(
    bramble: &Bramble,
    from: NodeId,
    request: &SyncRequest,
    deadline: Instant,
) -> SyncResponse {
    let now = bramble.clock.now();
    let actions = too_old::receive(
        &bramble.state(),
        &mut bramble.memory().reports,
        from,
        request,
        now,
    );
    for action in actions {
        bramble.propose_and_log(action).await;
    }
    sleep_until(deadline).await;
    if !bramble.is_leader() {
        return not_leader(bramble);
    }
    let state = bramble.state();
    let orders = too_old::orders(
        &state,
        &bramble.memory(),
        from,
        request,
        bramble.clock.lights(&state),
    );
    orders.map_or(SyncResponse::NotAdmitted, SyncResponse::Orders)
}

/// Proposes reported replica phases in the background, so that the response to the node does not wait for the commit.
/// Does nothing if the same proposal is already pending.
fn propose_in_background(bramble: &Bramble, action: Action) {
    let mut pending = bramble.pending_phases.lock();
    if !pending.contains(&action) {
        pending.push(action.clone());
        let bramble = bramble.clone();
        tokio::spawn(async move {
            bramble
                .closing
                .run_until_cancelled(bramble.propose_and_log(action.clone()))
                .await;
            bramble.pending_phases.lock().retain(|other| *other != action);
        });
    }
}

/// Completes `orders` with data from the leader's memory and system.
fn complete_orders(bramble: &Bramble, orders: &mut Orders, state: &State, to: NodeId) {
    orders.time_zone.get_or_insert_with(|| bramble.clock.own_zone());
    bramble
        .memory()
        .complete(orders, state, to, bramble.clock.lights(state));
}

fn not_leader(bramble: &Bramble) -> SyncResponse {
    let state = bramble.state();
    let leader = bramble.raft.leadership().borrow().leader;
    let leader = leader.and_then(|id| Some((id, state.node(id)?.facts.address)));
    SyncResponse::NotLeader { leader }
}
