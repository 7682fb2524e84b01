//! Watches the replicas of a version that serves, until it has proved itself.

use std::{collections::BTreeMap, time::Duration};

use api::{ReplicaId, leader::sync::Phase};

use crate::{placement::Replica, time::Moment};

/// How long a new version must work, from the moment that it is first ready.
const PROBATION: Duration = Duration::from_secs(30);

/// The observations of one version.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    pub(super) version: u64,
    since: Option<Moment>,
    /// The replicas that have been ready, with the number of restarts that they had then.
    ready: BTreeMap<ReplicaId, u32>,
}

/// How a version's probation has ended.
pub(super) enum End<'a> {
    /// This replica has stopped.
    Crashed(ReplicaId, &'a Replica),
    Passed,
}

impl Watch {
    pub(super) fn new(version: u64) -> Self {
        Self {
            version,
            ..Self::default()
        }
    }

    /// Notes which of the version's `replicas` are ready.
    pub(super) fn observe(&mut self, replicas: &[(ReplicaId, &Replica)]) {
        for (id, replica) in replicas {
            if replica.phase == Phase::Ready {
                self.ready.entry(*id).or_insert(replica.restarts);
            }
        }
    }

    /// Starts the probation again unless one of `replicas` has served. Time without calls proves nothing.
    pub(super) fn restart_if_absent(&mut self, replicas: &[(ReplicaId, &Replica)]) {
        if !replicas.iter().any(|(id, _)| self.ready.contains_key(id)) {
            self.since = None;
        }
    }

    /// Returns the end of the probation, once it is known.
    pub(super) fn judge<'a>(
        &mut self,
        replicas: &[(ReplicaId, &'a Replica)],
        now: Moment,
    ) -> Option<End<'a>> {
        let find = |phase| replicas.iter().find(|(_, replica)| replica.phase == phase);
        let mut were_ready = replicas.iter().filter(|(id, _)| self.ready.contains_key(id));
        let failed = were_ready
            .clone()
            .find(|(id, replica)| replica.phase == Phase::Failing || replica.restarts > self.ready[id]);
        // A replica that never starts on one node says little about a version that works on another.
        let only_failing = find(Phase::Failing).filter(|_| find(Phase::Ready).is_none());
        if let Some(&(id, replica)) = failed.or(only_failing) {
            return Some(End::Crashed(id, replica));
        }
        // It is too early to tell whether a replica that has stopped responding is busy or hangs.
        let all_respond = were_ready.all(|(_, replica)| replica.phase == Phase::Ready);
        let has_passed = now.since(*self.since.get_or_insert(now)) >= PROBATION;
        (has_passed && all_respond).then_some(End::Passed)
    }
}
