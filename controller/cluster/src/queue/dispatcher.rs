//! Chooses the queued calls to run next.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, leader::sync::CallError, message, v1::CallState};

use super::{
    AttemptResponse, Queue, QueuedCall, RetryPolicy, Settled, Verdict,
    slots::{MAX_RUNNING, Slots, running_share},
};
use crate::{
    access::shares::{Resource, pool, share},
    state::State,
    time::Moment,
};

/// The number of concurrent calls per serving replica. It is high enough to trigger autoscaling.
const PER_REPLICA: usize = 4;

/// A large result counts as several callbacks towards the concurrency limit: one extra for each block of this size. The
/// leader holds each result in memory until it is delivered.
const BYTES_PER_SLOT: u64 = 512 << 10;

/// The number of attempts for a call to a function that does not exist. The call still succeeds if the function is
/// deployed within half a minute.
const ATTEMPTS_IF_UNKNOWN: u32 = 3;

/// The leader's record of queued calls. A new leader restarts running calls and resets their attempt counters.
#[derive(Clone, Debug, Default)]
pub struct Dispatcher {
    /// Calls below this number have already been read from the queue. It is reset when a user retries a dead letter.
    loaded_until: u64,
    retries: u64,
    queues: BTreeMap<FunctionName, FunctionQueue>,
    attempts: BTreeMap<u64, Attempts>,
    /// The attempts of the calls that became dead letters under this leader.
    dead_letters: BTreeMap<u64, Attempts>,
    /// Whether entries have been added to `dead_letters` since it was last pruned of deleted calls.
    has_new_dead_letters: bool,
    stats: BTreeMap<FunctionName, QueueStats>,
}

/// The finished attempts of one call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The number of attempts.
    pub count: u32,
    /// The reason why the last attempt failed.
    pub error: Option<CallError>,
    /// When the next attempt is due, if the call is waiting for a retry.
    pub next: Option<Moment>,
    /// Whether the call is a scheduled run that may have reached its function.
    has_run_on_schedule: bool,
}

/// Metrics for one function's queued calls since this leader took over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// The calls that were accepted.
    pub accepted: u64,
    /// The calls that succeeded or failed permanently.
    pub settled: u64,
    /// The calls that are currently running.
    pub running: usize,
}

/// The calls of one function.
#[derive(Clone, Debug, Default)]
struct FunctionQueue {
    waiting: BTreeSet<u64>,
    /// Failed calls, ordered by the time of their retry.
    delayed: BTreeSet<(Moment, u64)>,
    /// Calls that are running, or whose results are not yet recorded in the state.
    in_flight: BTreeSet<u64>,
    running: usize,
    /// How much of the callback limit is used by this function's undelivered results.
    callbacks: u64,
}

/// One result's reservation against the limit on concurrent callbacks. Pass it to [`Dispatcher::release_callback`] to
/// free it.
#[derive(Debug)]
pub struct CallbackSlot {
    function: FunctionName,
    slots: u64,
    /// Whether a failed delivery is retried. False if the function already has many undelivered results.
    pub may_retry: bool,
}

impl Dispatcher {
    /// Reads new calls from the queue.
    fn load_new_calls(&mut self, queue: &Queue) {
        if std::mem::replace(&mut self.retries, queue.retries) != queue.retries {
            self.loaded_until = 0;
        }
        for batch in queue.batches.range(self.loaded_until..).map(|(_, batch)| batch) {
            for (number, call) in batch.calls.iter().filter(|(_, call)| call.failed.is_none()) {
                let function_queue = self.queues.entry(call.function.clone()).or_default();
                let is_known =
                    function_queue.in_flight.contains(number) || self.attempts.contains_key(number);
                if !is_known {
                    self.dead_letters.remove(number);
                    function_queue.waiting.insert(*number);
                }
            }
        }
        self.loaded_until = queue.next;
        if std::mem::take(&mut self.has_new_dead_letters) {
            self.dead_letters
                .retain(|number, _| queue.call(*number).is_some());
        }
    }

    /// Returns the calls to start now. Each function's calls start oldest first.
    pub fn next(&mut self, state: &State, now: Moment) -> Vec<u64> {
        self.load_new_calls(state.queue());
        self.stats.retain(|name, _| state.function(name).is_some());
        let (mut running, mut callbacks) = (
            Slots::new(state, MAX_RUNNING),
            Slots::new(state, pool(Resource::Callbacks)),
        );
        for (name, queue) in &self.queues {
            running.take(name.namespace(), queue.running as u64);
            // Results of calls that were already running can push a function past its share of callbacks. The excess is
            // not counted, so that it does not block other functions.
            let share = share(state, name.namespace(), Resource::Callbacks);
            callbacks.take(name.namespace(), queue.callbacks.min(share));
        }
        let mut next = Vec::new();
        for (name, queue) in &mut self.queues {
            while let Some(&(at, number)) = queue.delayed.first().filter(|(at, _)| *at <= now) {
                queue.delayed.remove(&(at, number));
                queue.waiting.insert(number);
                self.attempts.entry(number).or_default().next = None;
            }
            // The calls of a suspended function wait until it resumes.
            if queue.waiting.is_empty() || state.is_suspended(name) {
                continue;
            }
            let replicas = state.replicas_of(name);
            let serving = replicas.filter(|(_, replica)| state.is_serving(replica)).count();
            // Allow at least one call, to wake a sleeping function.
            let limit = (serving * PER_REPLICA).max(1);
            let namespace = name.namespace();
            let running_share = running_share(state, namespace);
            let callback_share = share(state, namespace, Resource::Callbacks);
            while queue.running < limit
                && running.has_room(namespace, running_share, queue.running == 0)
                && callbacks.has_room(namespace, callback_share, queue.callbacks == 0)
            {
                let Some(number) = queue.waiting.pop_first() else {
                    break;
                };
                // A user may have deleted the call, or another leader may have run it.
                let call = state.queue().call(number);
                if call.is_none_or(|(call, ..)| call.failed.is_some()) {
                    self.attempts.remove(&number);
                    continue;
                }
                queue.in_flight.insert(number);
                queue.running += 1;
                running.take(namespace, 1);
                next.push(number);
            }
        }
        self.queues.retain(|_, queue| !queue.is_empty());
        next
    }

    /// Rereads the whole queue. A new leader must do this, because other leaders may have run calls in the meantime.
    pub fn reload(&mut self) {
        self.loaded_until = 0;
    }

    /// Skips the remaining retry delay of these calls.
    pub fn end_delays(&mut self, numbers: &BTreeSet<u64>) {
        for queue in self.queues.values_mut() {
            for (_, number) in queue
                .delayed
                .extract_if(.., |(_, number)| numbers.contains(number))
            {
                queue.waiting.insert(number);
                self.attempts.entry(number).or_default().next = None;
            }
        }
    }

    /// Returns the time of the next retry.
    pub fn next_retry(&self) -> Option<Moment> {
        let first = self.queues.values().filter_map(|queue| queue.delayed.first());
        first.map(|(at, _)| *at).min()
    }

    /// Records that a running call is a scheduled run that may have reached its function, so that it is repeated only if
    /// the user has asked for retries. Such calls come from backups, and from the previous release.
    pub fn record_scheduled_run(&mut self, number: u64) {
        self.attempts.entry(number).or_default().has_run_on_schedule = true;
    }

    /// Records the response to a running call, and returns whether the call is done, will be retried or has failed.
    pub fn record_response(
        &mut self,
        state: &State,
        number: u64,
        response: AttemptResponse,
        now: Moment,
    ) -> Verdict {
        let Some(name) = self.function_of(number) else {
            return Verdict::Done;
        };
        let record = self.attempts.entry(number).or_default();
        record.count += 1;
        let attempts = record.count;
        let verdict = match state.function(&name) {
            None if response.by_gateway && attempts >= ATTEMPTS_IF_UNKNOWN => {
                Verdict::Failed(message!("queue.function-missing", "the function does not exist"))
            }
            function => {
                let mut policy = RetryPolicy::of(function.map(|function| &*function.spec));
                if record.has_run_on_schedule {
                    policy = policy.after_scheduled_run();
                }
                policy.evaluate(response, attempts)
            }
        };
        let queue = self.queues.entry(name).or_default();
        queue.running = queue.running.saturating_sub(1);
        if let Verdict::Retry(pause) = verdict {
            queue.in_flight.remove(&number);
            queue.delayed.insert((now.after(pause), number));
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

    /// Reserves callback capacity for delivering the result of the call `number`. `bytes` is the size of the result.
    pub fn reserve_callback(&mut self, state: &State, number: u64, bytes: u64) -> Option<CallbackSlot> {
        let function = self.function_of(number)?;
        let queue = self.queues.get_mut(&function)?;
        let may_retry = queue.callbacks
            < share(state, function.namespace(), Resource::Callbacks)
                .div_ceil(4)
                .max(4);
        let slots = 1 + bytes / BYTES_PER_SLOT;
        queue.callbacks += slots;
        Some(CallbackSlot {
            function,
            slots,
            may_retry,
        })
    }

    /// Frees the callback capacity reserved for a result that was delivered or abandoned.
    pub fn release_callback(&mut self, slot: &CallbackSlot) {
        if let Some(queue) = self.queues.get_mut(&slot.function) {
            queue.callbacks = queue.callbacks.saturating_sub(slot.slots);
        }
    }

    /// Forgets calls once their results are in the state.
    pub fn settled(&mut self, settled: &Settled) {
        for number in settled.done.iter().chain(settled.failed.keys()) {
            if let Some(attempts) = self.attempts.remove(number)
                && settled.failed.contains_key(number)
            {
                self.dead_letters.insert(*number, attempts);
                self.has_new_dead_letters = true;
            }
            for (name, queue) in &mut self.queues {
                if queue.in_flight.remove(number) {
                    self.stats.entry(name.clone()).or_default().settled += 1;
                }
            }
        }
    }

    /// Counts a call that was accepted.
    pub fn record_accepted(&mut self, function: &FunctionName) {
        self.stats.entry(function.clone()).or_default().accepted += 1;
    }

    /// Returns a function's metrics.
    pub fn stats(&self, function: &FunctionName) -> QueueStats {
        let figures = self.stats.get(function).copied().unwrap_or_default();
        let running = self.queues.get(function).map_or(0, |queue| queue.running);
        QueueStats { running, ..figures }
    }

    /// Returns the state of a call.
    pub fn state_of(&self, number: u64, call: &QueuedCall) -> CallState {
        let queue = self.queues.get(&call.function);
        if call.failed.is_some() {
            CallState::Failed
        } else if queue.is_some_and(|queue| queue.in_flight.contains(&number)) {
            CallState::Running
        } else {
            CallState::Waiting
        }
    }

    /// Returns the attempts of a call. For a dead letter from an earlier leader, only the count is known.
    pub fn attempts_of(&self, number: u64, call: &QueuedCall) -> Attempts {
        let dead_letter = self.dead_letters.get(&number).filter(|_| call.failed.is_some());
        let known = self.attempts.get(&number).or(dead_letter);
        known.cloned().unwrap_or_else(|| Attempts {
            count: call.recorded_attempts().unwrap_or_default(),
            ..Attempts::default()
        })
    }

    fn function_of(&self, number: u64) -> Option<FunctionName> {
        let mut queues = self.queues.iter();
        let (name, _) = queues.find(|(_, queue)| queue.in_flight.contains(&number))?;
        Some(name.clone())
    }
}

impl FunctionQueue {
    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.delayed.is_empty() && self.in_flight.is_empty()
    }
}
