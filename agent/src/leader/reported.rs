//! Tracks the replica reports that the leader has, so that brief requests can omit them.

use std::collections::BTreeMap;

use api::{ReplicaId, leader::sync::ReplicaReport};

type Reports = BTreeMap<ReplicaId, ReplicaReport>;

/// The leader's copy of each report. It is `None` once a change has been sent, because that request may have been lost.
#[derive(Debug)]
pub(super) struct Reported(BTreeMap<ReplicaId, Option<ReplicaReport>>);

impl Reported {
    /// Starts from a complete list that the leader has responded to.
    pub(super) fn new(all: Reports) -> Self {
        Self(all.into_iter().map(|(id, report)| (id, Some(report))).collect())
    }

    /// Returns the `current` reports that the leader may lack, or `None` if it needs all because a replica is gone.
    pub(super) fn changes(&mut self, current: &Reports) -> Option<Reports> {
        let mut changes = Reports::new();
        for (id, report) in current {
            let known = self.0.entry(*id).or_default();
            if known.as_ref() != Some(report) {
                *known = None;
                changes.insert(*id, report.clone());
            }
        }
        (self.0.len() == current.len()).then_some(changes)
    }
}

#[cfg(test)]
mod tests {
    use api::{
        Message,
        leader::sync::Phase::{self, Ready, Starting},
    };

    use super::*;

    fn reports(phases: &[(u64, Phase)]) -> Reports {
        let report = |phase| ReplicaReport {
            function: "env".parse().unwrap(),
            phase,
            reason: Message::default(),
            restarts: 0,
            address: None,
            usage: None,
            source: None,
            tried: None,
            limit_s: None,
        };
        phases
            .iter()
            .map(|(id, phase)| (ReplicaId(*id), report(*phase)))
            .collect()
    }

    #[test]
    fn changed_replica_is_repeated_even_if_it_changes_back() {
        let mut reported = Reported::new(reports(&[(1, Ready), (2, Ready)]));
        for phase in [Starting, Starting, Ready] {
            let changes = reported.changes(&reports(&[(1, Ready), (2, phase)]));
            assert_eq!(changes, Some(reports(&[(2, phase)])));
        }
    }

    #[test]
    fn all_replicas_are_sent_once_one_is_gone() {
        let mut reported = Reported::new(reports(&[(1, Ready)]));
        assert!(reported.changes(&reports(&[(1, Ready), (2, Starting)])).is_some());
        assert_eq!(reported.changes(&reports(&[(1, Ready), (3, Starting)])), None);
    }
}
