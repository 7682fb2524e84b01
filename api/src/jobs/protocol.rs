//! The messages between a job's coordinator and the leader.
//!
//! The leader responds to a [`Start`] with a [`Ticket`], and to each [`Report`] with a [`Grant`]. Every report includes
//! the ticket, so that a new leader can learn about running jobs.

use std::{collections::BTreeSet, fmt, net::IpAddr};

use serde::{Deserialize, Serialize};

use super::{JobFailure, JobProgress, JobSpan};
use crate::{FunctionName, NodeId, ReplicaId, SessionId, encoding::versioned::Versioned};

/// The path on the node-to-node port that accepts a [`Start`].
pub const START_PATH: &str = "/v1/jobs/start";

/// The path on the node-to-node port that accepts a [`Report`].
pub const REPORT_PATH: &str = "/v1/jobs/report";

/// A request to start a job.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// The job's id.
    pub id: String,
    /// The function's name, as the client wrote it. Empty if a function starts a job that calls the same function.
    pub name: String,
    /// The function that sent the request, or `None` if the client is not a function.
    pub caller: Option<FunctionName>,
    /// The replica of that function that sent it, if the node can tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<ReplicaId>,
    /// The request's headers, which identify the user if the client is not a function.
    pub headers: Vec<(String, String)>,
    /// The client's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The maximum number of nodes.
    pub nodes: Option<u32>,
    /// The tag that a web page uses to follow the job.
    pub watch: Option<String>,
}

impl fmt::Debug for Start {
    /// Omits the headers, which hold credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

/// The user or function that started a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Starter {
    /// A user, by name.
    User(String),
    /// A function.
    Function(FunctionName),
}

/// The details of a job that the leader has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The job's id.
    pub id: String,
    /// The function that handles the job's items.
    pub function: FunctionName,
    /// The user or function that started the job.
    pub starter: Starter,
    /// The replica that started the job, if it belongs to `function`. All workers then run its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<ReplicaId>,
    /// The maximum number of nodes.
    pub nodes: Option<u32>,
    /// The tag that a web page uses to follow the job.
    pub watch: Option<String>,
    /// The time limit in seconds.
    pub time_limit_s: u32,
    /// The source code version that runs for every item. Without one, items run what ordinary calls run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<u64>,
    /// Whether the function's errors must be hidden from whoever started the job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hides_errors: bool,
    /// The name of the caller that passed the access check, if the function is protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admitted: Option<String>,
    /// What the job's access relies on. The previous release neither sets nor returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<Basis>,
}

/// The facts that the leader needs to repeat a job's access check while the job runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Basis {
    /// The hash of the token that started the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<SessionId>,
    /// A value that changes with the password of the user who started the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<SessionId>,
    /// Whether the job was started in the portal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_portal: bool,
    /// The client's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// A job's current state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The job.
    pub ticket: Ticket,
    /// The job's progress.
    pub progress: JobProgress,
    /// The nodes in the job's latest [`Grant`], so that a new leader can assign the same nodes.
    pub nodes: BTreeSet<NodeId>,
    /// The index of the first entry of `spans` in the job's full list of spans.
    pub first_span: usize,
    /// The records of item attempts that the leader has not acknowledged yet.
    pub spans: Vec<JobSpan>,
}

/// The leader's assignment of workers to a job. It is valid until the leader sends another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The workers.
    pub workers: Vec<Worker>,
    /// The nodes that are down. Their unfinished items must run again.
    pub down: BTreeSet<NodeId>,
    /// The number of the job's spans that the leader has received.
    pub spans: usize,
    /// The reason to stop the job, if any.
    pub stop: Option<JobFailure>,
}

/// A replica that handles one of a job's items at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Worker {
    /// The replica's node.
    pub node: NodeId,
    /// The replica.
    pub replica: ReplicaId,
}

impl Versioned for Start {
    const NAME: &'static str = "job request";
    const VERSION: u32 = 1;
}

impl Versioned for Ticket {
    const NAME: &'static str = "job ticket";
    const VERSION: u32 = 1;
}

impl Versioned for Report {
    const NAME: &'static str = "job report";
    const VERSION: u32 = 1;
}

impl Versioned for Grant {
    const NAME: &'static str = "job grant";
    const VERSION: u32 = 1;
}
