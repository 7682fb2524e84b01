//! Simulates how the leader runs queued calls. The real `cluster::queue` code selects the next call and interprets the
//! function's response.

use std::{collections::BTreeMap, mem::take};

use api::FunctionName;
use cluster::queue::{AttemptResponse, Dispatcher, QueuedCall, Settled, Verdict};

use super::{Controller, moment};
use crate::sim::Bug;

/// The leader's view of the queued calls.
#[derive(Debug, Default)]
pub(super) struct Calls {
    dispatcher: Dispatcher,
    /// Calls that are running, or whose results are not yet recorded in the state.
    in_flight: BTreeMap<u64, QueuedCall>,
    /// Final results that have not been proposed yet.
    settled: Settled,
    /// The call results that have been proposed but not yet applied, and the number of that proposal.
    recording: Option<(u64, Settled)>,
}

impl Controller {
    /// Proposes the results of finished calls, and returns the numbers of the calls to start now.
    pub(in crate::sim) fn next_calls(&mut self, now: u64) -> Result<Vec<u64>, String> {
        let Some(process) = &mut self.process else {
            return Ok(Vec::new());
        };
        let (calls, applied) = (&mut process.calls, process.applied);
        if let Some((_, recorded)) = calls.recording.take_if(|(number, _)| *number <= applied) {
            calls.dispatcher.settled(&recorded);
            let ended = |number: &u64| recorded.done.contains(number) || recorded.failed.contains_key(number);
            calls.in_flight.retain(|number, _| !ended(number));
        }
        if calls.recording.is_none() && !calls.settled.is_empty() {
            let settled = take(&mut calls.settled);
            let action = settled.action(&process.state);
            let number = process.propose(now, None, action);
            process.calls.recording = Some((number, settled));
        }
        let next = process.calls.dispatcher.next(&process.state, moment(now));
        for number in &next {
            let (call, ..) = process
                .state
                .queue()
                .call(*number)
                .ok_or("a call ran that was never queued")?;
            if process.calls.in_flight.insert(*number, call.clone()).is_some() {
                return Err(format!("the queued {} runs twice under one leader", call.id));
            }
        }
        if self.bug == Some(Bug::SettledEarly) && !next.is_empty() {
            let started = Settled {
                done: next.iter().copied().collect(),
                ..Settled::default()
            };
            let action = started.action(&process.state);
            process.propose(now, None, action);
        }
        Ok(next)
    }

    /// Handles the response to a call. Returns the call's id if it is done, and `None` if it failed or will be retried.
    pub(in crate::sim) fn call_ended(
        &mut self,
        now: u64,
        number: u64,
        response: AttemptResponse,
    ) -> Option<String> {
        let process = self.process.as_mut()?;
        let calls = &mut process.calls;
        let id = calls.in_flight.get(&number)?.id.clone();
        match calls
            .dispatcher
            .record_response(&process.state, number, response, moment(now))
        {
            Verdict::Done => {
                calls.settled.done.insert(number);
                return Some(id);
            }
            Verdict::Failed(reason) => _ = calls.settled.failed.insert(number, reason),
            Verdict::Retry(_) => _ = calls.in_flight.remove(&number),
        }
        None
    }

    /// Returns the function of a call in flight.
    pub(in crate::sim) fn called_function(&self, number: u64) -> Option<&FunctionName> {
        let calls = &self.process.as_ref()?.calls;
        Some(&calls.in_flight.get(&number)?.function)
    }

    /// Returns the number of calls in flight, by function.
    pub(in crate::sim) fn calls_in_flight(&self) -> BTreeMap<FunctionName, u32> {
        let mut running = BTreeMap::new();
        let processes = self.process.iter();
        for call in processes.flat_map(|process| process.calls.in_flight.values()) {
            *running.entry(call.function.clone()).or_default() += 1;
        }
        running
    }
}
