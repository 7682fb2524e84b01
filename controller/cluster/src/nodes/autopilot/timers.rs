//! Timers that control how long a learner may take to catch up, when a failed learner is retried, and when a returning
//! node becomes eligible again.

use std::{collections::BTreeMap, time::Duration};

use api::{NodeId, backoff::Backoff};

use super::{ABSENCE_TIMEOUT, Membership};
use crate::time::Moment;

/// How long a learner may go without progress.
pub const LEARNER_TIMEOUT: Duration = Duration::from_secs(120);

/// The time limit for a learner's first attempt to catch up. It applies even if the learner makes progress, because the
/// log may grow faster than the learner copies it. Later attempts have no such limit, since the other nodes have been
/// tried by then.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);

/// The initial and maximum delay before retrying a node that failed to catch up. The delay doubles with each failure.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(120), Duration::from_secs(3600));

/// How long a node must be back after its first absence before it can become a controller. This is short, because the
/// bramble may depend on a single voter in the meantime.
const FIRST_SETTLING: Duration = Duration::from_secs(2);

/// The initial and maximum time that a repeatedly absent node must be back before it can become a controller. The
/// initial time applies after the second absence, and doubles with each further absence.
const SETTLING: Backoff = Backoff::new(Duration::from_secs(32), Duration::from_secs(900));

/// A node's absences are forgotten once it has been up for this long.
const FORGET_ABSENCES_AFTER: Duration = Duration::from_secs(3600);

/// The leader's record of learners, and of nodes that come and go; a new leader starts with an empty one.
#[derive(Clone, Debug, Default)]
pub struct EligibilityTimers {
    /// The learners that have not caught up, and their progress.
    learning: BTreeMap<NodeId, Attempt>,
    set_aside: BTreeMap<NodeId, PostponedNode>,
    returns: BTreeMap<NodeId, Return>,
}

/// A learner's attempt to catch up.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    started: Moment,
    last_progress: Moment,
}

/// A node that did not catch up in time.
#[derive(Clone, Copy, Debug)]
struct PostponedNode {
    until: Moment,
    backoff: Duration,
}

/// A node that has been absent at least once.
#[derive(Clone, Copy, Debug)]
struct Return {
    /// When the node returned, or `None` while it is absent.
    returned_at: Option<Moment>,
    /// How long the node must be back before it can become a controller.
    settling: Duration,
}

impl EligibilityTimers {
    /// Updates the timers. `silence` holds how long each node has been silent, or `None` for a node that is up. Call
    /// this before each autopilot step.
    pub fn update(
        &mut self,
        membership: &Membership,
        silence: &BTreeMap<NodeId, Option<Duration>>,
        now: Moment,
    ) {
        // A node that has become a voter has caught up, so clear its backoff.
        self.set_aside.retain(|id, _| !membership.voters.contains(id));
        // A learner that is off cannot catch up, so it is not penalised.
        let is_lagging = |id: &NodeId| {
            membership.learners.contains(id)
                && !membership.caught_up.contains(id)
                && silence.get(id).is_some_and(Option::is_none)
        };
        self.learning.retain(|id, _| is_lagging(id));
        for id in membership.learners.iter().filter(|id| is_lagging(id)) {
            let new = Attempt {
                started: now,
                last_progress: now,
            };
            let since = self.learning.entry(*id).or_insert(new).last_progress;
            let is_postponed = self.is_set_aside(*id, now);
            if now.since(since) >= LEARNER_TIMEOUT && !is_postponed {
                let before = self.set_aside.get(id).map(|aside| aside.backoff);
                let backoff = RETRY_BACKOFF.after(before.unwrap_or_default());
                let until = now.after(backoff);
                self.set_aside.insert(*id, PostponedNode { until, backoff });
                self.learning.insert(*id, new);
            }
        }
        for (id, silence) in silence {
            self.track_return(*id, *silence, now);
        }
        self.returns.retain(|id, record| {
            let stayed = record
                .returned_at
                .is_some_and(|back| now.since(back) >= FORGET_ABSENCES_AFTER);
            silence.contains_key(id) && !stayed
        });
    }

    /// Restarts the timeout of a learner that has made progress.
    pub fn note_progress(&mut self, node: NodeId, now: Moment) {
        let has_failed = self.set_aside.contains_key(&node);
        if let Some(attempt) = self.learning.get_mut(&node)
            && (has_failed || now.since(attempt.started) < FIRST_ATTEMPT_TIMEOUT)
        {
            attempt.last_progress = now;
        }
    }

    fn track_return(&mut self, id: NodeId, silence: Option<Duration>, now: Moment) {
        match silence {
            Some(silence) if silence >= ABSENCE_TIMEOUT => {
                let new = Return {
                    returned_at: None,
                    settling: FIRST_SETTLING,
                };
                let record = self.returns.entry(id).or_insert(new);
                if record.returned_at.take().is_some() {
                    record.settling = SETTLING.after(record.settling);
                }
            }
            None => {
                if let Some(record) = self.returns.get_mut(&id) {
                    record.returned_at.get_or_insert(now);
                }
            }
            Some(_) => {}
        }
    }

    /// Whether `node` is being skipped after failing to catch up, so that other nodes are tried.
    pub fn is_set_aside(&self, node: NodeId, now: Moment) -> bool {
        let aside = self.set_aside.get(&node);
        aside.is_some_and(|aside| aside.until.since(now) > Duration::ZERO)
    }

    /// Whether `node` was absent and has not been back for long enough.
    pub fn has_just_returned(&self, node: NodeId, now: Moment) -> bool {
        let is_settling = |record: &Return| {
            record
                .returned_at
                .is_none_or(|back| now.since(back) < record.settling)
        };
        self.returns.get(&node).is_some_and(is_settling)
    }
}
