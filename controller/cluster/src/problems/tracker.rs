//! Decides when a problem begins and ends. It uses only the monotonic clock, so setting the time has no effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{MAX_PROBLEMS, Problem, ProblemAction, Problems};
use crate::time::Moment;

/// How long a problem must be absent before it counts as resolved. Each recurrence of the problem uses the next, longer
/// duration.
pub(super) const CLEAR_AFTER: [Duration; 4] = [
    Duration::from_secs(15),
    Duration::from_mins(1),
    Duration::from_mins(5),
    Duration::from_mins(30),
];

/// The durations of a problem's brief occurrences are added together, unless the occurrences are this far apart.
const UNRELATED_AFTER: Duration = Duration::from_mins(2);

/// A problem that recurs after this long is treated as new, not as flapping.
pub(super) const FORGET_AFTER: Duration = Duration::from_hours(1);

/// Problems that begin or end within this time of each other are recorded together, so that they share one
/// notification.
const GROUP_WITHIN: Duration = Duration::from_secs(5);

/// The maximum time that one survey adds to a problem's duration. A longer gap between surveys is not counted in full,
/// because nothing was observed during it.
const MAX_STEP: Duration = Duration::from_secs(4);

/// The maximum number of recorded problems for all functions, and for the functions of one namespace.
const FUNCTIONS_SHARE: usize = MAX_PROBLEMS / 2;
const NAMESPACE_SHARE: usize = MAX_PROBLEMS / 8;

/// Controls how soon a problem is shown to users, and how soon it is recorded in the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Onset {
    /// The problem is listed immediately, and recorded once it has lasted this long.
    After(Duration),
    /// The condition is normal for this long, for example during a reboot. If it lasts longer, it is listed and
    /// recorded as a problem.
    ExpectedFor(Duration),
    /// The problem is shown to users but not recorded, for example because its cause already has an alert.
    ListOnly,
}

impl Onset {
    fn delay(self) -> Option<Duration> {
        match self {
            Self::After(delay) | Self::ExpectedFor(delay) => Some(delay),
            Self::ListOnly => None,
        }
    }
}

/// The problems that exist at one moment.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub(crate) found: BTreeMap<String, (Problem, Onset)>,
    /// The keys of problems that cannot be checked at the moment. Their status stays unchanged.
    pub(crate) unknown: BTreeSet<String>,
    /// How long a problem must at least be absent before it counts as resolved, for those that tend to come and go.
    pub(crate) clear_after: BTreeMap<String, Duration>,
}

impl Survey {
    /// Adds a problem, unless one with the same key was already found.
    pub fn add(&mut self, problem: Problem, onset: Onset) {
        self.found.entry(problem.key.clone()).or_insert((problem, onset));
    }
}

/// The recent history of each problem, which only the leader keeps.
#[derive(Clone, Debug, Default)]
pub struct Tracker {
    histories: BTreeMap<String, History>,
    last_survey: Option<Moment>,
}

#[derive(Clone, Debug, Default)]
struct History {
    /// How much of the delay before recording the problem has passed, from 0 to 1. This is a fraction because the delay
    /// can change, for example when a starting app fails.
    progress: f64,
    absent_for: Duration,
    was_open: bool,
    times_ended: usize,
}

impl Tracker {
    /// Processes a survey, and returns an action for the problems that have begun or ended. Later calls return the same
    /// changes until `recorded` includes them.
    pub fn observe(&mut self, recorded: &Problems, survey: &Survey, now: Moment) -> Option<ProblemAction> {
        let step = now
            .since(self.last_survey.replace(now).unwrap_or(now))
            .min(MAX_STEP);
        let muted = recorded.muted.iter().filter(|(_, mute)| !mute.always);
        let can_end: BTreeSet<_> = recorded.open.keys().chain(muted.map(|(key, _)| key)).collect();
        for key in survey.found.keys().chain(can_end.iter().copied()) {
            self.histories.entry(key.clone()).or_default();
        }
        let mut open: Vec<_> = recorded.open.values().map(|open| &open.problem).collect();
        let (mut beginning, mut ending) = (Vec::new(), Vec::new());
        for (key, history) in &mut self.histories {
            let is_open = recorded.open.contains_key(key);
            if std::mem::replace(&mut history.was_open, is_open) && !is_open {
                history.times_ended += 1;
                history.progress = 0.0;
            }
            if let Some((problem, onset)) = survey.found.get(key) {
                history.absent_for = Duration::ZERO;
                let Some(delay) = onset.delay() else { continue };
                history.progress = (history.progress + step.div_duration_f64(delay)).min(1.0);
                let remaining = delay.mul_f64(1.0 - history.progress);
                if !is_open && remaining <= GROUP_WITHIN && has_room(&open, problem) {
                    open.push(problem);
                    beginning.push((remaining, problem));
                }
            } else if !(survey.unknown.contains(key) && can_end.contains(key)) {
                history.absent_for += step;
                if history.absent_for >= UNRELATED_AFTER {
                    history.progress = 0.0;
                }
                let needed = CLEAR_AFTER[history.times_ended.min(CLEAR_AFTER.len() - 1)];
                let needed = needed.max(survey.clear_after.get(key).copied().unwrap_or_default());
                let remaining = needed.saturating_sub(history.absent_for);
                if can_end.contains(key) && remaining <= GROUP_WITHIN {
                    ending.push((remaining, key));
                }
            }
        }
        let (began, ended) = (all_if_any_is_due(&beginning), all_if_any_is_due(&ending));
        self.histories
            .retain(|_, history| history.absent_for < FORGET_AFTER);
        (!began.is_empty() || !ended.is_empty()).then_some(ProblemAction::RecordProblems { began, ended })
    }

    /// Whether a problem has lasted long enough to be recorded.
    pub(crate) fn is_due(&self, key: &str) -> bool {
        self.histories
            .get(key)
            .is_some_and(|history| history.progress >= 1.0)
    }
}

fn all_if_any_is_due<T: Clone>(changes: &[(Duration, &T)]) -> Vec<T> {
    if changes.iter().any(|(remaining, _)| remaining.is_zero()) {
        changes.iter().map(|&(_, change)| change.clone()).collect()
    } else {
        Vec::new()
    }
}

/// Whether there is room to record `problem`. Failing functions must leave room for problems such as a lost Pi, and for
/// the functions of other namespaces.
fn has_room(open: &[&Problem], problem: &Problem) -> bool {
    let functions = || open.iter().filter_map(|other| other.function.as_ref());
    open.len() < MAX_PROBLEMS
        && problem.function.as_ref().is_none_or(|name| {
            let neighbours = functions().filter(|other| other.namespace() == name.namespace());
            functions().count() < FUNCTIONS_SHARE && neighbours.count() < NAMESPACE_SHARE
        })
}
