//! Handles other brambles in sight with the same join key: ours dissolves into one of them, or users decide.
//!
//! The node (`cli`) discovers them and verifies that they are what they claim to be; `cluster::nodes::bootstrap::meet`
//! decides what follows. Brambles that need a user's decision are in the leader's memory: every new leader discovers
//! them anew.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::{join::BrambleId, v1};
use cluster::NodeAction;

use crate::{Controller, http::ApiError};

/// The brambles that need a user's decision. Clones share everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meetings(Arc<Mutex<Vec<v1::Meeting>>>);

impl Meetings {
    fn lock(&self) -> MutexGuard<'_, Vec<v1::Meeting>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All of them.
    pub(crate) fn list(&self) -> Vec<v1::Meeting> {
        self.lock().clone()
    }
}

impl Controller {
    /// Sets the brambles that need a user's decision: they are in sight, have proved the join key, and users have
    /// modified them, as they have ours. Replaces the earlier list.
    pub fn meets(&self, others: Vec<v1::Meeting>) {
        *self.meetings.lock() = others;
    }

    /// Dissolves this bramble into `into`, if no user has modified it.
    ///
    /// # Errors
    /// A message, if a user has modified it, or no majority of controllers confirms at the moment.
    pub async fn dissolve(&self, into: BrambleId) -> Result<(), String> {
        let command = self.command(NodeAction::Dissolve { into, give_up: false });
        let outcome = self
            .raft
            .propose(command)
            .await
            .map_err(|error| error.to_string())?;
        outcome.into_result().map_err(|refusal| refusal.to_string())?;
        Ok(())
    }

    /// Dissolves this bramble into `into`, with all that it holds, at the request of `user`.
    pub(crate) async fn give_up(&self, user: &str, into: BrambleId) -> Result<(), ApiError> {
        if !self.meetings.list().iter().any(|meeting| meeting.bramble == into) {
            return Err(ApiError::conflict(
                "no such bramble was found: it has to be powered on, on the same network, and have the same join key",
            ));
        }
        self.change(user, NodeAction::Dissolve { into, give_up: true })
            .await?;
        Ok(())
    }
}
