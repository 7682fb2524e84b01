//! How controllers copy the graphs' samples from the leader, so that graphs survive a change of leader.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    FunctionName, NodeId,
    encoding::versioned::Versioned,
    v1::{FunctionSample, NodeSample},
};

/// The path prefix for fetching a [`HistoryCopy`] on the node-to-node port. Append the `until` value from this leader's
/// previous response, or 0 for the first request. The status is 204 if there are no new samples, and 404 if the node is
/// a follower.
pub const HISTORY_PREFIX: &str = "/v1/history/";

/// Run-length encoded samples, oldest first, as pairs of repeat count and sample. `None` marks a gap.
pub type Runs<T> = Vec<(u16, Option<T>)>;

/// The samples for a range of intervals. Every series ends at `until`, but may start later than the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HistoryCopy {
    /// The number of earlier intervals that are omitted because the receiver already has their samples.
    pub after: u64,
    /// The number of sampling intervals recorded so far.
    pub until: u64,
    /// The combined samples of all functions.
    pub overall: Runs<FunctionSample>,
    /// The samples of each function.
    pub functions: BTreeMap<FunctionName, Runs<FunctionSample>>,
    /// The samples of each node.
    pub nodes: BTreeMap<NodeId, Runs<NodeSample>>,
}

impl Versioned for HistoryCopy {
    const NAME: &'static str = "history copy";
    const VERSION: u32 = 1;
}
