//! Withdraws the grants to users and namespaces that do not exist.

use std::time::Duration;

use crate::leader::{Bramble, LeaderTask};

/// The leader's task that withdraws unclaimed grants.
pub(super) struct UnclaimedGrants<'a>(pub(super) &'a Bramble);

impl LeaderTask for UnclaimedGrants<'_> {
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let action = bramble.state().revoking_unclaimed_grants()?;
        if bramble.controllers_are_current() {
            bramble.propose_and_log(action.into()).await;
        }
        None
    }
}
