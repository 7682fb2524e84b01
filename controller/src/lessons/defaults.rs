//! Applies the safe defaults to classes that an earlier release created, or whose clock has gone back.

use std::time::Duration;

use cluster::lessons::defaults::{end_first_day, make_private};

use crate::leader::{Bramble, LeaderTask};

/// The leader's task that applies [`cluster::lessons::defaults`].
pub(super) struct SafeDefaults<'a>(pub(super) &'a Bramble);

impl LeaderTask for SafeDefaults<'_> {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let state = bramble.state();
        let private = make_private(&state);
        let action = private.or_else(|| {
            end_first_day(&state, bramble.clock.wall()).filter(|_| bramble.controllers_are_current())
        })?;
        drop(state);
        bramble.propose_and_log(action.into()).await;
        None
    }
}
