//! Applies the steps of `cluster::nodes::autopilot`, which chooses the nodes that run controllers.
//!
//! A Raft member must be able to respond. A node therefore starts its controller before becoming a member, and stops
//! the controller only after leaving. Raft stores the membership, and the state records which nodes run a controller.

use std::{collections::BTreeSet, time::Duration};

use api::{NodeId, message};
use cluster::{
    Action, NodeAction,
    leader::candidates::candidates,
    nodes::autopilot::{EligibilityTimers, Membership, MembershipStep, Progress, step},
};
use raft::MembersError;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use crate::{
    http::ApiError,
    leader::{Bramble, LeaderTask},
};

/// The interval between passes while the membership is stable.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The interval between passes while the membership is changing. It is short, because the bramble tolerates fewer
/// failures until all new controllers have become voters.
const INTERVAL_WHILE_CHANGING: Duration = Duration::from_millis(50);

/// How long a departing controller may take to hand its data over.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Changes the membership by one step per pass.
#[derive(Debug)]
pub(super) struct Autopilot<'a> {
    bramble: &'a Bramble,
    timers: EligibilityTimers,
    progress: Progress,
}

impl<'a> Autopilot<'a> {
    pub(super) fn new(bramble: &'a Bramble) -> Self {
        Self {
            bramble,
            timers: EligibilityTimers::default(),
            progress: Progress::default(),
        }
    }
}

impl LeaderTask for Autopilot<'_> {
    const INTERVAL: Duration = CHECK_INTERVAL;

    async fn pass(&mut self) -> Option<Duration> {
        let is_changing = self.bramble.state().is_founded()
            && take_step(self.bramble, &mut self.timers, &mut self.progress).await;
        is_changing.then_some(INTERVAL_WHILE_CHANGING)
    }

    fn reset(&mut self) {
        *self = Self::new(self.bramble);
    }
}

/// Makes one membership change, and returns whether another is expected soon.
async fn take_step(bramble: &Bramble, timers: &mut EligibilityTimers, progress: &mut Progress) -> bool {
    let (mut members, mut lagging) = (bramble.raft.members(), bramble.raft.lagging());
    let (next, has_lagging_learner) = {
        let (state, now) = (bramble.state(), bramble.clock.now());
        lagging.retain(|id, _| state.is_up(*id));
        // Do not record progress for a learner that has caught up with the log and is only waiting for the encryption
        // key.
        for id in progress.update(&lagging, now).difference(&members.caught_up) {
            timers.note_progress(*id, now);
        }
        // Promote only learners that have the encryption key. A voter may become the next leader, and the only other
        // node with the key could be unplugged at any time.
        members.caught_up.retain(|id| state.keyring().serves(*id));
        let mut memory = bramble.memory();
        memory.note_voters(&members);
        let candidates = candidates(&state, &memory, &members, timers, now);
        let is_stuck = |id: &NodeId| progress.is_stuck(*id, now) || timers.is_set_aside(*id, now);
        let stuck: BTreeSet<NodeId> = state.nodes().keys().copied().filter(is_stuck).collect();
        for node in stuck.difference(&memory.stuck) {
            warn!(%node, "a controller is not catching up");
        }
        memory.stuck = stuck;
        let is_catching_up = |id: &NodeId| members.learners.contains(id) && !members.caught_up.contains(id);
        (
            step(&candidates, &members, state.controllers_wanted()),
            candidates.iter().any(|node| node.up && is_catching_up(&node.id)),
        )
    };
    if next == MembershipStep::Nothing {
        stop_former_controllers(bramble, &members).await;
        return has_lagging_learner;
    }
    if let MembershipStep::AddLearner(id) = next
        && !bramble.state().node(id).is_some_and(|node| node.controller)
    {
        bramble
            .propose_and_log(Action::Node(NodeAction::SetController { id, controller: true }))
            .await;
    }
    match bramble.raft.apply_step(&next).await {
        Ok(()) => {
            info!(step = ?next, "changed the controller membership");
            true
        }
        Err(error) => {
            debug!(step = ?next, %error, "cannot change the controller membership yet");
            false
        }
    }
}

/// Stops the controllers of nodes that have left the membership.
async fn stop_former_controllers(bramble: &Bramble, members: &Membership) {
    let state = bramble.state();
    let former =
        |(id, node): &(&NodeId, &std::sync::Arc<cluster::nodes::Node>)| node.controller && !members.has(id);
    let former: Vec<NodeId> = state.nodes().iter().filter(former).map(|(id, _)| *id).collect();
    drop(state);
    for id in former {
        bramble
            .propose_and_log(Action::Node(NodeAction::SetController {
                id,
                controller: false,
            }))
            .await;
    }
}

/// Removes a node from the Raft membership before the node is removed from the bramble.
pub(crate) async fn remove_controller(bramble: &Bramble, id: NodeId) -> Result<(), ApiError> {
    if id == bramble.id && bramble.state().nodes().len() > 1 {
        return Err(ApiError::conflict(message!(
            "nodes.cannot-remove-leader",
            "this node is the leader; exclude it from being a controller, and remove it once another node has \
             taken over"
        )));
    }
    if id == bramble.id {
        return Err(ApiError::conflict(message!(
            "nodes.cannot-remove-last",
            "this is the only Pi in the bramble"
        )));
    }
    let deadline = Instant::now() + LEAVE_TIMEOUT;
    loop {
        let members = bramble.raft.members();
        let outcome = if members.voters_before.is_some() {
            // The autopilot completes the change.
            Err(MembersError::InProgress)
        } else if members.voters.contains(&id) {
            let mut voters = members.voters;
            voters.remove(&id);
            bramble.raft.set_voters(voters).await
        } else if members.learners.contains(&id) {
            bramble.raft.remove_learner(id).await
        } else {
            return Ok(());
        };
        if let Err(error) = outcome {
            if Instant::now() > deadline {
                return Err(ApiError::conflict(message!(
                    "nodes.still-controller",
                    "this node must remain a controller for now: {error}",
                    error
                )));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
