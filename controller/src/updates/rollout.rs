//! Carries out the leader's steps of a rolling update.

use std::time::Duration;

use cluster::{
    Action, UpdateAction,
    nodes::autopilot::MembershipStep,
    updates::{self, UpdateStep},
};
use tracing::{debug, info};

use crate::leader::{Bramble, LeaderTask};

/// Takes the next step of the current update in each pass.
#[derive(Debug)]
pub(super) struct Rollout<'a>(pub(super) &'a Bramble);

impl LeaderTask for Rollout<'_> {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let next = {
            let (state, members) = (bramble.state(), bramble.raft.members());
            let now = bramble.clock.now();
            updates::step(&state, &bramble.memory().reports, &members, now)
        };
        match next {
            UpdateStep::Propose(change) => {
                bramble
                    .propose_and_log(Action::Update(UpdateAction::ChangeUpdate { change }))
                    .await
            }
            UpdateStep::Reboot(order) => bramble.propose_and_log(*order).await,
            UpdateStep::HandOver(heir) => {
                let step = MembershipStep::TransferLeadership(heir);
                match bramble.raft.apply_step(&step).await {
                    Ok(()) => info!(%heir, "transferring leadership before updating this node"),
                    Err(error) => debug!(%error, "cannot transfer leadership yet"),
                }
            }
            UpdateStep::Wait(_) | UpdateStep::Nothing => {}
        }
        None
    }
}
