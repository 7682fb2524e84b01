//! Console runs, which execute a function's script as one interactive process (docs/functions/console.md).
//!
//! The node that hosts the replica manages the run, so the run survives a change of leader. Controllers authorise
//! clients and forward each request as a [`NodeRequest`]. The node sends the leader a [`Report`] every second, and gets
//! a [`Verdict`].

mod outcome;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    FunctionName, Message, Reason, ReplicaId,
    encoding::versioned::Versioned,
    functions::source::DataFile,
    message,
    streams::{Exit, TerminalSize},
};

pub use outcome::{FailureEvent, RunError, RunOutcome};

/// The path on the node-to-node port that takes a [`NodeRequest`].
pub const NODE_PATH: &str = "/v1/runs/request";

/// The path on the leader's node-to-node port that takes a [`Report`].
pub const REPORT_PATH: &str = "/v1/runs/report";

/// The size limit for the body of a client's request.
pub const MAX_REQUEST_BYTES: usize = 64 << 10;

/// The number of series of random numbers that the Python runtime has for checks.
pub const DRAWS: u8 = 4;

/// The limits that an admin sets for console runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunLimits {
    /// How long a run may last, in seconds.
    pub time_limit_s: u32,
}

impl Default for RunLimits {
    fn default() -> Self {
        Self { time_limit_s: 1800 }
    }
}

impl RunLimits {
    /// Checks that the limits are in range.
    ///
    /// # Errors
    /// Returns a message with the allowed range.
    pub fn check(self) -> Result<(), Message> {
        if (1..=86_400).contains(&self.time_limit_s) {
            return Ok(());
        }
        Err(message!(
            "runs.time-limit-invalid",
            "the time limit for console runs must be between 1 second and 24 hours"
        ))
    }
}

/// A request to start a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NewRun {
    /// The size of the program's terminal. If omitted, the program uses pipes instead of a terminal.
    pub terminal: Option<TerminalSize>,
    /// The program's arguments.
    pub args: Vec<String>,
    /// The minimum source code version required. The run always uses the newest version.
    pub version: Option<u64>,
    /// Whether to run a task's model answer in place of its starter. Such a run saves no files.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub answer: bool,
}

/// The settings for a run that performs one of a task's checks. Such a run shows no prompts, uses no real GPIO pins,
/// and saves no files.
///
/// The settings never include the expected output, which only the controller knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRun {
    /// All of the program's input.
    pub input: String,
    /// The assertions to run after the program finishes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertions: Option<Assertions>,
    /// Set if the program is compared with the model answer. It selects one of [`DRAWS`] series of random numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draw: Option<u8>,
    /// The name and text of a file that is replaced for this run only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<(String, String)>,
    /// Files that have other contents for this run only, or are absent (`None`).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Option<DataFile>>,
}

/// Python statements that test a program's variables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assertions {
    /// The statements.
    pub python: String,
    /// A random string that the runtime sends back in an event, to prove that the last statement has finished.
    pub proof: String,
}

/// A run that has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StartedRun {
    /// The run's id.
    pub id: String,
    /// The name of the node that hosts the run.
    pub node: String,
}

/// A run's result, sent as the last frame of the output stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunExit {
    /// The exit code, with an explanation if the run was terminated or its files were not saved.
    #[serde(flatten)]
    pub exit: Exit,
    /// Whether the program was stopped before it finished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// The source code version that contains the files the program wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// Identifies a run and its owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunKey {
    /// The run's id, which consists of the node's id, a dash and a random number.
    pub id: String,
    /// The user who started the run.
    pub user: String,
    /// The function being run.
    pub function: FunctionName,
}

/// A controller's request to the node that hosts a run. In the HTTP body, this value is followed by a line break and
/// any input frames.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRequest {
    /// The run.
    pub key: RunKey,
    /// The requested operation.
    pub operation: Operation,
}

impl Versioned for NodeRequest {
    const NAME: &'static str = "console request";
    const VERSION: u32 = 1;
}

/// An operation on a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Start the program.
    Start {
        /// The replica in which to run the program.
        replica: ReplicaId,
        /// The client's request.
        run: NewRun,
        /// The limits that an admin has set for console runs.
        limits: RunLimits,
        /// The check's settings, if this run is one of a task's checks. A run of the model answer uses only their
        /// replacement.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        check: Option<Box<CheckRun>>,
    },
    /// Upgrade the connection, and send the output.
    Follow {
        /// The number of the first output frame to send.
        from: u64,
    },
    /// Forward input to the program.
    Input {
        /// The request's sequence number, used to detect duplicates.
        sequence: Option<u64>,
    },
    /// Stop the program.
    Stop,
}

/// A node's report to the leader about a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The run.
    pub key: RunKey,
    /// The replica that hosts the run.
    pub replica: ReplicaId,
    /// Whether the run has ended.
    pub ended: bool,
    /// How the run ended. `None` if the run was a task's check, was stopped, or lost its replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<RunOutcome>,
}

impl Versioned for Report {
    const NAME: &'static str = "console report";
    const VERSION: u32 = 1;
}

/// The leader's response to a [`Report`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The reason to stop the run, if any.
    pub stop: Option<Reason>,
}

impl Versioned for Verdict {
    const NAME: &'static str = "console verdict";
    const VERSION: u32 = 1;
}

/// Returns the error for a program that was killed unexpectedly.
pub fn killed() -> Message {
    message!(
        "runs.killed",
        "the program was killed, probably because it ran out of memory"
    )
}

/// Returns the error for a run that cannot be found on its node.
pub fn not_found() -> Message {
    message!(
        "runs.not-found",
        "this run is no longer available, because it ended a while ago or its Pi restarted; run the program again"
    )
}
