//! The settings of scheduled runs, and the messages with which a leader asks a node what has become of one.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    ids::{FunctionName, ReplicaId},
    units::Timestamp,
};

/// The annotation that lets a run start while earlier ones are still going: `true` or `false`.
pub const OVERLAP: &str = "bramble.overlapping-runs";

/// The time limit of a run, unless the function has its own.
pub const DEFAULT_LIMIT: Duration = Duration::from_secs(300);

/// The time beyond its limit that a run is given to load, and its watchdog to stop it and report that.
pub const LIMIT_GRACE: Duration = Duration::from_secs(15);

/// The most that is stored of a run's output.
pub const MAX_OUTPUT_BYTES: usize = 2048;

/// The path on the node-to-node port at which a node responds to a [`ProgressRequest`] with a [`ProgressReport`].
pub const PROGRESS_PATH: &str = "/v1/scheduled-run";

/// Returns the value of `X-Function-Run` for the attempt `key`, with which the lines of its log are tagged.
pub fn log_tag(key: u32) -> String {
    format!("{key:08x}")
}

/// Asks a node about one attempt at a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressRequest {
    /// The function.
    pub function: FunctionName,
    /// When the function was first deployed, which tells it from its namesakes.
    pub created: Timestamp,
    /// Identifies the attempt.
    pub key: u32,
    /// The function's replicas on the node.
    pub replicas: BTreeSet<ReplicaId>,
    /// Whether they have Bramble's watchdog. Any other server might take a health check for a call.
    pub has_watchdog: bool,
    /// Whether they run source code, whose runtimes always mark the end of a run's log.
    pub has_source: bool,
}

impl Versioned for ProgressRequest {
    const NAME: &'static str = "request for a scheduled run's progress";
    const VERSION: u32 = 1;
}

/// What a node knows about an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProgressReport {
    /// The attempt's progress on this node's replicas.
    pub progress: Progress,
    /// Whether this node's controller has started the attempt, and is going to record its result.
    pub is_claimed: bool,
    /// The end of the attempt's log, with secrets masked. Empty while it may be going.
    pub log: String,
}

impl Versioned for ProgressReport {
    const NAME: &'static str = "progress of a scheduled run";
    const VERSION: u32 = 1;
}

/// The progress of an attempt on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// The node cannot rule out that the attempt is going there.
    #[default]
    Unsure,
    /// The attempt is not going there, but may be on another node.
    Absent,
    /// The attempt is going there, or is presumed to be.
    Going,
    /// The attempt ran there, and has ended.
    Ended,
}
