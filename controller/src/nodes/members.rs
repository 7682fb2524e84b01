//! Keeps the right nodes as controllers: the leader's loop around `cluster::nodes::autopilot`, one step at a time.
//!
//! A node is told to start a controller before it becomes a member, and told to stop it only after it has left: in
//! between it has to answer. The membership is Raft's own; the state says which nodes run a controller.

use std::{collections::BTreeSet, time::Duration};

use api::NodeId;
use cluster::{
    Action, NodeAction,
    leader::candidates::candidates,
    nodes::{
        NodePhase,
        autopilot::{Membership, MembershipStep, Patience, Progress, step},
    },
};
use raft::MembersError;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::{Controller, http::ApiError};

/// Time between passes without a change.
const LOOK: Duration = Duration::from_millis(250);

/// The same while members change: until all intended voters have a vote, a bramble depends on fewer nodes than it
/// has.
const NEXT_LOOK: Duration = Duration::from_millis(50);

/// How long a departing controller may take to hand its data over.
const LEAVE_PATIENCE: Duration = Duration::from_secs(20);

/// Runs until `stop`: while this controller leads, it takes the next step. Not without a majority: silent nodes may still count as up
/// then, and one of them would be asked to lead.
pub(crate) async fn run(controller: &Controller, stop: &CancellationToken) {
    let (mut patience, mut progress) = Default::default();
    let mut pause = LOOK;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(pause) => {}
        }
        pause = LOOK;
        if !controller.raft.leadership().borrow().is_me {
            (patience, progress) = Default::default();
        } else if controller.is_followed()
            && controller.state().is_founded()
            && pass(controller, &mut patience, &mut progress).await
        {
            pause = NEXT_LOOK;
        }
    }
}

/// Takes one step; returns whether another one is expected soon.
async fn pass(controller: &Controller, patience: &mut Patience, progress: &mut Progress) -> bool {
    let (mut members, mut lagging) = (controller.raft.members(), controller.raft.lagging());
    let (next, learns) = {
        let (state, now) = (controller.state(), controller.clock.now());
        lagging.retain(|id, _| state.node(*id).is_some_and(|node| node.phase == NodePhase::Up));
        // Keeping up with the log is no progress for a learner that only lacks the key.
        for id in progress.look(&lagging, now).difference(&members.caught_up) {
            patience.note_progress(*id, now);
        }
        // A voter may lead next, and needs the key of all secrets for it. The only node that has it may be unplugged
        // at any time.
        members.caught_up.retain(|id| state.keyring().serves(*id));
        let mut memory = controller.sync_server.memory();
        memory.note_voters(&members);
        let candidates = candidates(&state, &memory, &members, patience, now);
        let is_stuck = |id: &NodeId| progress.is_stuck(*id, now) || patience.is_set_aside(*id, now);
        let stuck: BTreeSet<NodeId> = state.nodes().keys().copied().filter(is_stuck).collect();
        for node in stuck.difference(&memory.stuck) {
            warn!(%node, "a controller is not catching up");
        }
        memory.stuck = stuck;
        let lacks = |id: &NodeId| members.learners.contains(id) && !members.caught_up.contains(id);
        (
            step(&candidates, &members, state.controllers_wanted()),
            candidates.iter().any(|node| node.up && lacks(&node.id)),
        )
    };
    if next == MembershipStep::Nothing {
        let_go(controller, &members).await;
        return learns;
    }
    if let MembershipStep::AddLearner(id) = next
        && !controller.state().node(id).is_some_and(|node| node.controller)
    {
        controller
            .sync_server
            .propose(Action::Node(NodeAction::SetController { id, controller: true }))
            .await;
    }
    match controller.raft.take(&next).await {
        Ok(()) => {
            info!(step = ?next, "the controllers change");
            true
        }
        Err(error) => {
            debug!(step = ?next, %error, "the controllers do not change yet");
            false
        }
    }
}

/// Tells nodes that have left the membership to stop their controller.
async fn let_go(controller: &Controller, members: &Membership) {
    let state = controller.state();
    let left =
        |(id, node): &(&NodeId, &std::sync::Arc<cluster::nodes::Node>)| node.controller && !members.has(id);
    let left: Vec<NodeId> = state.nodes().iter().filter(left).map(|(id, _)| *id).collect();
    drop(state);
    for id in left {
        controller
            .sync_server
            .propose(Action::Node(NodeAction::SetController {
                id,
                controller: false,
            }))
            .await;
    }
}

impl Controller {
    /// Ends the controller of a node that is to be removed.
    pub(crate) async fn let_leave(&self, id: NodeId) -> Result<(), ApiError> {
        if id == self.id && self.state().nodes().len() > 1 {
            return Err(ApiError::conflict(
                "this node leads the bramble: exclude it from being a controller first, and remove it when another leads",
            ));
        }
        if id == self.id {
            return Err(ApiError::conflict("this is the only Pi of the bramble"));
        }
        let deadline = Instant::now() + LEAVE_PATIENCE;
        loop {
            let members = self.raft.members();
            let outcome = if members.voters_before.is_some() {
                // The loop above finishes it.
                Err(MembersError::Underway)
            } else if members.voters.contains(&id) {
                let mut voters = members.voters;
                voters.remove(&id);
                self.raft.set_voters(voters).await
            } else if members.learners.contains(&id) {
                self.raft.remove_learner(id).await
            } else {
                return Ok(());
            };
            if let Err(error) = outcome {
                if Instant::now() > deadline {
                    return Err(ApiError::conflict(format!(
                        "it cannot stop being a controller at the moment: {error}"
                    )));
                }
                sleep(LOOK).await;
            }
        }
    }
}
