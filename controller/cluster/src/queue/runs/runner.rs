//! Decides which runs start, which records are committed, and which lost attempts are searched for.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, Timestamp};

use super::{
    Attempt, Call, Ending, Finding, Run, RunChanges, RunResult, Search,
    pending::{Pending, Start, Subject},
    put,
};
use crate::{
    queue::{
        QueueAction,
        slots::{MAX_RUNNING, Slots, running_share},
        triggers::{self, Memory},
    },
    state::State,
    time::Moment,
};

/// The amount of output after which further functions wait for the next commit.
const COMMIT_BYTES: usize = 128 << 10;

/// The circumstances of a pass.
#[derive(Clone, Copy, Debug)]
pub struct Turn<'a> {
    /// The monotonic time.
    pub now: Moment,
    /// The time by this controller's clock.
    pub wall: Timestamp,
    /// The bramble's time zone.
    pub zone: &'a str,
    /// Whether this controller is the leader, has a majority and is not stopping.
    pub is_leading: bool,
    /// Whether every controller can store records. Until then, the state only notes when each function last ran, and the
    /// records stay in the leader's memory.
    pub can_record: bool,
}

/// The work that a pass has decided on.
#[derive(Debug, Default)]
pub struct Pass {
    /// The attempts to make. Report their outcomes to [`Runner::finish`].
    pub calls: Vec<Call>,
    /// The searches to carry out. Report their results to [`Runner::note_finding`].
    pub searches: Vec<Search>,
    /// The change to commit before the next pass.
    pub proposal: Option<Proposal>,
    /// The time of the next run that is not due yet.
    pub next: Option<Timestamp>,
}

/// A change to the state. Pass it to [`Runner::confirm`] if it is known to have been applied.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The action to propose.
    pub action: QueueAction,
    changes: BTreeMap<FunctionName, RunChanges>,
}

/// One controller's part in scheduled runs. It outlasts the controller's terms as leader, because its calls do.
#[derive(Debug)]
pub struct Runner {
    last_key: u32,
    pub(super) functions: BTreeMap<FunctionName, Pending>,
}

impl Runner {
    /// Creates a runner. `seed` must be random, so that its keys differ from those of other runners.
    pub fn new(seed: u32) -> Self {
        Self {
            last_key: seed,
            functions: BTreeMap::new(),
        }
    }

    /// Decides what to do now.
    pub fn pass(&mut self, state: &State, memory: &mut Memory, mut turn: Turn<'_>) -> Pass {
        // A controller that cannot read records has already stopped at the first one.
        turn.can_record |= !state.queue.runs.is_empty();
        let mut pass = Pass::default();
        self.functions.retain(|name, pending| {
            !pending.is_idle()
                && state
                    .function(name)
                    .is_some_and(|function| function.created == pending.created)
        });
        for (name, history) in &state.queue.runs {
            if history.runs.iter().any(Run::is_live)
                && let Some(subject) = Subject::new(state, name)
            {
                pending(&mut self.functions, subject);
            }
        }
        for (name, pending) in &mut self.functions {
            let Some(subject) = Subject::new(state, name) else {
                continue;
            };
            if !turn.is_leading && !turn.can_record {
                // The next leader cannot know about these retries, and may have made later runs.
                pending.unsaved.iter_mut().for_each(|run| run.will_retry = false);
            }
            pending.catch_up(subject, turn, &mut pass);
        }
        let mut starts = BTreeMap::new();
        if turn.is_leading {
            self.note_handled(state, memory);
            memory.follow_time(state, turn.now, turn.wall, turn.zone);
            let due = triggers::due(state, memory, turn.wall, turn.zone);
            pass.next = due.next;
            starts = self.start(state, due, turn);
            // The state keeps a later time if the clock has gone back, so it may never show these.
            self.note_handled(state, memory);
        }
        pass.proposal = if turn.can_record {
            self.record(state, memory, starts, turn)
        } else {
            note_times(starts)
        };
        pass
    }

    /// Lets the schedules continue after the runs that were passed over.
    fn note_handled(&self, state: &State, memory: &mut Memory) {
        for (name, pending) in &self.functions {
            if let Some(handled) = pending.handled {
                memory.note_handled(state, name, handled);
            }
        }
    }

    /// Deals with the runs and retries that are due. Those that have waited longest get the free slots.
    fn start(&mut self, state: &State, due: triggers::Due, turn: Turn<'_>) -> BTreeMap<FunctionName, Start> {
        // Queued calls have slots of their own, so neither kind can keep the other waiting.
        let mut slots = Slots::new(state, MAX_RUNNING);
        let times: BTreeMap<_, _> = due.runs.into_iter().collect();
        let mut waiting = times.clone();
        waiting.extend(
            due.missed
                .iter()
                .map(|(name, missed)| (name.clone(), missed.first)),
        );
        for (name, pending) in &mut self.functions {
            slots.take(name.namespace(), pending.calls() as u64);
            if !waiting.contains_key(name) {
                pending.cause = None;
                if pending.has_retry(turn.now) && !state.is_suspended(name) {
                    waiting.insert(name.clone(), turn.wall);
                }
            }
        }
        for (name, function) in state.functions() {
            if function.spec.schedule_annotation().is_some() && state.is_suspended(name) {
                pending(
                    &mut self.functions,
                    Subject {
                        state,
                        name,
                        function,
                    },
                )
                .cause = Some(RunResult::Paused);
            }
        }
        let mut waiting: Vec<_> = waiting.into_iter().collect();
        waiting.sort_by_key(|(_, since)| *since);
        let mut starts = BTreeMap::new();
        for (name, _) in waiting {
            let Some(subject) = Subject::new(state, &name) else {
                continue;
            };
            let (pending, namespace) = (pending(&mut self.functions, subject), name.namespace());
            let has_room = slots.has_room(namespace, running_share(state, namespace), pending.calls() == 0);
            let work = (times.get(&name).copied(), due.missed.get(&name).copied());
            let new_key = || {
                self.last_key = self.last_key.wrapping_add(1);
                self.last_key
            };
            if let Some(start) = pending.decide(subject, work, has_room, turn, new_key) {
                slots.take(namespace, 1);
                starts.insert(name, start);
            }
        }
        starts
    }

    /// Proposes the `starts`, and the records that should not wait any longer.
    fn record(
        &self,
        state: &State,
        memory: &Memory,
        mut starts: BTreeMap<FunctionName, Start>,
        turn: Turn<'_>,
    ) -> Option<Proposal> {
        let (mut changes, mut bytes) = (BTreeMap::new(), 0);
        for (name, pending) in &self.functions {
            let Some(subject) = Subject::new(state, name) else {
                continue;
            };
            let start = starts.remove(name);
            let is_urgent = !pending.unsaved.is_empty() && (!turn.is_leading || pending.is_urgent(subject));
            if start.is_none() && (!is_urgent || bytes > COMMIT_BYTES) {
                continue;
            }
            // Another leader may have got further.
            let handled = pending
                .handled
                .filter(|handled| Some(*handled) > state.queue.fired(name));
            let fired = start.as_ref().and_then(|start| start.fired).or(handled);
            let mut runs = pending.unsaved.clone();
            for run in start.into_iter().flat_map(|start| start.runs) {
                put(&mut runs, run);
            }
            bytes += runs.iter().map(Run::text_bytes).sum::<usize>();
            let created = (!state.queue.runs.contains_key(name)).then_some(pending.created);
            let bookmark = fired
                .filter(|_| turn.is_leading)
                .and_then(|fired| memory.new_bookmark(state, name, fired));
            changes.insert(
                name.clone(),
                RunChanges {
                    created,
                    fired,
                    bookmark,
                    runs,
                },
            );
        }
        (!changes.is_empty()).then(|| Proposal {
            action: QueueAction::RecordRuns {
                seen: state.revision(),
                of: changes.clone(),
            },
            changes,
        })
    }

    /// Notes that `proposal` has been applied.
    pub fn confirm(&mut self, proposal: Proposal) {
        let is_recorded = matches!(proposal.action, QueueAction::RecordRuns { .. });
        for (name, changes) in proposal.changes {
            let Some(pending) = self.functions.get_mut(&name) else {
                continue;
            };
            if is_recorded {
                pending.unsaved.retain(|run| !changes.runs.contains(run));
                pending.handled = None;
            } else {
                changes
                    .runs
                    .into_iter()
                    .for_each(|run| put(&mut pending.unsaved, run));
                pending.handled = changes.fired.or(pending.handled);
            }
        }
    }

    /// Returns the keys of the attempts that this controller has proposed or called, and has yet to record. Other leaders
    /// must be able to learn them before the proposal of a pass is made.
    pub fn claims(&self) -> BTreeSet<u32> {
        self.functions.values().flat_map(Pending::claims).collect()
    }

    /// Notes that `call` has ended, so that fetching its log does not count as part of the run.
    pub fn note_answer(&mut self, call: &Call, ending: Ending) {
        if let Some(pending) = self.functions.get_mut(&call.function) {
            pending.note_answer(call.key, ending);
        }
    }

    /// Notes the outcome of `call`.
    pub fn finish(&mut self, state: &State, call: &Call, attempt: &Attempt, now: Moment) {
        if let Some((pending, subject)) = self.pending_for(state, call) {
            pending.finish(subject, call, attempt, now);
        }
    }

    /// Notes the result of a search for `call`, at the monotonic and the wall-clock `time`.
    pub fn note_finding(&mut self, state: &State, call: &Call, finding: Finding, time: (Moment, Timestamp)) {
        if let Some((pending, subject)) = self.pending_for(state, call) {
            pending.note_finding(subject, call, finding, time);
        }
    }

    fn pending_for<'a>(&mut self, state: &'a State, call: &'a Call) -> Option<(&mut Pending, Subject<'a>)> {
        let subject =
            Subject::new(state, &call.function).filter(|subject| subject.function.created == call.created)?;
        Some((self.functions.get_mut(&call.function)?, subject))
    }
}

fn pending<'a>(functions: &'a mut BTreeMap<FunctionName, Pending>, subject: Subject<'_>) -> &'a mut Pending {
    let entry = functions.entry(subject.name.clone());
    entry.or_insert_with(|| Pending::new(subject.function.created))
}

/// Proposes only the times of the `starts`, in a form that the previous release can apply.
fn note_times(starts: BTreeMap<FunctionName, Start>) -> Option<Proposal> {
    let fired = starts
        .iter()
        .filter_map(|(name, start)| Some((name.clone(), start.fired?)));
    let action = QueueAction::QueueCalls {
        file: String::new(),
        bytes: 0,
        calls: Vec::new(),
        fired: fired.collect(),
    };
    let changes = starts.into_iter().map(|(name, Start { runs, fired })| {
        (
            name,
            RunChanges {
                created: None,
                fired,
                bookmark: None,
                runs,
            },
        )
    });
    let changes: BTreeMap<_, _> = changes.collect();
    (!changes.is_empty()).then_some(Proposal { action, changes })
}
