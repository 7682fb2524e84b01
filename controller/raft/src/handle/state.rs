//! Reads the state of openraft's task.

use openraft::{
    Raft,
    alias::{InstantOf, VoteOf},
    error::Fatal,
};
use tokio::sync::oneshot;

use crate::{
    machine::MachineStore,
    types::{Machine, Types},
};

type TimedVote<C> = (VoteOf<C>, Option<InstantOf<C>>);

/// Returns this member's vote, and when it was last changed or confirmed.
///
/// `Raft::with_raft_state` logs an error if its caller has stopped waiting. That is normal in an election, because a
/// candidate cancels the requests that take too long.
pub(super) async fn last_vote<M: Machine>(
    raft: &Raft<Types<M>, MachineStore<M>>,
) -> Result<TimedVote<Types<M>>, Fatal<Types<M>>> {
    let (sender, receiver) = oneshot::channel();
    raft.external_request(move |state| _ = sender.send((*state.vote_ref(), state.vote_last_modified())))
        .await?;
    // The supervisor reports why Raft has stopped.
    receiver.await.map_err(|_| Fatal::Stopped)
}
