//! Forgets the access rules of removed functions when they expire.

use std::time::Duration;

use cluster::{protection::Expiry, state::versions::Release};

use crate::leader::{Bramble, LeaderTask};

/// The leader's task that forgets expired rules.
pub(super) struct RuleExpiry<'a> {
    bramble: &'a Bramble,
    expiry: Expiry,
}

impl<'a> RuleExpiry<'a> {
    pub(super) fn new(bramble: &'a Bramble) -> Self {
        Self {
            bramble,
            expiry: Expiry::default(),
        }
    }
}

impl LeaderTask for RuleExpiry<'_> {
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.bramble;
        let action = self.expiry.next(&bramble.state(), bramble.clock.now())?;
        if bramble.all_controllers_have(Release::V0_9) {
            bramble.propose_and_log(action.into()).await;
        }
        None
    }

    fn reset(&mut self) {
        self.expiry = Expiry::default();
    }
}
