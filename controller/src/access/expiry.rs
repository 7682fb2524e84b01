//! Removes expired sessions from the state.

use std::time::Duration;

use crate::leader::{Bramble, LeaderTask};

/// The leader's task that closes expired sessions.
pub(super) struct SessionExpiry<'a>(pub(super) &'a Bramble);

impl LeaderTask for SessionExpiry<'_> {
    const INTERVAL: Duration = Duration::from_secs(60);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let action = {
            let (state, clock) = (bramble.state(), bramble.clock);
            bramble
                .memory()
                .sessions
                .close_expired(&state, clock.now(), clock.wall())?
        };
        bramble.propose_and_log(action.into()).await;
        None
    }
}
