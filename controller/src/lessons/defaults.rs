//! Ends the first day of a class whose clock has gone back.

use std::time::Duration;

use cluster::lessons::defaults::end_first_day;

use crate::leader::{Bramble, LeaderTask};

/// The leader's task that applies [`cluster::lessons::defaults`].
pub(super) struct SafeDefaults<'a>(pub(super) &'a Bramble);

impl LeaderTask for SafeDefaults<'_> {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let action = end_first_day(&bramble.state(), bramble.clock.wall())?;
        if bramble.controllers_are_current() {
            bramble.propose_and_log(action.into()).await;
        }
        None
    }
}
