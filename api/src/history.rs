//! How controllers copy the graphs' samples from the leader, so that graphs survive a change of leader.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    FunctionName, NodeId,
    encoding::versioned::Versioned,
    v1::{FunctionSample, NodeSample},
};

/// The node-port path of a [`HistoryCopy`], followed by the `until` of the previous copy from this leader, or by 0. The
/// response is 204 if nothing is new, and 404 from a follower or an older version.
pub const HISTORY_PREFIX: &str = "/v1/history/";

/// Samples, oldest first, each with the number of times that it occurs in a row. `None` is a gap.
pub type Runs<T> = Vec<(u16, Option<T>)>;

/// The samples for a range of intervals. Every series ends at `until`, but may start later than the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HistoryCopy {
    /// The number of intervals that are omitted because the receiver has them.
    pub after: u64,
    /// The number of intervals so far.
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
