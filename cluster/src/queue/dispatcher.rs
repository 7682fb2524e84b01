//! Chooses the queued calls to run next.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, leader::sync::CallError, message, v1::CallState};

use super::{Answer, Queue, QueuedCall, RetryPolicy, Settled, Verdict, slots::Slots};
use crate::{
    access::shares::{Resource, Tier, pool, share},
    state::State,
    time::Moment,
};

/// The number of concurrent calls per serving replica. It is high enough to trigger autoscaling.
const PER_REPLICA: usize = 4;

/// The number of concurrent calls in each of the two pools (see [`crate::access::shares`]). Each call holds its request
/// in the leader's memory.
const MAX_RUNNING: u64 = 64;

/// A result takes one extra callback slot per this many bytes, because the leader holds it in memory until it is
/// delivered.
const BYTES_PER_SLOT: u64 = 512 << 10;

/// The number of attempts if the function does not exist. It allows for a deployment half a minute later.
const ATTEMPTS_IF_UNKNOWN: u32 = 3;

/// The leader's record of queued calls. A new leader restarts running calls and resets their attempt counters.
#[derive(Clone, Debug, Default)]
pub struct Dispatcher {
    /// Calls below this number have been read from the queue, unless a user has retried any since.
    learned: u64,
    retries: u64,
    lines: BTreeMap<FunctionName, Line>,
    attempts: BTreeMap<u64, Attempts>,
    /// The attempts of the calls that became dead letters under this leader.
    given_up: BTreeMap<u64, Attempts>,
    /// Whether `dead_letters` has grown since deleted calls were last removed from it.
    has_given_up: bool,
    figures: BTreeMap<FunctionName, Figures>,
}

/// The finished attempts of one call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The number of attempts.
    pub count: u32,
    /// The reason why the last attempt failed.
    pub error: Option<CallError>,
    /// The time of the retry, while the call waits for it.
    pub next: Option<Moment>,
}

/// Queued calls of one function since this leader's start, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// The calls that were accepted.
    pub accepted: u64,
    /// The calls that succeeded or failed permanently.
    pub settled: u64,
    /// The calls that are currently running.
    pub running: usize,
}

/// The calls of one function.
#[derive(Clone, Debug, Default)]
struct Line {
    waiting: BTreeSet<u64>,
    /// Failed calls, ordered by the time of their retry.
    later: BTreeSet<(Moment, u64)>,
    /// Calls that are running, or have finished but are not settled yet.
    under_way: BTreeSet<u64>,
    running: usize,
    /// The slots that the function's results take while they are sent to callback URLs.
    callbacks: u64,
}

/// The slots that one result holds until they are passed to [`Dispatcher::release_callback`].
#[derive(Debug)]
pub struct CallbackSlot {
    function: FunctionName,
    slots: u64,
    /// Whether a failed delivery is retried. False while many results of the function are waiting.
    pub may_retry: bool,
}

impl Dispatcher {
    /// Reads new calls from the queue.
    fn learn(&mut self, queue: &Queue) {
        if std::mem::replace(&mut self.retries, queue.retries) != queue.retries {
            self.learned = 0;
        }
        for batch in queue.batches.range(self.learned..).map(|(_, batch)| batch) {
            for (number, call) in batch.calls.iter().filter(|(_, call)| call.failed.is_none()) {
                let line = self.lines.entry(call.function.clone()).or_default();
                let is_known = line.under_way.contains(number) || self.attempts.contains_key(number);
                if !is_known {
                    self.given_up.remove(number);
                    line.waiting.insert(*number);
                }
            }
        }
        self.learned = queue.next;
        if std::mem::take(&mut self.has_given_up) {
            self.given_up.retain(|number, _| queue.call(*number).is_some());
        }
    }

    /// Returns the calls to start now, with each function's oldest first.
    pub fn next(&mut self, state: &State, now: Moment) -> Vec<u64> {
        self.learn(state.queue());
        self.figures.retain(|name, _| state.function(name).is_some());
        let (mut running, mut callbacks) = (
            Slots::new(state, MAX_RUNNING),
            Slots::new(state, pool(Resource::Callbacks)),
        );
        for (name, line) in &self.lines {
            running.take(name.namespace(), line.running as u64);
            // Calls that were already running can take a function past its share. That must not block other functions.
            let share = share(state, name.namespace(), Resource::Callbacks);
            callbacks.take(name.namespace(), line.callbacks.min(share));
        }
        let mut next = Vec::new();
        for (name, line) in &mut self.lines {
            while let Some(&(at, number)) = line.later.first().filter(|(at, _)| *at <= now) {
                line.later.remove(&(at, number));
                line.waiting.insert(number);
                self.attempts.entry(number).or_default().next = None;
            }
            // The calls of a suspended function wait until it resumes.
            if line.waiting.is_empty() || state.is_suspended(name) {
                continue;
            }
            let replicas = state.replicas_of(name);
            let serving = replicas.filter(|(_, replica)| state.is_serving(replica)).count();
            // Allow at least one call, to wake a sleeping function.
            let most = (serving * PER_REPLICA).max(1);
            let namespace = name.namespace();
            let running_share = match Tier::of(state, namespace) {
                Tier::Default => MAX_RUNNING,
                Tier::Ordinary => MAX_RUNNING / 2,
                Tier::Pupil => MAX_RUNNING / 8,
            };
            let callback_share = share(state, namespace, Resource::Callbacks);
            while line.running < most
                && running.has_room(namespace, running_share, line.running == 0)
                && callbacks.has_room(namespace, callback_share, line.callbacks == 0)
            {
                let Some(number) = line.waiting.pop_first() else {
                    break;
                };
                // A user may have deleted the call, or another leader may have run it.
                let call = state.queue().call(number);
                if call.is_none_or(|(call, ..)| call.failed.is_some()) {
                    self.attempts.remove(&number);
                    continue;
                }
                line.under_way.insert(number);
                line.running += 1;
                running.take(namespace, 1);
                next.push(number);
            }
        }
        self.lines.retain(|_, line| !line.is_empty());
        next
    }

    /// Rereads the whole queue. A new leader must do this, because other leaders may have run calls in the meantime.
    pub fn relearn(&mut self) {
        self.learned = 0;
    }

    /// Lets these calls run without waiting for the time of their retry.
    pub fn end_delays(&mut self, numbers: &BTreeSet<u64>) {
        for line in self.lines.values_mut() {
            for (_, number) in line.later.extract_if(.., |(_, number)| numbers.contains(number)) {
                line.waiting.insert(number);
                self.attempts.entry(number).or_default().next = None;
            }
        }
    }

    /// Returns the time of the next retry.
    pub fn wakes_at(&self) -> Option<Moment> {
        let first = self.lines.values().filter_map(|line| line.later.first());
        first.map(|(at, _)| *at).min()
    }

    /// Records the response to a running call, and returns the verdict.
    pub fn answered(&mut self, state: &State, number: u64, answer: Answer, now: Moment) -> Verdict {
        let Some(name) = self.line_of(number) else {
            return Verdict::Done;
        };
        let record = self.attempts.entry(number).or_default();
        record.count += 1;
        let attempts = record.count;
        let verdict = match state.function(&name) {
            None if answer.by_gateway && attempts >= ATTEMPTS_IF_UNKNOWN => {
                Verdict::GivenUp(message!("queue.function-missing", "the function does not exist"))
            }
            function => RetryPolicy::of(function.map(|function| &*function.spec)).judge(answer, attempts),
        };
        let line = self.lines.entry(name).or_default();
        line.running = line.running.saturating_sub(1);
        if let Verdict::Again(pause) = verdict {
            line.under_way.remove(&number);
            line.later.insert((now.after(pause), number));
            record.next = Some(now.after(pause));
        }
        verdict
    }

    /// Records the error of a call's last attempt, or `None` if it succeeded.
    pub fn record_error(&mut self, number: u64, error: Option<CallError>) {
        if let Some(attempts) = self.attempts.get_mut(&number) {
            attempts.error = error;
        }
    }

    /// Reserves slots for the result of the call `number`, whose size is `bytes`.
    pub fn calls_back(&mut self, state: &State, number: u64, bytes: u64) -> Option<CallbackSlot> {
        let function = self.line_of(number)?;
        let line = self.lines.get_mut(&function)?;
        let may_retry = line.callbacks
            < share(state, function.namespace(), Resource::Callbacks)
                .div_ceil(4)
                .max(4);
        let slots = 1 + bytes / BYTES_PER_SLOT;
        line.callbacks += slots;
        Some(CallbackSlot {
            function,
            slots,
            may_retry,
        })
    }

    /// Frees the slots of a result that was delivered or abandoned.
    pub fn called_back(&mut self, slot: &CallbackSlot) {
        if let Some(line) = self.lines.get_mut(&slot.function) {
            line.callbacks = line.callbacks.saturating_sub(slot.slots);
        }
    }

    /// Forgets calls once their results are in the state.
    pub fn settled(&mut self, settled: &Settled) {
        for number in settled.done.iter().chain(settled.failed.keys()) {
            if let Some(attempts) = self.attempts.remove(number)
                && settled.failed.contains_key(number)
            {
                self.given_up.insert(*number, attempts);
                self.has_given_up = true;
            }
            for (name, line) in &mut self.lines {
                if line.under_way.remove(number) {
                    self.figures.entry(name.clone()).or_default().settled += 1;
                }
            }
        }
    }

    /// Counts a call that was accepted.
    pub fn accepted(&mut self, function: &FunctionName) {
        self.figures.entry(function.clone()).or_default().accepted += 1;
    }

    /// Returns a function's metrics.
    pub fn figures(&self, function: &FunctionName) -> Figures {
        let figures = self.figures.get(function).copied().unwrap_or_default();
        let running = self.lines.get(function).map_or(0, |line| line.running);
        Figures { running, ..figures }
    }

    /// Returns the state of a call.
    pub fn state_of(&self, number: u64, call: &QueuedCall) -> CallState {
        let line = self.lines.get(&call.function);
        if call.failed.is_some() {
            CallState::Failed
        } else if line.is_some_and(|line| line.under_way.contains(&number)) {
            CallState::Running
        } else {
            CallState::Waiting
        }
    }

    /// Returns the attempts of a call. For a dead letter from an earlier leader, only the count is known.
    pub fn attempts_of(&self, number: u64, call: &QueuedCall) -> Attempts {
        let given_up = self.given_up.get(&number).filter(|_| call.failed.is_some());
        let known = self.attempts.get(&number).or(given_up);
        known.cloned().unwrap_or_else(|| Attempts {
            count: call.recorded_attempts().unwrap_or_default(),
            ..Attempts::default()
        })
    }

    fn line_of(&self, number: u64) -> Option<FunctionName> {
        let mut lines = self.lines.iter();
        let (name, _) = lines.find(|(_, line)| line.under_way.contains(&number))?;
        Some(name.clone())
    }
}

impl Line {
    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.later.is_empty() && self.under_way.is_empty()
    }
}
