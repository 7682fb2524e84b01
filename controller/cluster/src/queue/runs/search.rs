//! Concludes from the nodes' reports whether a lost attempt is still going.

use api::{
    NodeId,
    nodes::facts::EngineKind,
    queue::runs::{Progress, ProgressReport},
};

use super::{Call, Run};
use crate::{nodes::NodePhase, state::State};

/// A question to the nodes about an attempt whose caller no longer waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The attempt.
    pub call: Call,
    /// The nodes to ask.
    pub nodes: Vec<NodeId>,
}

impl Search {
    /// Includes every node that has been up since the attempt began, because replicas move.
    pub(super) fn new(state: &State, call: Call, run: &Run) -> Self {
        let nodes = state.nodes().iter();
        let nodes = nodes.filter(|(id, node)| node.phase != NodePhase::Down || !run.down.contains(*id));
        Self {
            call,
            nodes: nodes.map(|(id, _)| *id).collect(),
        }
    }
}

/// A node's reaction to a [`Search`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The node's report.
    Report(ProgressReport),
    /// The machine refused the connection, so Bramble is not running there.
    Stopped,
    /// The node did not respond, or did not understand the question.
    Missing,
}

/// What has become of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// It is going, or the controller that started it is going to record it.
    Going,
    /// It is not going anywhere. This holds the end of its log, if a node has that.
    Ended(String),
    /// A node that may have it cannot tell.
    Unsure,
}

impl Finding {
    /// Combines the replies to a search by the node `me`.
    pub fn of(state: &State, me: NodeId, replies: impl IntoIterator<Item = (NodeId, Reply)>) -> Self {
        let (mut has_ended, mut is_unsure, mut log) = (false, false, String::new());
        for (id, reply) in replies {
            match reply {
                Reply::Report(report) => {
                    if report.progress == Progress::Going || report.is_claimed && id != me {
                        return Self::Going;
                    }
                    has_ended |= report.progress == Progress::Ended;
                    is_unsure |= report.progress == Progress::Unsure;
                    log.push_str(&report.log);
                }
                // Containers outlive their node, but child processes do not.
                Reply::Stopped => {
                    is_unsure |= state
                        .node(id)
                        .is_some_and(|node| node.facts.engine == EngineKind::Docker);
                }
                Reply::Missing => is_unsure = true,
            }
        }
        if has_ended || !is_unsure {
            Self::Ended(log)
        } else {
            Self::Unsure
        }
    }
}
