//! A discrete-event simulation of one bramble. The controller's disk loses power, nodes crash and return, users make
//! random changes, and the network delays, drops, duplicates and reorders messages.
//!
//! ```text
//!            users ─┐              ┌─ SimDisk: loses unsynced data
//!   agents ⇄ network ⇄ controller ─┤
//!     │      (lossy)               └─ cluster: State, plan, liveness, sync
//!     └─ FakeEngine: containers survive an agent crash, but not a power cut
//! ```
//!
//! Only the environment is simulated. The real code makes the decisions: `cluster`, `agent::Replicas` and the log of
//! `raft`. A seed determines the whole run, so failures are reproducible.
//!
//! A busy phase with faults is followed by a quiet phase, in which the bramble must converge. The invariants are:
//!
//! - Acknowledged commands survive every controller crash, and replaying the log gives the same state.
//! - No replica is placed on an ineligible node, and no node accepts outdated orders.
//! - No accepted queued call is lost, or runs twice concurrently under one leader.
//! - In the end, every function has its replicas ready or reports why not, and nothing else runs.
//! - In the end, no node is over capacity, all routes lead to running replicas, and invocations are counted once.
//! - Replica counts settle under constant load, and a settled bramble writes nothing.
//!
//! Founding a bramble is simulated separately, in [`founding`].
//!
//! Multiple controllers, snapshots and the request files of queued calls are covered by the whole-node simulation in
//! `examples/soak`, which is about twenty times slower.

mod bramble;
mod checks;
mod controller;
pub mod founding;
mod node;
mod world;

use std::fmt;

/// The parameters of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The seed that determines the whole run.
    pub seed: u64,
    /// The number of Pis.
    pub nodes: u16,
    /// The number of functions that users work with.
    pub functions: u16,
    /// The duration of user activity and faults, in milliseconds.
    pub busy_ms: u64,
    /// An injected bug that the simulation must detect.
    pub bug: Option<Bug>,
}

impl Scenario {
    /// Returns a classroom-sized scenario with one minute of activity.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            nodes: 5,
            functions: 6,
            busy_ms: 60_000,
            bug: None,
        }
    }

    /// Injects a bug.
    #[must_use]
    pub fn with(self, bug: Bug) -> Self {
        Self {
            bug: Some(bug),
            ..self
        }
    }
}

/// A deliberate bug, used to test the simulation's checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The disk reports syncs as successful without performing them.
    SkippedSync,
    /// Replica placement plans are applied even if their preconditions no longer hold.
    StaleAssign,
    /// A queued call is recorded as done when it starts.
    SettledEarly,
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The scenario's seed.
    pub seed: u64,
    /// The time of the violation, in milliseconds since the start.
    pub at_ms: u64,
    /// A description of the violation.
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, at_ms, message } = self;
        write!(f, "seed {seed}, after {at_ms} ms: {message}")
    }
}

/// The statistics of a run without violations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Commands that were applied.
    pub commands: u64,
    /// The number of replica placement plans that were rejected as outdated.
    pub stale: u64,
    /// The peak number of unused sandboxes on one node.
    pub sandboxes: u64,
    /// The number of controller crashes.
    pub controller_crashes: u64,
    /// The number of agent crashes and node power cuts.
    pub node_crashes: u64,
    /// Messages that were lost.
    pub lost_messages: u64,
    /// Invocations that completed.
    pub invocations: u64,
    /// How often the autoscaler changed a replica count.
    pub scaled: u64,
    /// Calls that were queued.
    pub queued: u64,
    /// Queued calls that ran more than once because the leader crashed.
    pub repeated: u64,
    /// The number of queued calls that failed permanently.
    pub dead_letters: u64,
    /// How long the bramble took to settle once the faults were over, in milliseconds.
    pub settled_after_ms: u64,
    /// The final state, encoded as on disk.
    pub state: Vec<u8>,
}

/// Simulates one bramble.
///
/// # Errors
/// The first [`Violation`].
pub fn run(scenario: &Scenario) -> Result<Summary, Violation> {
    bramble::Bramble::new(*scenario).run()
}
