//! The replicated state that all controllers agree on and store on their cards.
//!
//! ```text
//!            propose ┐                                     ┌► watch
//!   handle ──────────┤ openraft ─► log ─► disk             │
//!            handle  ┘     │  └──► machine: apply ─► state ┴► snapshots ─► disk
//!     (other members)      └─► network ─► Peers
//! ```
//!
//! - [`log`]: entries and vote on the disk, one sync per batch
//! - [`machine`]: applying committed commands, publishing the state, snapshots
//! - [`network`]: the calls between members, over any implementation of [`Peers`]
//! - `adapter`: sends openraft's RPCs as such calls
//! - [`RaftHandle`]: `propose` and `watch`
//! - `election`: stops slow cards from prolonging an election
//! - `succession`: the state that a damaged or abandoned log passes on to its successor
//! - `recovery`: a new store with one voter, after permanent loss of quorum
//!
//! The crate is generic over the [`Machine`], and [`Raft`] uses `cluster::State`. An idle member writes nothing.

mod adapter;
mod election;
mod handle;
pub mod log;
pub mod machine;
pub mod network;
mod recovery;
mod succession;
mod types;

pub use handle::{
    CallError, InitializeError, Leadership, MembersError, OpenError, ProposeError, RaftConfig, RaftHandle,
    Survey, Timings,
};
pub use network::{BoxFuture, Peers, call};
pub use recovery::recover_as_sole_voter;
pub use succession::{StoreCondition, create_successor, has_other_voters};
pub use types::{ApplyResult, Enveloped, Machine, Member, MemberId, Types};

/// The Raft handle for the bramble's replicated `cluster::State`.
pub type Raft = RaftHandle<cluster::State>;

impl Machine for cluster::State {
    type Command = cluster::Command;
    type Outcome = cluster::Outcome;

    fn takes_space(command: &cluster::Command) -> bool {
        command.action.takes_space()
    }

    fn erases(command: &cluster::Command) -> bool {
        matches!(&command.action, cluster::Action::Lesson(action) if action.erases())
    }

    fn apply(&mut self, command: cluster::Command) -> cluster::Outcome {
        Self::apply(self, command)
    }
}
