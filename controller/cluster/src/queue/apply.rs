//! State transitions for queued calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, Message, Timestamp, message, queue::events::EventKind};

use crate::{
    queue::{CallBatch, Queue, QueuedCall},
    state::{
        activity::{About, Kind},
        apply::Change,
        message_ids::stored,
    },
};

impl Change<'_> {
    pub(crate) fn queue(&mut self) -> &mut Queue {
        Arc::make_mut(&mut self.state.queue)
    }

    pub(crate) fn queue_calls(
        &mut self,
        file: String,
        bytes: u64,
        calls: Vec<QueuedCall>,
        fired: BTreeMap<FunctionName, Timestamp>,
    ) {
        let at = self.at;
        let queue = self.queue();
        let first = queue.next;
        let calls: BTreeMap<_, _> = (first..).zip(calls).collect();
        queue.next += calls.len() as u64;
        queue.fired.extend(fired);
        let batch = CallBatch {
            file,
            bytes,
            at,
            calls,
        };
        if !batch.calls.is_empty() {
            queue.batches.insert(first, Arc::new(batch));
        }
    }

    pub(crate) fn settle_calls(&mut self, done: &BTreeSet<u64>, failed: BTreeMap<u64, Message>) {
        for number in done {
            self.change_call(*number, |_| None);
        }
        for (number, reason) in failed {
            let text = message!(
                "queue.dead-letter",
                "A queued call failed permanently: {reason}.",
                reason
            );
            let function = self.change_call(number, |call| {
                Some(QueuedCall {
                    failed: Some(stored(reason)),
                    ..call
                })
            });
            if function.is_some() {
                self.emit(EventKind::CallFailed, function.as_ref(), None, &text);
                self.record(Kind::CallFailed, About::new(function, None), text);
            }
        }
    }

    pub(crate) fn retry_calls(&mut self, numbers: &BTreeSet<u64>) {
        self.queue().retries += 1;
        for number in numbers {
            self.change_call(*number, |call| Some(QueuedCall { failed: None, ..call }));
        }
    }

    /// Changes or removes a call, and returns the name of the called function. If the call's batch becomes empty, the
    /// batch is removed, and its file is deleted later.
    fn change_call(
        &mut self,
        number: u64,
        change: impl FnOnce(QueuedCall) -> Option<QueuedCall>,
    ) -> Option<FunctionName> {
        let batches = &mut self.queue().batches;
        let (first, batch) = batches.range_mut(..=number).next_back()?;
        let (first, batch) = (*first, Arc::make_mut(batch));
        let call = batch.calls.remove(&number)?;
        let function = call.function.clone();
        if let Some(call) = change(call) {
            batch.calls.insert(number, call);
        }
        if batch.calls.is_empty() {
            batches.remove(&first);
        }
        Some(function)
    }
}
