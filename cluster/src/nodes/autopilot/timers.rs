//! Time limits for learners to catch up and be retried, and for returning nodes to become eligible again.

use std::{collections::BTreeMap, time::Duration};

use api::NodeId;

use super::{GONE, Membership};
use crate::time::Moment;

/// How long a learner may go without progress.
pub const LEARNING: Duration = Duration::from_secs(120);

/// The time limit for a learner's first attempt even if it makes progress, because the log may grow faster than it
/// catches up. Later attempts have no such limit, since the other nodes have been tried by then.
const FIRST_ATTEMPT: Duration = Duration::from_secs(3600);

/// The initial and maximum time for which a node that did not catch up is set aside. It doubles each time.
const REST: (Duration, Duration) = (Duration::from_secs(120), Duration::from_secs(3600));

/// How long a node must be back after its first absence before it can become a controller. This is short, because the
/// bramble may depend on a single voter in the meantime.
const FIRST_SETTLING: Duration = Duration::from_secs(2);

/// The wait after a node's second absence, and the maximum. Each further absence doubles it.
const SETTLING: (Duration, Duration) = (Duration::from_secs(32), Duration::from_secs(900));

/// A node's absences are forgotten once it has been up for this long.
const STAYED: Duration = Duration::from_secs(3600);

/// The leader's record of learners, and of nodes that come and go; a new leader starts with an empty one.
#[derive(Clone, Debug, Default)]
pub struct Patience {
    /// The learners that have not caught up, and their progress.
    learning: BTreeMap<NodeId, Attempt>,
    set_aside: BTreeMap<NodeId, PostponedNode>,
    returns: BTreeMap<NodeId, Return>,
}

/// A learner's attempt to catch up.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    began: Moment,
    advanced: Moment,
}

/// A node that did not catch up in time.
#[derive(Clone, Copy, Debug)]
struct PostponedNode {
    until: Moment,
    rest: Duration,
}

/// A node that has been absent at least once.
#[derive(Clone, Copy, Debug)]
struct Return {
    /// The time of its return, or `None` while it is absent.
    back: Option<Moment>,
    /// How long it must be back before it is eligible.
    settling: Duration,
}

impl Patience {
    /// Updates the record at `now`, from `membership` and from how long each node has been silent: `None` if it is up. Call
    /// this before each step.
    pub fn look(
        &mut self,
        membership: &Membership,
        silence: &BTreeMap<NodeId, Option<Duration>>,
        now: Moment,
    ) {
        // A node that has become a voter has caught up, so clear its backoff.
        self.set_aside.retain(|id, _| !membership.voters.contains(id));
        // A learner that is off cannot catch up, so it is not penalised.
        let lacks = |id: &NodeId| {
            membership.learners.contains(id)
                && !membership.caught_up.contains(id)
                && silence.get(id).is_some_and(Option::is_none)
        };
        self.learning.retain(|id, _| lacks(id));
        for id in membership.learners.iter().filter(|id| lacks(id)) {
            let new = Attempt {
                began: now,
                advanced: now,
            };
            let since = self.learning.entry(*id).or_insert(new).advanced;
            let rests = self.is_set_aside(*id, now);
            if now.since(since) >= LEARNING && !rests {
                let before = self.set_aside.get(id).map(|aside| aside.rest);
                let rest = before.map_or(REST.0, |rest| (rest * 2).min(REST.1));
                let until = now.after(rest);
                self.set_aside.insert(*id, PostponedNode { until, rest });
                self.learning.insert(*id, new);
            }
        }
        for (id, silence) in silence {
            self.see_return(*id, *silence, now);
        }
        self.returns.retain(|id, it| {
            let stayed = it.back.is_some_and(|back| now.since(back) >= STAYED);
            silence.contains_key(id) && !stayed
        });
    }

    /// Gives a learner that has made progress more time.
    pub fn note_progress(&mut self, node: NodeId, now: Moment) {
        let has_failed = self.has_failed(node);
        if let Some(attempt) = self.learning.get_mut(&node)
            && (has_failed || now.since(attempt.began) < FIRST_ATTEMPT)
        {
            attempt.advanced = now;
        }
    }

    fn see_return(&mut self, id: NodeId, silence: Option<Duration>, now: Moment) {
        match silence {
            Some(silence) if silence >= GONE => {
                let new = Return {
                    back: None,
                    settling: FIRST_SETTLING,
                };
                let it = self.returns.entry(id).or_insert(new);
                if it.back.take().is_some() {
                    it.settling = (it.settling * 2).clamp(SETTLING.0, SETTLING.1);
                }
            }
            None => {
                if let Some(it) = self.returns.get_mut(&id) {
                    it.back.get_or_insert(now);
                }
            }
            Some(_) => {}
        }
    }

    /// Whether `node` failed to catch up on its last attempt.
    pub fn has_failed(&self, node: NodeId) -> bool {
        self.set_aside.contains_key(&node)
    }

    /// Whether `node` is set aside, so that other nodes are tried.
    pub fn is_set_aside(&self, node: NodeId, now: Moment) -> bool {
        let aside = self.set_aside.get(&node);
        aside.is_some_and(|aside| aside.until.since(now) > Duration::ZERO)
    }

    /// Whether `node` was absent and has not been back for long enough.
    pub fn has_just_returned(&self, node: NodeId, now: Moment) -> bool {
        let is_settling = |it: &Return| it.back.is_none_or(|back| now.since(back) < it.settling);
        self.returns.get(&node).is_some_and(is_settling)
    }
}
