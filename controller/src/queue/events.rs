//! Queues calls for functions that subscribe to the bramble's events. This runs only on the leader.

use std::time::Duration;

use api::v1::CallOrigin;
use bytes::Bytes;
use cluster::queue::events::{Batch, Call, LoopGuard, plan};
use futures_util::future::join_all;
use http::{HeaderValue, header::CONTENT_TYPE};
use tracing::warn;

use super::{
    Queue,
    intake::QueueError,
    requests::to_file,
    triggers::{event_headers, triggered_call},
};
use crate::leader::LeaderTask;

/// The delay after a failure. It is long, because each attempt writes a file.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Turns the pending events in the outbox into queued calls.
#[derive(Debug)]
pub(super) struct EventRelay<'a> {
    queue: &'a Queue,
    guard: LoopGuard,
}

impl<'a> EventRelay<'a> {
    pub(super) fn new(queue: &'a Queue) -> Self {
        Self {
            queue,
            guard: LoopGuard::default(),
        }
    }

    fn record(&mut self, batch: Batch) {
        let (state, clock) = (self.queue.bramble.state(), self.queue.bramble.clock);
        self.guard.record(&state, &batch, clock.now());
        for call in batch.calls {
            self.queue.dispatcher().record_accepted(&call.function);
            self.queue
                .triggers()
                .note_message(&state, &call.function, clock.wall());
        }
        for (function, reason) in batch.dropped {
            self.queue
                .triggers()
                .note_dropped(&state, &function, clock.wall(), reason);
        }
    }
}

impl LeaderTask for EventRelay<'_> {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let queue = self.queue;
        self.guard
            .expire(&queue.bramble.state(), queue.bramble.clock.now());
        let batches = plan(&queue.bramble.state(), &self.guard);
        if batches.is_empty() {
            return None;
        }
        let results = join_all(batches.iter().map(|batch| commit(queue, batch))).await;
        let mut pause = None;
        for (batch, result) in batches.into_iter().zip(results) {
            match result {
                Ok(true) => self.record(batch),
                Ok(false) => {}
                Err(error) => {
                    warn!(%error, "failed to queue calls for events");
                    pause = Some(RETRY_DELAY);
                }
            }
        }
        pause
    }

    fn reset(&mut self) {
        self.guard = LoopGuard::default();
    }
}

/// Stores and queues a batch's calls. Returns `false` if the batch was outdated and has to be planned again.
async fn commit(queue: &Queue, batch: &Batch) -> Result<bool, QueueError> {
    let prepare = |call: &Call| {
        let mut headers = event_headers("event-connector", call.kind().name());
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let body = Bytes::copy_from_slice(&call.body);
        let (call, request) = triggered_call(queue, &call.function, headers, &body);
        (call.with_origin(CallOrigin::Event), request)
    };
    let (calls, requests): (Vec<_>, Vec<_>) = batch.calls.iter().map(prepare).unzip();
    let (file, bytes) = if requests.is_empty() {
        (String::new(), 0)
    } else {
        queue.store_file(to_file(requests.iter())).await?
    };
    let bramble = &queue.bramble;
    let action = batch.action(&bramble.state(), file, bytes, calls, bramble.clock.wall());
    Ok(bramble.propose(action).await?.into_result().is_ok())
}
