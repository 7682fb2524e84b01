//! Decides which of the starts that have their image may create a container, and judges the engine by whether they finish.
//!
//! After a reboot or a large deployment, the planner lets all images and reserved replicas start at once, because their
//! downloads can overlap. They take turns here, and only a turn is timed.
//!
//! ```text
//!         a start is overdue          the trial container is overdue too
//! Trusted ──────────────────► OnTrial ──────────────────────────────────► starts hang
//!    ▲                           │                                             │
//!    └───────────────────────────┴──────────── any container starts ───────────┘
//! ```
//!
//! A start that is still overdue once a later one has finished is its own image's problem, and gives up its turn.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    ReplicaId,
    memory::tuning::{CONCURRENT_LOADS, SLOW_START_FACTOR, START_OVERDUE, TRIAL_HUNG},
};

/// Identifies a start among the [`Turns`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// The starts that are creating a container, or waiting to.
#[derive(Debug, Default)]
pub struct Turns {
    /// In the order of their arrival.
    starts: BTreeMap<Ticket, Start>,
    last: Ticket,
    urgent: BTreeSet<ReplicaId>,
    /// When a container last started.
    progress_at: Duration,
    /// The duration of the slowest recent start.
    slowest: Duration,
    /// When the first trial since then began.
    on_trial_since: Option<Duration>,
    /// When a hang ended, if no start has begun and finished since.
    pardoned_at: Option<Duration>,
}

#[derive(Debug)]
struct Start {
    /// `None` for a pool's sandbox.
    replica: Option<ReplicaId>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Queued,
    Running {
        since: Duration,
        is_urgent: bool,
    },
    /// The engine works, but not for this start.
    Stuck,
}

impl Turns {
    /// Adds the start of `replica`, or of a pool's sandbox.
    pub fn join(&mut self, replica: Option<ReplicaId>, now: Duration) -> Ticket {
        self.last.0 += 1;
        let stage = Stage::Queued;
        self.starts.insert(self.last, Start { replica, stage });
        self.grant(now);
        self.last
    }

    /// Removes a start that has ended, or is no longer wanted.
    pub fn leave(&mut self, ticket: Ticket, now: Duration) {
        self.starts.remove(&ticket);
        self.grant(now);
    }

    /// Sets the replicas that calls are waiting for.
    pub fn set_urgent(&mut self, urgent: &BTreeSet<ReplicaId>, now: Duration) {
        self.urgent.clone_from(urgent);
        self.grant(now);
    }

    /// Whether that start may go ahead.
    pub fn has_turn(&self, ticket: Ticket) -> bool {
        self.starts
            .get(&ticket)
            .is_some_and(|start| start.stage != Stage::Queued)
    }

    /// Whether no container is being started.
    pub fn is_idle(&self) -> bool {
        self.starts.is_empty()
    }

    /// Records that a container has started, after the engine had worked on it since `began`.
    pub fn record_started(&mut self, began: Duration, now: Duration) {
        // The end of a hang says nothing about the card, unless the next start takes as long.
        let is_news = self.pardoned_at.is_none_or(|at| began >= at);
        let was_condemned = self.starts_hang(now);
        if is_news && (!was_condemned || self.pardoned_at.is_some()) {
            self.slowest = now
                .saturating_sub(began)
                .min(TRIAL_HUNG)
                .max(self.slowest * 7 / 8);
        }
        if is_news {
            self.pardoned_at = was_condemned.then_some(now);
        }
        self.acquit(began, now);
    }

    /// Records that the engine has dealt with a request that it received at `began`, or has been restarted.
    pub fn acquit(&mut self, began: Duration, now: Duration) {
        let overdue = self.limit(START_OVERDUE);
        let was_on_trial = self.on_trial_since.take().is_some();
        for start in self.starts.values_mut() {
            if matches!(start.stage, Stage::Running { since, .. } if since < began && (was_on_trial || now >= since + overdue))
            {
                start.stage = Stage::Stuck;
            }
        }
        self.progress_at = now;
        self.grant(now);
    }

    /// Returns when a trial container is due, unless some container starts first.
    pub fn trial_due(&self) -> Option<Duration> {
        let oldest = self.running().map(|(since, _)| since).min();
        let overdue = oldest.map(|since| since.max(self.progress_at) + self.limit(START_OVERDUE));
        self.on_trial_since.or(overdue)
    }

    /// Records that the engine has been asked for a trial container.
    pub fn begin_trial(&mut self, now: Duration) {
        self.on_trial_since.get_or_insert(now);
    }

    /// Returns when the engine's starts count as hanging, unless some container starts first.
    pub fn verdict_due(&self) -> Option<Duration> {
        Some(self.on_trial_since? + self.limit(TRIAL_HUNG))
    }

    /// Whether the engine starts no containers.
    pub fn starts_hang(&self, now: Duration) -> bool {
        self.verdict_due().is_some_and(|at| now >= at)
    }

    fn limit(&self, usual: Duration) -> Duration {
        usual.max(self.slowest * SLOW_START_FACTOR)
    }

    /// Returns when each running start got its turn, and whether a call was waiting for it.
    fn running(&self) -> impl Iterator<Item = (Duration, bool)> {
        self.starts.values().filter_map(|start| match start.stage {
            Stage::Running { since, is_urgent } => Some((since, is_urgent)),
            Stage::Queued | Stage::Stuck => None,
        })
    }

    fn grant(&mut self, since: Duration) {
        while let Some((ticket, is_urgent)) = self.next() {
            self.starts
                .entry(ticket)
                .and_modify(|start| start.stage = Stage::Running { since, is_urgent });
        }
    }

    /// Returns the start that gets the next turn. Those that no call waits for leave half of the turns to the others.
    fn next(&self) -> Option<(Ticket, bool)> {
        if self.running().count() >= CONCURRENT_LOADS {
            return None;
        }
        let has_spare_turn =
            self.running().filter(|(_, is_urgent)| !is_urgent).count() < CONCURRENT_LOADS / 2;
        let mut queued = self
            .starts
            .iter()
            .filter(|(_, start)| start.stage == Stage::Queued);
        queued.find_map(|(ticket, start)| {
            let is_urgent = start
                .replica
                .is_some_and(|replica| self.urgent.contains(&replica));
            (is_urgent || has_spare_turn).then_some((*ticket, is_urgent))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Returns three starts that have been overdue until a trial began, of which the third is queued.
    fn on_trial() -> (Turns, [Ticket; 3]) {
        let mut turns = Turns::default();
        let tickets = [1, 2, 3].map(|id| turns.join(Some(ReplicaId(id)), at(100)));
        assert_eq!(turns.trial_due(), Some(at(108)));
        turns.begin_trial(at(108));
        (turns, tickets)
    }

    #[test]
    fn starts_hang_until_a_container_starts_even_if_they_are_cancelled() {
        let (mut turns, tickets) = on_trial();
        tickets
            .into_iter()
            .for_each(|ticket| turns.leave(ticket, at(110)));
        assert!(!turns.starts_hang(at(127)) && turns.starts_hang(at(128)));
        assert!(turns.trial_due().is_some());
        turns.record_started(at(108), at(150));
        assert!(!turns.starts_hang(at(150)));
        turns.join(None, at(200));
        assert_eq!(turns.trial_due(), Some(at(208)));
    }

    #[test]
    fn bad_image_causes_one_trial_and_gives_up_its_turns() {
        let (mut turns, [.., queued]) = on_trial();
        assert!(!turns.has_turn(queued));
        turns.record_started(at(108), at(109));
        assert!(turns.has_turn(queued));
        turns.leave(queued, at(110));
        assert_eq!(turns.trial_due(), None);
        assert!(!turns.starts_hang(at(1000)));
    }

    #[test]
    fn card_that_is_always_too_slow_is_condemned_only_twice() {
        let mut turns = Turns::default();
        let verdicts = [100, 200, 300].map(|began| {
            let ticket = turns.join(None, at(began));
            turns.begin_trial(turns.trial_due().unwrap());
            let was_condemned = turns.starts_hang(at(began + 40));
            turns.record_started(at(began), at(began + 40));
            turns.leave(ticket, at(began + 40));
            was_condemned
        });
        assert_eq!(verdicts, [true, true, false]);
    }

    #[test]
    fn slow_card_gets_more_time() {
        let (mut turns, [first, ..]) = on_trial();
        turns.record_started(at(100), at(115));
        turns.leave(first, at(115));
        assert_eq!(turns.trial_due(), Some(at(160)));
    }
}
