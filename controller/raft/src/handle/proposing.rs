//! Proposes commands and waits for their outcome.

use std::{sync::Arc, time::Duration};

use api::NodeId;
use openraft::error::{ClientWriteError, RaftError};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Leadership, ProposeError, RaftHandle};
use crate::{
    network::{Peer, ProposeRequest, ProposeResponse, RequestError, call},
    types::{Enveloped, Machine},
};

/// How long a proposer waits for a leader. This allows for several elections, but is short enough for interactive use.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a proposer waits for a majority to store its command. The limit is long, because an SD card may stall for
/// seconds.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit for forwarding a command to the leader. It covers the leader's [`CONFIRM_TIMEOUT`] plus network
/// delay.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(11);

/// How long to wait for a response from a leader that has been replaced. A leader that was cut off never responds, and
/// a proposer should not wait [`FORWARD_TIMEOUT`] for it.
const REPLACED_LEADER_GRACE: Duration = Duration::from_millis(500);

/// The result of one attempt to submit a command to the leader.
pub(super) enum Attempt<M: Machine> {
    /// Applied by the leader, as entry `index`.
    Applied { index: u64, outcome: M::Outcome },
    /// The command was definitely not accepted, because the controller that it was sent to is not the leader.
    NotAccepted { leader: Option<NodeId> },
}

impl<M: Machine> RaftHandle<M> {
    /// Proposes `command` and waits until this controller has applied it. If there is no leader, waits briefly for one.
    /// A command is resent only if it was definitely not accepted.
    ///
    /// # Errors
    /// [`ProposeError`]. Some variants mean that the command may still have been applied.
    pub async fn propose(&self, command: M::Command) -> Result<M::Outcome, ProposeError> {
        if M::takes_space(&command) && !self.inner.log.has_space() {
            return Err(ProposeError::Full);
        }
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let mut leadership = self.leadership();
            let seen = timeout_at(deadline, leadership.wait_for(|now| now.leader.is_some())).await;
            // Copy the value immediately, because the borrow from `wait_for` must not be held while waiting.
            let leader = seen.ok().and_then(|now| now.ok()?.leader);
            let Some(leader) = leader else {
                return Err(self.fatal().unwrap_or(ProposeError::NoLeader));
            };
            let is_local = leader == self.inner.id;
            let attempt = if is_local {
                self.write(command.clone()).await
            } else {
                self.forward(leader, &command).await
            };
            match attempt? {
                Attempt::Applied { outcome, .. } if is_local => return Ok(outcome),
                Attempt::Applied { index, outcome } => {
                    self.wait_until_applied(index).await?;
                    return Ok(outcome);
                }
                Attempt::NotAccepted { .. } if Instant::now() >= deadline => {
                    return Err(ProposeError::NoLeader);
                }
                // The leadership is changing. The next heartbeat will identify the new leader.
                Attempt::NotAccepted { .. } => sleep(self.inner.timings.heartbeat / 2).await,
            }
        }
    }

    /// Appends `command` to the log. This succeeds only on the leader.
    pub(super) async fn write(&self, command: M::Command) -> Result<Attempt<M>, ProposeError> {
        let write = self.inner.raft.client_write(Enveloped(command));
        let Ok(written) = timeout(CONFIRM_TIMEOUT, write).await else {
            return Err(ProposeError::Unconfirmed);
        };
        match written {
            Ok(written) => {
                let outcome = written.data.0.expect("a command has an outcome");
                Ok(Attempt::Applied {
                    index: written.log_id.index,
                    outcome,
                })
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                Ok(Attempt::NotAccepted { leader: to.leader_id })
            }
            // The other API errors concern membership changes and conditional writes, so they are not expected here.
            Err(RaftError::APIError(_)) => Err(ProposeError::Unconfirmed),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Fatal {
                reason: fatal.to_string(),
            }),
        }
    }

    /// Sends `command` to `leader`.
    async fn forward(&self, leader: NodeId, command: &M::Command) -> Result<Attempt<M>, ProposeError> {
        let peer = Peer::new(Arc::clone(&self.inner.peers), leader);
        let request = ProposeRequest::<M>(Enveloped(command.clone()));
        let started = Instant::now();
        let response: Result<ProposeResponse<M>, RequestError> = tokio::select! {
            response = peer.request(call::PROPOSE, &request, FORWARD_TIMEOUT) => response,
            () = self.wait_until_replaced(leader) => Err(RequestError::TimedOut { peer: leader, patience: started.elapsed() }),
        };
        let response = match response {
            // The command was not delivered, probably because the leader has just died, so it is safe to retry.
            Err(error) if error.was_not_delivered() => return Ok(Attempt::NotAccepted { leader: None }),
            response => response.map_err(|source| ProposeError::Unreachable { leader, source })?,
        };
        match response {
            ProposeResponse::Applied { index, outcome } => Ok(Attempt::Applied { index, outcome }),
            ProposeResponse::NotLeader { leader } => Ok(Attempt::NotAccepted { leader }),
            ProposeResponse::Unconfirmed => Err(ProposeError::Unconfirmed),
        }
    }

    /// Returns shortly after a member other than `leader` has taken over.
    async fn wait_until_replaced(&self, leader: NodeId) {
        let mut leadership = self.leadership();
        let has_new_leader = |now: &Leadership| now.leader.is_some_and(|now| now != leader);
        // An error means that this controller is shutting down, so no new leader will be reported.
        _ = leadership.wait_for(has_new_leader).await;
        sleep(REPLACED_LEADER_GRACE).await;
    }

    /// Waits until entry `index` is applied here.
    async fn wait_until_applied(&self, index: u64) -> Result<(), ProposeError> {
        let wait = self.inner.raft.wait(Some(CONFIRM_TIMEOUT));
        let applied = wait
            .applied_index_at_least(Some(index), "a forwarded command")
            .await;
        applied.map_err(|_| self.fatal().unwrap_or(ProposeError::Unconfirmed))?;
        Ok(())
    }

    /// Returns the error if this controller has stopped, or `None` while it is running.
    fn fatal(&self) -> Option<ProposeError> {
        let reason = self.inner.status.stopped.borrow().clone()?;
        Some(ProposeError::Fatal { reason })
    }
}
