//! The leader's handling of queued calls. `cluster::queue` selects the next call and interprets its response.

use std::{collections::BTreeMap, mem::take};

use api::FunctionName;
use cluster::queue::{Answer, Dispatcher, QueuedCall, Settled, Verdict};

use super::{Controller, moment};
use crate::sim::Bug;

/// The leader's view of the queued calls.
#[derive(Debug, Default)]
pub(super) struct Calls {
    dispatcher: Dispatcher,
    /// Calls that are running, or whose results are not yet recorded in the state.
    under_way: BTreeMap<u64, QueuedCall>,
    /// Final results that have not been proposed yet.
    settled: Settled,
    /// The results that are being recorded, with the number of their proposal.
    noting: Option<(u64, Settled)>,
}

impl Controller {
    /// Proposes the results of finished calls, and returns the numbers of the calls to start now.
    pub(in crate::sim) fn next_calls(&mut self, now: u64) -> Result<Vec<u64>, String> {
        let Some(process) = &mut self.process else {
            return Ok(Vec::new());
        };
        let (calls, answered) = (&mut process.calls, process.answered);
        if let Some((_, noted)) = calls.noting.take_if(|(number, _)| *number <= answered) {
            calls.dispatcher.settled(&noted);
            let ended = |number: &u64| noted.done.contains(number) || noted.failed.contains_key(number);
            calls.under_way.retain(|number, _| !ended(number));
        }
        if calls.noting.is_none() && !calls.settled.is_empty() {
            let settled = take(&mut calls.settled);
            let action = settled.action(&process.state);
            let number = process.propose(now, None, action);
            process.calls.noting = Some((number, settled));
        }
        let next = process.calls.dispatcher.next(&process.state, moment(now));
        for number in &next {
            let (call, ..) = process
                .state
                .queue()
                .call(*number)
                .ok_or("a call ran that was never queued")?;
            if process.calls.under_way.insert(*number, call.clone()).is_some() {
                return Err(format!("the queued {} runs twice under one leader", call.id));
            }
        }
        if self.bug == Some(Bug::NotedEarly) && !next.is_empty() {
            let begun = Settled {
                done: next.iter().copied().collect(),
                ..Settled::default()
            };
            let action = begun.action(&process.state);
            process.propose(now, None, action);
        }
        Ok(next)
    }

    /// Handles the response to a call. Returns the call's id if it is done, and `None` if it failed or will be retried.
    pub(in crate::sim) fn call_ended(&mut self, now: u64, number: u64, answer: Answer) -> Option<String> {
        let process = self.process.as_mut()?;
        let calls = &mut process.calls;
        let id = calls.under_way.get(&number)?.id.clone();
        match calls
            .dispatcher
            .answered(&process.state, number, answer, moment(now))
        {
            Verdict::Done => {
                calls.settled.done.insert(number);
                return Some(id);
            }
            Verdict::GivenUp(reason) => _ = calls.settled.failed.insert(number, reason),
            Verdict::Again(_) => _ = calls.under_way.remove(&number),
        }
        None
    }

    /// Returns the function of a call in flight.
    pub(in crate::sim) fn called(&self, number: u64) -> Option<&FunctionName> {
        let calls = &self.process.as_ref()?.calls;
        Some(&calls.under_way.get(&number)?.function)
    }

    /// Returns the number of calls in flight, by function.
    pub(in crate::sim) fn calls_under_way(&self) -> BTreeMap<FunctionName, u32> {
        let mut running = BTreeMap::new();
        let processes = self.process.iter();
        for call in processes.flat_map(|process| process.calls.under_way.values()) {
            *running.entry(call.function.clone()).or_default() += 1;
        }
        running
    }
}
