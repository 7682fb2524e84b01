//! Detects controllers that lag behind and make no progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    NodeId, message,
    nodes::sensors::{Severity, Warning},
    problems::ProblemKind,
};

use crate::time::Moment;

/// A controller that makes no progress for this long is reported. A card that is merely slow stalls for only a few
/// seconds.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// A controller's replication position. Any change is progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The index of the last log entry that the controller is known to have.
    pub entry: Option<u64>,
    /// The number of distinct chunks that the controller has received. Snapshots and large log entries are sent in
    /// chunks.
    pub chunks: u64,
}

/// The leader's record of lagging controllers: each one's position, and when it last changed.
#[derive(Clone, Debug, Default)]
pub struct Progress(BTreeMap<NodeId, (Position, Moment)>);

impl Progress {
    /// Records the positions of the lagging controllers that are up. Returns those that have made progress since the
    /// last call.
    pub fn update(&mut self, lagging: &BTreeMap<NodeId, Position>, now: Moment) -> BTreeSet<NodeId> {
        self.0.retain(|id, _| lagging.contains_key(id));
        let mut advanced = BTreeSet::new();
        for (id, position) in lagging {
            let known = self.0.entry(*id).or_insert((*position, now));
            if known.0 != *position {
                *known = (*position, now);
                advanced.insert(*id);
            }
        }
        advanced
    }

    /// Whether `node` is missing log entries and has made no progress for too long.
    pub fn is_stuck(&self, node: NodeId, now: Moment) -> bool {
        let known = self.0.get(&node);
        known.is_some_and(|(_, since)| now.since(*since) >= STUCK_AFTER)
    }

    /// The warning for a node whose controller is stuck.
    pub(crate) fn warning() -> Warning {
        Warning::new(
            ProblemKind::ControllerBehind,
            Severity::Serious,
            message!(
                "nodes.controller-behind",
                "The controller on this Pi is not catching up with the others, so it cannot take over from them."
            ),
            message!(
                "nodes.controller-behind-fix",
                "Check its network connection and SD card, and update it if it runs an older version."
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{moment, pi};

    #[test]
    fn lagging_controller_without_progress_is_reported_as_stuck() {
        let mut progress = Progress::default();
        let mut is_stuck = |second: u64, at: Option<(u64, u64)>| {
            let position = |(entry, chunks)| {
                let entry = Some(entry);
                (pi(1), Position { entry, chunks })
            };
            let now = moment(second * 1000);
            progress.update(&at.map(position).into_iter().collect(), now);
            progress.is_stuck(pi(1), now)
        };
        assert!(!is_stuck(0, Some((5, 0))));
        assert!(!is_stuck(29, Some((5, 0))));
        assert!(is_stuck(30, Some((5, 0))));
        assert!(!is_stuck(31, Some((5, 1))));
        assert!(!is_stuck(70, Some((6, 1))));
        assert!(!is_stuck(500, None), "it has caught up or is off");
        assert!(!is_stuck(501, Some((6, 1))));
    }
}
