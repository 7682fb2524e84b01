//! What one controller knows about a function's runs beyond the state, and the decisions about that function.

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Timestamp,
    queue::runs::{DEFAULT_LIMIT, LIMIT_GRACE},
};

use super::{Attempt, Call, Ending, Finding, More, Pass, Retry, Run, RunResult, Search, Turn, put};
use crate::{
    functions::Function,
    nodes::NodePhase,
    queue::{RetryPolicy, triggers::Missed},
    state::State,
    time::Moment,
};

/// The number of a function's runs that may go at once if it allows them to overlap.
const MAX_OVERLAPPING: usize = 10;

/// The time between two searches for a lost attempt.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// How long a due run waits for the nodes to report on a lost attempt, before it is skipped. They may all be starting.
const SEARCH_PATIENCE: Duration = Duration::from_secs(30);

/// How long another leader's attempt may have waited for a replica before its time limit began.
const REPLICA_WAIT: Duration = Duration::from_secs(60);

/// The age at which an attempt is a leftover from before a shutdown, even by a clock that is somewhat wrong.
const LEFTOVER_AGE: Duration = Duration::from_secs(3600);

/// How long a start may still be committed after it was proposed. One that arrives even later is never called.
const OFFER_LIFETIME: Duration = Duration::from_secs(600);

/// A function, and the state that it is in.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) state: &'a State,
    pub(super) name: &'a FunctionName,
    pub(super) function: &'a Function,
}

impl<'a> Subject<'a> {
    pub(super) fn new(state: &'a State, name: &'a FunctionName) -> Option<Self> {
        let function = state.function(name)?;
        Some(Self {
            state,
            name,
            function,
        })
    }

    pub(super) fn stored(self) -> &'a [Run] {
        let history = self.state.queue.runs.get(self.name);
        history.map(|history| history.runs.as_slice()).unwrap_or_default()
    }

    fn call(self, run: &Run) -> Call {
        Call::new(self.state, self.name, self.function, run)
    }

    fn asks_for_retries(self) -> bool {
        RetryPolicy::of(Some(&self.function.spec)).is_requested
    }
}

/// This controller's part in an attempt.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Its start was proposed, on the basis of the revision `seen`.
    Offered {
        seen: u64,
        since: Moment,
    },
    Calling,
    /// The call has ended, and its log is being fetched.
    Answered {
        has_succeeded: bool,
    },
    /// Nobody is known to wait for its response. `asks_at` is `None` during a search.
    Lost {
        since: Moment,
        asks_at: Option<Moment>,
        is_going: bool,
    },
    /// It has ended, and the next attempt is due at this time.
    Resting(Moment),
}

/// Why a run cannot start now.
#[derive(Clone, Copy)]
struct Obstacle {
    cause: RunResult,
    /// Whether the run stays due, because the obstacle is expected to pass.
    is_brief: bool,
}

/// The records that start an attempt.
pub(super) struct Start {
    pub(super) runs: Vec<Run>,
    /// The time of the run, unless this is a retry.
    pub(super) fired: Option<Timestamp>,
}

/// One function's unsaved records and unfinished attempts.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// Tells the function from its namesakes.
    pub(super) created: Timestamp,
    pub(super) unsaved: Vec<Run>,
    /// The time of the last run that was dealt with, if the state may not have it.
    pub(super) handled: Option<Timestamp>,
    /// Why the runs that are due are being held back.
    pub(super) cause: Option<RunResult>,
    /// The attempts, by key.
    stages: BTreeMap<u32, Stage>,
}

impl Pending {
    pub(super) fn new(created: Timestamp) -> Self {
        Self {
            created,
            ..Self::default()
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.unsaved.is_empty() && self.stages.is_empty() && self.cause.is_none()
    }

    /// Returns the stored records with the unsaved changes, oldest first.
    pub(super) fn history<'a>(&'a self, stored: &'a [Run]) -> Vec<&'a Run> {
        let changed = |old: &'a Run| {
            self.unsaved
                .iter()
                .find(|run| run.id == old.id && run.updates(old))
        };
        let added = self
            .unsaved
            .iter()
            .filter(|run| stored.iter().all(|old| old.id != run.id));
        stored
            .iter()
            .map(|old| changed(old).unwrap_or(old))
            .chain(added)
            .collect()
    }

    fn live(&self, subject: Subject<'_>) -> Vec<Run> {
        let history = self.history(subject.stored()).into_iter();
        history.filter(|run| run.is_live()).cloned().collect()
    }

    fn find(&self, subject: Subject<'_>, key: u32) -> Option<Run> {
        self.history(subject.stored())
            .into_iter()
            .find(|run| run.key() == key)
            .cloned()
    }

    /// Returns the number of calls that this controller is making.
    pub(super) fn calls(&self) -> usize {
        let is_call = |stage: &&Stage| matches!(stage, Stage::Calling | Stage::Answered { .. });
        self.stages.values().filter(is_call).count()
    }

    /// Returns the attempts whose records this controller is going to write.
    pub(super) fn claims(&self) -> impl Iterator<Item = u32> {
        let is_own = |stage: &Stage| !matches!(stage, Stage::Lost { .. } | Stage::Resting(_));
        let own = self.stages.iter().filter(move |(_, stage)| is_own(stage));
        own.map(|(key, _)| *key).chain(self.unsaved.iter().map(Run::key))
    }

    pub(super) fn has_retry(&self, now: Moment) -> bool {
        self.stages
            .values()
            .any(|stage| matches!(stage, Stage::Resting(until) if *until <= now))
    }

    /// Whether the unsaved records deserve a commit of their own. The others join the next one, which is sure to follow.
    pub(super) fn is_urgent(&self, subject: Subject<'_>) -> bool {
        self.unsaved.iter().any(|run| match run.result {
            RunResult::Overlapped | RunResult::Unconfirmed | RunResult::Retrying => false,
            _ if run.will_retry => run
                .gap(&self.history(subject.stored()))
                .is_none_or(|gap| gap >= DEFAULT_LIMIT),
            _ => !run.may_be_going,
        })
    }

    /// Follows the state: forgets what it has or has overtaken, and continues the attempts that it lists.
    pub(super) fn catch_up(&mut self, subject: Subject<'_>, turn: Turn<'_>, pass: &mut Pass) {
        let (stored, now) = (subject.stored(), turn.now);
        self.unsaved
            .retain(|run| match stored.iter().find(|old| old.id == run.id) {
                Some(old) => run.updates(old),
                // An attempt that the history no longer lists is long over, and may even have been retried.
                None => run.started.is_none() || stored.is_empty(),
            });
        let live = self.live(subject);
        for run in &live {
            let key = run.key();
            match self.stages.get(&key).copied() {
                Some(Stage::Calling | Stage::Answered { .. }) => {}
                Some(Stage::Offered { .. }) if run.result == RunResult::Running => {
                    let call = subject.call(run);
                    if turn.is_leading {
                        self.stages.insert(key, Stage::Calling);
                        pass.calls.push(call);
                    } else {
                        self.finish(
                            subject,
                            &call,
                            &Attempt::new(Ending::NotStarted, Duration::ZERO),
                            now,
                        );
                    }
                }
                _ if !turn.is_leading => {}
                stage if run.is_open() => {
                    let (since, asks_at, is_going) = match stage {
                        Some(Stage::Lost {
                            since,
                            asks_at,
                            is_going,
                        }) => (since, asks_at, is_going),
                        _ => (now, Some(now), false),
                    };
                    if asks_at.is_some_and(|at| at <= now) {
                        pass.searches
                            .push(Search::new(subject.state, subject.call(run), run));
                    }
                    let asks_at = asks_at.filter(|at| *at > now);
                    self.stages.insert(
                        key,
                        Stage::Lost {
                            since,
                            asks_at,
                            is_going,
                        },
                    );
                }
                stage => {
                    let spec = &subject.function.spec;
                    let is_timely = subject.asks_for_retries() || turn.wall.since(run.due) < LEFTOVER_AGE;
                    match run
                        .retry_delay(spec, None)
                        .filter(|_| is_timely && spec.schedule().is_some())
                    {
                        Some(_) if matches!(stage, Some(Stage::Resting(_))) => {}
                        Some(delay) => _ = self.stages.insert(key, Stage::Resting(now.after(delay))),
                        None => {
                            self.stages.remove(&key);
                            put(&mut self.unsaved, without_retry(run));
                        }
                    }
                }
            }
        }
        let history = subject.state.queue.runs.get(subject.name);
        let changed = history.map_or(0, |history| history.revision);
        self.stages.retain(|key, stage| match *stage {
            Stage::Offered { seen, since } => changed <= seen && now < since.after(OFFER_LIFETIME),
            Stage::Calling | Stage::Answered { .. } => true,
            Stage::Lost { .. } | Stage::Resting(_) => live.iter().any(|run| run.key() == *key),
        });
    }

    /// Starts, skips or holds back the run that is due at `time`, or else starts a retry. `new_key` returns unused keys.
    pub(super) fn decide(
        &mut self,
        subject: Subject<'_>,
        (time, missed): (Option<Timestamp>, Option<Missed>),
        has_room: bool,
        turn: Turn<'_>,
        mut new_key: impl FnMut() -> u32,
    ) -> Option<Start> {
        let live = self.live(subject);
        let crowded = (!has_room).then_some(Obstacle {
            cause: RunResult::Crowded,
            is_brief: true,
        });
        let obstacle = time.and_then(|_| {
            self.obstacle(subject, &live, subject.asks_for_retries(), turn.now)
                .or(crowded)
        });
        if let Some(obstacle) = obstacle.filter(|obstacle| obstacle.is_brief) {
            if missed.is_none() {
                self.cause.get_or_insert(obstacle.cause);
            }
            return None;
        }
        let overlap = obstacle
            .map(|obstacle| obstacle.cause)
            .filter(|cause| *cause == RunResult::Overlapped);
        let cause = self.cause.take().or(overlap).unwrap_or(RunResult::Missed);
        if let Some(missed) = missed {
            self.pass_over(subject, cause, missed, new_key());
        }
        match (time, obstacle) {
            (Some(time), None) => {
                // A run that has never started is replaced by its successor.
                let replaced = live
                    .iter()
                    .filter(|run| run.will_retry && !subject.asks_for_retries());
                let mut runs: Vec<Run> = replaced.map(without_retry).collect();
                runs.push(self.offer(subject, (new_key(), None), time, turn));
                return Some(Start {
                    runs,
                    fired: Some(time),
                });
            }
            (Some(time), Some(obstacle)) => {
                let skipped = Missed {
                    first: time,
                    last: time,
                    count: 1,
                };
                self.pass_over(subject, obstacle.cause, skipped, new_key());
            }
            (None, _) => {}
        }
        let is_due = |run: &&Run| matches!(self.stages.get(&run.key()), Some(Stage::Resting(until)) if *until <= turn.now);
        let failed = live.iter().find(is_due)?;
        if !has_room || self.obstacle(subject, &live, false, turn.now).is_some() {
            return None;
        }
        let retry = Retry {
            key: new_key(),
            attempt: failed.attempts() + 1,
        };
        let runs = vec![self.offer(subject, (failed.id, Some(retry)), failed.due, turn)];
        Some(Start { runs, fired: None })
    }

    /// Returns the reason why earlier runs leave no room for another, if they do.
    fn obstacle(
        &self,
        subject: Subject<'_>,
        live: &[Run],
        counts_retries: bool,
        now: Moment,
    ) -> Option<Obstacle> {
        let recorded = live
            .iter()
            .filter_map(|run| match self.stages.get(&run.key()).copied() {
                Some(Stage::Answered { has_succeeded }) => {
                    (!has_succeeded).then_some((RunResult::Overlapped, true))
                }
                Some(Stage::Resting(_)) => counts_retries.then_some((RunResult::Retrying, false)),
                Some(Stage::Lost { since, is_going, .. }) if !is_going || run.may_be_going => Some((
                    RunResult::Unconfirmed,
                    !is_going && now < since.after(SEARCH_PATIENCE),
                )),
                _ => run.is_open().then_some((RunResult::Overlapped, false)),
            });
        // Another leader may have given up on a call while this controller was cut off.
        let is_unlisted = |key: u32| live.iter().all(|run| run.key() != key);
        let unlisted = self
            .stages
            .iter()
            .filter(|(key, stage)| matches!(stage, Stage::Calling) && is_unlisted(**key));
        let found: Vec<_> = recorded
            .chain(unlisted.map(|_| (RunResult::Overlapped, false)))
            .collect();
        let allowed = if subject.function.spec.allows_overlapping_runs() {
            MAX_OVERLAPPING
        } else {
            1
        };
        let (cause, is_brief) = *found.iter().max_by_key(|(_, is_brief)| *is_brief)?;
        (found.len() >= allowed).then_some(Obstacle { cause, is_brief })
    }

    /// Returns the record that starts an attempt. It is called once the state has that record.
    fn offer(
        &mut self,
        subject: Subject<'_>,
        (id, retry): (u32, Option<Retry>),
        due: Timestamp,
        turn: Turn<'_>,
    ) -> Run {
        let nodes = subject.state.nodes().iter();
        let run = Run {
            id,
            retry,
            due,
            started: Some(turn.wall),
            down: nodes
                .filter(|(_, node)| node.phase == NodePhase::Down)
                .map(|(id, _)| *id)
                .collect(),
            ..Run::default()
        };
        let seen = subject.state.revision().0;
        self.stages.insert(
            run.key(),
            Stage::Offered {
                seen,
                since: turn.now,
            },
        );
        run
    }

    /// Records runs that will not be made. They extend the latest record if that has the same `cause`.
    fn pass_over(&mut self, subject: Subject<'_>, cause: RunResult, missed: Missed, id: u32) {
        let last = self
            .history(subject.stored())
            .pop()
            .filter(|last| last.result == cause)
            .cloned();
        let count = last.as_ref().map_or(0, Run::count).saturating_add(missed.count) - 1;
        let mut run = last.unwrap_or(Run {
            id,
            due: missed.first,
            result: cause,
            ..Run::default()
        });
        run.more = (count > 0).then_some(More {
            count,
            until: missed.last,
        });
        put(&mut self.unsaved, run);
        self.handled = Some(missed.last);
    }

    pub(super) fn note_answer(&mut self, key: u32, ending: Ending) {
        if let Some(stage) = self
            .stages
            .get_mut(&key)
            .filter(|_| matches!(ending, Ending::Responded(_)))
        {
            *stage = Stage::Answered {
                has_succeeded: ending.is_success(),
            };
        }
    }

    pub(super) fn finish(&mut self, subject: Subject<'_>, call: &Call, attempt: &Attempt, now: Moment) {
        self.stages.remove(&call.key);
        if let Some(mut run) = self.find(subject, call.key) {
            run.end(call, attempt);
            run.set_output(&attempt.log, &attempt.response, &self.history(subject.stored()));
            self.settle(subject, run, attempt.retry_after, now);
        }
    }

    pub(super) fn note_finding(
        &mut self,
        subject: Subject<'_>,
        call: &Call,
        finding: Finding,
        (now, wall): (Moment, Timestamp),
    ) {
        let (Some(Stage::Lost { since, .. }), Some(mut run)) =
            (self.stages.get(&call.key).copied(), self.find(subject, call.key))
        else {
            return;
        };
        let wait = if run.may_be_going {
            Duration::ZERO
        } else {
            REPLICA_WAIT
        };
        let has_expired = now >= since.after(wait + call.limit + LIMIT_GRACE)
            || run
                .started
                .is_some_and(|started| wall.since(started) > call.limit + LEFTOVER_AGE);
        let log = match finding {
            // The controller that started the attempt has recorded it in the meantime.
            _ if !run.is_open() => return,
            Finding::Ended(log) => log,
            Finding::Unsure if has_expired => String::new(),
            finding => {
                let (asks_at, is_going) = (Some(now.after(SEARCH_INTERVAL)), finding == Finding::Going);
                self.stages.insert(
                    call.key,
                    Stage::Lost {
                        since,
                        asks_at,
                        is_going,
                    },
                );
                return;
            }
        };
        if run.result == RunResult::Running {
            run.result = RunResult::Unknown;
        }
        run.may_be_going = false;
        if !log.is_empty() {
            let response = std::mem::take(&mut run.response);
            run.set_output(&log, &response, &self.history(subject.stored()));
        }
        self.stages.remove(&call.key);
        self.settle(subject, run, None, now);
    }

    /// Keeps an attempt's result, and plans the next attempt if this one is over.
    fn settle(&mut self, subject: Subject<'_>, mut run: Run, retry_after: Option<Duration>, now: Moment) {
        let delay = run
            .retry_delay(&subject.function.spec, retry_after)
            .filter(|_| !run.is_open());
        run.will_retry = delay.is_some();
        if !run.is_open() {
            run.down.clear();
        }
        self.stages
            .extend(delay.map(|delay| (run.key(), Stage::Resting(now.after(delay)))));
        put(&mut self.unsaved, run);
    }
}

fn without_retry(run: &Run) -> Run {
    Run {
        will_retry: false,
        ..run.clone()
    }
}
